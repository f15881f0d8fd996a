package sim

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// siteConsumer consumes from one queue on one node. It settles a message only after the next queue has confirmed it.
type siteConsumer struct {
	*host
	stream *core.Stream
	id     core.ConsumerID
}

// consume attaches a consumer to a queue that has none on this node, regardless of the queue's role.
func (h *host) consume(s *core.Stream) {
	if strings.HasPrefix(s.Name, queuePrefix) && s.Name != delayQueue && !h.consumers[s.ID] {
		h.consumers[s.ID] = true
		h.attach(s)
	}
}

func (h *host) attach(s *core.Stream) {
	if current := h.n.Streams[s.Name]; current == nil || current.ID != s.ID {
		return
	}
	if !h.n.Member || !h.s.writable() && h.x.chance(90) {
		h.after(200*core.Millisecond, func() { h.attach(s) })
		return
	}
	c := &siteConsumer{h, s, core.ConsumerID(h.x.load.next())}
	h.ask(&request.Attach{Args: &core.Attach{Stream: s.ID, Consumer: c.id, Messages: 20, Renew: true}, Holder: c,
		Done: func(err error) {
			if err != nil {
				c.Ended(c.id, err)
			}
		}})
}

// Ended implements core.Holder.
func (c *siteConsumer) Ended(core.ConsumerID, error) {
	c.after(200*core.Millisecond, func() { c.attach(c.stream) })
}

// Drained implements core.Holder.
func (c *siteConsumer) Drained(core.ConsumerID, int64) {}

// Lent implements core.Holder.
func (c *siteConsumer) Lent(deliveries []core.Lend) {
	for _, d := range deliveries {
		w := c.x.load.writes[string(d.Record.Value)]
		if w == nil {
			c.x.fail(Foreign, "%s: %s delivered %q", c.s.name, c.stream.Name, d.Record.Value)
			continue
		}
		delay := pick(c.x, core.Millisecond, 30*core.Millisecond, 400*core.Millisecond)
		if c.stream.Name == workQueue || c.stream.Name == deadQueue { // a message can vanish only until it is consumed
			delay *= 5
		}
		c.after(delay, func() { c.handle(d.Offset, w) })
	}
}

func (c *siteConsumer) handle(offset core.Offset, w *write) {
	x, name := c.x, c.stream.Name
	settle := func(outcome core.Outcome) {
		if outcome != core.Return {
			w.settled, w.settledIn = true, c.s.ledTerm
		}
		w.message.excused = w.message.excused || w.topic.deleted
		verdict := core.Verdict{From: offset, To: offset, Outcome: outcome}
		c.ask(&request.Settle{Settles: []core.Settle{{Stream: c.stream.ID, Consumer: c.id, Verdicts: []core.Verdict{verdict}}}})
	}
	switch {
	case slices.Contains(x.load.heldQueues, name):
		c.after(200*core.Millisecond, func() { c.handle(offset, w) })
	case x.chance(5):
		settle(core.Return)
	case name == inQueue || name == tempQueue:
		next := workQueue
		if name == inQueue && x.chance(40) {
			next = tempQueue
		}
		c.produce(next, &write{message: w.message}, func(err error) {
			if err != nil {
				settle(core.Return)
			} else {
				settle(core.Accept)
			}
		})
	case name == workQueue && x.chance(35):
		settle(core.Reject)
	default:
		w.message.consumed = true
		settle(core.Accept)
	}
}

func (h *host) deadLetter(f core.Forward) {
	w := h.x.load.writes[string(f.Record.Value)]
	h.post(func() {
		h.produce(deadQueue, &write{message: w.message}, func(err error) {
			h.ask(&request.Forwarded{Args: &shard.ForwardDone{Stream: f.Stream.ID, Epoch: f.Stream.Epoch, Offset: f.Offset, Err: err}})
		})
	})
}
