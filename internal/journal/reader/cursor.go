package reader

import (
	"errors"
	"fmt"
	"io"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/wal"
)

// cursor is the state of one read.
type cursor struct {
	rd          *Reader
	stream      core.StreamID
	skipCorrupt bool // see core.Load.Past
	bytesMax    int
	bytes       int
	entries     []core.Entry
	full        bool
	borrowed    *core.Lent // see core.Load.Lent
	unused      []byte     // the rest of the last borrowed buffer
	checked     verifiedRange
	verified    []verifiedFrame // of the current part
	exact       bool            // the current part is read from the first entry that is requested
	next        indexPoint      // the current frame; if full is set, the one that did not fit

	sections int  // of spans, that the read has entered
	erasable bool // the read has used a file in which the cleaner erases entries after it has moved them
	skipped  bool // the read has skipped corrupt data

	firstMax int         // see core.Load.FirstMax
	from     core.Offset // of the first record that is requested
	oversize int         // the size of a first entry that exceeds firstMax and was not read, or 0
}

func (c *cursor) take(h *format.Header, data []byte, l *core.Load, from core.Offset) bool {
	if l.ByIndex {
		if h.Index < l.Index {
			return true
		}
	} else if h.Kind != uint8(core.EntryBatch) || h.Next() <= from {
		return true
	}
	size := len(data) + core.EntryOverhead
	if len(c.entries) > 0 && c.bytes+size > c.bytesMax {
		c.full = true
		return false
	}
	c.bytes += size
	if l.Positions != nil {
		*l.Positions = append((*l.Positions)[:len(c.entries)], c.next.pos+format.HeaderBytes)
	}
	c.entries = append(c.entries, h.ToEntry(data))
	return true
}

// chunk returns the size of the next read: the rest of the limit, and the bytes that may precede the first entry.
func (c *cursor) chunk() int64 {
	left := int64(max(0, c.bytesMax-c.bytes))
	if !c.exact {
		left += IndexSpacing
	}
	return min(max(left+format.HeaderBytes, ReadBytesMin), ReadBytesMax)
}

// isFull reports whether an entry would exceed the limits, without reading its data.
func (c *cursor) isFull(h *format.Header) bool {
	if len(c.entries) == 0 && c.firstMax > 0 && int(h.Length) > c.firstMax && h.Next() > c.from {
		c.oversize = int(h.Length)
	}
	c.full = c.oversize > 0 || len(c.entries) > 0 && c.bytes+int(h.Length)+core.EntryOverhead > c.bytesMax
	return c.full
}

// readPart passes the entries of a part to fn, from the frame at pos until fn returns false. Later reads do not overwrite
// their data.
func (c *cursor) readPart(h *filecache.Handle, p *format.Part, pos int64, fn func(*format.Header, []byte) bool) error {
	f, err := c.rd.files.Open(h)
	if err != nil {
		return err
	}
	chunk := c.chunk()
	seen, bad := core.Index(0), (*format.CorruptionError)(nil)
	for pos < p.End {
		b, readErr := readSome(f, c.memory(min(chunk, p.End-pos)), pos)
		var at, need int64
		for at < int64(len(b)) {
			n, more := wal.SkipEnvelope(p.Kind, b[at:], pos+at)
			if more > 0 {
				need = more
				break
			}
			if n > 0 { // an empty write may follow
				at = min(at+n, p.End-pos)
				if at >= int64(len(b)) {
					break
				}
				continue
			}
			hd, err := format.ParseHeader(b[at:])
			if int64(len(b))-at < format.HeaderBytes {
				need = format.HeaderBytes
				break
			}
			if err != nil || hd.Size() > p.End-pos-at {
				return format.Corrupt(h.Name, pos+at, errors.New("invalid frame header"))
			}
			own := hd.Stream == c.stream && hd.IsEntry() && hd.Index > seen &&
				(hd.Flags&format.FlagCatchUp != 0) == (p.Flags&format.PartCatchUp != 0)
			c.next = indexPoint{pos: pos + at, index: hd.Index, base: hd.Base}
			if hd.Size() > int64(len(b))-at {
				if own && c.isFull(&hd) {
					return nil
				}
				need = hd.Size()
				break
			}
			full, data, err := c.parseFrame(b[at:], pos+at)
			if err != nil && (own || p.Kind != format.InLog) {
				return format.Corrupt(h.Name, pos+at, err)
			}
			if err != nil && bad == nil {
				bad = format.Corrupt(h.Name, pos+at, err) // belongs to another stream, unless entries are missing
			}
			if own {
				if hd.Index > p.Last || skipsEntries(p, seen, full.Index, bad != nil) {
					return missingEntries(h, p, seen, bad)
				}
				seen = full.Index
				if !fn(&full, data[:len(data):len(data)]) || seen == p.Last {
					return nil
				}
			}
			at += hd.Size()
		}
		if readErr != nil { // fn has received all earlier entries
			return format.Corrupt(h.Name, pos+min(at, int64(len(b))), readErr)
		}
		if at == 0 && (need <= int64(len(b)) || pos+int64(len(b)) == p.End) {
			return format.Corrupt(h.Name, pos, errors.New("invalid frame header"))
		}
		pos += at
		chunk = max(c.chunk(), need)
	}
	return missingEntries(h, p, seen, bad)
}

// skipsEntries reports whether entries of a part are missing between seen, which is 0 at the start of a read, and next.
// afterCorrupt means that the read has passed a corrupt frame, whose stream ID cannot be trusted.
func skipsEntries(p *format.Part, seen, next core.Index, afterCorrupt bool) bool {
	if afterCorrupt && next > max(seen+1, p.First) {
		return true
	}
	return seen > 0 && next != seen+1 && p.Flags&format.PartGaps == 0
}

// missingEntries returns the error for a part that ends before its last entry. bad is a corrupt frame that may have been
// that entry.
func missingEntries(h *filecache.Handle, p *format.Part, seen core.Index, bad *format.CorruptionError) error {
	if bad != nil {
		return bad
	}
	if seen < p.Last && p.Flags&format.PartGaps == 0 {
		return format.Corrupt(h.Name, p.End, fmt.Errorf("entries after %d are missing", seen))
	}
	return nil
}

// readSome returns the prefix of b that could be read, and an error if that is not all of it.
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
