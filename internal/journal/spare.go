package journal

import "trine/internal/core"

// What a write needs of memory is kept for the next one: for a large entry, getting memory from the
// system costs as much as filling it. A large buffer stays as long as large writes keep coming.
const (
	spareBytes = 17 << 20 // holds one large entry: clients send up to 16 MiB at a time
	spareTimes = 64       // writes without a large one, after which the buffer is given back
)

// spares says whether a buffer is kept that a write of n bytes used; small counts those that did not need it.
func spares(buf []byte, n int, small *uint8) bool {
	if cap(buf) <= splitBytes {
		return true
	}
	if *small++; n > splitBytes/2 {
		*small = 0
	}
	return cap(buf) <= spareBytes && *small < spareTimes
}

// roomFor makes room for size more bytes behind b at once, where they are many.
func roomFor(b []byte, size int) []byte {
	if size <= largeData || cap(b)-len(b) >= size {
		return b
	}
	return append(make([]byte, 0, len(b)+size), b...)
}

// framesOf gives the bytes of a Write's entries in frames, and of a few notes.
func framesOf(w *core.Write) int {
	n := largeRoom
	for i := range w.Entries {
		n += HeadBytes + len(w.Entries[i].Data)
	}
	return n
}

// entryBytes returns the size of the frames for the entries of writes.
func entryBytes(ws []core.Write) (n int64) {
	for i := range ws {
		n += int64(framesOf(&ws[i]) - largeRoom)
	}
	return n
}
