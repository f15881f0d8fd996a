package record

import (
	"encoding/binary"

	"trine/internal/core"
)

// Scanner reads the records of a batch without decoding their headers. It is several times faster than Each for a
// caller that needs little more than the values. The zero value is ready for Coder.Scan.
type Scanner struct {
	Offset  core.Offset
	Value   []byte
	Headers []byte // encoded; records with equal bytes here have equal headers

	w    walk // decodes the current record on request
	body []byte
	from int // where the current record begins in body
	to   int // where it ends
	left int32
	bad  bool
}

// Scan positions s before the first record of a batch. What s returns aliases the batch or, if that is compressed,
// is valid until the next call of the Coder.
func (c *Coder) Scan(s *Scanner, batch []byte, bytesMax int) error {
	w, err := c.records("read records", batch, bytesMax, true)
	w.r.Headers = s.w.r.Headers
	*s = Scanner{Offset: w.h.Base - 1, w: w, body: w.rest, left: w.h.Count}
	return err
}

// Next advances to the next record. It returns false at the end of the batch and at a malformed record.
func (s *Scanner) Next() bool {
	if s.left == 0 {
		s.bad = s.bad || s.to != len(s.body)
		return false
	}
	b := s.body
	n, i := varintAt(b, s.to)
	size := n.signed()
	if size < recordMin-1 || size > int64(len(b)-i) {
		return s.fail()
	}
	b = b[:i+int(size)]
	i++                              // attributes
	for i < len(b) && b[i] >= 0x80 { // timestamp
		i++
	}
	n, i = varintAt(b, i+1)
	delta := n.signed()
	n, i = varintAt(b, i)
	_, i = bytesAt(b, n, i) // key
	n, i = varintAt(b, i)
	value, i := bytesAt(b, n, i)
	offset := s.w.h.Base + core.Offset(delta)
	if i >= len(b) || delta > int64(s.w.h.LastDelta) || offset <= s.Offset {
		return s.fail()
	}
	s.Offset, s.Value, s.Headers = offset, value, b[i:]
	s.from, s.to = s.to, len(b)
	s.left--
	return true
}

// Header returns the value of the current record's first header with a key, or nil.
func (s *Scanner) Header(key string) []byte {
	b := s.Headers
	count, i := varintAt(b, 0)
	for left := count.signed(); left > 0 && i < len(b); left-- {
		n, at := varintAt(b, i)
		name, at := bytesAt(b, n, at)
		n, at = varintAt(b, at)
		value, at := bytesAt(b, n, at)
		if i = at; string(name) == key {
			return value
		}
	}
	return nil
}

// AppendSimilar is a fast path for runs of small records. It advances over up to limit records that have no key, the
// next offset, the batch's first timestamp and the same headers as the current one, and appends their values to the
// spare capacity of dst, each after a 32-bit big-endian length. It returns their number, and may stop early. Call Next
// before using s again.
func (s *Scanner) AppendSimilar(dst []byte, limit int) (_ []byte, n int) {
	if s.w.h.Count != s.w.h.Span() || s.Offset != s.w.h.Base+core.Offset(s.w.h.Count-s.left-1) { // gaps are possible
		return dst, 0
	}
	first := int(s.Offset-s.w.h.Base) + 1
	last := min(first+min(limit, int(s.left)), shortVarintEnd)
	unread, unused, n := copySimilar(dst[len(dst):cap(dst)], s.body[s.to:], s.Headers, first, last)
	s.Offset, s.to, s.left = s.Offset+core.Offset(n), len(s.body)-unread, s.left-int32(n)
	return dst[:cap(dst)-unused], n
}

// shortVarintEnd is the lowest number whose varint has more than two bytes.
const shortVarintEnd = 1 << 13

// copySimilar copies the values of the records in src with the offset deltas from first up to last. It stops at a
// record with attributes, a timestamp delta, a key, other headers, or a length from shortVarintEnd on. It returns how
// much is left of src and dst, and the number of records.
//
// This loop is the largest part of a stream consumer's CPU time outside the kernel. Splitting it into functions makes
// it a quarter slower.
func copySimilar(dst, src, headers []byte, first, last int) (unread, unused, n int) {
	delta := first
	for ; delta < last && len(src) >= 10; delta++ {
		size, word, i := uint64(src[0]), binary.LittleEndian.Uint64(src[1:]), 1
		if size >= 0x80 {
			size, word, i = size&0x7f|word&0xff<<7, binary.LittleEndian.Uint64(src[2:]), 2
		}
		end := i + int(size>>1)
		// The bytes up to the value's length are known, so they are compared instead of decoded.
		var wrong uint64
		if d := uint64(delta); d < 0x40 {
			wrong, word, i = word&(1<<32-1)^(d<<17|1<<24), word>>32, i+4
		} else {
			wrong, word, i = word&(1<<40-1)^(d&0x3f<<17|0x80<<16|d>>6<<24|1<<32), word>>40, i+5
		}
		varint := word & 0xff
		if i++; varint >= 0x80 {
			varint, i = varint&0x7f|word>>8&0xff<<7, i+1
		}
		wrong |= (size | varint) & (1<<14 | 1) // a third byte, or a negative number
		length := int(varint >> 1)
		if wrong != 0 || i+length+len(headers) != end || end > len(src) || 4+length > len(dst) ||
			!equalShort(src[i+length:end], headers) {
			break
		}
		binary.BigEndian.PutUint32(dst, uint32(length))
		copy(dst[4:4+length], src[i:i+length])
		src, dst = src[end:], dst[4+length:]
	}
	return len(src), len(dst), delta - first
}

// equalShort compares slices of equal length. It avoids a call for the eight bytes of one minimal header.
func equalShort(a, b []byte) bool {
	if len(a) == 8 && len(b) == 8 {
		return [8]byte(a) == [8]byte(b)
	}
	return string(a) == string(b)
}

func (s *Scanner) fail() bool {
	s.bad, s.left = true, 0
	return false
}

// Record decodes the current record, which is valid until the next call. It returns nil, and ends the scan, if the
// record is malformed.
func (s *Scanner) Record() *core.Record {
	s.w.rest, s.w.seen = s.body[s.from:s.to], 0
	if !s.w.next(true) {
		s.fail()
		return nil
	}
	return &s.w.r
}

// Err returns the error that ended the scan, if any.
func (s *Scanner) Err() error {
	if !s.bad {
		return nil
	}
	return broken("read records", ErrForm, "invalid record after offset %d", s.Offset)
}
