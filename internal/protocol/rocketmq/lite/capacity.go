package lite

import (
	"sync"

	"trine/internal/core"
	codec "trine/internal/core/wire"
	"trine/internal/front/statemachine"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/lite/dispatch"
)

// capacity bounds the indexes of lite topics. The bound is normally kept by refusing producers: each node asks the
// leader of a parent topic's index whether that node's indexes are full. Messages that were stored anyway, for example
// by a restore, are indexed up to a margin.
type capacity struct {
	mu     sync.Mutex
	sizes  map[*sizedMachine]int64 // of the indexes that this node leads
	total  int64
	checks map[core.StreamID]*check // by state stream, for the topics that this node's producers send to
}

// check is the last answer of an index's leader.
type check struct {
	full   bool
	asking bool
	next   core.Time // when to ask again
}

const checkEvery = core.Second

// sizedMachine is an index that counts in its node's capacity.
type sizedMachine struct {
	*dispatch.Machine
	s *Service
}

func (s *Service) newMachine(topic string) statemachine.Machine {
	m := &sizedMachine{s: s}
	m.Machine = dispatch.New(func() dispatch.Parent { // called every second while it leads
		s.resize(m, m.Size())
		return s.describe(topic)
	})
	return m
}

// Resign takes the index out of the node's total.
func (m *sizedMachine) Resign() {
	m.Machine.Resign()
	m.s.resize(m, 0)
}

func (s *Service) resize(m *sizedMachine, size int64) {
	c := &s.capacity
	c.mu.Lock()
	defer c.mu.Unlock()
	wasFull, wasPaused := s.exceeds(c.total), s.exceedsMargin(c.total)
	c.total += size - c.sizes[m]
	if c.sizes[m] = size; size == 0 {
		delete(c.sizes, m)
	}
	if s.exceedsMargin(c.total) && !wasPaused {
		s.o.Log.Warn("lite topic index is far above its limit; new messages are not delivered until it shrinks",
			"bytes", c.total, "limit", s.o.IndexBytes)
	}
	switch full := s.exceeds(c.total); {
	case full && !wasFull:
		s.o.Log.Warn("lite topic index is full; refusing messages to lite topics", "bytes", c.total, "limit", s.o.IndexBytes)
	case wasFull && !full:
		s.o.Log.Info("lite topic index is below its limit again", "bytes", c.total, "limit", s.o.IndexBytes)
	}
}

func (s *Service) exceeds(size int64) bool { return s.o.IndexBytes > 0 && size > s.o.IndexBytes }

// marginMin is the least by which the indexes may exceed their limit. Producers are refused only after a few seconds.
const marginMin = 16 << 20

func (s *Service) exceedsMargin(size int64) bool {
	return s.exceeds(size - max(s.o.IndexBytes/2, marginMin))
}

// paused reports whether no more messages may be indexed.
func (s *Service) paused() bool {
	s.capacity.mu.Lock()
	defer s.capacity.mu.Unlock()
	return s.exceedsMargin(s.capacity.total)
}

// room answers dispatch.Room.
func (s *Service) room() *dispatch.Answer {
	s.capacity.mu.Lock()
	defer s.capacity.mu.Unlock()
	if s.exceeds(s.capacity.total) {
		return &dispatch.Answer{Code: dispatch.OverQuota}
	}
	return &dispatch.Answer{}
}

// Full reports whether messages to a topic of type LITE must be refused because its index is full. It never
// waits: it returns the last answer, and asks for the next one in the background.
func (s *Service) Full(topic string) bool {
	state := s.core.Streams().Lookup(interop.LiteState + topic)
	if state == nil {
		return false
	}
	c := &s.capacity
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.checks[state.ID]
	if k == nil {
		k = &check{}
		c.checks[state.ID] = k
	}
	if !k.asking && s.now().Mono >= k.next {
		k.asking = true
		s.after(0, func() { s.askRoom(state.ID, k) })
	}
	return k.full
}

// askRoom updates a check, and repeats that while the index is full. Without an answer, producers are not refused:
// they do not depend on the index's leader.
func (s *Service) askRoom(state core.StreamID, k *check) {
	q := dispatch.Request{Op: dispatch.Room}
	question := core.Question{Stream: state, Body: codec.Append(nil, q.Fields), WaitMax: patience}
	s.core.Log().Ask(question, func(body []byte, err error) {
		var a dispatch.Answer
		full := err == nil && codec.Decode(body, a.Fields) == nil && a.Code == dispatch.OverQuota
		s.capacity.mu.Lock()
		k.full, k.asking, k.next = full, full, s.now().Mono+checkEvery
		s.capacity.mu.Unlock()
		if full {
			s.after(checkEvery, func() { s.askRoom(state, k) })
		}
	})
}

// forget drops the check of a state stream that was removed.
func (c *capacity) forget(state core.StreamID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.checks, state)
}
