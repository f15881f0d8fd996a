package queue

import (
	"encoding/binary"
	"math"
	"math/bits"

	"trine/internal/core"
)

// row is the attributes of the messages of a block from a position up to that of the next row. It says nothing about
// which of them are live.
type row struct {
	expires, notBefore core.Stamp
	size               uint32
	priority           priority
	start              uint16
}

// field identifies a field of a row. The order is that of the columns on disk.
type field int

const (
	expiresField field = iota
	notBeforeField
	sizeField
	priorityField
	startField // less the index of the row, so that it is constant if each message has a row
	fields
)

// get returns a field of the row with index i.
func (r *row) get(f field, i int) int64 {
	switch f {
	case expiresField:
		return int64(r.expires)
	case notBeforeField:
		return int64(r.notBefore)
	case sizeField:
		return int64(r.size)
	case priorityField:
		return int64(r.priority)
	}
	return int64(r.start) - int64(i)
}

// alike reports whether two rows have the same attributes.
func (r *row) alike(o *row) bool {
	return r.size == o.size && r.priority == o.priority && r.expires == o.expires && r.notBefore == o.notBefore
}

// packed is the rows of a block as bit-packed columns. It is immutable, so snapshots share it.
type packed struct {
	columns  [fields]column
	data     []byte // followed by padding, unless it is empty
	rows     int32
	messages int32 // that were live when it was made
}

const (
	padding      = 8  // lets each code be read with one load of 64 bits
	unalignedMax = 57 // bits that such a load contains in any case; wider codes take 64
	literalsMax  = 2  // 0 and core.ExpiresAtOnce must not widen a column of dates
)

// column describes the codes of one field. A code below literals is its own value, and the others count from base.
type column struct {
	base            int64
	at              int32 // in packed.data
	width, literals uint8
}

// columnFor returns the narrowest column for a field of some rows.
func columnFor(rows []row, f field) column {
	first, same := rows[0].get(f, 0), 1
	for same < len(rows) && rows[same].get(f, same) == first {
		same++
	}
	if same == len(rows) {
		return column{base: first}
	}
	low, high, literals := int64(math.MaxInt64), int64(literalsMax), int64(0)
	for i := same - 1; i < len(rows); i++ {
		if v := rows[i].get(f, i); v < literalsMax {
			literals = max(literals, v+1)
		} else {
			low, high = min(low, v), max(high, v)
		}
	}
	low = min(low, high)
	width := bits.Len64(uint64(high - low + literals))
	if width > unalignedMax {
		width = 64
	}
	return column{base: low, width: uint8(width), literals: uint8(literals)}
}

// lowest returns the lowest value other than 0, or 0 if there is none.
func (c *column) lowest() int64 {
	if c.literals == literalsMax {
		return 1
	}
	return c.base
}

// pack packs at least one row. It repeats each row for all its messages if that takes less room than their positions.
func pack(rows []row, messages int32) *packed {
	p, width := &packed{rows: int32(len(rows)), messages: messages}, 0
	for f := range fields {
		p.columns[f] = columnFor(rows, f)
		width += int(p.columns[f].width)
	}
	length := int(rows[len(rows)-1].start-rows[0].start) + 1
	repeat := length*(width-int(p.columns[startField].width)) < len(rows)*width
	if repeat {
		p.rows, p.columns[startField] = int32(length), column{base: int64(rows[0].start)}
	}
	p.allocate()
	for f := range fields {
		if p.columns[f].width > 0 {
			p.write(rows, f, repeat)
		}
	}
	return p
}

// allocate makes room for the columns, and returns their total size.
func (p *packed) allocate() (size int32) {
	for f := range p.columns {
		p.columns[f].at = size
		size += (p.rows*int32(p.columns[f].width) + 7) / 8
	}
	if size > 0 {
		p.data = make([]byte, size+padding)
	}
	return size
}

// write fills a column. It overwrites the beginning of the next one.
func (p *packed) write(rows []row, f field, repeat bool) {
	c := p.columns[f]
	out, word, used := p.data[c.at:], uint64(0), uint8(0)
	for i := range rows {
		code, n := uint64(rows[i].get(f, i)), uint16(1)
		if code >= uint64(c.literals) {
			code += uint64(c.literals) - uint64(c.base)
		}
		if repeat && i+1 < len(rows) {
			n = rows[i+1].start - rows[i].start
		}
		for range n {
			word |= code << used
			used += c.width
			if used >= 64 {
				binary.LittleEndian.PutUint64(out, word)
				used -= 64
				out, word = out[8:], code>>(c.width-used)
			}
		}
	}
	binary.LittleEndian.PutUint64(out, word)
}

// get returns a field of the row with index i.
func (p *packed) get(f field, i int) int64 {
	c := &p.columns[f]
	if c.width == 0 {
		return c.base
	}
	bit := i * int(c.width)
	code := int64(binary.LittleEndian.Uint64(p.data[int(c.at)+bit>>3:]) >> (bit & 7) & (1<<c.width - 1))
	if code < int64(c.literals) {
		return code
	}
	return code - int64(c.literals) + c.base
}

func (p *packed) row(i int) row {
	return row{expires: core.Stamp(p.get(expiresField, i)), notBefore: core.Stamp(p.get(notBeforeField, i)),
		size: uint32(p.get(sizeField, i)), priority: priority(p.get(priorityField, i)), start: uint16(p.get(startField, i) + int64(i))}
}

func (p *packed) unpack() []row {
	rows := make([]row, p.rows)
	for i := range rows {
		rows[i] = p.row(i)
	}
	return rows
}

func (p *packed) encode(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(p.rows))
	b = binary.AppendUvarint(b, uint64(p.messages))
	for _, c := range p.columns {
		b = binary.AppendUvarint(append(b, c.width, c.literals), uint64(c.base))
	}
	return append(b, p.data[:max(len(p.data)-padding, 0)]...)
}

// packed reads what packed.encode wrote. The result is valid only if the input has not failed.
func (in *input) packed() *packed {
	p := &packed{rows: in.int32(), messages: in.int32()}
	valid := p.rows > 0 && p.rows <= blockSize
	for f := range p.columns {
		c := column{width: in.Byte(), literals: in.Byte(), base: int64(in.Uint())}
		valid = valid && (c.width <= unalignedMax || c.width == 64) && c.literals <= literalsMax && c.base >= 0
		p.columns[f] = c
	}
	if !valid {
		in.fail()
		return p
	}
	size := p.allocate()
	copy(p.data, in.Take(uint64(size)))
	start := p.get(startField, 0)
	for i := 1; i < int(p.rows) && p.columns[startField].width > 0; i++ {
		next := p.get(startField, i)
		valid, start = valid && 0 <= start && start <= next, next
	}
	if !valid || start < 0 || start > int64(blockSize-p.rows) {
		in.fail()
	}
	return p
}
