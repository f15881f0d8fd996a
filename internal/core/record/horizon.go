package record

import (
	"encoding/binary"

	"trine/internal/core"
)

// bitHorizon: the batch was compacted while it held deletions, and its first stamp is
// the time from which on they may go.
const bitHorizon = 0x40

// Horizon gives when the deletions that a batch holds may go; false where they were
// not yet seen by a compaction.
func (h Header) Horizon() (core.Stamp, bool) { return h.First, h.Attributes&bitHorizon != 0 }

// SetHorizon gives a batch with the time from which on its deletions may go. Records
// keep their stamps.
func (c *Coder) SetHorizon(batch []byte, at core.Stamp, bytesMax int) ([]byte, error) {
	const op = "set delete horizon"
	w, err := c.records(op, batch, bytesMax, true)
	if err != nil {
		return nil, err
	}
	body := make([]byte, 0, len(w.rest)+len(w.rest)/8)
	for w.next(false) {
		_, n := binary.Varint(w.raw)
		r := w.raw[n:]
		_, n = binary.Varint(r[1:])
		stamp := int64(w.h.First-at) + w.stamp
		body = binary.AppendVarint(body, int64(1+varintSize(stamp)+len(r)-1-n))
		body = append(body, r[0])
		body = binary.AppendVarint(body, stamp)
		body = append(body, r[1+n:]...)
	}
	if err := w.err(op); err != nil {
		return nil, err
	}
	h := w.h
	h.First, h.Attributes = at, h.Attributes|bitHorizon
	return c.pack(h, h.Codec(), body)
}
