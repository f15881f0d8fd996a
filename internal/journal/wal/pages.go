package wal

import "trine/internal/journal/format"

// pageBytes is the unit in which file systems read. Before a write changes only a part of a page that is not cached, the
// kernel reads that page from the disk. In a reused file, a write therefore fills the rest of its last page with zeros.
// They replace only stale bytes after the end of the log, and the next write finds the page in the cache.
const pageBytes = 4096

// write writes a sealed buffer at the file's end.
func (f *File) write(b *Buffer) error {
	pos := f.End
	if len(b.references) == 0 && len(b.buf) <= format.LargeDataBytes { // the zeros need no system call of their own
		size, padding := len(b.buf), f.staleAfter(pos, pos+b.Size())
		padded := append(b.buf, zeros[:padding]...)
		b.buf = padded[:size]
		_, err := f.Data.WriteAt(padded, pos)
		return err
	}
	for piece := range b.Pieces(0) {
		end := pos + int64(len(piece))
		if stale := f.staleAfter(pos, end); stale > 0 {
			if _, err := f.Data.WriteAt(zeros[:end%pageBytes+stale], end-end%pageBytes); err != nil {
				return err
			}
		}
		if _, err := f.Data.WriteAt(piece, pos); err != nil {
			return err
		}
		pos = end
	}
	return nil
}

// staleAfter returns how many bytes of an earlier generation follow a range in its last page. It returns 0 if that page
// begins before the range, because the preceding write has then cleared it.
func (f *File) staleAfter(from, to int64) int64 {
	page := to - to%pageBytes
	if page < from || page == to {
		return 0
	}
	return max(min(page+pageBytes, f.staleEnd)-to, 0)
}
