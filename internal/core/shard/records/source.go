package records

import (
	"cmp"
	"hash/crc32"
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/step"
)

const (
	loadBytes  = 256 << 10 // how much is read from the disk at once
	readersMax = 4         // batches that stay open for the following deliveries
	skipMax    = 4096      // unreadable messages that are given up in one step
)

// Loader is what the sources of one shard share.
type Loader struct {
	IndexBytes int // the memory of this shard's indexes
	otherBytes int
	limit      int
	readFailed func(*local.Replica, error) (retry bool)
}

// NewLoader returns a loader. limit applies to the indexes of all shards. readFailed is called if the disk returns an
// error, and reports whether an early retry can succeed.
func NewLoader(limit int, readFailed func(*local.Replica, error) bool) Loader {
	return Loader{limit: limit, readFailed: readFailed}
}

// SetNodeBytes records the memory of the indexes of all shards.
func (l *Loader) SetNodeBytes(all int) { l.otherBytes = all - l.IndexBytes }

func (l *Loader) full() bool { return l.IndexBytes+l.otherBytes >= l.limit }

// Deliveries are the messages that are waiting for their records.
type Deliveries interface {
	// Upcoming returns the missing offset, followed by those that are likely to be needed next.
	Upcoming(missing core.Offset) []core.Offset
	// Discard drops those from one offset to before another, because the disk has lost them.
	Discard(from, end core.Offset)
}

// Source finds the records of one queue during one leadership.
type Source struct {
	loader  *Loader
	replica *local.Replica
	waiting Deliveries

	Blocked   bool // a record is missing
	closed    bool
	missing   core.Offset
	readers   []*batchReader // the most recently opened last
	loaded    []core.Entry   // the batches that the disk returned last, in order
	positions []int64        // of loaded; see core.Load
	unread    int64          // an estimate of the records in loaded that were not delivered
	index     *index         // nil while messages are delivered in the order in which they are stored

	memory      readmem.Reservation // for readers and loaded
	loadedBytes int
	known       knownSize
	short       bool // the last batches were not kept, so the next load is small
}

// Open returns a source for a queue.
func (l *Loader) Open(r *local.Replica, waiting Deliveries, memory *readmem.Gate) Source {
	return Source{loader: l, replica: r, waiting: waiting, memory: memory.Open(readmem.Pool{Kind: readmem.ReadAhead})}
}

// Close frees the batches, and makes the source ignore the results of its loads.
func (s *Source) Close() {
	s.closed = true
	s.Shrink()
}

// Shrink frees the batches in memory.
func (s *Source) Shrink() {
	s.readers, s.loaded, s.positions, s.unread, s.loadedBytes = nil, nil, nil, 0, 0
	s.memory.Release()
}

// Take stores a message's record in r. If that is not in memory, it sets Blocked and reports false, and Load must follow.
func (s *Source) Take(o core.Offset, r *core.Record) bool {
	if !s.find(o, r) {
		s.Blocked, s.missing = true, o
		return false
	}
	if s.isLoaded(o) {
		s.unread--
	}
	return true
}

func (s *Source) isLoaded(o core.Offset) bool {
	n := len(s.loaded)
	return n > 0 && s.loaded[0].Base <= o && o < s.loaded[n-1].Next()
}

func (s *Source) find(o core.Offset, r *core.Record) bool {
	if s.index != nil && s.index.loadedRecord(o, r) {
		return true
	}
	reader := s.readerOf(o)
	if reader == nil {
		return false
	}
	found, err := reader.At(o, r)
	if err != nil {
		s.undecodable(reader.Last(), err)
	}
	return found
}

func (s *Source) undecodable(o core.Offset, err error) {
	out := s.replica.Loop.Out
	out.Undecodable = append(out.Undecodable, step.Undecodable{Stream: s.replica.ID, Offset: o, Err: err})
}

// loadedFrom returns the first loaded entry that ends after an offset, or nil.
func (s *Source) loadedFrom(o core.Offset) *core.Entry {
	if i := sort.Search(len(s.loaded), func(i int) bool { return s.loaded[i].Next() > o }); i < len(s.loaded) {
		return &s.loaded[i]
	}
	return nil
}

// readerOf returns a reader of the batch that contains an offset, or nil if that batch is not in memory.
func (s *Source) readerOf(o core.Offset) (reader *batchReader) {
	for i := len(s.readers) - 1; i >= 0; i-- {
		if s.readers[i].Contains(o) {
			return s.readers[i]
		}
	}
	t, contains := s.replica.Log.Tail(), func(e *core.Entry) bool { return e != nil && e.Base <= o && e.Kind == core.EntryBatch }
	e := t.Entry(t.AtOffset(o))
	if !contains(e) {
		if e = s.loadedFrom(o); !contains(e) {
			return nil
		}
	}
	if len(s.readers) < readersMax {
		reader = new(batchReader)
	} else {
		reader = s.readers[0]
		s.readers = slices.Delete(s.readers, 0, 1)
	}
	s.readers, reader.bytes = append(s.readers, reader), len(e.Data)
	if err := reader.Reset(e.Data); err != nil {
		s.undecodable(e.Next()-1, err)
		return nil
	}
	return reader
}

