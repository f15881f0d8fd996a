package step

import (
	"slices"

	"trine/internal/core"
)

// Backlog holds the events of a loop that has more of them than one step should process. It lets heartbeats, leases,
// the metadata and changes of links overtake the work for single streams. Events keep their order within
// a class, except for the urgent messages of different peers. No message passes a change of its link in either
// direction. The zero value is empty.
type Backlog struct {
	urgent       []urgentEvent
	ordinary     [][]ordinaryEvent      // in chunks that are not empty, so that growth copies no events
	added, taken uint64                 // ordinary events
	lastFrom     map[core.NodeID]uint64 // the value of added after each peer's last ordinary message
	out          []Event

	steppedAt             core.Time
	longest, longestEnded core.Time // of the steps for which the oldest event has waited
	delay                 core.Time
}

// backlogChunk is the number of ordinary events that are allocated together.
const backlogChunk = 64

type urgentEvent struct {
	Event
	position uint64 // the ordinary events that arrived before it
	after    uint64 // those of them that it must not overtake
}

type ordinaryEvent struct {
	Event
	addedAt core.Time
}

func (e *Event) changesLink() bool { return e.Kind == LinkUp || e.Kind == LinkDown }

func (e *Event) urgent() bool {
	switch m := e.Msg.(type) {
	case *core.Beat, *core.BeatAnswer, *core.Suspect:
		return true
	case *core.Replicate:
		return m.Stream == core.CatalogStream
	case *core.Request:
		return concernsMetadata(m.Body)
	case *core.Response:
		return concernsMetadata(m.Body)
	}
	return e.Metadata || e.changesLink()
}

func concernsMetadata(b core.Body) bool {
	switch b.(type) {
	case *core.Propose, *core.Proposed, *core.ReadIndex, *core.ReadIndexDone:
		return true
	}
	return false
}

// Len returns the number of events that are waiting.
func (b *Backlog) Len() int { return len(b.urgent) + int(b.added-b.taken) }

// Add appends copies of the events.
func (b *Backlog) Add(now core.Time, events []Event) {
	if b.lastFrom == nil {
		b.lastFrom = map[core.NodeID]uint64{}
	}
	if b.Len() == 0 {
		b.steppedAt = now
	}
	for i := range events {
		switch e := &events[i]; {
		case !e.urgent():
			b.addOrdinary(now, e)
			if e.Kind == Message {
				b.lastFrom[e.Peer.Node] = b.added
			}
		case e.changesLink():
			b.urgent = append(b.urgent, urgentEvent{*e, b.added, b.lastFrom[e.Peer.Node]})
		default:
			b.urgent = append(b.urgent, urgentEvent{*e, b.added, 0})
		}
	}
}

func (b *Backlog) addOrdinary(now core.Time, e *Event) {
	last := len(b.ordinary) - 1
	if last < 0 || len(b.ordinary[last]) == cap(b.ordinary[last]) {
		b.ordinary = append(b.ordinary, make([]ordinaryEvent, 0, backlogChunk))
		last++
	}
	b.ordinary[last] = append(b.ordinary[last], ordinaryEvent{*e, now})
	b.added++
}

// Next removes and returns the events for one step: up to limit urgent ones, and then up to limit others, so that
// neither class can starve. The result is valid until the next call.
func (b *Backlog) Next(now core.Time, limit int) []Event {
	b.measure(now)
	out, end := core.Emptied(b.out), min(b.added, b.taken+uint64(limit))
	var blocked []core.NodeID // peers with a change of their link that has to wait
	b.urgent = slices.DeleteFunc(b.urgent, func(e urgentEvent) bool {
		switch {
		case len(out) == limit || slices.Contains(blocked, e.Peer.Node):
		case e.changesLink() && (e.after > b.taken || len(blocked) > 0):
			blocked = append(blocked, e.Peer.Node)
		default:
			out = append(out, e.Event)
			return true
		}
		end = min(end, e.position)
		return false
	})
	for ; b.taken < end; b.taken++ {
		e := &b.ordinary[0][0]
		e.Delay += now - e.addedAt
		out = append(out, e.Event)
		*e, b.ordinary[0] = ordinaryEvent{}, b.ordinary[0][1:]
		if len(b.ordinary[0]) == 0 {
			b.ordinary[0], b.ordinary = nil, b.ordinary[1:]
		}
	}
	b.out = out
	if b.Len() == 0 {
		b.urgent, b.ordinary, b.out = nil, nil, nil
	}
	return out
}

// Drain removes all events and appends them to a slice, for another loop to process.
func (b *Backlog) Drain(now core.Time, to []Event) []Event {
	for b.Len() > 0 {
		to = append(to, b.Next(now, b.Len())...)
	}
	return to
}

// measure records how long the oldest event has waited. The longest step does not count, because a pause of the
// process is not overload.
func (b *Backlog) measure(now core.Time) {
	took := now - b.steppedAt
	b.steppedAt = now
	if len(b.ordinary) == 0 {
		return
	}
	since := b.ordinary[0][0].addedAt
	if took > b.longest || b.longestEnded <= since {
		b.longest, b.longestEnded = took, now
	}
	b.delay = max(b.delay, now-since-b.longest)
}

// TakeDelay returns the longest time that an event has waited since the last call, for Event.Delay.
func (b *Backlog) TakeDelay() core.Time {
	delay := b.delay
	b.delay = 0
	return delay
}
