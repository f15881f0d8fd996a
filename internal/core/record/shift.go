package record

import (
	"encoding/binary"

	"trine/internal/core"
)

// patchBytes is the average size of a batch's records from which patching its checksum is faster than computing it.
const patchBytes = 64 << 10

// Shift moves the times of a batch by d, in place: the stamps of its records, and when a queue
// delays or ends them. So who takes it in counts them by a clock of its own. A batch that is
// compressed, or that nobody can read, stays as it is.
func (c *Coder) Shift(batch []byte, d core.Stamp) error {
	const op = "adjust timestamps"
	w, err := c.records(op, batch, len(batch), true)
	if err != nil {
		return err
	}
	if w.h.Codec() != None {
		return broken(op, ErrForm, "batch is compressed")
	}
	patch := len(batch)/patchBytes > int(w.h.Count)
	for w.next(false) {
		if !patch {
			shiftQueue(w.queue, d)
			continue
		}
		headers := w.raw[len(w.r.Key)+len(w.r.Value):] // and a few bytes before them
		before := Checksum(headers)
		shiftQueue(w.queue, d)
		patchSum(batch, before^Checksum(headers), len(batch)-w.h.Size()+len(w.rest))
	}
	if err := w.err(op); err != nil {
		return err
	}
	header := batch[atAttrs:HeaderSize]
	before := Checksum(header)
	binary.BigEndian.PutUint64(batch[atFirst:], uint64(w.h.First+d))
	binary.BigEndian.PutUint64(batch[atMax:], uint64(w.h.Max+d))
	if patch {
		patchSum(batch, before^Checksum(header), len(batch)-HeaderSize)
	} else {
		sum(batch)
	}
	return nil
}

// shiftQueue moves the times in a queue header's value. Each keeps the room that it has.
func shiftQueue(b []byte, d core.Stamp) {
	if !knownQueueHeader(b) {
		return
	}
	b = b[1:]
	for i := range 3 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return
		}
		if i > 0 && core.Stamp(v) > core.ExpiresAtOnce {
			fixedUvarint(b[:n], uint64(max(core.Stamp(v)+d, core.ExpiresAtOnce+1)))
		}
		b = b[n:]
	}
}

// fixedUvarint writes v as an unsigned varint that fills b; what has no room there becomes the
// greatest that has.
func fixedUvarint(b []byte, v uint64) {
	if room := 7 * len(b); room < 64 {
		v = min(v, 1<<room-1)
	}
	for i := range b {
		b[i] = byte(v) | 0x80
		v >>= 7
	}
	b[len(b)-1] &= 0x7f
}
