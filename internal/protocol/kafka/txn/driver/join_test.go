package driver

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// TestPermissionsBehindMarkersNeedTheirClusterVersion: a coordinator of an earlier release would not look for such a
// transaction.
func TestPermissionsBehindMarkersNeedTheirClusterVersion(t *testing.T) {
	n := newNodes(t)
	n.b.OnAsk("", func(_ *core.Stream, body []byte, done func([]byte, error)) {
		q := &kmsg.AddPartitionsToTxnRequest{Version: 5}
		err := q.ReadFrom(body[4:])
		a := &kmsg.AddPartitionsToTxnResponse{Version: 5, Transactions: make([]kmsg.AddPartitionsToTxnResponseTransaction, 1)}
		if err == nil && placesIn(&q.Transactions[0].UnknownTags, 0) != nil {
			a.Transactions[0].UnknownTags.Set(lastMarkerTag, placesToTag([]core.Offset{41}))
		}
		done(a.AppendTo(nil), err)
	})
	d := n.desk(elsewhere{n.b})
	d.cfg.Partitions = func() int32 { return 1 }
	d.cfg.State = func(int32) *core.Stream { return n.b.Streams().Lookup("t/0") }
	for version, want := range map[int][]core.Offset{3: nil, 4: {41}} {
		n.b.SetVersion(version)
		a, err := front.Await(n.ctx, func(done func(txn.Answer, error)) {
			d.Join("x", &txn.Add{Version: 2, Behind: true, Partitions: []txn.Partition{{Topic: "t"}}},
				func(a txn.Answer) { done(a, nil) })
		})
		if err != nil || a.Code != errcode.None || !slices.Equal(a.Behind, want) {
			t.Errorf("version %d: %+v, %v", version, a, err)
		}
	}
}

func TestAMarkerThatMetAnotherLeaderIsSentAgain(t *testing.T) {
	for epoch, want := range map[core.Epoch]int16{0: errcode.InvalidProducerEpoch, 3: errcode.NotLeaderForPartition} {
		if got := MarkedBy(0, &core.Error{Kind: core.Fenced, Epoch: epoch}).Code; got != want {
			t.Errorf("refused with the stream's epoch %d: code %d, not %d", epoch, got, want)
		}
	}
}
