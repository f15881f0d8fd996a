package queue

import (
	"math/bits"
	"slices"
	"sort"

	"trine/internal/core"
)

const (
	blockSize  = 4096 // offsets
	blockWords = blockSize / wordSize

	repacksMax     = 8   // blocks that one entry may shrink; the others wait for their next settled message
	repackBytesMin = 128 // below which a block is not worth shrinking
)

// table has the size, priority, expiration and delay of each live message, in blocks of consecutive offsets. Its
// answers about other offsets are arbitrary.
type table struct {
	blocks      []block // ascending; each has a live message
	open        []row   // of the last block, unless that is packed
	packedBytes int     // memory of all packed rows
	hint        int32   // the row that was found last
}

// block describes the messages of blockSize offsets.
type block struct {
	base   core.Offset // a multiple of blockSize
	bytes  int64       // of its live messages
	live   int32
	packed *packed // nil if its rows are table.open

	index blockIndex
}

// blockIndex is what the current leader has found out about a block.
type blockIndex struct {
	lanes  *laneMask // of its unsorted messages; nil if unknown
	timers [2]blockTimer
}

func (b *block) last() core.Offset { return b.base + blockSize - 1 }

func blockBase(o core.Offset) core.Offset { return o &^ (blockSize - 1) }

// search returns the index of the first block that ends at or after o.
func (t *table) search(o core.Offset) int {
	n, base := len(t.blocks), blockBase(o)
	if n == 0 || t.blocks[0].base >= base {
		return 0
	}
	if i := int64(n-1) - int64(t.blocks[n-1].base-base)/blockSize; i >= 0 && i < int64(n) && t.blocks[i].base == base {
		return int(i)
	}
	return sort.Search(n, func(i int) bool { return t.blocks[i].base >= base })
}

// block returns the block of an offset, or nil. It is valid until messages are added or removed.
func (t *table) block(o core.Offset) *block {
	if i := t.search(o); i < len(t.blocks) && t.blocks[i].base <= o {
		return &t.blocks[i]
	}
	return nil
}

// rowEnd returns the last offset of a row.
func (t *table) rowEnd(b *block, i int) core.Offset {
	switch p := b.packed; {
	case p == nil && i+1 < len(t.open):
		return b.base + core.Offset(t.open[i+1].start) - 1
	case p != nil && i+1 < int(p.rows):
		return b.base + core.Offset(p.get(startField, i+1)) + core.Offset(i)
	}
	return b.last()
}

// rowOf returns the index of the row of an offset in a block.
func (t *table) rowOf(b *block, o core.Offset) int {
	last := len(t.open) - 1
	if p := b.packed; p != nil {
		last = int(p.rows) - 1
		if c := &p.columns[startField]; c.width == 0 {
			return min(max(int(o-b.base)-int(c.base), 0), last)
		}
	}
	if last == 0 {
		return 0
	}
	i := min(int(t.hint), last)
	switch {
	case i > 0 && t.rowEnd(b, i-1) >= o:
		i = sort.Search(i-1, func(i int) bool { return t.rowEnd(b, i) >= o })
	case t.rowEnd(b, i) >= o:
	case t.rowEnd(b, i+1) >= o:
		i++
	default:
		i = sort.Search(last, func(i int) bool { return t.rowEnd(b, i) >= o })
	}
	t.hint = int32(i)
	return i
}

func (t *table) cell(b *block, f field, i int) int64 {
	if b.packed == nil {
		return t.open[i].get(f, i)
	}
	return b.packed.get(f, i)
}

// value returns an attribute of a message in a block.
func (t *table) value(b *block, f field, o core.Offset) int64 { return t.cell(b, f, t.rowOf(b, o)) }

