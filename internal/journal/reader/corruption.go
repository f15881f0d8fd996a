package reader

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/index"
	"trine/internal/journal/vfs"
)

// A stream with one replica cannot be repaired, so a load can ask to skip corrupt data (core.Load.Past). The cursor then
// searches for the stream's ID, and continues at the next frame with valid checksums. It never skips after an I/O error,
// because the data may still exist.

// skips reports whether the cursor continues after err.
func (c *cursor) skips(err error) bool {
	var d *format.CorruptionError
	skips := c.skipCorrupt && errors.As(err, &d) && d.Permanent()
	c.skipped = c.skipped || skips
	return skips
}

var errMoved = errors.New("the entries were moved during the read")

// mayHaveSkippedMoved reports whether what the read has skipped as corrupt may have been moved and erased instead. version is
// that of the stream's parts before the read.
func (c *cursor) mayHaveSkippedMoved(s *index.Stream, version uint32) bool {
	if !c.skipped || !c.erasable {
		return false
	}
	c.rd.index.Lock()
	defer c.rd.index.Unlock()
	return s.Version != version
}

// readSkipping is like readPart, but continues after corrupt data if skipCorrupt is set.
func (c *cursor) readSkipping(h *filecache.Handle, p *format.Part, pos int64, fn func(*format.Header, []byte) bool) error {
	last := core.Index(0)
	once := func(h *format.Header, data []byte) bool {
		if h.Index <= last {
			return true
		}
		last = h.Index
		return fn(h, data)
	}
	for {
		err := c.readPart(h, p, pos, once)
		if !c.skips(err) {
			return err
		}
		var d *format.CorruptionError
		errors.As(err, &d)
		f, err := c.rd.files.Open(h)
		if format.IsTransient(err) {
			return err
		}
		if err != nil {
			return nil // all of the file is lost
		}
		pos, err = c.frameAfter(f, p, max(pos, d.Offset))
		if err != nil {
			return format.Corrupt(h.Name, max(pos, d.Offset), err)
		}
		if pos >= p.End {
			return nil
		}
	}
}

// frameAfter returns the position of the stream's next intact frame after pos, or the end of the part.
func (c *cursor) frameAfter(f vfs.File, p *format.Part, pos int64) (int64, error) {
	id := binary.BigEndian.AppendUint64(nil, uint64(c.stream))
	for pos++; pos < p.End; {
		b, readErr := readSome(f, make([]byte, min(ReadBytesMax, p.End-pos)), pos)
		for at := 0; ; at++ {
			k := bytes.Index(b[at:], id)
			if k < 0 {
				break
			}
			at += k
			if c.frameAt(f, p, pos+int64(at), b[at:]) {
				return pos + int64(at), nil
			}
		}
		if errors.Is(readErr, io.ErrUnexpectedEOF) {
			return p.End, nil
		}
		if readErr != nil {
			return pos, readErr
		}
		pos += int64(len(b))
		if pos < p.End {
			pos -= int64(len(id)) - 1 // one may begin in this piece and end in the next
		}
	}
	return p.End, nil
}

// frameAt reports whether an intact frame of the part begins at pos. b has the bytes that were already read from there.
func (c *cursor) frameAt(f vfs.File, p *format.Part, pos int64, b []byte) bool {
	if len(b) < format.HeaderBytes {
		b, _ = readSome(f, make([]byte, min(format.HeaderBytes, p.End-pos)), pos)
	}
	h, err := format.ParseHeader(b)
	if err != nil || !h.IsEntry() || h.Index < p.First || h.Index > p.Last || h.Base < p.Base ||
		h.Next() > p.Next || h.Size() > p.End-pos {
		return false
	}
	if int64(len(b)) < h.Size() {
		b, _ = readSome(f, make([]byte, h.Size()), pos)
	}
	_, _, err = format.ParseFrame(b)
	return err == nil
}
