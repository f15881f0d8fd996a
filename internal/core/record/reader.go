package record

import (
	"math"
	"slices"

	"trine/internal/core"
)

// headerSlabMax limits the number of headers for which a Reader allocates memory at once.
const headerSlabMax = 128

// Reader finds single records of one batch by their offsets. It decodes only the records that are requested, and is
// fastest if the offsets ascend.
type Reader struct {
	walk    walk
	body    []byte
	headers []core.Header // unused memory for the headers of results
}

// Reset makes r read a batch. After an error, r contains no offsets.
func (r *Reader) Reset(batch []byte) error {
	var c Coder
	defer c.Close()
	w, err := c.records("read records", batch, UnpackedMax, true)
	w.r.Headers = r.walk.r.Headers[:0]
	r.walk, r.body = w, w.rest
	r.headers = nil // the used part of that memory refers to the previous batch
	return err
}

// Contains reports whether an offset is in the range of the batch.
func (r *Reader) Contains(o core.Offset) bool {
	h := &r.walk.h
	return h.Count > 0 && h.Base <= o && o <= h.Last()
}

// Last returns the last offset in the range of the batch.
func (r *Reader) Last() core.Offset { return r.walk.h.Last() }

// At stores the record with an offset in out, and reports whether it exists. The record stays valid after further
// calls. An error means that the batch is malformed, and can accompany a record.
func (r *Reader) At(o core.Offset, out *core.Record) (bool, error) {
	w := &r.walk
	delta := o - w.h.Base
	if w.failed != "" || delta <= core.Offset(w.delta) {
		w.rest, w.seen, w.delta, w.failed = r.body, 0, 0, ""
	}
	w.pass(delta)
	if !w.next(true) || core.Offset(w.delta) != delta {
		return false, w.err("read records")
	}
	*out = w.r
	n := len(w.r.Headers)
	if len(r.headers) < n {
		r.headers = make([]core.Header, max(n, min(n*int(w.h.Count-w.seen+1), headerSlabMax)))
	}
	if out.Headers = nil; n > 0 {
		copy(r.headers, w.r.Headers)
		out.Headers, r.headers = slices.Clip(r.headers[:n]), r.headers[n:]
	}
	if w.seen == w.h.Count {
		w.next(false) // detects trailing bytes
	}
	return true, w.err("read records")
}

// Locate calls fn with each record of a batch, and with the bounds of its encoding in the batch. It skips the records
// that DecodeOne could not read alone: those of compressed and named batches, and those after a malformed one.
func Locate(batch []byte, fn func(o core.Offset, r *core.Record, start, end int)) {
	h, err := Parse(batch)
	if err != nil || h.Codec() != None || h.Named() {
		return
	}
	for w := (walk{h: h, rest: batch[HeaderSize:h.Size()], thin: true}); w.next(true); {
		end := h.Size() - len(w.rest)
		fn(h.Base+core.Offset(w.delta), &w.r, end-len(w.raw), end)
	}
}

// DecodeOne decodes a record that Locate has found, and reports whether it is well formed. The timestamp depends on the
// batch, so the caller supplies it.
func DecodeOne(encoded []byte, stamp core.Stamp) (core.Record, bool) {
	w := walk{h: Header{Count: 1, LastDelta: math.MaxInt32}, rest: encoded, thin: true}
	ok := w.next(true) && len(w.rest) == 0
	w.r.Stamp = stamp
	return w.r, ok
}
