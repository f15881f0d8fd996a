package journal

import (
	"slices"

	"trine/internal/journal/vfs"
)

const (
	scanBytes   = 256 << 10 // are read at a time, unless a frame is larger
	sectorBytes = 512       // the smallest unit that a disk writes
)

// frameScanner reads the frames at the end of a segment, through a buffer that is reused for all segments.
type frameScanner struct {
	file      vfs.File
	pos, size int64
	buf       []byte
	unread    []byte // the part of buf that begins at pos
}

func (c *frameScanner) reset(file vfs.File, pos, size int64) {
	*c = frameScanner{file: file, pos: pos, size: size, buf: c.buf}
}

// peek returns the unverified frame at pos, or only its header if that is invalid. It returns nil if the file ends
// before the frame does.
func (c *frameScanner) peek() ([]byte, error) {
	b, err := c.read(HeadBytes)
	if h, invalid := ParseHead(b); invalid == nil {
		return c.read(h.Size())
	}
	return b, err
}

func (c *frameScanner) read(n int64) ([]byte, error) {
	if n > c.size-c.pos {
		return nil, nil
	}
	if n > int64(len(c.unread)) {
		size := int(min(max(n, scanBytes), c.size-c.pos))
		c.buf = slices.Grow(c.buf[:0], size)[:size]
		kept := copy(c.buf, c.unread)
		if err := vfs.ReadFull(c.file, c.buf[kept:], c.pos+int64(kept)); err != nil {
			return nil, err
		}
		c.unread = c.buf
	}
	return c.unread[:n], nil
}

func (c *frameScanner) skip(n int) { c.pos, c.unread = c.pos+int64(n), c.unread[n:] }

// hasHole reports whether b, which was appended to a file at pos, has only zeros in one of its sectors. That is how
// a write looks that did not reach the disk.
func hasHole(b []byte, pos int64) bool {
	for len(b) > 0 {
		n := min(len(b), int(sectorBytes-pos%sectorBytes))
		if slices.Equal(b[:n], zeros[:n]) {
			return true
		}
		b, pos = b[n:], pos+int64(n)
	}
	return false
}
