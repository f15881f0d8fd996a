package driver

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/txn"
)

// elsewhere is a node that leads nothing: its coordinators ask the node that does.
type elsewhere struct{ *fronttest.Broker }

func (elsewhere) Self() core.Peer { return core.Peer{Node: 99} }

// nodes are the desks of a partition's leader and of other nodes.
type nodes struct {
	t      *testing.T
	ctx    context.Context
	b      *fronttest.Broker
	ts     *front.Timers
	stream core.StreamID
	leader *Desk
}

func newNodes(t *testing.T) *nodes {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	n := &nodes{t: t, ctx: ctx, b: fronttest.New(fronttest.RealTime()), ts: &front.Timers{}}
	t.Cleanup(func() {
		cancel()
		n.ts.Close()
		n.b.Close()
	})
	s, err := front.Await(ctx, func(done func(*core.Stream, error)) {
		n.b.Streams().Define(core.Definition{Name: "t/0", Policy: core.Single(core.FlushEach)}, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	n.stream, n.leader = s.ID, n.desk(n.b)
	return n
}

func (n *nodes) desk(on front.Core) *Desk {
	return New(Config{Core: on, Now: n.b.Now, Logger: slog.New(slog.DiscardHandler),
		Find:   func(txn.Partition) (*core.Stream, bool) { return n.b.Streams().Lookup("t/0"), true },
		Groups: func(txn.Partition, *Marker, func(txn.Marked)) bool { return false },
		Later:  func(at core.Time, do func()) { n.ts.At(n.b.Now().Mono, at, do) }})
}

// begin writes a batch in a transaction of producer 7, which always has epoch 0.
func (n *nodes) begin(sequence int32) {
	n.t.Helper()
	last := n.producer().Marker
	_, err := front.Await(n.ctx, func(done func(core.Appended, error)) {
		var b record.Builder
		b.Reset(0, 0, 1)
		b.Add(&core.Record{Stamp: 1, Value: []byte("v")})
		batch := b.Finish()
		record.SetProducer(batch, 7, 0, sequence, true)
		n.b.Log().Append([]core.Append{{Stream: n.stream, Ack: core.AckCommit, Batch: batch, Here: true,
			Txn: &core.TxnAppend{Begin: true, Marker: last}, To: outcome(done)}})
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

type outcome func(core.Appended, error)

func (o outcome) Appended(_ uint64, a core.Appended, err error) { o(a, err) }

func (n *nodes) producer() core.ProducerState {
	n.t.Helper()
	s, err := front.Await(n.ctx, func(done func(core.Survey, error)) {
		n.b.Log().Survey(core.SurveyAsk{Stream: n.stream, Producers: true, Here: true}, done)
	})
	if err != nil {
		n.t.Fatal(err)
	}
	if len(s.Producers) == 0 {
		return core.ProducerState{Open: -1, Marker: -1}
	}
	return s.Producers[0]
}

func (n *nodes) end(coordinator *Desk) int16 {
	n.t.Helper()
	all, err := front.Await(n.ctx, func(done func([]txn.Marked, error)) {
		coordinator.end(&txn.Markers{Producer: 7, Commit: true, Partitions: []txn.Partition{{Topic: "t"}}}, 1,
			func(all []txn.Marked) { done(all, nil) })
	})
	if err != nil {
		n.t.Fatal(err)
	}
	return all[0].Code
}

// TestALateMarkerDoesNotEndTheNextTransactionOfItsEpoch has a coordinator's first question arrive after the second one,
// when its producer has begun its next transaction with the same epoch.
func TestALateMarkerDoesNotEndTheNextTransactionOfItsEpoch(t *testing.T) {
	n := newNodes(t)
	var late []byte
	n.b.OnAsk("", func(s *core.Stream, body []byte, done func([]byte, error)) {
		if late == nil {
			late = body
			done(nil, core.Fail("ask", core.Unknown, "the connection has ended"))
			return
		}
		n.leader.Answer(s, body, done)
	})
	coordinator := n.desk(elsewhere{n.b})
	n.begin(0)
	if code := n.end(coordinator); code != errcode.RequestTimedOut {
		t.Fatalf("a question that is not answered: code %d", code)
	}
	if code := n.end(coordinator); code != errcode.None || n.producer().Open != -1 {
		t.Fatalf("code %d, %+v", code, n.producer())
	}
	n.begin(1)
	open := n.producer().Open
	_, err := front.Await(n.ctx, func(done func([]byte, error)) {
		n.leader.Answer(n.b.Streams().Lookup("t/0"), late, done)
	})
	if p := n.producer(); err != nil || open < 0 || p.Open != open {
		t.Fatalf("the marker of the first transaction has ended the second: %+v, %v", p, err)
	}
	if code := n.end(coordinator); code != errcode.None || n.producer().Open != -1 {
		t.Fatalf("code %d, %+v", code, n.producer())
	}
}

// TestTheNextCoordinatorEndsTransactions has coordinators that know nothing of a producer's earlier markers.
func TestTheNextCoordinatorEndsTransactions(t *testing.T) {
	n := newNodes(t)
	n.b.OnAsk("", func(s *core.Stream, body []byte, done func([]byte, error)) { n.leader.Answer(s, body, done) })
	for i := range int32(4) {
		n.begin(i)
		on := front.Core(n.b) // where it leads the partition itself
		if i%2 == 0 {
			on = elsewhere{n.b}
		}
		coordinator := n.desk(on)
		if i > 0 && (n.end(coordinator) != errcode.ConcurrentTransactions || n.producer().Open == -1) { // the machine asks again, not the desk
			t.Fatalf("transaction %d has ended without the place of the last marker", i)
		}
		if code := n.end(coordinator); code != errcode.None || n.producer().Open != -1 {
			t.Fatalf("transaction %d: code %d, %+v", i, code, n.producer())
		}
	}
}
