package reader

import (
	"slices"

	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
)

// bufferSizes are the size classes of pooled buffers.
var bufferSizes = [...]int64{128 << 10, 256 << 10, 512 << 10, ReadBytesMax}

// reserveEntries grows the result for the entries of a part, estimated from their average size.
func (c *cursor) reserveEntries(h *filecache.Handle, p *format.Part) {
	c.loadVerified(h)
	n, left := int64(p.Last-p.First)+1, int64(c.bytesMax-c.bytes)
	if left < p.Bytes() {
		n = n*left/p.Bytes() + 1
	}
	c.entries = slices.Grow(c.entries, int(min(max(n, 0), reservedEntriesMax)))
}

// reservedEntriesMax limits that estimate, because the sizes of entries can vary widely.
const reservedEntriesMax = 256

// memory returns a buffer of n bytes. A pooled one is not cleared.
func (c *cursor) memory(n int64) []byte {
	if c.borrowed == nil || n > ReadBytesMax {
		return make([]byte, n)
	}
	if n > int64(len(c.unused)) {
		c.unused = c.borrow(n)
	}
	b := c.unused[:n:n]
	c.unused = c.unused[n:]
	return b
}

// borrow returns a pooled buffer of at least n bytes. It returns to the pool when the load's result is freed.
func (c *cursor) borrow(n int64) []byte {
	class := 0
	for bufferSizes[class] < n {
		class++
	}
	pool := &c.rd.buffers[class]
	b, ok := pool.Get().(*[]byte)
	if !ok {
		fresh := make([]byte, bufferSizes[class])
		b = &fresh
	}
	c.borrowed.Back = append(c.borrowed.Back, func() { pool.Put(b) })
	return *b
}
