package transaction

import (
	"time"

	"trine/internal/core"
)

const (
	MessageIDMax       = messageIDMax
	CheckpointInterval = checkpointInterval
)

var NewOp = newOp

// State is a copy of a checker's state. It is the zero value without a checker.
type State struct {
	Checker                      *checker
	NextHalf, NextOp, RestoredOp core.Offset
	HalfHistory                  core.Truncation
	Open, EarlyOps, Unsaved      int

	FirstOpen, FirstChecked, FirstBusy bool // of the transaction at offset 0
}

// State describes the checker of broker-1.
func (s *Service) State() State {
	s.mu.Lock()
	c := s.checkers["broker-1"]
	s.mu.Unlock()
	return s.StateOf(c)
}

// StateOf describes a checker, which may have been replaced.
func (s *Service) StateOf(c *checker) (state State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c == nil {
		return state
	}
	state = State{Checker: c, NextHalf: c.nextHalf, NextOp: c.nextOp, RestoredOp: c.restoredOp, HalfHistory: c.halfHistory,
		Open: len(c.open), EarlyOps: len(c.earlyOps), Unsaved: c.unsaved}
	if t := c.open[0]; t != nil {
		state.FirstOpen, state.FirstChecked, state.FirstBusy = true, t.lastCheck != 0, t.busy
	}
	return state
}

// AgeFirst makes the transaction at offset 0 of broker-1 older.
func (s *Service) AgeFirst(by time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkers["broker-1"].open[0].began -= core.Stamp(by.Milliseconds())
}

// AbandonFirst abandons that transaction.
func (s *Service) AbandonFirst() { s.abandon(s.State().Checker, 0, "test", func(error) {}) }

// RemoveCheckers makes the next Tick start from the checkpoints.
func (s *Service) RemoveCheckers() { clear(s.checkers) }
