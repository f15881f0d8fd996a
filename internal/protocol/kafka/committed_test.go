package kafka

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
)

// TestReadersOfCommittedMessagesStopBelowOpenTransactions: what Fetch and ListOffsets answer while a
// transaction is open, after others were aborted and committed.
func TestReadersOfCommittedMessagesStopBelowOpenTransactions(t *testing.T) {
	p := newPeer(t, Config{})
	id := p.make("t", 1, nil)
	stamp := core.Stamp(0)
	write := func(producer int64) {
		stamp += 100
		var b record.Builder
		b.Reset(0, 0, stamp)
		b.Add(&core.Record{Stamp: stamp, Value: []byte("v")})
		data := b.Finish()
		record.SetProducer(data, producer, 0, 0, producer >= 0)
		p.b.Log().Append([]core.Append{{Stream: p.f.topics.Get("t").Partition(0).Stream.Load().ID, Batch: data, Here: true,
			Txn: &core.TxnAppend{Begin: true, Marker: -1}}})
	}
	write(1)                                                     // 0
	p.append("t", 0, record.NewMarker(record.Abort, 1, 0, 0, 1)) // 1
	write(2)                                                     // 2
	write(3)                                                     // 3
	write(-1)                                                    // 4
	p.append("t", 0, record.NewMarker(record.Abort, 3, 0, 0, 1)) // 5
	p.b.Idle()

	fetch := func(from int64, committed int8) string {
		q := fetchFrom("t", id, from, 0)
		q.IsolationLevel = committed
		a := ask[*kmsg.FetchResponse](p, q, 12).Topics[0].Partitions[0]
		bs, err := record.Split(a.RecordBatches)
		if err != nil {
			t.Fatal(err)
		}
		aborted := "null"
		if a.AbortedTransactions != nil {
			aborted = ""
			for _, x := range a.AbortedTransactions {
				aborted += fmt.Sprintf("%d from %d ", x.ProducerID, x.FirstOffset)
			}
		}
		return fmt.Sprintf("%d of %d, stable %d, aborted %s", len(bs), a.HighWatermark, a.LastStableOffset, aborted)
	}
	list := func(at int64, committed int8) int64 {
		q := kmsg.NewPtrListOffsetsRequest()
		q.IsolationLevel = committed
		qt := kmsg.NewListOffsetsRequestTopic()
		qp := kmsg.NewListOffsetsRequestTopicPartition()
		qt.Topic, qp.Timestamp, qp.CurrentLeaderEpoch = "t", at, -1
		qt.Partitions = append(qt.Partitions, qp)
		q.Topics = append(q.Topics, qt)
		return ask[*kmsg.ListOffsetsResponse](p, q, 7).Topics[0].Partitions[0].Offset
	}
	same := func(what string, got, want any) {
		t.Helper()
		if got != want {
			t.Errorf("%s: %v, not %v", what, got, want)
		}
	}
	same("all of it", fetch(0, 0), "6 of 6, stable 2, aborted null")
	same("what is committed", fetch(0, 1), "2 of 6, stable 2, aborted 1 from 0 ")
	same("from the open transaction on", fetch(2, 1), "0 of 6, stable 2, aborted ")
	for _, one := range []struct{ at, all, committed int64 }{{-1, 6, 2}, {-2, 0, 0}, {-3, 4, -1}, {50, 0, 0}, {250, 3, -1}} {
		same(fmt.Sprint("offset at ", one.at), list(one.at, 0), one.all)
		same(fmt.Sprint("committed offset at ", one.at), list(one.at, 1), one.committed)
	}

	p.append("t", 0, record.NewMarker(record.Commit, 2, 0, 0, 1)) // 6
	p.b.Idle()
	same("after its end", fetch(2, 1), "5 of 7, stable 7, aborted 3 from 3 ")
	same("committed offset at 250, after its end", list(250, 1), int64(3))

	write(4) // 7
	done := make(chan core.Offset, 1)
	p.b.Log().Trim(core.Trim{Stream: p.f.topics.Get("t").Partition(0).Stream.Load().ID, Before: -1},
		func(o core.Offset, _ error) { done <- o })
	if start := <-done; start != 8 {
		t.Fatalf("trimmed to %d", start)
	}
	same("an open transaction whose messages were deleted", fetch(8, 1), "0 of 8, stable 8, aborted ")
}
