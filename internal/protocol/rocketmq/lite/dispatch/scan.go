package dispatch

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front/statemachine"
)

// queue is one queue of the parent topic.
type queue struct {
	number int64
	name   string
	next   core.Offset // messages below it are in the index
	origin Origin      // of the last of them

	start    core.Offset // messages below it are deleted
	current  bool        // the last scan reached its end
	scanning bool
	removed  bool
}

// Origin says under which leader a message was stored, so that its loss is noticed. A restored queue is another stream,
// whose epochs count anew.
type Origin struct {
	Stream core.StreamID
	Epoch  core.Epoch // 0: not known
}

// Scan is the machine's question for the next messages of a queue. It is answered with a *Scanned, once there are
// any or some time has passed.
type Scan struct {
	Place
	Origin
}

// Scanned is what a Scan found.
type Scanned struct {
	Failed  bool // the queue cannot be read at present
	Removed bool // the topic no longer has it
	Start   core.Offset
	Next    core.Offset // below the Scan's offset if the queue has lost its last messages
	End     core.Offset
	Origin
	Messages []Arrival
}

// Arrival is a message that belongs to a lite topic.
type Arrival struct {
	Topic  string
	Offset core.Offset
	Stamp  core.Stamp
}

const scanRetry = 100 * core.Millisecond

func (m *Machine) queue(name string) *queue {
	if i := slices.IndexFunc(m.queues, func(q *queue) bool { return q.name == name }); i >= 0 {
		return m.queues[i]
	}
	return nil
}

// follow scans the queues that the topic has or had.
func (m *Machine) follow(names []string) {
	known := make(map[string]*queue, len(m.queues))
	for _, q := range m.queues {
		known[q.name] = q
	}
	for _, name := range names {
		q := known[name]
		if q == nil {
			q = &queue{number: int64(len(m.queues)), name: name}
			m.queues = append(m.queues, q)
			m.saveQueue(q)
		}
		q.removed = false
	}
	for _, q := range m.queues {
		m.scan(q)
	}
}

// scan asks for a queue's next messages. It leaves room in the next write for what consumers do.
func (m *Machine) scan(q *queue) {
	if q.scanning || q.removed || len(m.dirty) > dirtyMax/4 {
		return
	}
	q.scanning = true
	m.out.Ask(statemachine.Ask{What: Scan{Place{q.name, q.next}, q.origin}, Then: func(now core.Now, answer any, out *statemachine.Effects) {
		m.turn(now, out, func() { m.scanned(q, answer.(*Scanned)) })
	}})
}

func (m *Machine) scanned(q *queue, s *Scanned) {
	resume := func() {
		q.scanning = false
		m.scan(q)
	}
	if s.Failed || m.full() || s.Next < q.next && !m.void(q, s.Next) {
		q.current = false
		m.after(q.key(), scanRetry, resume)
		return
	}
	for _, a := range s.Messages {
		t := m.topic(a.Topic)
		m.add(t, entry{q.number, a.Offset, a.Stamp})
		m.announce(t)
	}
	q.start, q.current, q.removed = s.Start, s.Next >= s.End, s.Removed
	if s.Next != q.next || s.Origin != q.origin {
		q.next, q.origin = s.Next, s.Origin
		m.saveQueue(q)
	}
	resume()
}

// behind reports whether the index lacks messages below these ends of queues.
func (m *Machine) behind(ends []Place) bool {
	return slices.ContainsFunc(ends, func(end Place) bool {
		q := m.queue(end.Queue)
		return q == nil || q.next < end.Offset
	})
}
