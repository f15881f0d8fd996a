package node

import (
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// inbox is where events wait for one loop. Adding never waits for room: lanes are held back by their
// link's window, and front ends by their own budgets.
type inbox struct {
	mu     sync.Mutex
	now    batch
	closed bool
	wake   chan struct{} // of one: to wake the loop never blocks

	// These are written with mu held, and read without it.
	ready    atomic.Bool  // now is not empty
	messages atomic.Int32 // now.messages
}

// batch is what a loop takes at once.
type batch struct {
	events   []shard.Event
	links    []*link         // of the LinkUp and LinkDown among events, in their order
	wrote    []core.StreamID // of the Flushed and Failed writes among them
	debts    []debt
	calls    []func()
	messages int // estimates the work: appends, settlements, messages from peers and completed writes
}

// debt is what a lane may read again once the batch was worked off.
type debt struct {
	lane  *lane
	bytes int
}

func (b *batch) add(e shard.Event) {
	b.events = append(b.events, e)
	switch e.Kind {
	case shard.Asked:
		switch r := e.Ask.(type) {
		case *request.Append:
			b.messages += len(r.Appends)
		case *request.Settle:
			b.messages += len(r.Settles)
		}
	case shard.Message, shard.Flushed:
		b.messages++
		if endsSync(e.Msg) { // any number of messages may wait for it
			b.messages += inlineMessagesMax
		}
	}
}

// endsSync reports whether m is the response to a synchronization of the metadata.
func endsSync(m core.Message) bool {
	r, ok := m.(*core.Response)
	if ok {
		_, ok = r.Body.(*core.ReadIndexDone)
	}
	return ok
}

// owe records that the batch contains so many more bytes of a lane.
func (b *batch) owe(l *lane, bytes int) {
	if last := len(b.debts) - 1; last >= 0 && b.debts[last].lane == l {
		b.debts[last].bytes += bytes
		return
	}
	b.debts = append(b.debts, debt{l, bytes})
}

// moveTo appends the batch to another one, and empties it.
func (b *batch) moveTo(to *batch) {
	to.events = append(to.events, b.events...)
	to.links = append(to.links, b.links...)
	to.wrote = append(to.wrote, b.wrote...)
	to.debts = append(to.debts, b.debts...)
	to.calls = append(to.calls, b.calls...)
	b.reset()
}

func (b *batch) reset() {
	*b = batch{events: core.Emptied(b.events), links: core.Emptied(b.links), wrote: core.Emptied(b.wrote),
		debts: core.Emptied(b.debts), calls: core.Emptied(b.calls)}
}

// unlock publishes the state of the inbox and releases mu. A closed inbox drops what was added.
func (i *inbox) unlock() {
	if i.closed {
		i.now.reset()
	}
	if ready := len(i.now.events)+len(i.now.calls) > 0; ready != i.ready.Load() {
		i.ready.Store(ready)
	}
	if messages := int32(i.now.messages); messages != i.messages.Load() {
		i.messages.Store(messages)
	}
	i.mu.Unlock()
}

func (i *inbox) signal() {
	select {
	case i.wake <- struct{}{}:
	default:
	}
}

// close drops all events from now on.
func (i *inbox) close() {
	i.mu.Lock()
	i.closed = true
	i.unlock()
}
