package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAbandonedRequestsAreSkippedExceptForRecords(t *testing.T) {
	p := newPeer(t, Config{})
	p.w.Lock()
	p.w.abandoned = true
	p.w.Unlock()
	for _, key := range []kmsg.Key{kmsg.OffsetCommit, kmsg.TxnOffsetCommit, kmsg.InitProducerID, kmsg.EndTxn, kmsg.JoinGroup} {
		if err := p.feed(frame(key.Request(), 2, 100+int32(key))); err != nil {
			t.Fatal(err)
		}
	}
	// Responses keep their order, so ask fails if an earlier request has got one.
	ask[*kmsg.ProduceResponse](p, &kmsg.ProduceRequest{Acks: -1}, 7)
}
