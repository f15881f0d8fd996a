package node

import (
	"trine/internal/core"
	"trine/internal/core/shard"
)

// This file sorts events into the inboxes of the loops, by the ordering rules of shard.Router. Each
// inbox has its own lock, and no lock is common to all events.
//
// A barrier sets loops.barrier, which diverts all later events to the control loop's inbox. The control
// loop then takes what the data loops had queued before, followed by its own inbox, and clears the
// flag. No data loop runs before it has finished that batch, so only urgent events overtake the barrier
// (overload.go).

// router is shard.Router, which tests replace.
type router interface {
	Of(s core.StreamID) int
	Route(e shard.Event, to func(shard int, e shard.Event))
}

// lockInbox locks and returns the inbox that takes events for a shard, or for shard.Barrier.
func (s *loops) lockInbox(to int) *inbox {
	control := &s.control.inbox
	if to == shard.Control || to == shard.Barrier {
		control.mu.Lock()
		if to == shard.Barrier && len(s.data) > 0 {
			s.barrier.Store(true)
		}
		return control
	}
	for {
		i, diverted := &s.all[to].inbox, s.barrier.Load()
		if diverted {
			i = control
		}
		if i.mu.Lock(); s.barrier.Load() == diverted {
			return i
		}
		i.mu.Unlock()
	}
}

// take moves the loop's queued events to l.batch, which is empty. If oneStep is set and they need several steps, it
// leaves them and reports false. The caller holds the loop.
func (l *loop) take(oneStep bool) bool {
	l.inbox.mu.Lock()
	defer l.inbox.unlock()
	s, events := l.loops, len(l.inbox.now.events)
	barrier := l == s.control && s.barrier.Load()
	for i := 0; barrier && oneStep && i < len(s.data); i++ { // the barrier keeps these inboxes from growing
		d := s.data[i]
		d.inbox.mu.Lock()
		events += d.backlog.Len() + len(d.inbox.now.events)
		d.inbox.mu.Unlock()
	}
	if oneStep && events > turnEventsMax {
		return false
	}
	if !barrier {
		l.batch, l.inbox.now = l.inbox.now, l.batch
		return true
	}
	now := l.n.mono()
	for _, d := range s.data {
		d.backlog.moveTo(now, &l.batch)
		d.inbox.mu.Lock()
		d.inbox.now.moveTo(&l.batch)
		d.inbox.unlock()
	}
	l.inbox.now.moveTo(&l.batch)
	s.barrier.Store(false)
	return true
}

// ownerOf returns the loop of a stream that l's turn concerns: l itself, or any loop if l is the control loop.
func (l *loop) ownerOf(stream core.StreamID) *loop {
	s := l.loops
	if s.router == nil {
		return l
	}
	owner := s.all[s.router.Of(stream)]
	core.Assert(l == owner || l == s.control, "data shard used a stream of another shard")
	return owner
}

// put queues an event and wakes its loop.
func (s *loops) put(e shard.Event) {
	s.queue(e)
	s.wake(nil)
}

// queue queues an event without waking a loop. The caller must call Node.help or wake afterwards.
func (s *loops) queue(e shard.Event) {
	if s.router == nil {
		s.add(shard.Barrier, e)
		return
	}
	s.router.Route(e, s.addFunc)
}

func (s *loops) add(to int, e shard.Event) {
	i := s.lockInbox(to)
	i.now.add(e)
	i.unlock()
}

// queueAll is queue for n events. event returns each of them, and note adds what the node must do when
// it is processed to the batch that received it.
func (s *loops) queueAll(n int, event func(k int) shard.Event, note func(k int, b *batch)) {
	if s.router == nil {
		i := s.lockInbox(shard.Barrier)
		for k := range n {
			i.now.add(event(k))
			note(k, &i.now)
		}
		i.unlock()
		return
	}
	// The function that Route calls escapes to the heap, so note is called outside of it.
	type part struct {
		to int
		e  shard.Event
	}
	var parts []part
	collect := func(to int, e shard.Event) { parts = append(parts, part{to, e}) }
	for k := range n {
		parts = parts[:0]
		s.router.Route(event(k), collect)
		for p := range parts {
			i := s.lockInbox(parts[p].to)
			if i.now.add(parts[p].e); p == 0 {
				note(k, &i.now)
			}
			i.unlock()
		}
	}
}

// deliver queues the messages that were decoded from so many bytes of a lane. Each message repays an
// equal share of the bytes when it has been processed.
func (s *loops) deliver(l *lane, es []shard.Event, bytes int) {
	s.queueAll(len(es), func(k int) shard.Event { return es[k] }, func(k int, b *batch) {
		share := bytes / (len(es) - k)
		bytes -= share
		b.owe(l, share)
	})
}

// putLink queues a LinkUp or LinkDown as a barrier, and wakes the control loop. k is nil if the link
// had ended before.
func (s *loops) putLink(e shard.Event, k *link) {
	i := s.lockInbox(shard.Barrier)
	i.now.add(e)
	i.now.links = append(i.now.links, k)
	i.unlock()
	i.signal()
}

// call has the control loop call fn while no other loop runs.
func (s *loops) call(fn func()) {
	i := s.lockInbox(shard.Barrier)
	i.now.calls = append(i.now.calls, fn)
	i.unlock()
	i.signal()
}
