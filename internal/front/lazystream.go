package front

import (
	"sync"

	"trine/internal/core"
)

const (
	// waitingMax bounds what waits for the stream, each append counted with appendBytes
	// for those who wait for its outcome.
	waitingMax  = 1 << 20
	appendBytes = 1 << 10
	retryPause  = 100 * core.Millisecond // after a failure to create or read the stream

	followBytes = 1 << 20
	followWait  = 30 * core.Second
)

// LazyStream appends to a stream that is created by its first entry. Until the stream exists, appends
// wait in a bounded buffer. It is safe for concurrent use.
type LazyStream struct {
	core  Core
	d     core.Definition
	after func(d core.Time, do func(now core.Now))
	begun func()

	mu      sync.Mutex
	id      core.StreamID // 0: not known yet
	defines bool          // its definition is on its way
	waiting []core.Append
	bytes   int // of waiting
}

// NewLazyStream returns a stream that is created from d. after calls back when d has passed; begun is
// called once, when the stream is first known.
func NewLazyStream(c Core, d core.Definition, after func(d core.Time, do func(now core.Now)), begun func()) *LazyStream {
	return &LazyStream{core: c, d: d, after: after, begun: begun}
}

// ID is the stream's, or 0 as long as it is not known.
func (s *LazyStream) ID() core.StreamID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id
}

// Found is told that the stream is there, on the node's loop.
func (s *LazyStream) Found(id core.StreamID) {
	s.mu.Lock()
	known := s.id != 0
	for len(s.waiting) > 0 { // what comes meanwhile waits behind it
		waiting := s.waiting
		s.waiting, s.bytes = nil, 0
		s.mu.Unlock()
		for i := range waiting {
			waiting[i].Stream = id
		}
		s.core.Log().Append(waiting)
		s.mu.Lock()
	}
	s.id = id
	s.mu.Unlock()
	if !known {
		s.begun()
	}
}

// Append appends a, sooner or later. Where too much waits for the stream it is refused as
// unavailable: nothing of it was appended, and it may be tried again.
func (s *LazyStream) Append(a core.Append) {
	size := appendBytes
	for i := range a.Records {
		size += len(a.Records[i].Key) + len(a.Records[i].Value) + core.EntryOverhead
	}
	s.mu.Lock()
	a.Stream = s.id
	full := a.Stream == 0 && s.bytes+size > waitingMax
	if a.Stream == 0 && !full {
		s.waiting = append(s.waiting, a)
		s.bytes += size
	}
	define := a.Stream == 0 && !s.defines
	s.defines = true
	s.mu.Unlock()
	if define {
		s.define()
	}
	switch {
	case a.Stream != 0:
		s.core.Log().Append([]core.Append{a})
	case full && a.To != nil: // not at once: who appends may hold a lock that To takes
		s.after(0, func(core.Now) {
			a.To.Appended(a.Token, core.Appended{}, &core.Error{Op: "append", Name: s.d.Name,
				Kind: core.Unavailable, Detail: "too many writes are waiting for the stream to be created; retry later"})
		})
	}
}

func (s *LazyStream) define() {
	s.core.Streams().Define(s.d, func(made *core.Stream, _ error) {
		if made != nil {
			s.Found(made.ID)
			return
		}
		s.after(retryPause, func(core.Now) { s.define() })
	})
}

// Follow reads the stream, which must be known, from the offset that next returns, until next returns false. It passes
// each answer to apply on the node's loop, and retries failed reads. If the records at that offset were trimmed, the
// answer has no batches, and the reader must continue at its Start.
func (s *LazyStream) Follow(next func() (from core.Offset, ok bool), apply func(a *core.ReadAnswer, trimmed bool)) {
	from, ok := next()
	if !ok {
		return
	}
	r := core.Read{Parts: []core.ReadPart{{Stream: s.ID(), From: from, BytesMax: followBytes}},
		BytesMin: 1, BytesMax: followBytes, Wait: followWait, Copy: true}
	s.core.Log().Read(r, func(as []core.ReadAnswer) {
		a := &as[0]
		trimmed := core.KindOf(a.Err) == core.OutOfRange && from < a.Start
		if a.Err != nil && !trimmed {
			s.after(retryPause, func(core.Now) { s.Follow(next, apply) })
			return
		}
		apply(a, trimmed)
		s.Follow(next, apply)
	})
}
