package shard

import (
	"slices"

	"trine/internal/core"
)

// passedMost bounds what is given up of a queue in one turn.
const passedMost = 4096

// passOver gives up a message that the disk does not have, and all others that were lost with it.
func (s *Shard) passOver(c *copyOf, o core.Offset) {
	l, end := c.lender, s.lostBefore(c, o)
	s.note(8, "skipping unreadable messages", "stream", s.nameOf(c), "from", o, "to", end-1)
	for at := o; at < end; at++ {
		c.q.Missing(at)
	}
	lost := func(h handing) bool {
		return h.what == handLend && o <= h.lend.Offset && h.lend.Offset < end ||
			h.what == handForward && o <= h.forward.Offset && h.forward.Offset < end
	}
	l.out, l.late.out = slices.DeleteFunc(l.out, lost), slices.DeleteFunc(l.late.out, lost)
}

// lostBefore gives the offset behind o from which on the disk, or the tail, has something again.
func (s *Shard) lostBefore(c *copyOf, o core.Offset) core.Offset {
	if !s.past(c) {
		return o + 1
	}
	end := s.tailBase(c)
	for i := range c.lender.loaded {
		if e := &c.lender.loaded[i]; e.Next() > o {
			end = min(end, e.Base)
			break
		}
	}
	return max(o+1, min(end, o+passedMost))
}
