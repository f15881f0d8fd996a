package journal

import (
	"fmt"

	"trine/internal/core"
)

// Check returns an error if the given streams, or else all, violate an invariant. It is for the simulator and for tests,
// so it changes nothing and does not access the disk. No other call may be running. A stopped journal always passes.
func (j *Journal) Check(streams ...core.StreamID) error {
	if j.dir.Writable() != nil {
		return nil
	}
	if logged, applied := j.log.State().Seq, j.index.AppliedLocked(); applied != logged {
		return fmt.Errorf("journal: the log has %d writes, but the index has applied %d", logged, applied)
	}
	if len(streams) == 0 {
		streams = j.index.IDsLocked()
	}
	for _, id := range streams {
		if s := j.index.GetLocked(id); s != nil {
			if err := s.Check(); err != nil {
				return fmt.Errorf("journal: stream %d: %w", id, err)
			}
		}
	}
	return nil
}
