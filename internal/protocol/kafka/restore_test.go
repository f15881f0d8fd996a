package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/monitor"
)

func TestGroupWaitsForRestoredOffsets(t *testing.T) {
	p := newPeer(t, Config{})
	p.make("t", 1, nil)
	joined(p)
	setPending := func(value []byte) {
		if _, err := front.Await(t.Context(), func(done func(core.Revision, error)) {
			p.f.node.Core.Cluster().Put([]core.Change{{Key: front.PendingOffsetsKey("kafka", "g"), Value: value}}, done)
		}); err != nil {
			t.Fatal(err)
		}
	}
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Group, fetch.Topics = "g", []kmsg.OffsetFetchRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	setPending([]byte("{}"))
	if r := ask[*kmsg.OffsetFetchResponse](p, fetch, 7); r.ErrorCode != errcode.CoordinatorLoadInProgress {
		t.Errorf("while the offsets are pending: got %+v", r)
	}
	setPending(nil)
	for _, want := range []core.Offset{7, -1} { // the second deletes it, although the group has a member
		if err := p.f.monitor.RestoreOffsets(t.Context(), "g", []monitor.Progress{{Topic: "t", Offset: &want}}); err != nil {
			t.Fatal(err)
		}
		if r := ask[*kmsg.OffsetFetchResponse](p, fetch, 7); r.ErrorCode != errcode.None || r.Topics[0].Partitions[0].Offset != int64(want) {
			t.Errorf("got %+v, want offset %d", r, want)
		}
	}
}
