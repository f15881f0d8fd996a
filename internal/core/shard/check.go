package shard

import (
	"errors"

	"trine/internal/core/shard/storage"
)

// Check returns an error if a component of any shard violates its invariants. It changes nothing, and must be called
// directly after a control step. It visits every stream, so only tests and the simulator call it.
func (s *Shard) Check() error {
	stored := tableOf(s.nodeState, func(c *copyOf) *storage.Replica { return &c.storage })
	for _, d := range s.shards {
		err := errors.Join(d.outbox.Check(), d.appender.Check(), d.delivery.Check(), d.writer.Check(stored.All()))
		if err != nil {
			return err
		}
	}
	return nil
}
