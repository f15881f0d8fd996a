package fanout

import (
	"container/list"
	"slices"

	"trine/internal/core"
)

const (
	turnBytes  = 256 << 10 // after which it is the next stream's turn
	streamsMax = 128       // in flight to one destination; other clients would wait behind more
	appendsMax = 1024      // after which no further stream is added to one call of Submit
)

type destinationKey struct {
	leader  core.NodeID
	members uint64 // a bit for each node; a collision only merges two destinations
	raft    bool
}

// usage counts streams that have appends in flight.
type usage struct{ streams, bytes int }

type destination struct {
	key             destinationKey
	streams         int
	active, stalled usage
	progressAt      core.Time // of the last result other than a timeout

	// The streams that can start an append. The two lists alternate.
	urgent, bulk  list.List
	urgentWasLast bool
}

func (d *destination) hasWork() bool { return d.urgent.Len()+d.bulk.Len() > 0 }

func (d *destination) nextStream() *stream {
	d.urgentWasLast = d.bulk.Len() == 0 || d.urgent.Len() > 0 && !d.urgentWasLast
	if d.urgentWasLast {
		return d.urgent.Front().Value.(*stream)
	}
	return d.bulk.Front().Value.(*stream)
}

// stream is guarded by Window.mu.
type stream struct {
	window      *Window
	destination *destination
	waiting     []waitingAppend
	pending     int       // appends that wait, or are being submitted
	bytes       int       // in flight
	since       core.Time // from when a result is expected
	expireAt    core.Time // of the next check for timeouts
	urgent      bool      // a small request waits
	stalled     bool
	timedOut    bool // its last result was a timeout

	line  *list.List // of its destination, or nil
	place *list.Element
}

type waitingAppend struct {
	core.Append
	queuedAt core.Time
}

func (w *Window) addStream(id core.StreamID) *stream {
	if w.streams == nil {
		w.streams = map[core.StreamID]*stream{}
	}
	s := &stream{window: w, destination: w.destinationOf(w.keyOf(id))}
	s.count(1)
	w.streams[id] = s
	return s
}

func (w *Window) keyOf(id core.StreamID) (key destinationKey) {
	if def := w.cfg.Stream(id); def != nil && def.Leader != 0 {
		key.leader, key.raft = def.Leader, def.Policy.Raft()
		for _, m := range def.Members {
			key.members |= 1 << (uint(m.Node) % 64)
		}
	}
	return key
}

func (w *Window) destinationOf(key destinationKey) *destination {
	for _, d := range w.destinations {
		if d.key == key {
			return d
		}
	}
	d := &destination{key: key}
	w.destinations = append(w.destinations, d)
	return d
}

func (s *stream) addPending(n int) {
	s.pending += n
	s.window.pending.Add(int64(n))
}

// count adds the stream to the sums of its destination, or subtracts it if sign is -1.
func (s *stream) count(sign int) {
	d := s.destination
	d.streams += sign
	if s.bytes == 0 {
		return
	}
	u := &d.stalled
	if !s.stalled {
		u = &d.active
		s.window.activeStreams += sign
		s.window.activeBytes += sign * s.bytes
	}
	u.streams += sign
	u.bytes += sign * s.bytes
}

// set changes the fields on which the sums depend.
func (s *stream) set(d *destination, bytes int, stalled bool) {
	s.window.copied.Add(int64(bytes - s.bytes))
	s.count(-1)
	s.destination, s.bytes, s.stalled = d, bytes, stalled
	s.count(1)
	s.update()
}

// update moves the stream to the list in which it belongs.
func (s *stream) update() {
	var line *list.List
	switch {
	case len(s.waiting) == 0:
		s.waiting, s.urgent = nil, false
	case s.stalled:
	case s.urgent:
		line = &s.destination.urgent
	default:
		line = &s.destination.bulk
	}
	if line == s.line {
		return
	}
	if s.line != nil {
		s.line.Remove(s.place)
	}
	s.line = line
	if line != nil {
		s.place = line.PushBack(s)
	}
}

// nextDestination returns the index of the first destination that can start an append, or -1.
func (w *Window) nextDestination() int {
	// One large copy for a slow destination must not hold up the others.
	if w.activeBytes >= sharedWindows*w.cfg.Bytes && w.activeStreams > 1 {
		return -1
	}
	return slices.IndexFunc(w.destinations, func(d *destination) bool {
		return d.hasWork() && d.active.bytes < w.cfg.Bytes && d.active.streams < streamsMax && !w.blocked(d)
	})
}

// take returns the next appends to submit, the stream of each, and their total size.
func (w *Window) take() (appends []core.Append, streams []*stream, bytes int) {
	now := w.cfg.Now()
	for bytes < w.cfg.Bytes && len(appends) < appendsMax {
		i := w.nextDestination()
		if i < 0 {
			break
		}
		d := w.destinations[i]
		w.destinations = append(slices.Delete(w.destinations, i, i+1), d)
		s, turn := d.nextStream(), 0
		for len(s.waiting) > 0 && turn < turnBytes {
			a := &s.waiting[0]
			result := &windowResult{s, a.To, copyBytes(&a.Append)}
			a.To, a.WaitMax = result, max(s.deadline(a)-now, min(a.timeout(), attemptMin))
			appends, streams = append(appends, a.Append), append(streams, s)
			turn += result.bytes
			s.waiting[0], s.waiting = waitingAppend{}, s.waiting[1:]
		}
		if s.bytes == 0 {
			s.since = now
		}
		s.line.MoveToBack(s.place)
		s.set(d, s.bytes+turn, false)
		bytes += turn
	}
	return appends, streams, bytes
}

type windowResult struct {
	stream *stream
	to     core.Appender
	bytes  int
}

// Appended implements core.Appender.
func (r *windowResult) Appended(token uint64, result core.Appended, err error) {
	s, w := r.stream, r.stream.window
	w.mu.Lock()
	s.since, s.timedOut = w.cfg.Now(), core.KindOf(err) == core.Unknown
	if !s.timedOut {
		s.destination.progressAt = s.since
	}
	left := s.bytes - r.bytes
	s.set(s.destination, left, s.stalled && s.timedOut && left > 0)
	w.wake()
	w.mu.Unlock()
	if r.to != nil {
		r.to.Appended(token, result, err)
	}
}
