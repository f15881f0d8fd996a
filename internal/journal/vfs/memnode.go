package vfs

import "slices"

// memNode is a file of a MemFS. It stores the cached contents once, and an undo log back to the last flush, so that
// appends and flushes copy nothing else. Only a failed flush makes a second copy necessary.
type memNode struct {
	data []byte
	ops  []memOp

	diverged bool   // a flush has failed, so undoing ops does not yield the contents of the disk
	stored   []byte // the contents of the disk, if diverged
}

// memOp is an unflushed write or truncation.
type memOp struct {
	pos      int64
	written  int64  // 0 for a truncation to pos
	oldSize  int64  // of the file
	replaced []byte // the bytes at pos that were overwritten or cut off
}

func (d *memNode) write(b []byte, pos int64) {
	size, end := int64(len(d.data)), pos+int64(len(b))
	d.ops = append(d.ops, memOp{pos, int64(len(b)), size, slices.Clone(d.data[min(pos, size):min(end, size)])})
	d.data = resized(d.data, max(size, end))
	copy(d.data[pos:], b)
}

func (d *memNode) truncate(to int64) {
	size := int64(len(d.data))
	d.ops = append(d.ops, memOp{to, 0, size, slices.Clone(d.data[min(to, size):])})
	d.data = resized(d.data, to)
}

// undo returns a copy of the file as of its last flush, and the bytes that each operation has written since.
func (d *memNode) undo() (flushed []byte, written [][]byte) {
	flushed, written = slices.Clone(d.data), make([][]byte, len(d.ops))
	for i, op := range slices.Backward(d.ops) {
		written[i] = slices.Clone(flushed[op.pos : op.pos+op.written])
		flushed = resized(flushed, op.oldSize)
		copy(flushed[min(op.pos, op.oldSize):], op.replaced)
	}
	return flushed, written
}

func always() bool { return true }

func never() bool { return false }

// flush stores the writes since the last flush, whether that succeeded or failed, and the file's size.
func (d *memNode) flush() {
	if d.diverged {
		d.stored = resized(d.writeBack(always, always), int64(len(d.data)))
	}
	d.ops = nil
}

// failFlush stores only the sectors for which stored returns true, but marks all as clean.
func (d *memNode) failFlush(stored func() bool) {
	d.stored = d.writeBack(always, stored)
	d.diverged, d.ops = true, nil
}

// evict replaces the clean bytes in the cache with those on the disk. The size and the unflushed writes stay.
func (d *memNode) evict() {
	if !d.diverged {
		return
	}
	flushed, written := d.undo()
	ops := d.ops
	d.data, d.ops = resized(slices.Clone(d.stored), int64(len(flushed))), nil
	for i, op := range ops {
		if op.written == 0 {
			d.truncate(op.pos)
		} else {
			d.write(written[i], op.pos)
		}
	}
}

// uncached returns what a direct read finds. The caller must not modify it.
func (d *memNode) uncached() []byte {
	if !d.diverged {
		return d.data
	}
	return d.writeBack(always, always)
}

// crashed returns the file after a power cut. It calls kept once for each unflushed truncation and sector.
func (d *memNode) crashed(kept func() bool) *memNode { return &memNode{data: d.writeBack(kept, kept)} }

// writeBack returns a copy of the stored contents, with the unflushed truncations and sectors that are selected.
func (d *memNode) writeBack(truncated, kept func() bool) []byte {
	b, written := d.undo()
	if d.diverged {
		b = slices.Clone(d.stored)
	}
	for i, op := range d.ops {
		if op.written == 0 && truncated() {
			b = resized(b, op.pos)
		}
		for at := op.pos; at < op.pos+op.written; {
			end := min((at/sectorBytes+1)*sectorBytes, op.pos+op.written)
			if kept() {
				b = resized(b, max(int64(len(b)), end))
				copy(b[at:end], written[i][at-op.pos:])
			}
			at = end
		}
	}
	return b
}

// resized cuts b to n bytes, or extends it with zeros.
func resized(b []byte, n int64) []byte {
	if n <= int64(len(b)) {
		return b[:n]
	}
	if n > int64(cap(b)) { // append grows a large slice by only a quarter, and would copy a file five times
		return append(make([]byte, 0, max(n, 2*int64(cap(b)))), b...)[:n]
	}
	clear(b[len(b):n])
	return b[:n]
}
