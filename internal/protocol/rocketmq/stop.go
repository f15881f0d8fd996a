package rocketmq

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
)

// How a connection ends when its node stops. The protocol has no goodbye, and clients
// wait for an answer until their time is over, whatever becomes of the connection:
//
//	Shut ─▶ all is served on ──▶ nothing is unanswered ──▶ the client has read that ──▶ reset
//	         │ busyMax               ▲            ▲ no           │ it sent more
//	         └─▶ sends are refused ──┘            └──────────────┘
//
// What is refused, or fails by the reset, was not stored: the client turns to another
// broker at once. The first request that fails makes clients drop what they did not read.

const (
	busyMax   = 50 * core.Millisecond  // how long a connection takes further sends
	unreadMax = 500 * core.Millisecond // how long it waits for a client that does not say what it read
)

// Shut ends the connection once nothing of it is unanswered. What is never answered
// holds it up no longer than a send may take.
func (c *Conn) Shut(now core.Now) {
	c.shut = true
	c.commit()
	c.At(now.Mono+busyMax, func(core.Now) { c.busy = true })
	c.At(now.Mono+unreadMax, func(core.Now) { c.mute = true })
	c.At(now.Mono+c.f.o.SendWaitMax, func(core.Now) { c.W.End(nil) })
	c.leaveIfIdle()
}

// Drained ends a connection that was shut, as soon as its last answer has left.
func (c *Conn) Drained(core.Now) { c.leaveIfIdle() }

func (c *Conn) leaveIfIdle() {
	if !c.shut || c.Open > len(c.pulls) || len(c.appends) > 0 {
		return
	}
	if len(c.pulls) > 0 { // they wait for messages; Drained comes next
		for _, p := range slices.Clone(c.pulls) {
			p.answer = core.ReadAnswer{Committed: p.from}
			p.empty(wire.PullNotFound, p.from, "the broker is shutting down")
		}
		return
	}
	w, ok := c.W.(socket.Cutter)
	switch {
	case !ok:
		c.W.End(nil)
	case c.read == c.taken || c.mute:
		w.Cut()
	case !c.asking:
		c.askRead()
	}
}

// askRead asks the client what any client answers: by then it has read all before it.
func (c *Conn) askRead() {
	n := c.taken
	c.asking = true
	c.Request(wire.ConsumerRunningInfo, func(w *wire.Writer) {
		w.Str("consumerGroup", "none")
		w.Str("clientId", "none")
	}, nil, func(*wire.Command) { c.asking, c.read = false, n })
}
