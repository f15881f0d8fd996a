package journal

import "slices"

// slabBytes are the sizes of memory that is lent to readers and used again.
var slabBytes = [...]int64{128 << 10, 256 << 10, 512 << 10, readBytesMax}

// expect makes room for the entries that are to come of a part, by their size on average.
func (r *reader) expect(h *handle, p *part) {
	r.knowSound(h)
	n, left := int64(p.last-p.first)+1, int64(r.bytesMax-r.bytes)
	if left < p.bytes() {
		n = n*left/p.bytes() + 1
	}
	r.es = slices.Grow(r.es, int(min(max(n, 0), expectMax)))
}

// expectMax bounds what is made room for: entries may be of very different sizes.
const expectMax = 256

// memory gives n bytes to read into. What is lent is not cleared.
func (r *reader) memory(n int64) []byte {
	if r.lent == nil || n > readBytesMax {
		return make([]byte, n)
	}
	if n > int64(len(r.unused)) {
		r.unused = r.borrow(n)
	}
	b := r.unused[:n:n]
	r.unused = r.unused[n:]
	return b
}

// borrow returns a pooled buffer of at least n bytes, which r.lent returns to its pool.
func (r *reader) borrow(n int64) []byte {
	class := 0
	for slabBytes[class] < n {
		class++
	}
	pool := &r.j.slabs[class]
	b, ok := pool.Get().(*[]byte)
	if !ok {
		fresh := make([]byte, slabBytes[class])
		b = &fresh
	}
	r.lent.Back = append(r.lent.Back, func() { pool.Put(b) })
	return *b
}
