package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"syscall"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// A stream that has one copy goes on behind what its disk lost. Who reads it may ask for that
// (core.Load.Past); the next frame is then looked for by the stream's id, and counts if its
// CRCs fit. What the disk does not give for the moment is not passed over: an I/O error says
// nothing about what is there.

// passes says whether an error is damage that this reader goes on behind.
func (r *reader) passes(err error) bool {
	var d *Damage
	return r.past && errors.As(err, &d) && d.lost()
}

// lost says whether the bytes are gone, rather than not to be had now.
func (d *Damage) lost() bool {
	var n syscall.Errno
	return !errors.As(d.Err, &n) || errors.Is(d.Err, fs.ErrNotExist)
}

// unreadable reports whether err is a failed open or read that may succeed later, such as EIO or EMFILE.
func unreadable(err error) bool {
	d, ok := err.(*Damage)
	return ok && !d.lost()
}

// through gives fn the entries of a part as part does, and goes on behind what is lost where
// the reader shall.
func (r *reader) through(h *handle, p *part, pos int64, fn func(*Head, []byte) bool) error {
	last := core.Index(0)
	once := func(h *Head, data []byte) bool {
		if h.Index <= last {
			return true
		}
		last = h.Index
		return fn(h, data)
	}
	for {
		err := r.part(h, p, pos, once)
		if !r.passes(err) {
			return err
		}
		var d *Damage
		errors.As(err, &d)
		f, err := r.j.file(h)
		if unreadable(err) {
			return err
		}
		if err != nil {
			return nil // all of the file is lost
		}
		if pos, err = r.frameAfter(f, p, max(pos, d.Offset)); err != nil {
			return &Damage{h.name, max(pos, d.Offset), err}
		}
		if pos >= p.end {
			return nil
		}
	}
}

// frameAfter gives where the next whole frame of the stream begins behind pos; the part's end
// where none does.
func (r *reader) frameAfter(f vfs.File, p *part, pos int64) (int64, error) {
	id := binary.BigEndian.AppendUint64(nil, uint64(r.s))
	for pos++; pos < p.end; {
		b, lack := readSome(f, make([]byte, min(readBytesMax, p.end-pos)), pos)
		for at := 0; ; at++ {
			k := bytes.Index(b[at:], id)
			if k < 0 {
				break
			}
			at += k
			if r.frameAt(f, p, pos+int64(at), b[at:]) {
				return pos + int64(at), nil
			}
		}
		if errors.Is(lack, io.ErrUnexpectedEOF) {
			return p.end, nil
		}
		if lack != nil {
			return pos, lack
		}
		pos += int64(len(b))
		if pos < p.end {
			pos -= int64(len(id)) - 1 // one may begin in this piece and end in the next
		}
	}
	return p.end, nil
}

// frameAt says whether a frame of the part that is whole stands at pos. b is what was read from
// there on.
func (r *reader) frameAt(f vfs.File, p *part, pos int64, b []byte) bool {
	if len(b) < HeadBytes {
		b, _ = readSome(f, make([]byte, min(HeadBytes, p.end-pos)), pos)
	}
	h, err := ParseHead(b)
	if err != nil || !h.Entry() || h.Index < p.first || h.Index > p.last || h.Base < p.base ||
		h.Next() > p.next || h.Size() > p.end-pos {
		return false
	}
	if int64(len(b)) < h.Size() {
		b, _ = readSome(f, make([]byte, h.Size()), pos)
	}
	_, _, err = ParseFrame(b)
	return err == nil
}

// readSome reads what there is of b, and says why the rest is not there.
func readSome(f io.ReaderAt, b []byte, pos int64) ([]byte, error) {
	n, err := f.ReadAt(b, pos)
	if n == len(b) {
		return b, nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return b[:n], err
}
