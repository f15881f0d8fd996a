package records

import (
	"cmp"
	"hash/crc32"
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/record"
)

const (
	indexPageOffsets = 1024

	indexedRecordBytes = 32  // size of an indexedRecord
	indexPageBytes     = 64  // memory of a page, apart from its records
	loadedRecordBytes  = 128 // memory of a loadedRecord, apart from its data

	indexSweepInterval = 10 * core.Second
	indexIdleMax       = core.Minute // an index that is unused for this long is dropped
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// index locates unsettled messages of one queue on the disk.
type index struct {
	pages  map[core.Offset][]indexedRecord // by offset / indexPageOffsets; each is sorted by slot
	count  int
	bytes  int  // of pages and loaded
	total  *int // Loader.IndexBytes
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

// setLoaded takes the result of a load, and removes the entries of the records that the disk did not find.
func (x *index) setLoaded(wanted []core.StoredRecord, found []core.Entry) {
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
func (x *index) loadedRecord(o core.Offset, r *core.Record) bool {
	i, ok := slices.BinarySearchFunc(x.loaded, o, func(l loadedRecord, o core.Offset) int { return cmp.Compare(l.offset, o) })
	if ok {
		*r = x.loaded[i].record
	}
	return ok
}

func (x *index) account(bytes int) {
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
func (x *index) find(o core.Offset) *indexedRecord {
	page := x.pages[o/indexPageOffsets]
	if i, ok := searchPage(page, o); ok && page[i].length > 0 {
		return &page[i]
	}
	return nil
}

// put adds or replaces the entry for an offset.
func (x *index) put(o core.Offset, r indexedRecord) {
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
func (x *index) setPage(number core.Offset, old, page []indexedRecord) {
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
func (x *index) missed(priority uint8) {
	if priority < x.priorityMin {
		x.priorityMin, x.saturated = 0, false
		x.setLoaded(nil, nil)
	}
}

// makeRoom removes at least an eighth of the entries, so that its cost is amortized: first those of settled messages,
// and then the lowest priorities. It keeps the highest priority, and marks the index as saturated if that is too much.
func (x *index) makeRoom(q *queue.Queue) {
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
func (x *index) prune(q *queue.Queue) (counts [256]int) {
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
