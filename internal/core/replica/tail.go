package replica

import (
	"sort"

	"trine/internal/core"
)

// Tail is a copy's log above its checkpoint, in memory: what it sends to others,
// and all that Raft calls storage.
//
//	    base           First                          Last
//	checkpoint|entry  base+1 | base+2 | ... | base+len
//
// Slices of it that were given out stay as they were: entries are appended behind
// them or, after a cut, to a new array, never over them.
type Tail struct {
	base    core.Index
	epoch   core.Epoch  // of the entry at base
	next    core.Offset // that the entry at base+1 takes
	entries []core.Entry
	bytes   int
}

// First gives the index of the first entry, one above the checkpoint's.
func (t *Tail) First() core.Index { return t.base + 1 }

// Last gives the index of the last entry, or the checkpoint's where there is none.
func (t *Tail) Last() core.Index { return t.base + core.Index(len(t.entries)) }

// Bytes gives what the entries count for in budgets.
func (t *Tail) Bytes() int { return t.bytes }

// bytesAfter returns the size of the entries above an index.
func (t *Tail) bytesAfter(i core.Index) (bytes int) {
	for k := max(i, t.base) + 1; k <= t.Last(); k++ {
		bytes += t.Entry(k).Size()
	}
	return bytes
}

// Next gives the offset that the entry after Last takes.
func (t *Tail) Next() core.Offset {
	if n := len(t.entries); n > 0 {
		return t.entries[n-1].Next()
	}
	return t.next
}

// After gives the offset that the entry after i takes.
func (t *Tail) After(i core.Index) core.Offset {
	if e := t.Entry(i); e != nil {
		return e.Next()
	}
	return t.next
}

// Entry gives the entry at i, or nil where the tail does not have it. It is shared.
func (t *Tail) Entry(i core.Index) *core.Entry {
	if i <= t.base || i > t.Last() {
		return nil
	}
	return &t.entries[i-t.base-1]
}

// EpochAt gives the epoch of the entry at i: of those in the tail, and of the one
// at the checkpoint.
func (t *Tail) EpochAt(i core.Index) (core.Epoch, bool) {
	if i == t.base {
		return t.epoch, true
	}
	if e := t.Entry(i); e != nil {
		return e.Epoch, true
	}
	return 0, false
}

// LastEpoch gives the epoch of the entry at Last.
func (t *Tail) LastEpoch() core.Epoch {
	e, _ := t.EpochAt(t.Last())
	return e
}

// Slice gives the entries from one index to another, both included, as far as the
// tail has them and bytesMax allows; at least one, if there is one. It is shared.
func (t *Tail) Slice(from, to core.Index, bytesMax int) []core.Entry {
	from, to = max(from, t.First()), min(to, t.Last())
	if from > to {
		return nil
	}
	es := t.entries[from-t.base-1 : to-t.base]
	size := 0
	for i := range es {
		size += es[i].Size()
		if size > bytesMax && i > 0 {
			return es[:i:i]
		}
	}
	return es[:len(es):len(es)]
}

// span is Slice without a limit, of what the tail has.
func (t *Tail) span(from, to core.Index) []core.Entry {
	i, k := from-t.base-1, to-t.base
	return t.entries[i:k:k]
}

// AtOffset gives the index of the entry that holds an offset, or of the first
// above it; Last()+1 where there is none. Entries without offsets are passed over.
func (t *Tail) AtOffset(o core.Offset) core.Index {
	lo, hi := 0, len(t.entries)
	for lo < hi {
		m := int(uint(lo+hi) >> 1)
		if t.entries[m].Next() <= o {
			lo = m + 1
		} else {
			hi = m
		}
	}
	return t.base + 1 + core.Index(lo)
}

// append adds entries that follow Last, copying them but not their data.
func (t *Tail) append(es ...core.Entry) {
	for i := range es {
		if last := t.Last() + core.Index(i); es[i].Index != last+1 {
			core.Assert(false, "non-contiguous log entry %d after %d", es[i].Index, last)
		}
		t.bytes += es[i].Size()
	}
	t.entries = append(t.entries, es...)
}

// cut removes the entries from index i on.
func (t *Tail) cut(i core.Index) {
	if i > t.Last() {
		return
	}
	core.Assert(i > t.base, "cannot truncate at index %d: entries up to index %d are already checkpointed", i, t.base)
	n := int(i - t.base - 1)
	for k := n; k < len(t.entries); k++ {
		t.bytes -= t.entries[k].Size()
	}
	t.entries = t.entries[:n:n]
}

// dropCopies is how many dropped bytes are worth copying an entry that stays.
const dropCopies = 1 << 10

// drop forgets the entries up to index i.
func (t *Tail) drop(i core.Index) {
	if i = min(i, t.Last()); i <= t.base {
		return
	}
	n, gone := int(i-t.base), 0
	for k := range t.entries[:n] {
		gone += t.entries[k].Size()
	}
	t.bytes -= gone
	t.next, t.epoch, t.base = t.entries[n-1].Next(), t.entries[n-1].Epoch, i
	if rest := t.entries[n:]; len(rest) == 0 {
		t.entries = nil
	} else if len(rest) < n || gone > dropCopies*len(rest) { // the old array keeps alive what it names
		t.entries = append(make([]core.Entry, 0, 2*len(rest)), rest...)
	} else {
		t.entries = rest
	}
}

// restore begins the tail anew above a checkpoint.
func (t *Tail) restore(cp *core.Checkpoint) {
	*t = Tail{}
	if cp != nil {
		t.base, t.epoch, t.next = cp.Index, cp.Epoch, cp.Next
	}
}

// Sealed says whether the entry that ends a generation is in the tail.
func (t *Tail) Sealed(gen core.Generation) bool {
	for i := t.Last(); i >= t.First() && t.Entry(i).Gen >= gen; i-- {
		if e := t.Entry(i); e.Kind == core.EntrySeal && e.Gen == gen {
			return true
		}
	}
	return false
}

// recoverTail makes the tail that a disk has.
func recoverTail(rec *core.Recovered) Tail {
	var t Tail
	if rec != nil {
		t.restore(rec.Checkpoint)
		t.append(rec.Tail...)
	}
	return t
}

// GenerationOf gives the newest generation that a disk has seen of a stream.
func GenerationOf(rec *core.Recovered) core.Generation {
	gen := core.Generation(0)
	if rec.Checkpoint != nil {
		gen = rec.Checkpoint.Gen
	}
	for i := range rec.Tail {
		gen = max(gen, rec.Tail[i].Gen)
	}
	return gen
}

// EpochEnd is the last entry that a log has of an epoch.
type EpochEnd struct {
	Epoch core.Epoch
	Index core.Index
}

// EpochEnds returns the end of each epoch, from that of the last entry down to that of the checkpoint.
func (t *Tail) EpochEnds() (ends []EpochEnd) {
	for last := t.Last(); last >= t.base; {
		epoch, _ := t.EpochAt(last)
		ends = append(ends, EpochEnd{epoch, last})
		older := sort.Search(int(last-t.base), func(i int) bool {
			e, _ := t.EpochAt(t.base + core.Index(i))
			return e >= epoch
		})
		last = t.base + core.Index(older) - 1
	}
	return ends
}