// readWord stores an attribute of the messages in a mask, which refers to word w, at the indexes of their bits.
func (t *table) readWord(b *block, f field, w int64, mask uint64, values *[wordSize]int64) {
	if p := b.packed; p != nil && p.columns[startField].width == 0 {
		first := int(wordStart(w)-b.base) - int(p.columns[startField].base)
		for ; mask != 0; mask &= mask - 1 {
			bit := bits.TrailingZeros64(mask)
			values[bit] = p.get(f, min(max(first+bit, 0), int(p.rows)-1))
		}
	}
	for mask != 0 {
		i := t.rowOf(b, lowest(w, mask))
		for value, end := t.cell(b, f, i), t.rowEnd(b, i); mask != 0 && lowest(w, mask) <= end; mask &= mask - 1 {
			values[bits.TrailingZeros64(mask)] = value
		}
	}
}

// get returns an attribute of a message.
func (t *table) get(f field, o core.Offset) int64 {
	if b := t.block(o); b != nil {
		return t.value(b, f, o)
	}
	return 0
}

// summary describes a field in all rows of a block, including those of settled messages.
func (t *table) summary(b *block, f field) column {
	if b.packed == nil {
		return columnFor(t.open, f)
	}
	return b.packed.columns[f]
}

// blockBytes returns the size of a range of live messages in one block.
func (t *table) blockBytes(b *block, from, to core.Offset) (sum int64) {
	switch n := int64(to - from + 1); {
	case n == int64(b.live):
		return b.bytes
	case b.packed == nil && len(t.open) == 1:
		return n * int64(t.open[0].size)
	case b.packed != nil && b.packed.columns[sizeField].width == 0:
		return n * b.packed.columns[sizeField].base
	case n == 1:
		return t.value(b, sizeField, from)
	}
	for i := t.rowOf(b, from); from <= to; i++ {
		end := min(t.rowEnd(b, i), to)
		sum += int64(end-from+1) * t.cell(b, sizeField, i)
		from = end + 1
	}
	return sum
}

// bytes returns the size of a range of live messages.
func (t *table) bytes(from, to core.Offset) (sum int64) {
	for i := t.search(from); i < len(t.blocks) && t.blocks[i].base <= to; i++ {
		b := &t.blocks[i]
		sum += t.blockBytes(b, max(from, b.base), min(to, b.last()))
	}
	return sum
}

// bytesIn returns the size of the messages of a set between two offsets. They must be live.
func (t *table) bytesIn(set *ranges, from, to core.Offset) (sum int64) {
	for o, ok := set.next(from); ok && o <= to; o, ok = set.next(blockBase(o) + blockSize) {
		switch b, end := t.block(o), min(to, o|(blockSize-1)); {
		case b == nil:
		case set.count(o, end) == int64(b.live):
			sum += b.bytes
		default:
			set.each(o, end, func(from, to core.Offset) bool {
				sum += t.blockBytes(b, from, to)
				return true
			})
		}
	}
	return sum
}

// append adds messages with the same attributes after all others. live must already contain them.
func (t *table) append(live *ranges, from, to core.Offset, r row) {
	for from <= to {
		if n := len(t.blocks); n == 0 || t.blocks[n-1].last() < from {
			t.seal(live)
			t.blocks = append(t.blocks, block{base: blockBase(from)})
		}
		b := &t.blocks[len(t.blocks)-1]
		if b.packed != nil {
			t.open = b.packed.unpack()
			t.setPacked(b, nil)
		}
		if n := len(t.open); n == 0 || !t.open[n-1].alike(&r) {
			if n == cap(t.open) && n > 4*int(b.live) { // a short queue needs few rows
				t.open = b.liveRows(t.open, live)
			}
			r.start = uint16(from - b.base)
			t.open = append(t.open, r)
		}
		n := min(to, b.last()) - from + 1
		b.live += int32(n)
		b.bytes += int64(n) * int64(r.size)
		from += n
	}
}

// seal packs the last block.
func (t *table) seal(live *ranges) {
	if len(t.open) > 0 {
		b := &t.blocks[len(t.blocks)-1]
		t.setPacked(b, pack(b.liveRows(t.open, live), b.live))
		t.open = t.open[:0]
	}
}

func (t *table) setPacked(b *block, p *packed) {
	t.packedBytes += p.memory() - b.packed.memory()
	b.packed = p
}

