package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/service/counters"
)

// TestTrafficCountsWhatPartitionsTakeAndGive also asks in the middle of a batch, and is refused.
func TestTrafficCountsWhatPartitionsTakeAndGive(t *testing.T) {
	n := counters.New()
	p := newPeer(t, Config{Traffic: n.For(Name)})
	id := p.make("t", 1, nil)
	size := uint64(len(testBatch(5, "value")))
	if err := p.feed(frame(produceTo("t", id, 0, map[int32][]byte{0: testBatch(5, "value")}), 9, 1)); err != nil {
		t.Fatal(err)
	}
	ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1, map[int32][]byte{0: testBatch(5, "value")}), 9)
	bad := testBatch(5, "value")
	bad[len(bad)-1]++
	ask[*kmsg.ProduceResponse](p, produceTo("t", id, -1, map[int32][]byte{0: bad}), 9)
	ask[*kmsg.FetchResponse](p, fetchFrom("t", id, 3, 0), 12)
	all := n.Total()
	if all.In != (counters.Sum{Messages: 10, Bytes: 2 * size}) || all.Out != (counters.Sum{Messages: 7, Bytes: 2 * size}) {
		t.Fatalf("in %v, out %v; should be 10 and 7 messages of batches of %d bytes", all.In, all.Out, size)
	}
	if got := n.Streams()[p.f.topics.Get("t").Partition(0).Stream.Load().ID]; got != all {
		t.Fatalf("the partition's stream has %+v", got)
	}
}
