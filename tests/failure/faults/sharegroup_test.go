//go:build full

package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// wires are a client's connections, which can all end at once: as when its machine dies.
type wires struct {
	mu   sync.Mutex
	all  []net.Conn
	dead bool
}

func (w *wires) dial(ctx context.Context, network, host string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, host)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dead {
		c.Close()
		return nil, errors.New("the client's machine is dead")
	}
	w.all = append(w.all, c)
	return c, nil
}

func (w *wires) die() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dead = true
	for _, c := range w.all {
		c.Close()
	}
}

// arrivals is a hook that notes records when a live member receives them. A poll would be too late: after a client has
// lost its connection, it still returns buffered records, which another member may have accepted in the meantime.
type arrivals struct {
	jobs  *jobs
	wires *wires
}

func (a arrivals) OnFetchRecordBuffered(r *kgo.Record) {
	a.wires.mu.Lock()
	defer a.wires.mu.Unlock()
	if !a.wires.dead {
		a.jobs.take([]*kgo.Record{r}, false)
	}
}

// share runs a member of a share group until ctx ends, or it dies. A record is settled once the server has said so.
func (j *jobs) share(ctx context.Context, t *testing.T, seeds string, w *wires) {
	type place struct {
		topic     string
		partition int32
	}
	var mu sync.Mutex
	failed := map[place]bool{}
	cl := kafka(t, seeds, kgo.ShareGroup(workGroup), kgo.ConsumeTopics(workTopic), kgo.Dialer(w.dial), kgo.WithHooks(arrivals{j, w}),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.ShareAckCallback(func(_ *kgo.Client, rs kgo.ShareAckResults) {
			mu.Lock()
			defer mu.Unlock()
			for _, r := range rs {
				failed[place{r.Topic, r.Partition}] = failed[place{r.Topic, r.Partition}] || r.Err != nil
			}
		}))
	for ctx.Err() == nil {
		rs := cl.PollRecords(ctx, 50).Records()
		if len(rs) == 0 {
			continue
		}
		for _, r := range rs {
			r.Ack(kgo.AckAccept)
		}
		flush, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		err := cl.FlushAcks(flush)
		cancel()
		mu.Lock()
		var settled []*kgo.Record
		for _, r := range rs {
			if told := failed[place{r.Topic, r.Partition}]; err == nil && !told {
				settled = append(settled, r)
			}
		}
		clear(failed)
		mu.Unlock()
		j.take(settled, true)
	}
	cl.Close()
}

// dieWithRecords runs a member that dies before it acknowledges anything, and waits until live members have received
// its records.
func (j *jobs) dieWithRecords(t *testing.T, seeds string) {
	w := &wires{}
	cl := kafka(t, seeds, kgo.ShareGroup(workGroup), kgo.ConsumeTopics(workTopic), kgo.Dialer(w.dial), kgo.FetchMaxWait(500*time.Millisecond))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var held []*kgo.Record
	for len(held) == 0 {
		if ctx.Err() != nil {
			t.Fatal("a new member received no records")
		}
		held = cl.PollRecords(ctx, 50).Records()
	}
	w.die()
	nodes.Poller{Timeout: time.Minute, Interval: 50 * time.Millisecond}.Eventually(t, func() error {
		j.mu.Lock()
		defer j.mu.Unlock()
		for _, r := range held {
			if n, _ := strconv.Atoi(string(r.Value)); j.all[n].handled.IsZero() {
				return fmt.Errorf("offset %d of partition %d was not redelivered after its member died", r.Offset, r.Partition)
			}
		}
		return nil
	})
}

// sharedParts is less than there are members, so that no partition waits for a dead one's session to end.
const sharedParts = 3

// TestAShareGroupSettlesEachRecordWhileItsMembersAndNodesDie: ten members share the records of three partitions; some of
// them, and all nodes, are killed one after the other. No record is left out, and none that was settled comes again.
func TestAShareGroupSettlesEachRecordWhileItsMembersAndNodesDie(t *testing.T) {
	b := threeBrokers(t)
	cl := kafka(t, b.seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(t.Context(), sharedParts, 3, nil, workTopic); err != nil {
		t.Fatal(err)
	}
	fromTheStart(t, cl, workGroup)
	j := &jobs{parts: sharedParts}
	var group, writer sync.WaitGroup
	all, stop := context.WithCancel(context.Background())
	join := func() *wires {
		w := &wires{}
		group.Go(func() { j.share(all, t, b.seeds, w) })
		return w
	}
	var members []*wires
	for range workers {
		members = append(members, join())
	}
	ctx, cancel := context.WithCancel(context.Background())
	writer.Go(func() { j.write(ctx, t, cl) })
	caughtUp := func() {
		for end := time.Now().Add(90 * time.Second); j.missing() > 20*workAtOnce; {
			if time.Sleep(50 * time.Millisecond); time.Now().After(end) {
				t.Fatalf("%d records wait", j.missing())
			}
		}
		time.Sleep(time.Second)
	}
	caughtUp()
	j.begin(1)
	j.dieWithRecords(t, b.seeds) // before any node dies, because a new leader redelivers all acquired records
	for i := range members[:3] {
		members[i].die()
		members[i] = join()
		time.Sleep(300 * time.Millisecond)
	}
	caughtUp()
	for node := 1; node <= 3; node++ {
		j.begin(1 + node)
		b.do("kill", node)
		caughtUp()
		b.do("start", node)
		time.Sleep(3 * time.Second)
	}
	cancel()
	writer.Wait()
	for end := time.Now().Add(60 * time.Second); j.missing() > 0 && time.Now().Before(end); {
		time.Sleep(50 * time.Millisecond)
	}
	if n := j.missing(); n > 0 {
		t.Errorf("%d of %d records were left out", n, len(j.all))
	}
	stop()
	group.Wait()
	for _, w := range j.wrong[:min(len(j.wrong), 10)] {
		t.Error(w)
	}
	for i, name := range []string{"the group forms", "three members die", "node 1 dies", "node 2 dies", "node 3 dies"} {
		t.Logf("%s: a record took at most %v", name, j.longest(i).Round(time.Millisecond))
	}
	t.Logf("%d records, %d handled twice", len(j.all), j.twice)
}
