package vfs

import "slices"

// memNode is a file of a MemFS. It stores the current contents once, and an undo log back to the last flush, so that
// appends and flushes copy nothing else.
type memNode struct {
	data []byte
	ops  []memOp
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

// crashed returns the file after a power cut. It calls kept once for each unflushed truncation and sector.
func (d *memNode) crashed(kept func() bool) *memNode {
	b, written := d.undo()
	for i, op := range d.ops {
		if op.written == 0 && kept() {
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
	return &memNode{data: b}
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
