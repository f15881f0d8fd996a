package shard

import (
	"encoding/binary"
	"slices"

	"trine/internal/core"
)

// Readers are told which transactions were rolled back, and every copy keeps the list. In a compacted
// stream, whose beginning never goes, it would grow for ever. But compaction removes the records of such
// transactions, on each disk in its own time. So the leader asks all copies how far they have come, and
// appends that: at this entry all of them forget what no copy has records of.

// forgetLeast is how many transactions must be there to be forgotten.
const forgetLeast = 8

// forgetAborted has the copies forget aborted transactions, where that is worth an entry.
func (s *Shard) forgetAborted(c *copyOf) {
	if !c.leads || c.def == nil || !c.def.Keep.Compact || c.forgets || s.version < 3 || c.mem.AbortedBelow(c.next) < forgetLeast {
		return
	}
	members, epoch := slices.Clone(c.def.Members), c.epoch
	c.forgets = true
	s.cleanedHere(c, func(least core.Offset) {
		left := 1
		tell := func(o core.Offset) {
			least = min(least, o)
			if left--; left > 0 {
				return
			}
			if c.forgets = false; s.hosts(c) && c.leads && c.epoch == epoch && slices.Equal(members, c.def.Members) {
				s.forgetBelow(c, least)
			}
		}
		for _, m := range members {
			if m.Disk == s.cfg.Self.Disk || c.mem.AbortedBelow(least) < forgetLeast {
				continue
			}
			left++
			id := s.request(m.Node, &core.SurveyAsk{Stream: c.id, Cleaned: true}, func(r *core.Response) {
				if v, ok := r.Body.(*core.Survey); ok && r.Err == nil {
					tell(v.Cleaned)
				} else {
					tell(0)
				}
			})
			s.timers.Add(s.now.Mono+errandWait, func() { s.unanswered(id) })
		}
		tell(least)
	})
}

func (s *Shard) forgetBelow(c *copyOf, o core.Offset) {
	if c.sealing != nil || c.role == core.RoleFenced || c.mem.AbortedBelow(o) < forgetLeast {
		return
	}
	e := []core.Entry{{Kind: core.EntryCleaned, Data: binary.BigEndian.AppendUint64(nil, uint64(o))}}
	if s.proposes(c, e) == nil {
		c.ahead.Append(&e[0])
	}
}

// cleanedHere finds the offset below which this disk has no records of aborted transactions, 0 where that is
// not sure: the body of a copy may just be replaced.
func (s *Shard) cleanedHere(c *copyOf, done func(core.Offset)) {
	replaced := func() bool { return s.installing(c) || len(c.refused) > 0 || c.filling != nil || c.hurt || !s.hosts(c) }
	if replaced() {
		done(0)
		return
	}
	before := c.lastCheckpoint
	s.load(core.Load{Stream: c.id, Cleaned: true}, func(es []core.Entry, err error) {
		if err != nil || len(es) != 1 || c.lastCheckpoint != before || replaced() {
			done(0)
			return
		}
		done(es[0].Base)
	})
}
