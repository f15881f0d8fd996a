package amqp091

import (
	"context"
	"encoding/binary"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/bulk"
)

// remoteCore counts the requests for messages, each of which takes a round trip if another node leads the queue.
type remoteCore struct {
	*fronttest.Broker
	requests atomic.Int64
}

type remoteQueues struct {
	front.Queue
	c *remoteCore
}

func (c *remoteCore) Queue() front.Queue { return remoteQueues{c.Broker.Queue(), c} }

func (q remoteQueues) Credit(credit core.Credit) {
	q.c.requests.Add(1)
	q.Queue.Credit(credit)
}

// backlog is a connection to a node with queues whose messages start with their number.
type backlog struct {
	*LocalConn
	t      *testing.T
	ctx    context.Context
	core   *remoteCore
	budget *socket.Budget
}

func newBacklog(t *testing.T, budget int64) *backlog {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	c := &remoteCore{Broker: fronttest.New(fronttest.RealTime(), fronttest.Nodes(2))}
	t.Cleanup(c.Close)
	b := &backlog{t: t, ctx: ctx, core: c, budget: socket.NewBudget(budget)}
	f := New(c, Options{Log: slog.New(slog.DiscardHandler), Budget: b.budget})
	c.Idle()
	b.LocalConn = OpenLocal(f, auth.Principal{User: "guest"}, "/", socket.Info{})
	t.Cleanup(b.Close)
	return b
}

func (b *backlog) call(m wire.Method) {
	b.t.Helper()
	if _, err := b.Call(b.ctx, m); err != nil {
		b.t.Fatal(err)
	}
}

// fill creates a queue with messages of the given sizes.
func (b *backlog) fill(queue string, arguments wire.Table, count int, size func(i int) int) {
	b.t.Helper()
	b.call(&wire.QueueDeclare{Queue: queue, Durable: true, Arguments: arguments})
	publisher := OpenLocal(b.c.(*conn).f, auth.Principal{User: "guest"}, "/", socket.Info{})
	defer publisher.Close()
	for i := range count {
		m := LocalMessage{Key: queue, Properties: new(wire.Fields).Append(nil), Body: make([]byte, size(i))}
		binary.BigEndian.PutUint32(m.Body, uint32(i))
		results := &bulk.Results{Outcomes: make([]bulk.Outcome, 1)}
		if !publisher.PublishAll(b.ctx, "", []LocalMessage{m}, 0, results) {
			b.t.Fatal(results.Err())
		}
	}
}

// expectInOrder consumes the first count messages of a queue.
func (b *backlog) expectInOrder(queue string, arguments wire.Table, count int) {
	b.t.Helper()
	b.call(&wire.BasicQos{PrefetchCount: uint16(count)})
	b.call(&wire.BasicConsume{Queue: queue, Arguments: arguments})
	for i := range count {
		b.wire.Wake() // unlike a socket, it does not look for the output that follows Drained
		r, err := b.await(b.ctx, nil)
		if err != nil || binary.BigEndian.Uint32(r.body) != uint32(i) {
			b.t.Fatalf("message %d starts with %x (%v)", i, r.body[:min(len(r.body), 4)], err)
		}
	}
}

func TestMoveTakesManyMessagesPerRoundTrip(t *testing.T) {
	const count = 2000
	b := newBacklog(t, socket.NodeBytesMax)
	b.fill("from", nil, count, func(int) int { return 100 })
	b.fill("to", nil, 0, nil)
	if moved, err := b.Move(b.ctx, "from", "to", count-1, time.Now().Add(time.Minute)); moved != count-1 || err != nil {
		t.Fatalf("moved %d messages, want %d (%v)", moved, count-1, err)
	}
	if requests := b.core.requests.Load(); requests > 4 || b.budget.Used() != 0 {
		t.Errorf("sent %d requests and kept %d bytes of the budget, want at most 4 and none", requests, b.budget.Used())
	}
	b.expectInOrder("to", nil, count-1)
}

func TestBatchOfAMoveIsLimitedInBytes(t *testing.T) {
	b := newBacklog(t, socket.NodeBytesMax)
	b.fill("from", nil, 5, func(int) int { return bulk.LargeBatchBytes / 2 })
	for _, want := range []int{2, 2, 1, 0} {
		if ms, err := b.getBatch(b.ctx, "from", moveMax); len(ms) != want || err != nil {
			t.Fatalf("got %d messages, want %d (%v)", len(ms), want, err)
		}
	}
}

func TestStreamBacklogOnAnotherNodeIsReadInLargeParts(t *testing.T) {
	const count, size = 256, 60 << 10
	for _, c := range []struct {
		name               string
		node               core.NodeID
		budget             int64
		readsMin, readsMax int64
	}{
		{"remote", 2, socket.NodeBytesMax, 5, 8},
		{"local", 1, socket.NodeBytesMax, 60, 70},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := newBacklog(t, c.budget)
			b.fill("log", wire.Table{}.PutString("x-queue-type", "stream"), count, func(int) int { return size })
			name := b.c.(*conn).f.View().Queue("/", "log").Stream.Name
			if err := front.AwaitDone(b.ctx, func(done func(error)) {
				b.core.Cluster().Move(name, []core.NodeID{c.node}, done)
			}); err != nil {
				t.Fatal(err)
			}
			b.core.Fail(func(verb, stream string) error {
				if verb == "read" && stream == name {
					b.core.requests.Add(1)
				}
				return nil
			})
			b.expectInOrder("log", wire.Table{}.PutString("x-stream-offset", "first"), count)
			b.core.Idle()
			if reads := b.core.requests.Load(); reads < c.readsMin || reads > c.readsMax {
				t.Errorf("%d reads, want %d to %d", reads, c.readsMin, c.readsMax)
			}
		})
	}
}
