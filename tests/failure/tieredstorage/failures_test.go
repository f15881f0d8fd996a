//go:build full

package tieredstorage

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/internal/service/tier/s3/s3test"
	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// trap passes requests to a bucket, and can stop one of them halfway.
type trap struct {
	bucket *s3test.Server
	armed  atomic.Pointer[interruption]
}

// interruption selects a request that gets no response until its node has been killed.
type interruption struct {
	name    string
	matches func(*http.Request) bool
	applied bool // the request takes effect
	sprung  chan struct{}
}

func isUpload(r *http.Request) bool {
	return r.Method == http.MethodPut && path.Ext(r.URL.Path) == ".log"
}
func isDeletion(r *http.Request) bool {
	return r.Method == http.MethodDelete || r.URL.Query().Has("delete")
}

var interruptions = []interruption{
	{name: "after an upload", matches: isUpload, applied: true},
	{name: "before a deletion", matches: isDeletion},
	{name: "before an upload", matches: isUpload},
	{name: "after a deletion", matches: isDeletion, applied: true},
}

func (p *trap) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i := p.armed.Load()
	if i == nil || !i.matches(r) || !p.armed.CompareAndSwap(i, nil) {
		p.bucket.ServeHTTP(w, r)
		return
	}
	if i.applied {
		p.bucket.ServeHTTP(httptest.NewRecorder(), r)
	}
	close(i.sprung)
	_, _ = new(bytes.Buffer).ReadFrom(r.Body) // until then, the server does not notice a closed connection
	<-r.Context().Done()
}

func TestKilledLeadersLeaveOneChainOfObjects(t *testing.T) { killLeaders(t, 2) }

// killLeaders kills the leader of a partition during its requests to the bucket, while a transaction is open.
func killLeaders(t *testing.T, kills int) {
	t.Parallel()
	p := &trap{bucket: site.StartBucket(t)}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	c := start(t, site.Options{Nodes: 3, Bucket: p.bucket, Flags: []string{"--tier-endpoint", server.URL}})
	c.create("log", 3, append(tiered, "min.insync.replicas=2")...)
	producer := c.client(kgo.TransactionalID("producer"), kgo.TransactionTimeout(10*time.Minute))
	var want []string
	begin := func(values ...string) []string {
		check(t, producer.BeginTransaction())
		return c.send(producer, "log", values...)
	}
	end := func(sent []string, outcome kgo.TransactionEndTry) {
		if check(t, producer.EndTransaction(c.timeout(), outcome)); outcome == kgo.TryCommit {
			want = append(want, sent...)
		}
	}
	for round := range kills {
		end(begin("expired"), kgo.TryCommit)
		expired := c.awaitReleased("log")
		end(begin("aborted", "aborted"), kgo.TryAbort)
		end(begin("committed", "committed"), kgo.TryCommit)
		c.awaitReleased("log")

		i := interruptions[round%len(interruptions)]
		i.sprung = make(chan struct{})
		p.armed.Store(&i)
		if want = append(want, c.produce("log", "plain")...); strings.HasSuffix(i.name, "deletion") {
			c.trim("log", expired)
			want = slices.DeleteFunc(want, func(record string) bool {
				offset, _, _ := strings.Cut(record, " ")
				return nodes.Must(strconv.ParseInt(offset, 10, 64))(t) < expired
			})
		}
		open := begin("open during the kill")
		select {
		case <-i.sprung:
		case <-c.timeout().Done():
			t.Fatalf("the leader has sent no request to interrupt %s", i.name)
		}
		c.KillNode(c.leader("log"))
		end(append(open, c.send(producer, "log", "after the kill")...), round%3 == 1)
		c.Restart(t)
		want = append(want, c.produce("log", "last")...)
		// A new leader sweeps. The previous one may have done so before it had replaced the interrupted upload.
		c.awaitReleased("log")
		next := c.leader("log")%3 + 1
		c.move("log", next, next%3+1, (next+1)%3+1)
		c.awaitChain("log")
		c.expect("log", want)
	}
}

// The objects of the lost records stay in the bucket at first, and have the same offsets as those of the new records.
func TestUncleanElectionReplacesUploadedRecords(t *testing.T) {
	t.Parallel()
	c := start(t, site.Options{Nodes: 3, Bucket: site.StartBucket(t), DefaultTimeout: true})
	c.SetFailureTimeout(t, 5*time.Second) // the unclean election waits for it
	c.create("log", 2, append(tiered, "min.insync.replicas=1", "unclean.leader.election.enable=true")...)
	c.move("log", 1, 2)
	want := c.produce("log", "kept", "kept")
	c.awaitReleased("log")
	check(t, c.Nodes[1:2].Stop(syscall.SIGTERM, site.Timeout))
	lost := c.produce("log", "lost", "lost")
	c.awaitReleased("log")
	c.expect("log", slices.Concat(want, lost)) // fills the cache of node 1

	c.KillNode(1)
	check(t, c.Nodes[1].Start())
	c.awaitPartition("log", func(p kadm.PartitionDetail) bool { return p.Leader == 2 })
	want = append(want, c.produce("log", "new", "new", "new")...)
	c.awaitReleased("log")
	c.Restart(t)
	c.move("log", 1, 2)
	c.expect("log", want)
	c.awaitChain("log")
}

func TestLostObjectIsUploadedAgainAndDeletedWithItsTopic(t *testing.T) {
	t.Parallel()
	c := start(t, site.Options{Nodes: 1, Bucket: site.StartBucket(t)})
	c.create("log", 1, "remote.storage.enable=true")
	want := c.produce("log", "first")
	site.Eventually(t, func() error {
		if c.offset(c.admin.ListLatestRemoteOffsets, "log") != 0 {
			return errors.New("the record is not uploaded")
		}
		return nil
	})
	key := c.objects()[0]
	c.bucket.Remove(key)
	c.alter("log", "local.retention.ms=1")
	c.awaitReleased("log")
	if got := c.objects(); !slices.Equal(got, []string{key}) {
		t.Fatalf("the disk has released the record, but the objects are %q instead of %s", got, key)
	}
	c.expect("log", want)

	// Each has a valid name, but is not in this cluster's directory.
	_, name, _ := strings.Cut(key, "/")
	foreign := []string{key, s3test.Prefix + "-other/" + key, s3test.Prefix + "/0123456789abcdef/" + name}
	for _, key := range foreign {
		check(t, c.bucket.Put(key, []byte("foreign")))
	}
	nodes.Must(c.admin.DeleteTopic(c.timeout(), "log"))(t)
	site.Eventually(t, func() error {
		if slices.Contains(c.objects(), key) {
			return fmt.Errorf("%s has not been deleted", key)
		}
		return nil
	})
	for _, key := range foreign {
		nodes.Must(c.bucket.Get(key))(t)
	}
}
