package model

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
)

// A wrong index would store a message in another queue, or before an earlier message.
func TestBatchFindsTheLastAppendOfEachStream(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		const streams = 2 * appendsScannedMax
		random := rand.New(rand.NewPCG(1, 2))
		client := &Client{} // it is never flushed, so its streams need not exist
		b, last := &client.batch, map[core.StreamID]int{}
		c.must("queue q")
		for i := range 2 * streams {
			stream := *f.queue("q").Stream
			stream.ID = core.StreamID(random.IntN(streams))
			client.startAppend(&Queue{Stream: &stream}, core.Append{})
			last[stream.ID] = i
			if indexed := b.latest != nil; indexed != (i >= appendsScannedMax) {
				f.t.Fatalf("with %d appends, the batch has an index: %v", i+1, indexed)
			}
			for id := range core.StreamID(streams) {
				want, ok := last[id]
				if !ok {
					want = -1
				}
				if got := b.lastAppend(id); got != want {
					f.t.Fatalf("with %d appends, the last one of stream %d is %d, want %d", i+1, id, got, want)
				}
			}
		}
	})
}

func TestMessagePublishedFromAnOutcomeIsStored(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		o := c.publisherOptions()
		report := o.OnOutcomes
		o.OnOutcomes = func(outcomes []Outcome) {
			if report(outcomes); len(c.bodies) == 1 {
				c.start("publish - q second")
			}
		}
		c.p = c.ch.NewPublisher(o)
		c.do("publish - q first", "first accepted", "second accepted")
		f.stored("q", "first second")
	})
}

// wakeCountingWire counts how often the model wakes a connection's writer.
type wakeCountingWire struct {
	socket.Wire
	wakes int
}

func (w *wakeCountingWire) Wake() {
	w.wakes++
	w.Wire.Wake()
}

func TestResultWakesTheConnectionOnlyIfSomethingWaitsForIt(t *testing.T) {
	for commands, want := range map[string]int{
		"publish - other b unconfirmed":          0,
		"publish - other b":                      1,
		"publish - other b unconfirmed; barrier": 1,
		"ack 0":                                  0,
		"ack 0; barrier":                         1,
	} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q; queue other; publish - q a; consume q")
			w := &wakeCountingWire{Wire: c}
			c.event(func() { c.wire = w })
			f.onLoop(func() { c.send(commands) }) // the result cannot arrive before the barrier
			f.equal("wake-ups after "+commands, w.wakes, want)
		})
	}
}

func TestCompletedBatchKeepsNoReferences(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; publish - q a; consume q credit=1")
		f.onLoop(func() { c.send("publish - q b; ack 0; barrier") })
		b := &c.batch
		f.equal("consumers", b.settling[:cap(b.settling)], "[<nil>]")
		f.equal("barriers", b.barriers[:cap(b.barriers)], "[<nil>]")
		for _, g := range b.groups {
			for _, w := range g.waiters[:cap(g.waiters)] {
				f.equal("a free group refers to a publisher", w.publisher != nil, false)
			}
		}
	})
}

func TestSpareRecordsCanReachTheirLimit(t *testing.T) {
	for capacity, want := range map[int]int{spareRecordsMax: spareRecordsMax, spareRecordsMax + 1: 0} {
		var b batch
		g := b.newGroup()
		g.records = make([]core.Record, 1, capacity)
		b.release(g)
		equal(t, fmt.Sprint("spare records of a slice with capacity ", capacity), b.spareRecords, want)
	}
}

func TestOnlyASuccessfulAppendToAHistoryTrimsIt(t *testing.T) {
	const messages = 300 // enough for trimHistory to act
	run(t, func(f *fixture, c *conn) {
		c.must("exchange x x-recent-history x-recent-history-length=2; queue x x-queue-type=stream")
		history := f.b.view.Store(topology.History, "/", "x")
		for _, target := range []string{"x -", "- x"} {
			c.send(strings.Repeat("publish "+target+" a unconfirmed synced;", messages) + "barrier")
			c.expect("finished")
		}
		start := func(q *Queue) (offset core.Offset) { // a read would also return the trimmed part of a batch
			f.node.Log().Find(core.Find{Stream: q.Stream.ID, Kind: core.FindStart}, func(found core.Found, _ error) { offset = found.Offset })
			f.settle()
			return offset
		}
		c.do("publish - x b", "b accepted")
		f.equal("start of a stream with the exchange's name", start(f.queue("x")), 0)

		f.failNext("append", failure(core.Unavailable))
		c.do("publish x - b", "b unavailable*")
		f.equal("start of the history after a failed append", start(history), 0)
		c.must("publish x - c")
		f.equal("start of the history after a successful append", start(history), messages-2)
	})
}
