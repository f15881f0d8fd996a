package pack

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path"
	"slices"

	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// Writer writes a pack under a temporary name.
type Writer struct {
	store  *Store
	number uint64
	name   string
	f      vfs.File
	buf    []byte
	pos    int64 // of the start of buf

	entryBytes int64
}

// Create begins a pack. The caller must call Abort unless Finish succeeds.
func (s *Store) Create() (*Writer, error) {
	w := &Writer{store: s, number: s.files.NextNumber()}
	w.name = s.dir.FileName(format.FileID{Kind: format.InPack, Number: w.number})
	var err error
	w.f, err = s.dir.Create(w.name + format.TempSuffix)
	if err != nil {
		return nil, fmt.Errorf("write pack %q: %w", w.name, err)
	}
	w.buf = format.FileHeader(format.PackMagic, s.dir.ID, w.number, 0)
	return w, nil
}

// Add appends a frame, and returns its location.
func (w *Writer) Add(h format.Header, data []byte) (format.Location, error) {
	at := format.Location{Kind: format.InPack, File: w.number, Pos: w.pos + int64(len(w.buf))}
	w.buf = format.AppendFrame(w.buf, h, data)
	if h.IsEntry() {
		w.entryBytes += h.Size()
	}
	if len(w.buf) < format.ChunkBytes {
		return at, nil
	}
	if err := w.writeBuffer(); err != nil {
		return at, err
	}
	w.store.dir.Volume.Pace(w.name + format.TempSuffix)
	return at, nil
}

func (w *Writer) writeBuffer() error {
	if _, err := w.f.WriteAt(w.buf, w.pos); err != nil {
		return fmt.Errorf("write pack %q at byte offset %d: %w", w.name, w.pos, err)
	}
	w.pos += int64(len(w.buf))
	w.buf = w.buf[:0]
	return nil
}

// Finish writes the directory and the footer, and then makes the pack durable under its final name.
func (w *Writer) Finish(dir []byte, covered, seq uint64) (*Pack, error) {
	at := w.pos + int64(len(w.buf))
	w.buf = append(append(w.buf, dir...), dir...)
	footer := make([]byte, FooterBytes)
	be := binary.BigEndian
	be.PutUint32(footer, footerMagic)
	be.PutUint32(footer[4:], format.FileVersion<<24)
	be.PutUint64(footer[8:], uint64(at))
	be.PutUint64(footer[16:], uint64(len(dir)))
	be.PutUint64(footer[24:], covered)
	be.PutUint64(footer[32:], seq)
	be.PutUint32(footer[52:], crc32.Checksum(dir, format.Castagnoli))
	be.PutUint32(footer[60:], crc32.Checksum(footer[:60], format.Castagnoli))
	w.buf = append(append(w.buf, footer...), footer...)
	err := w.writeBuffer()
	if err == nil {
		err = w.f.Sync()
	}
	if err == nil {
		err = w.copyDirectory(footer, dir)
	}
	if e := w.f.Close(); err == nil {
		err = e
	}
	if err == nil {
		err = w.store.dir.Rename(w.name+format.TempSuffix, w.name)
	}
	if err == nil {
		err = w.store.dir.SyncDir(path.Dir(w.name))
	}
	w.f = nil
	return &Pack{w.number, w.pos, w.entryBytes}, err
}

// copyDirectory writes the third copy.
func (w *Writer) copyDirectory(footer, dir []byte) error {
	f, err := w.store.dir.Create(format.DirectoryCopyName(w.name))
	if err != nil {
		return fmt.Errorf("write pack %q: %w", w.name, err)
	}
	defer f.Close()
	if _, err := f.WriteAt(append(slices.Clone(footer), dir...), 0); err != nil {
		return fmt.Errorf("write the directory of pack %q: %w", w.name, err)
	}
	return f.Sync()
}

// Abort removes an unfinished pack.
func (w *Writer) Abort() {
	if w.f != nil {
		w.f.Close()
	}
	w.store.dir.Remove(w.name + format.TempSuffix)
	w.store.dir.Remove(format.DirectoryCopyName(w.name))
}

// PartWriter writes consecutive entries of one stream to a pack.
type PartWriter struct {
	w    *Writer
	part format.Part
	err  error
}

// NewPart begins a part. Nothing else may be added to the pack until that is finished.
func (w *Writer) NewPart() *PartWriter { return &PartWriter{w: w} }

// Add appends an entry.
func (p *PartWriter) Add(h *format.Header, data []byte) error {
	header := h.ForCopy(data)
	var at format.Location
	at, p.err = p.w.Add(header, data)
	p.part.Extend(&header, data, at)
	return p.err
}

// Finish returns the part, which is zero if it has no entries, and the result of the last Add.
func (p *PartWriter) Finish() (format.Part, error) { return p.part, p.err }
