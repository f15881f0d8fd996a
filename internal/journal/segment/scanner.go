package segment

import (
	"slices"

	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// scanBytes is how much is read at a time, unless a frame is larger.
const scanBytes = 256 << 10

// Scanner reads the frames at the end of a segment, through a buffer that is reused for all segments.
type Scanner struct {
	file      vfs.File
	Pos, Size int64
	buf       []byte
	unread    []byte // the part of buf that begins at pos
}

// Reset starts a scan of a file of the given size at pos.
func (c *Scanner) Reset(file vfs.File, pos, size int64) {
	*c = Scanner{file: file, Pos: pos, Size: size, buf: c.buf}
}

// Peek returns the unverified frame at pos, or only its header if that is invalid. It returns nil if the file ends
// before the frame does.
func (c *Scanner) Peek() ([]byte, error) {
	b, err := c.read(format.HeaderBytes)
	if h, invalid := format.ParseHeader(b); invalid == nil {
		return c.read(h.Size())
	}
	return b, err
}

func (c *Scanner) read(n int64) ([]byte, error) {
	if n > c.Size-c.Pos {
		return nil, nil
	}
	if n > int64(len(c.unread)) {
		size := int(min(max(n, scanBytes), c.Size-c.Pos))
		c.buf = slices.Grow(c.buf[:0], size)[:size]
		kept := copy(c.buf, c.unread)
		if err := vfs.ReadFull(c.file, c.buf[kept:], c.Pos+int64(kept)); err != nil {
			return nil, err
		}
		c.unread = c.buf
	}
	return c.unread[:n], nil
}

// Skip advances over n bytes that Peek has returned.
func (c *Scanner) Skip(n int) { c.Pos, c.unread = c.Pos+int64(n), c.unread[n:] }
