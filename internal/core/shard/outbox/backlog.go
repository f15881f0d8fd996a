package outbox

import (
	"slices"

	"trine/internal/core"
)

// A request with appends to thousands of streams, such as one message for that many queues, causes work on every node
// and disk. If it were started at once, all other clients would wait behind it there. Its appends therefore wait in a
// backlog, and only a window of streams is in flight at a time. When it is a stream's turn, all of its appends are started
// together, so the batches grow if the messages arrive faster than the window advances.
const (
	directBudgets = 2   // a request is started at once if it has at most so many appends for each unit of a step's budget
	streamCost    = 8   // in units of that budget
	windowMax     = 128 // streams in flight

	// windowWait is how long a stream counts as in flight at most. It may have no leader, or be far away.
	windowWait = 10 * core.Millisecond
)

type backlog struct {
	appends   map[core.StreamID][]core.Append
	order     []core.StreamID // may contain streams that were started ahead of their turn
	window    []windowSlot
	scheduled bool
}

type windowSlot struct {
	route *Route
	until core.Time
}

// postpone adds requests to the backlog.
func (o *Outbox) postpone(requests []core.Append) {
	b := &o.backlog
	if b.appends == nil {
		b.appends = make(map[core.StreamID][]core.Append, len(requests))
	}
	for i := range requests {
		if id := requests[i].Stream; b.appends[id] != nil {
			b.appends[id] = append(b.appends[id], requests[i])
		} else {
			b.appends[id], b.order = requests[i:i+1:i+1], append(b.order, id)
		}
	}
	if !b.scheduled {
		o.advanceBacklog()
	}
}

func (o *Outbox) advanceBacklog() {
	b, now := &o.backlog, o.Loop.Now.Mono
	b.window = slices.DeleteFunc(b.window, func(s windowSlot) bool {
		return now >= s.until || s.route.builder == nil && len(s.route.inflight) == 0
	})
	for len(b.appends) > 0 && len(b.window) < windowMax && o.Loop.Budget() > 0 {
		id := b.order[0]
		b.order = b.order[1:]
		o.Loop.Spend(streamCost + len(b.appends[id])/4)
		o.StartBacklog(id)
		if o.routes[id] != nil {
			b.window = append(b.window, windowSlot{o.routes[id], now + windowWait})
		}
	}
	b.scheduled = len(b.appends) > 0
	if b.scheduled {
		o.Loop.Continue(o.advanceBacklog)
	} else {
		*b = backlog{}
	}
}

// HasBacklog reports whether any appends are waiting for their turn.
func (o *Outbox) HasBacklog() bool { return len(o.backlog.appends) > 0 }

// StartBacklog starts the waiting appends of one stream. It must be called before any later request for that stream.
func (o *Outbox) StartBacklog(id core.StreamID) {
	if waiting := o.backlog.appends[id]; waiting != nil {
		delete(o.backlog.appends, id)
		for i := range waiting {
			o.start(&waiting[i])
		}
	}
}

// StartAll starts all waiting appends.
func (o *Outbox) StartAll() {
	for _, id := range o.backlog.order {
		o.StartBacklog(id)
	}
}
