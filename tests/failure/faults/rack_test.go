package faults

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// racks starts three nodes, node n in rack rn, which send consumers to the copy in theirs.
func racks(t *testing.T) (hosts []string, all []*nodes.Process) {
	t.Helper()
	hosts = nodes.Hosts(0, 3)
	var peers []string
	for i, host := range hosts {
		peers = append(peers, fmt.Sprintf("%d=%s:7400", i+1, host))
	}
	for i, h := range hosts {
		dir, n := t.TempDir(), strconv.Itoa(i+1)
		p, err := nodes.Start(filepath.Join(dir, "log"), append([]string{"serve", "--node", n, "--rack", "r" + n,
			"--data", filepath.Join(dir, "data"),
			"--peers", strings.Join(slices.Delete(slices.Clone(peers), i, i+1), ","),
			"--kafka-nearest-replica"}, at(h)...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Stop)
		all = append(all, p)
	}
	for _, p := range all {
		if err := p.Await("msg=serving"); err != nil {
			t.Fatal(err)
		}
	}
	return hosts, all
}

// readFrom counts the bytes that a client was given by each node as answers to Fetch.
type readFrom struct {
	mu    sync.Mutex
	bytes map[int32]int
}

func (r *readFrom) OnBrokerRead(m kgo.BrokerMetadata, key int16, n int, _, _ time.Duration, _ error) {
	const fetch = 1
	if key == fetch {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.bytes[m.NodeID] += n
	}
}

// take gives what was counted since it was called last.
func (r *readFrom) take() map[int32]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	was := r.bytes
	r.bytes = map[int32]int{}
	return was
}

// TestAConsumerReadsFromTheCopyInItsRack while that is there, and from the leader when it is not.
func TestAConsumerReadsFromTheCopyInItsRack(t *testing.T) {
	hosts, all := racks(t)
	writer := kafka(t, hosts[0]+":9092", kgo.ProducerBatchCompression(kgo.NoCompression()))
	topic(t, writer, "near", "in-sync")
	produce(t, writer, "near", lines(0, 1))
	leader, _, err := writer.PartitionLeader("near", 0)
	if err != nil {
		t.Fatal(err)
	}
	near := leader%3 + 1
	from := &readFrom{bytes: map[int32]int{}}
	reader := kafka(t, hosts[leader-1]+":9092", kgo.Rack(fmt.Sprint("r", near)), kgo.WithHooks(from),
		kgo.RecheckPreferredReplicaInterval(time.Second), // this client does not see by itself that it is gone
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"near": {0: kgo.NewOffset().At(1)}}))
	texts := lines(0, 2000)
	for i := range texts {
		texts[i] += strings.Repeat(".", 500)
	}
	read := func(part []string) {
		t.Helper()
		produce(t, writer, "near", part)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var got []string
		for len(got) < len(part) {
			reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
			if ctx.Err() != nil {
				t.Fatalf("%d of %d records came, from %v", len(got), len(part), from.take())
			}
		}
		same(t, "near", got, part)
	}
	read(texts[:1000])
	if b := from.take(); b[near] < 500_000 || b[leader] > 50_000 {
		t.Errorf("node %d leads, node %d is in the reader's rack; read were %v", leader, near, b)
	}
	all[near-1].Stop()
	read(texts[1000:])
	if b := from.take(); b[leader] < 500_000 {
		t.Errorf("node %d is gone, node %d leads; read were %v", near, leader, b)
	}
}
