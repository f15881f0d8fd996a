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
	size, i := varintAt(b, s.to)
	if size < recordMin-1 || size > int64(len(b)-i) {
		return s.fail()
	}
	b = b[:i+int(size)]
	i++                              // attributes
	for i < len(b) && b[i] >= 0x80 { // timestamp
		i++
	}
	delta, i := varintAt(b, i+1)
	if i < len(b) && b[i] == 1 { // no key
		i++
	} else if _, i = bytesAt(b, i); i > len(b) {
		return s.fail()
	}
	value, i := bytesAt(b, i)
	offset := s.w.h.Base + core.Offset(delta)
	if i >= len(b) || delta > int64(s.w.h.LastDelta) || offset <= s.Offset {
		return s.fail()
	}
	s.Offset, s.Value, s.Headers = offset, value, b[i:]
	s.from, s.to = s.to, len(b)
	s.left--
	return true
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

// varintAt decodes the varint at b[i:], and returns the index after it. That is beyond len(b) if there is none.
func varintAt(b []byte, i int) (v int64, next int) {
	if i+1 < len(b) {
		u := uint64(b[i])
		if u < 0x80 {
			return int64(u>>1) ^ -int64(u&1), i + 1
		}
		if high := uint64(b[i+1]); high < 0x80 {
			u = u&0x7f | high<<7
			return int64(u>>1) ^ -int64(u&1), i + 2
		}
	}
	if i < len(b) {
		if v, n := binary.Varint(b[i:]); n > 0 {
			return v, i + n
		}
	}
	return 0, len(b) + 1
}

// bytesAt is varintAt for a length and the bytes that follow it.
func bytesAt(b []byte, i int) (v []byte, next int) {
	n, i := varintAt(b, i)
	switch {
	case n == -1:
		return nil, i
	case n < 0 || n > int64(len(b)-i):
		return nil, len(b) + 1
	}
	return b[i : i+int(n) : i+int(n)], i + int(n)
}
