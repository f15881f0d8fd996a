package kafka

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/protocol/kafka/topics"
)

// hang begins a transaction of which no coordinator knows, as a faulty one leaves it.
func (s *server) hang(t *testing.T, topic string, began time.Time) {
	t.Helper()
	var b record.Builder
	b.Reset(0, 0, core.Stamp(began.UnixMilli()))
	b.Add(&core.Record{Stamp: core.Stamp(began.UnixMilli()), Value: []byte("v")})
	batch := b.Finish()
	record.SetProducer(batch, 77, 3, 0, true)
	told := make(appended, 1)
	s.core.Log().Append([]core.Append{{Stream: s.core.Streams().Lookup(topics.StreamName(topic, 0)).ID, Ack: core.AckCommit,
		Batch: batch, Here: true, Txn: &core.TxnAppend{Begin: true, Marker: -1}, To: told}})
	if err := <-told; err != nil {
		t.Fatal(err)
	}
}

type appended chan error

func (a appended) Appended(_ uint64, _ core.Appended, err error) { a <- err }

// TestTransactionsThatNobodyKnowsAreRolledBack has one beside another that is open for as long, but not forgotten.
func TestTransactionsThatNobodyKnowsAreRolledBack(t *testing.T) {
	s := serve(t, Config{HangingAfter: 100 * core.Millisecond, Log: slog.New(slog.DiscardHandler)})
	s.topic(t, "hangs", 1, nil)
	s.topic(t, "open", 1, nil)
	ctx := within(t)
	p := s.client(t, kgo.TransactionalID("x"), kgo.DefaultProduceTopic("open"))
	if err := p.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := p.ProduceSync(ctx, kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s.hang(t, "hangs", time.Now())
	admin := kadm.NewClient(s.client(t))
	stable := func(topic string) int64 {
		ends, err := admin.ListCommittedOffsets(ctx, topic)
		if err != nil {
			t.Fatal(err)
		}
		end, _ := ends.Lookup(topic, 0)
		return end.Offset
	}
	for stable("hangs") != 2 {
		if ctx.Err() != nil {
			t.Fatal("it is open for ever")
		}
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(300 * time.Millisecond) // the other was looked at, too
	if at := stable("open"); at != 0 {
		t.Errorf("the transaction that its coordinator knows has ended: stable at %d", at)
	}
	if err := p.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Error(err)
	}
}

// TestAHangingTransactionIsFoundAndEnded does what kafka-transactions does with find-hanging and abort.
func TestAHangingTransactionIsFoundAndEnded(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "t", 1, nil)
	s.hang(t, "t", time.Now().Add(-time.Hour))
	cl := s.client(t)
	admin, ctx := kadm.NewClient(cl), within(t)
	state := func() kadm.DescribedProducer {
		ps, err := admin.DescribeProducers(ctx, kadm.TopicsSet{"t": {0: {}}})
		if err != nil || len(ps.SortedProducers()) != 1 {
			t.Fatalf("%+v, %v", ps, err)
		}
		return ps.SortedProducers()[0]
	}
	stable := func() int64 {
		ends, err := admin.ListCommittedOffsets(ctx, "t")
		if err != nil {
			t.Fatal(err)
		}
		end, _ := ends.Lookup("t", 0)
		return end.Offset
	}
	p := state()
	if p.ProducerID != 77 || p.ProducerEpoch != 3 || p.CurrentTxnStartOffset != 0 || p.CoordinatorEpoch != -1 || stable() != 0 {
		t.Fatalf("%+v, stable at %d", p, stable())
	}
	q := kmsg.NewPtrWriteTxnMarkersRequest()
	q.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}}}}
	r, err := q.RequestWith(ctx, cl)
	if err != nil || r.Markers[0].Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", r, err)
	}
	if p := state(); p.CurrentTxnStartOffset != -1 || p.CoordinatorEpoch != 0 || stable() != 2 {
		t.Errorf("%+v, stable at %d", p, stable())
	}
}

// TestACoordinatorTellsOtherNodesOfItsProducers asks as a node does that leads a partition but not the coordinator's.
func TestACoordinatorTellsOtherNodesOfItsProducers(t *testing.T) {
	s := serve(t, Config{})
	s.topic(t, "t", 2, nil)
	ctx := within(t)
	p := s.client(t, kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := p.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := p.ProduceSync(ctx, &kgo.Record{Partition: 1}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	id, epoch, err := p.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	q := kmsg.NewPtrListTransactionsRequest()
	q.ProducerIDFilters = []int64{id}
	found := 0
	for i := range int32(len(s.front.topics.Get(topics.TransactionState).Partitions)) {
		b, err := front.Await(ctx, func(done func([]byte, error)) {
			s.core.Log().Ask(core.Question{Stream: s.core.Streams().Lookup(topics.StreamName(topics.TransactionState, i)).ID,
				Body: q.AppendTo([]byte{0, 66, 0, 0})}, done)
		})
		var a kmsg.DescribeTransactionsResponse
		if err != nil || a.ReadFrom(b) != nil {
			t.Fatalf("partition %d: %x, %v", i, b, err)
		}
		for _, d := range a.TransactionStates {
			found++
			if d.TransactionalID != "x" || d.State != "Ongoing" || d.ProducerEpoch != epoch || len(d.Topics) != 1 ||
				!slices.Equal(d.Topics[0].Partitions, []int32{1}) {
				t.Errorf("%+v", d)
			}
		}
	}
	if found != 1 {
		t.Errorf("%d coordinators know the producer", found)
	}
}
