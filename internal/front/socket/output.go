package socket

import "trine/internal/core"

// Output is what a connection has to send, in order: its own bytes in B, to which
// the encoders append, and bytes of others that are sent without being copied.
type Output struct {
	B     []byte
	from  int // where the part of B begins that parts does not hold yet
	parts [][]byte
	size  int          // of parts
	lent  []*core.Lent // where they lie; given back once all is sent
	going []*core.Lent // the same of what was taken

	taken  uint64        // bytes that Take has returned
	mapped *mappedOutput // nil unless parts lie in mapped files
	held   *outputMemory

	framing Framing // nil: the bytes are sent as they are
	framed  int     // of Len, the bytes that need no header anymore
}

// Share sends b without copying it: nobody may write into it from here on.
func (o *Output) Share(b []byte) {
	if len(b) == 0 {
		return
	}
	o.cut()
	o.parts = append(o.parts, b)
	o.size += len(b)
}

// Lent says that parts lie in memory which is to be given back once they are sent. Where the
// connection ends before, it is not.
func (o *Output) Lent(l *core.Lent) {
	if l != nil {
		o.lent = append(o.lent, l)
	}
}

// Sent forgets the parts that were taken, all of which are sent.
func (o *Output) Sent(parts [][]byte) {
	clear(parts)
	if m := o.tracked(); m != nil {
		m.taken = m.release(m.taken)
		m.releaseCommon(m.commonTaken)
		m.stall = stall{}
	}
	for _, l := range o.going {
		l.Free()
	}
	clear(o.going)
	o.going = o.going[:0]
}

func (o *Output) cut() {
	if n := len(o.B) - o.from; n > 0 {
		o.parts = append(o.parts, o.B[o.from:len(o.B):len(o.B)])
		o.from = len(o.B)
		o.size += n
	}
}

// Len gives the bytes that wait to be sent.
func (o *Output) Len() int { return o.size + len(o.B) - o.from }

// Position returns the number of bytes that were ever added. See Written.
func (o *Output) Position() uint64 { return o.taken + uint64(o.Len()) }

// outputKeepBytesMax is the largest buffer that an idle connection keeps.
const outputKeepBytesMax = 64 << 10

// Take gives all that waits, and begins anew in the memory of spare. The parts are
// appended to into, and are valid until the memory is handed in again.
func (o *Output) Take(into [][]byte, spare []byte) (parts [][]byte, memory []byte) {
	o.EndMessage()
	o.cut()
	o.taken += uint64(o.size)
	parts, memory = append(into, o.parts...), o.B
	clear(o.parts)
	if m := o.tracked(); m != nil {
		m.taken, m.queued = m.queued, m.release(m.taken)
		m.commonTaken = len(m.common)
	}
	o.going = append(o.going, o.lent...)
	clear(o.lent)
	o.lent = o.lent[:0]
	o.B, o.parts, o.from, o.size, o.framed, o.mapped = spare[:0], o.parts[:0], 0, 0, 0, nil
	if cap(memory) > outputKeepBytesMax {
		memory = nil
	}
	return parts, memory
}