// liveRows removes the rows without a live message, in place.
func (b *block) liveRows(rows []row, live *ranges) []row {
	kept, next := rows[:0], 0
	live.each(b.base, b.last(), func(from, to core.Offset) bool {
		for next+1 < len(rows) && b.base+core.Offset(rows[next+1].start) <= from {
			next++
		}
		for ; next < len(rows) && (next == 0 || b.base+core.Offset(rows[next].start) <= to); next++ {
			if len(kept) == 0 || !kept[len(kept)-1].alike(&rows[next]) {
				kept = append(kept, rows[next])
			}
		}
		return true
	})
	return kept
}

// remove removes a range of live messages, and returns their size.
func (t *table) remove(from, to core.Offset) (sum int64) {
	emptyEnd, emptied := 0, 0 // the blocks that become empty are adjacent
	for i := t.search(from); i < len(t.blocks) && t.blocks[i].base <= to; i++ {
		b := &t.blocks[i]
		low, high := max(from, b.base), min(to, b.last())
		size := t.blockBytes(b, low, high)
		sum += size
		b.bytes -= size
		b.live -= int32(high - low + 1)
		if b.live == 0 {
			if b.packed == nil {
				t.open = t.open[:0]
			}
			t.setPacked(b, nil)
			emptyEnd, emptied = i+1, emptied+1
		}
	}
	switch {
	case emptied == 0:
	case len(t.blocks) == 1:
		t.blocks[0].index = blockIndex{}
		t.blocks = t.blocks[:0]
	case emptied == emptyEnd && len(t.blocks)-emptied > 4: // a short list keeps its capacity instead
		clear(t.blocks[:emptied])
		t.blocks = t.blocks[emptied:]
	default:
		t.blocks = slices.Delete(t.blocks, emptyEnd-emptied, emptyEnd)
	}
	return sum
}

// shrink frees the rows of settled ranges, so that a few old messages do not keep whole blocks in memory. It skips the
// first block, which consumers are about to finish.
func (t *table) shrink(live *ranges, settled [][]core.OffsetRange) {
	if len(t.blocks) < 2 {
		return
	}
	repacks := 0
	for _, list := range settled {
		for _, r := range list {
			for i := max(t.search(r.From), 1); i < len(t.blocks) && t.blocks[i].base <= r.To && repacks < repacksMax; i++ {
				if b := &t.blocks[i]; b.sparse() {
					t.repack(b, live)
					repacks++
				}
			}
		}
	}
}

// sparse reports whether packing a block again would free much memory.
func (b *block) sparse() bool {
	return b.packed != nil && 3*b.live <= 2*b.packed.messages && len(b.packed.data) >= repackBytesMin
}

func (t *table) repack(b *block, live *ranges) {
	t.setPacked(b, pack(b.liveRows(b.packed.unpack(), live), b.live))
}

// setNotBefore replaces the delay of a range of messages.
func (t *table) setNotBefore(live *ranges, from, to core.Offset, until core.Stamp) {
	t.seal(live)
	for i := t.search(from); i < len(t.blocks) && t.blocks[i].base <= to; i++ {
		b := &t.blocks[i]
		var rows []row
		live.eachOffset(b.base, b.last(), func(o core.Offset) {
			r := b.packed.row(t.rowOf(b, o))
			r.start = uint16(o - b.base)
			if from <= o && o <= to {
				r.notBefore = until
			}
			rows = append(rows, r)
		})
		t.setPacked(b, pack(rows, b.live))
	}
}

// rest frees the memory that an idle queue does not need.
func (t *table) rest(live *ranges) {
	t.seal(live)
	t.open, t.blocks = nil, append([]block(nil), t.blocks...)
	if len(t.blocks) > 0 && t.blocks[0].sparse() {
		t.repack(&t.blocks[0], live)
	}
}

// clearIndex forgets what a leader has found out.
func (t *table) clearIndex() {
	for i := range t.blocks {
		t.blocks[i].index = blockIndex{}
	}
}

// clone returns an independent table, in which all blocks are packed.
func (t *table) clone(live *ranges) table {
	c := table{blocks: append([]block(nil), t.blocks...), open: slices.Clone(t.open), packedBytes: t.packedBytes}
	c.clearIndex()
	c.seal(live)
	c.open = nil
	return c
}
