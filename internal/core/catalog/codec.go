package catalog

import (
	"encoding/binary"
	"math"

	"trine/internal/core"
	"trine/internal/core/wire"
)

// writer appends to a slice what reader reads back: unsigned and zigzag varints,
// length-prefixed bytes, one byte for a flag.
type writer struct{ b []byte }

func (w *writer) byte(v byte)   { w.b = append(w.b, v) }
func (w *writer) uint(v uint64) { w.b = binary.AppendUvarint(w.b, v) }
func (w *writer) int(v int64)   { w.b = binary.AppendVarint(w.b, v) }

func (w *writer) bool(v bool) {
	if v {
		w.byte(1)
	} else {
		w.byte(0)
	}
}

func (w *writer) bytes(v []byte) {
	w.uint(uint64(len(v)))
	w.b = append(w.b, v...)
}

// optional keeps nil apart from empty.
func (w *writer) optional(v []byte) {
	if v == nil {
		w.uint(0)
		return
	}
	w.uint(uint64(len(v)) + 1)
	w.b = append(w.b, v...)
}

func (w *writer) string(v string) {
	w.uint(uint64(len(v)))
	w.b = append(w.b, v...)
}

// reader reads what writer wrote.
type reader struct{ wire.Reader }

func newReader(b []byte) *reader { return &reader{wire.NewReader(b)} }

func (r *reader) bool() bool {
	v := r.Byte()
	if v > 1 {
		r.Fail("invalid boolean value")
	}
	return v == 1
}

// int32 and uint32 refuse what does not fit.
func (r *reader) int32() int32 {
	v := r.Int()
	if v < math.MinInt32 || v > math.MaxInt32 {
		r.Fail("value overflows 32 bits")
		return 0
	}
	return int32(v)
}

func (r *reader) uint32() uint32 {
	v := r.Uint()
	if v > math.MaxUint32 {
		r.Fail("value overflows 32 bits")
		return 0
	}
	return uint32(v)
}

func (r *reader) optional() []byte {
	v := r.Uint()
	if v == 0 {
		return nil
	}
	b := r.Take(v - 1)
	if r.Failed() {
		return nil
	}
	out := make([]byte, len(b))
	copy(out, b)
	return out
}

// end refuses what is left over, and gives the whole as an error.
func (r *reader) end(op string) error {
	if r.Len() > 0 {
		r.Fail("unexpected trailing data")
	}
	if !r.Failed() {
		return nil
	}
	return &core.Error{Op: op, Kind: core.Invalid, Detail: r.Reason()}
}
