package cleaner

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/index"
)

// OverdueMs is the time since the start of the last round after which EnforceOverdue applies the retention limits.
const OverdueMs = RoundMs + 2000

// EnforceOverdue applies the retention limits of all streams if Clean has not done so in time, for example because it is
// compacting a large topic on a busy disk. Call it regularly from a second goroutine. It copies no data.
func (cl *Cleaner) EnforceOverdue(now core.Stamp) error {
	if !cl.beginOverdueRound(now) {
		return nil
	}
	p := newPass(cl, now, 0)
	if _, err := p.runEach(p.flush); err != nil {
		return err
	}
	var limited []core.StreamID
	cl.index.Scan(func(s *index.Stream) {
		if s.Stored && !s.Removed && len(s.Parts) > 0 && s.Retention != nil {
			limited = append(limited, s.ID)
		}
	})
	slices.Sort(limited)
	for _, id := range limited {
		if _, err := p.runEach(func() (bool, error) { return cl.enforce(id, now) }); err != nil {
			return err
		}
	}
	return nil
}

// beginOverdueRound reports whether a round is overdue, and if so records its start.
func (cl *Cleaner) beginOverdueRound(now core.Stamp) bool {
	cl.shared.Lock()
	defer cl.shared.Unlock()
	if cl.enforcedAt == 0 || now < cl.enforcedAt {
		cl.enforcedAt = now
	}
	if now-cl.enforcedAt < OverdueMs {
		return false
	}
	cl.enforcedAt = now
	return true
}

// enforce closes a stream's segment if it is too old, and trims the stream to its limits.
func (cl *Cleaner) enforce(id core.StreamID, now core.Stamp) (bool, error) {
	cl.shared.Lock()
	defer cl.shared.Unlock()
	for _, apply := range []func(*index.Stream, core.Stamp) (bool, error){cl.Flusher.RollAged, cl.Retention.Enforce} {
		cl.index.Lock()
		s := cl.index.GetLocked(id)
		cl.index.Unlock()
		if s == nil {
			break
		}
		if _, err := apply(s, now); err != nil {
			return false, err
		}
	}
	return false, nil
}

// flushDue is Flusher.FlushDue for both goroutines. Overlapping calls could store a stream's checkpoints out of order, and
// the time of a long pass, alternating with the current time, would refill the flusher's budget repeatedly.
func (cl *Cleaner) flushDue(now core.Stamp) (bool, error) {
	cl.shared.Lock()
	defer cl.shared.Unlock()
	cl.flushedAt = max(cl.flushedAt, now)
	return cl.Flusher.FlushDue(cl.flushedAt, false)
}
