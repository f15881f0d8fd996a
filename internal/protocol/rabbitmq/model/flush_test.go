package model

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
)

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
