package shard

import (
	"sort"

	"trine/internal/core"
	"trine/internal/core/record"
)

const (
	lendLoadBytes = 256 << 10 // how much is read from the disk at once for deliveries
	readersMax    = 4         // batches that stay open for the following deliveries
)

// recordSource is the part of a lender that finds the records of messages.
type recordSource struct {
	loading   bool
	missing   core.Offset      // what is being loaded
	readers   []*record.Reader // the most recently opened last
	loaded    []core.Entry     // the batches that the disk returned last, in order
	positions []int64          // of loaded; see core.Load
	unread    int64            // estimate of the records in loaded that were not delivered
	index     *recordIndex     // nil while messages are delivered in the order in which they are stored
}

// takeRecord stores the record for a delivery in r. If the record is not in memory, it reports false, and pump loads it.
func (s *Shard) takeRecord(c *copyOf, o core.Offset, r *core.Record) bool {
	l := c.lender
	if !s.recordAt(c, o, r) {
		l.loading, l.missing = true, o
		return false
	}
	if n := len(l.loaded); n > 0 && l.loaded[0].Base <= o && o < l.loaded[n-1].Next() {
		l.unread--
	}
	return true
}

// recordAt stores a record in r, and reports whether its bytes are in memory.
func (s *Shard) recordAt(c *copyOf, o core.Offset, r *core.Record) bool {
	if x := c.lender.index; x != nil && x.loadedRecord(o, r) {
		return true
	}
	reader := s.readerOf(c, o)
	if reader == nil {
		return false
	}
	found, err := reader.At(o, r)
	if err != nil {
		s.out.Undecodable = append(s.out.Undecodable, Undecodable{c.id, reader.Last(), err})
	}
	return found
}

// readerOf returns a reader of the batch that contains an offset, or nil if that batch is not in memory.
func (s *Shard) readerOf(c *copyOf, o core.Offset) *record.Reader {
	l := c.lender
	for i := len(l.readers) - 1; i >= 0; i-- {
		if l.readers[i].Contains(o) {
			return l.readers[i]
		}
	}
	t := c.rep.Tail()
	e := t.Entry(t.AtOffset(o))
	if e == nil || e.Base > o || e.Kind != core.EntryBatch {
		if e = l.loadedAt(o); e == nil {
			return nil
		}
	}
	var reader *record.Reader
	if len(l.readers) < readersMax {
		reader = new(record.Reader)
	} else {
		reader, l.readers = l.readers[0], append(l.readers[:0], l.readers[1:]...)
	}
	l.readers = append(l.readers, reader)
	if err := reader.Reset(e.Data); err != nil {
		s.out.Undecodable = append(s.out.Undecodable, Undecodable{c.id, e.Next() - 1, err})
		return nil
	}
	return reader
}

// loadRecords reads the missing record from the disk, together with others that are likely to be needed. Deliveries
// continue when they have arrived.
func (s *Shard) loadRecords(c *copyOf) {
	l, o := c.lender, c.lender.missing
	if l.index != nil && l.index.find(o) != nil {
		s.loadIndexed(c)
		return
	}
	positions := new([]int64)
	load := core.Load{Stream: c.id, From: o, BytesMax: lendLoadBytes, Past: s.past(c), Positions: positions}
	s.load(load, func(es []core.Entry, err error) {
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
		previous, previousPositions, skipped := l.loaded, l.positions, l.unread > 0
		l.loading, l.loaded, l.positions, l.unread = false, es, *positions, 0
		for i := range es {
			l.unread += int64(es[i].Count)
		}
		var r core.Record
		if !s.recordAt(c, o, &r) {
			s.passOver(c, o)
		} else if l.index != nil {
			l.index.missed(c.q.Priority(&r))
		}
		if skipped {
			s.indexBatches(c, previous, previousPositions)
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
