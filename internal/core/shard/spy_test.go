package shard

import (
	"trine/internal/core"
	"trine/internal/core/replica"
)

// spy takes the place of a replica's state machine. It records commands instead of executing them, and reports the
// status that a test sets.
type spy struct {
	replica.Copy
	status replica.Status

	steps, confirms int
}

func spyOn(c *copyOf) *spy {
	s := &spy{Copy: c.Log, status: c.Log.Status()}
	c.Log = s
	return s
}

func (s *spy) Status() replica.Status { return s.status }

func (s *spy) Step(core.Time, *core.Replicate) { s.steps++ }

func (s *spy) Confirm(core.Time, uint64) { s.confirms++ }
