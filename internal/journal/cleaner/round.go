package cleaner

import (
	"slices"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
)

const (
	StreamsPerStep = 256  // streams that one step visits
	RoundMs        = 5000 // time between two visits to a stream
)

// VisitStreams continues the round over all streams, until one of them has required work. It reports whether to call it
// again.
func (cl *Cleaner) VisitStreams(now core.Stamp) (did bool, err error) {
	cl.shared.Lock()
	defer cl.shared.Unlock()
	if len(cl.round) == 0 {
		err := cl.beginRound(now)
		if err != nil && core.KindOf(err) != core.Full { // the round may free space
			return false, err
		}
	}
	round, n := cl.round, min(len(cl.round), StreamsPerStep)
	cl.round = round[n:]
	for i, id := range round[:n] {
		for _, f := range []func(*index.Stream) (bool, error){
			func(s *index.Stream) (bool, error) { return cl.Flusher.RollAged(s, now) },
			func(s *index.Stream) (bool, error) { return cl.Retention.Enforce(s, now) },
			cl.Flusher.DropTrimmed,
			func(s *index.Stream) (bool, error) { return cl.Reclaimer.Roll(s, now) },
			func(s *index.Stream) (bool, error) { return cl.Recycler.ScheduleForCompaction(s, now) },
			func(s *index.Stream) (bool, error) { cl.schedule(s); return false, nil },
		} {
			cl.index.Lock()
			s := cl.index.GetLocked(id)
			cl.index.Unlock()
			if s == nil {
				continue
			}
			d, err := f(s)
			if err != nil {
				return true, err
			}
			did = did || d
		}
		if did {
			cl.round = round[i+1:]
			return true, nil
		}
	}
	return n > 0, nil
}

// beginRound lists the streams to visit and marks the idle ones, if a round is due.
func (cl *Cleaner) beginRound(now core.Stamp) error {
	if since := now - cl.roundAt; since >= 0 && since < RoundMs {
		return nil
	}
	cl.roundAt, cl.enforcedAt = now, now
	cl.Reader.ExpireVerified(now)
	cl.index.Lock()
	count := cl.index.LenLocked()
	cl.index.Unlock()
	cl.round = make([]core.StreamID, 0, count)
	var idle []core.StreamID
	cl.index.Scan(func(s *index.Stream) {
		if s.Stored && !s.Removed && len(s.Parts) > 0 {
			cl.round = append(cl.round, s.ID)
		}
		due := cl.Flusher.CountRoundLocked(s)
		if due {
			idle = append(idle, s.ID)
		}
	})
	slices.Sort(cl.round)
	if len(idle) == 0 || cl.cfg.Unclean() {
		return nil
	}
	slices.Sort(idle)
	return cl.Flusher.MarkIdle(idle)
}

// schedule passes a stream to the stages that delete and rewrite segments.
func (cl *Cleaner) schedule(s *index.Stream) {
	cl.index.Lock()
	defer cl.index.Unlock()
	if !slices.ContainsFunc(s.Parts, func(p format.Part) bool { return p.IsReplaceable() }) {
		return
	}
	if s.Reclaim != nil {
		cl.index.QueueReclaimedLocked(s)
	}
	if s.Reclaim != nil || s.Retention != nil && s.Retention.Compact {
		cl.rewrites.Push(s)
	}
}
