package shard

import (
	"sort"

	"trine/internal/core"
	"trine/internal/core/record"
)

// recordAt returns a record whose bytes are in memory.
func (s *Shard) recordAt(c *copyOf, o core.Offset) (*core.Record, bool) {
	l := c.lender
	for i := len(l.batches) - 1; i >= 0; i-- {
		if r := l.batches[i].At(o); r != nil {
			return r, true
		}
	}
	t := c.rep.Tail()
	e := t.Entry(t.AtOffset(o))
	if e == nil || e.Base > o || e.Kind != core.EntryBatch {
		if e = l.loadedAt(o); e == nil {
			return nil, false
		}
	}
	u, err := record.Unpack(e)
	if err != nil {
		s.out.Undecodable = append(s.out.Undecodable, Undecodable{c.id, e.Next() - 1, err})
	}
	if len(l.batches) >= unpackedMax {
		l.batches = append(l.batches[:0], l.batches[1:]...)
	}
	l.batches = append(l.batches, u)
	r := l.batches[len(l.batches)-1].At(o)
	return r, r != nil
}

// lendLoadBytes is how much is read from the disk at once for deliveries.
const lendLoadBytes = 256 << 10

// loadRecords reads the batch that contains an offset, and the following ones, from the disk. Deliveries continue
// when it has arrived.
func (s *Shard) loadRecords(c *copyOf, o core.Offset) {
	l := c.lender
	l.loading = true
	s.load(core.Load{Stream: c.id, From: o, BytesMax: lendLoadBytes, Past: s.past(c)}, func(es []core.Entry, err error) {
		if c.lender != l {
			return
		}
		if err != nil { // it may be there yet: it is not given up
			s.note(8, "failed to read message from disk", "stream", s.nameOf(c), "offset", o, "err", err)
			s.timers.Add(s.now.Mono+s.harmedFor(c, err), func() {
				l.loading = false
				s.mark(c)
			})
			return
		}
		l.loading, l.loaded = false, es
		if _, ok := s.recordAt(c, o); !ok {
			s.passOver(c, o)
		}
		s.mark(c) // decide pumps, if this node still may
	})
}

// loadedAt returns the loaded batch that contains an offset, or nil.
func (l *lender) loadedAt(o core.Offset) *core.Entry {
	i := sort.Search(len(l.loaded), func(i int) bool { return l.loaded[i].Next() > o })
	if i < len(l.loaded) && l.loaded[i].Base <= o && l.loaded[i].Kind == core.EntryBatch {
		return &l.loaded[i]
	}
	return nil
}
