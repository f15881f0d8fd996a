package shard

import (
	"cmp"
	"hash/crc32"
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/record"
)

// Priorities, delays and requeuing deliver messages in another order than they are stored in. The disk returns whole
// batches, so a leader would read each batch again for every priority, or even for every message. Instead, when it
// discards batches with undelivered messages, it remembers where their records are, and later reads only those bytes:
//
//	load of batches ──▶ some records delivered ──▶ the others indexed ──▶ load of single records
//	       ▲                                                                       │
//	       └───────────────────────── moved or corrupt ────────────────────────────┘
//
// The index is only a cache. The queue alone decides what is delivered, and a record that is not in the index is loaded
// with its batch. Each entry has a checksum of bytes that the disk had verified, so an outdated entry is harmless.
//
// All indexes of a node share a memory limit. At the limit, an index drops its lowest priorities, so that one pass over
// a backlog serves as many priorities as fit.

const (
	indexPageOffsets = 1024

	indexedRecordBytes = 32  // size of an indexedRecord
	indexPageBytes     = 64  // memory of a page, apart from its records
	loadedRecordBytes  = 128 // memory of a loadedRecord, apart from its data

	indexedLoadMax = 1024 // waiting deliveries that one load considers
	readAheadMax   = 64   // ready messages that one load considers

	indexSweepInterval = 10 * core.Second
	indexIdleMax       = core.Minute // an index that is unused for this long is dropped
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recordIndex locates unsettled messages of one queue on the disk.
type recordIndex struct {
	pages  map[core.Offset][]indexedRecord // by offset / indexPageOffsets; each is sorted by slot
	count  int
	bytes  int  // of pages and loaded
	total  *int // the owner's Shard.indexBytes
	usedAt core.Time

	priorityMin uint8 // lower priorities did not fit
	saturated   bool  // no memory can be freed until the next sweep or pass

	loaded      []loadedRecord // the result of the last load, sorted by offset
	loadedBytes int
}

type indexedRecord struct {
	position int64
	stamp    core.Stamp
	length   uint32
	checksum uint32
	slot     uint16 // offset % indexPageOffsets
	priority uint8
}

type loadedRecord struct {
	offset core.Offset
	record core.Record
}

// indexFull reports whether the indexes of all shards have reached their limit.
func (s *Shard) indexFull() bool { return s.indexBytes+s.otherIndexBytes >= s.opt.TailsBytes/2 }

// indexBatches adds the unsettled records of batches to the queue's index.
func (s *Shard) indexBatches(c *copyOf, batches []core.Entry, positions []int64) {
	l := c.lender
	if l.index == nil {
		l.index = &recordIndex{pages: map[core.Offset][]indexedRecord{}, total: &s.indexBytes}
		s.scheduleIndexSweep(c, l)
	}
	x := l.index
	x.usedAt = s.now.Mono
	for i := 0; i < min(len(batches), len(positions)) && !x.saturated; i++ {
		data := batches[i].Data
		record.Locate(data, func(o core.Offset, r *core.Record, start, end int) {
			priority := c.q.Priority(r)
			if x.saturated || priority < x.priorityMin || !c.q.IsUnsettled(o) {
				return
			}
			if s.indexFull() {
				if x.makeRoom(c.q); s.indexFull() || priority < x.priorityMin {
					return
				}
			}
			x.put(o, indexedRecord{position: positions[i] + int64(start), stamp: r.Stamp, length: uint32(end - start),
				checksum: crc32.Checksum(data[start:end], castagnoli), priority: priority})
		})
	}
}

// scheduleIndexSweep periodically removes settled messages from an index. It also frees the index once that is empty
// or unused, or its leadership has ended.
func (s *Shard) scheduleIndexSweep(c *copyOf, l *lender) {
	s.timers.Add(s.now.Mono+indexSweepInterval, func() {
		x := l.index
		if c.lender == l && s.hosts(c) && s.now.Mono-x.usedAt < indexIdleMax {
			x.prune(c.q)
			if x.saturated = false; x.count > 0 {
				s.scheduleIndexSweep(c, l)
				return
			}
		}
		x.account(-x.bytes)
		l.index = nil
	})
}

// loadIndexed reads the missing record, which is in the index, and other indexed records that will be needed soon.
func (s *Shard) loadIndexed(c *copyOf) {
	l, x := c.lender, c.lender.index
	x.usedAt = s.now.Mono
	var wanted []core.StoredRecord
	size := 0
	for _, o := range c.upcomingOffsets() {
		r := x.find(o)
		if r == nil {
			continue
		}
		if size += int(r.length); size > lendLoadBytes && len(wanted) > 0 {
			break
		}
		wanted = append(wanted, core.StoredRecord{Offset: o, Position: r.position, Length: r.length, Checksum: r.checksum})
	}
	slices.SortFunc(wanted, func(a, b core.StoredRecord) int { return cmp.Compare(a.Offset, b.Offset) })
	wanted = slices.Compact(wanted)
	s.load(core.Load{Stream: c.id, Records: wanted}, func(found []core.Entry, _ error) {
		if l.loading = false; l.index == x {
			x.setLoaded(wanted, found) // after an error, nothing was found: the load of the batch reports it
		}
		if c.lender == l {
			s.mark(c)
		}
	})
}

// upcomingOffsets returns the missing offset, followed by those whose records the leader is likely to need next.
func (c *copyOf) upcomingOffsets() []core.Offset {
	l := c.lender
	offsets := make([]core.Offset, 0, min(1+len(l.late.out)+len(l.out), indexedLoadMax)+readAheadMax)
	offsets = append(offsets, l.missing)
	for _, waiting := range [][]handing{l.late.out, l.out} {
		for i := range waiting {
			switch h := &waiting[i]; {
			case len(offsets) == indexedLoadMax:
				return offsets
			case h.what == handLend:
				offsets = append(offsets, h.lend.Offset)
			case h.what == handForward:
				offsets = append(offsets, h.forward.Offset)
			}
		}
	}
	return c.q.Upcoming(offsets, readAheadMax)
}

// setLoaded takes the result of a load, and removes the entries of the records that the disk did not find.
func (x *recordIndex) setLoaded(wanted []core.StoredRecord, found []core.Entry) {
	loaded, size := make([]loadedRecord, 0, len(found)), 0
	for _, w := range wanted {
		var data []byte
		if len(found) > 0 && found[0].Base == w.Offset {
			data, found = found[0].Data, found[1:]
		}
		entry := x.find(w.Offset)
		if entry == nil {
			continue // it was settled meanwhile
		}
		if r, ok := record.DecodeOne(data, entry.stamp); ok {
			loaded, size = append(loaded, loadedRecord{w.Offset, r}), size+len(data)+loadedRecordBytes
		} else {
			entry.length = 0
		}
	}
	x.account(size - x.loadedBytes)
	x.loaded, x.loadedBytes = loaded, size
}

// loadedRecord stores a record of the last load in r, and reports whether there is one for the offset.
func (x *recordIndex) loadedRecord(o core.Offset, r *core.Record) bool {
	i, ok := slices.BinarySearchFunc(x.loaded, o, func(l loadedRecord, o core.Offset) int { return cmp.Compare(l.offset, o) })
	if ok {
		*r = x.loaded[i].record
	}
	return ok
}

func (x *recordIndex) account(bytes int) {
	x.bytes += bytes
	*x.total += bytes
}

// searchPage returns the place of an offset in its page, and whether it exists. The place is below the slot by at most
// the number of absent slots, so the search of a dense page touches little memory.
func searchPage(page []indexedRecord, o core.Offset) (int, bool) {
	slot := int(o % indexPageOffsets)
	low, high := max(slot-(indexPageOffsets-len(page)), 0), min(slot+1, len(page))
	i, ok := slices.BinarySearchFunc(page[low:high], slot, func(r indexedRecord, slot int) int { return int(r.slot) - slot })
	return low + i, ok
}

// find returns the entry for an offset, or nil. An entry without a length is outdated, and does not count.
func (x *recordIndex) find(o core.Offset) *indexedRecord {
	page := x.pages[o/indexPageOffsets]
	if i, ok := searchPage(page, o); ok && page[i].length > 0 {
		return &page[i]
	}
	return nil
}

// put adds or replaces the entry for an offset.
func (x *recordIndex) put(o core.Offset, r indexedRecord) {
	r.slot = uint16(o % indexPageOffsets)
	page := x.pages[o/indexPageOffsets]
	i, ok := len(page), false
	if i > 0 && page[i-1].slot >= r.slot {
		i, ok = searchPage(page, o)
	}
	if ok {
		page[i] = r
		return
	}
	grown := page
	if n := len(page); n == cap(page) { // append would waste up to half of the limit
		grown = append(make([]indexedRecord, 0, min(n+n/4+8, indexPageOffsets)), page...)
	}
	x.setPage(o/indexPageOffsets, page, slices.Insert(grown, i, r))
}

// setPage replaces the old records of a page.
func (x *recordIndex) setPage(number core.Offset, old, page []indexedRecord) {
	x.count += len(page) - len(old)
	x.account(pageBytes(page) - pageBytes(old))
	if x.pages[number] = page; len(page) == 0 {
		delete(x.pages, number)
	}
}

func pageBytes(page []indexedRecord) int {
	if len(page) == 0 {
		return 0
	}
	return indexPageBytes + cap(page)*indexedRecordBytes
}

// missed records that a message with a priority had to be loaded with its batch. If that priority did not fit, the
// higher ones have been delivered and another pass begins.
func (x *recordIndex) missed(priority uint8) {
	if priority < x.priorityMin {
		x.priorityMin, x.saturated = 0, false
		x.setLoaded(nil, nil)
	}
}

// makeRoom removes at least an eighth of the entries, so that its cost is amortized: first those of settled messages,
// and then the lowest priorities. It keeps the highest priority, and marks the index as saturated if that is too much.
func (x *recordIndex) makeRoom(q *queue.Queue) {
	goal := x.count - x.count/8 - 1
	counts := x.prune(q)
	left, previousMin := x.count, x.priorityMin
	for p := 0; left > goal && counts[p] < left; p++ {
		if counts[p] > 0 {
			left, x.priorityMin = left-counts[p], uint8(p+1)
		}
	}
	if x.priorityMin != previousMin {
		x.prune(q)
	}
	x.saturated = x.count > goal
}

// prune removes the entries that are outdated, settled or below priorityMin. It returns how many of each priority
// remain. The result does not depend on the order of the pages.
func (x *recordIndex) prune(q *queue.Queue) (counts [256]int) {
	for number, page := range x.pages {
		first, kept, rest := number*indexPageOffsets, page[:0], page
		q.EachUnsettled(first, first+indexPageOffsets-1, func(from, to core.Offset) bool {
			for ; len(rest) > 0 && first+core.Offset(rest[0].slot) <= to; rest = rest[1:] {
				if r := rest[0]; first+core.Offset(r.slot) >= from && r.length > 0 && r.priority >= x.priorityMin {
					kept = append(kept, r)
					counts[r.priority]++
				}
			}
			return len(rest) > 0
		})
		if len(kept) < len(page) {
			x.setPage(number, page, slices.Clone(kept))
		}
	}
	return counts
}