// Load reads the missing record, together with others that are likely to be needed. It then clears Blocked, and marks
// the replica.
func (s *Source) Load() {
	r, o := s.replica, s.missing
	if s.index != nil && s.index.find(o) != nil {
		s.loadIndexed()
		return
	}
	load := core.Load{Stream: r.ID, From: o, Past: r.SkipsDamage(), Positions: new([]int64)}
	load.BytesMax, load.FirstMax = s.loadLimits()
	r.Loop.Load(load, func(entries []core.Entry, err error) {
		if core.KindOf(err) == core.TooLarge && !s.closed {
			s.known = knownSize{offset: o, bytes: readmem.EntryBytes(err), large: true}
			s.unblock()
		} else if delay := core.Second; err != nil && !s.closed {
			r.Loop.Error("failed to read message from disk", "stream", r.Name(), "offset", o, "err", err)
			if s.loader.readFailed(r, err) {
				delay /= 10
			}
			r.Loop.After(delay, s.unblock)
		} else if !s.closed {
			s.setLoaded(entries, *load.Positions)
		}
	})
}

func (s *Source) unblock() {
	s.Blocked = false
	s.replica.Mark()
}

func (s *Source) setLoaded(entries []core.Entry, positions []int64) {
	previous, previousPositions, skipped := s.loaded, s.positions, s.unread > 0
	s.loaded, s.positions, s.unread, s.loadedBytes = entries, positions, 0, 0
	for i := range entries {
		s.unread += int64(entries[i].Count)
		s.loadedBytes += len(entries[i].Data)
	}
	var r core.Record
	if !s.find(s.missing, &r) {
		s.skip(s.missing)
	} else if s.index != nil {
		s.index.missed(s.replica.Queue.Priority(&r))
	}
	if skipped {
		s.indexBatches(previous, previousPositions)
	}
	s.unblock()
}

// skip abandons a message that the disk does not have, and all others that were lost with it.
func (s *Source) skip(from core.Offset) {
	r, end := s.replica, from+1
	if next := r.TailStart(); r.SkipsDamage() {
		if e := s.loadedFrom(from); e != nil {
			next = min(next, e.Base)
		}
		end = max(end, min(next, from+skipMax))
	}
	r.Loop.Error("skipping unreadable messages", "stream", r.Name(), "from", from, "to", end-1)
	for o := from; o < end; o++ {
		r.Queue.Missing(o)
	}
	s.waiting.Discard(from, end)
}

// indexBatches adds the unacknowledged records of batches to the index.
func (s *Source) indexBatches(batches []core.Entry, positions []int64) {
	if s.index == nil {
		s.index = &index{pages: map[core.Offset][]indexedRecord{}, total: &s.loader.IndexBytes}
		s.replica.Loop.After(indexSweepInterval, s.sweep)
	}
	x, q := s.index, s.replica.Queue
	x.usedAt = s.replica.Now()
	for i := 0; i < min(len(batches), len(positions)) && !x.saturated; i++ {
		data := batches[i].Data
		record.Locate(data, func(o core.Offset, r *core.Record, start, end int) {
			priority := q.Priority(r)
			if x.saturated || priority < x.priorityMin || !q.IsUnsettled(o) || end-start > readmem.SmallBytes {
				return
			}
			if s.loader.full() {
				if x.makeRoom(q); s.loader.full() || priority < x.priorityMin {
					return
				}
			}
			x.put(o, indexedRecord{position: positions[i] + int64(start), stamp: r.Stamp, length: uint32(end - start),
				checksum: crc32.Checksum(data[start:end], castagnoli), priority: priority})
		})
	}
}

// sweep removes acknowledged messages from the index. It frees the index once that is empty, unused or closed.
func (s *Source) sweep() {
	x := s.index
	if !s.closed && s.replica.Now()-x.usedAt < indexIdleMax {
		x.prune(s.replica.Queue)
		if x.saturated = false; x.count > 0 {
			s.replica.Loop.After(indexSweepInterval, s.sweep)
			return
		}
	}
	x.account(-x.bytes)
	s.index = nil
}

// loadIndexed reads the missing record, which is in the index, and other indexed records that will be needed soon.
func (s *Source) loadIndexed() {
	x, size := s.index, 0
	x.usedAt = s.replica.Now()
	var wanted []core.StoredRecord
	for _, o := range s.waiting.Upcoming(s.missing) {
		r := x.find(o)
		if r == nil {
			continue
		}
		if size += int(r.length); size > loadBytes && len(wanted) > 0 {
			break
		}
		wanted = append(wanted, core.StoredRecord{Offset: o, Position: r.position, Length: r.length, Checksum: r.checksum})
	}
	slices.SortFunc(wanted, func(a, b core.StoredRecord) int { return cmp.Compare(a.Offset, b.Offset) })
	wanted = slices.Compact(wanted)
	s.replica.Loop.Load(core.Load{Stream: s.replica.ID, Records: wanted}, func(found []core.Entry, _ error) {
		if s.index == x {
			x.setLoaded(wanted, found) // after an error, nothing was found: the load of the batch reports it
		}
		if !s.closed {
			s.unblock()
		}
	})
}
