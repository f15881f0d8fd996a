package kept

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/segment"
	"trine/internal/journal/vfs"
	"trine/internal/journal/wal"
)

// Draft collects the extents of a section.
type Draft struct {
	Section
	extents []format.Part
}

// AddEntry adds the entry whose frame is at pos. Entries must be added in the order of the file.
func (d *Draft) AddEntry(pos int64, h *format.Header, data []byte) {
	stamp := format.MaxTimestamp(h, data)
	if d.Count == 0 {
		d.First, d.Base = h.Index, h.Base
	}
	// A reader parses an extent from its start, so the size of an extent limits what it must skip.
	if x := d.lastExtent(); x == nil || x.End != pos || x.Last+1 != h.Index || x.Bytes()+h.Size() > format.JoinBytesMax {
		d.extents = append(d.extents, format.Part{Pos: pos, First: h.Index, Base: h.Base, MaxTime: stamp})
	}
	x := d.lastExtent()
	x.End, x.Last, x.Next, x.MaxTime = pos+h.Size(), h.Index, h.Next(), max(x.MaxTime, stamp)
	d.Last, d.Next, d.MaxTime, d.Bytes, d.Count = x.Last, x.Next, max(d.MaxTime, stamp), d.Bytes+h.Size(), len(d.extents)
}

// AddGarbage adds a frame to the section of the stream Garbage.
func (d *Draft) AddGarbage(pos, size int64) {
	if x := d.lastExtent(); x == nil || x.End != pos {
		d.extents = append(d.extents, format.Part{Pos: pos})
	}
	d.lastExtent().End = pos + size
	d.Bytes, d.Count = d.Bytes+size, len(d.extents)
}

func (d *Draft) lastExtent() *format.Part {
	if len(d.extents) == 0 {
		return nil
	}
	return &d.extents[len(d.extents)-1]
}

// Scan passes each frame of a full log file to visit. It verifies the frames, except for the checksums of record batches,
// which readers verify. Its errors have the type *format.CorruptionError.
func Scan(f *wal.File, visit func(pos int64, h *format.Header, data []byte)) error {
	var frames segment.Scanner
	header := make([]byte, wal.WriteHeaderBytes)
	for pos := int64(wal.DataStart); pos < f.End; {
		if err := vfs.ReadFull(f.Data, header, pos); err != nil {
			return format.Corrupt(f.Name, pos, err)
		}
		w, ok := wal.DecodeWriteHeader(header, pos, f.Gen)
		if !ok {
			return format.Corrupt(f.Name, pos, errors.New("invalid write header"))
		}
		frames.Reset(f.Data, pos+wal.WriteHeaderBytes, pos+wal.WriteHeaderBytes+int64(w.Payload))
		for frames.Pos < frames.Size {
			b, err := frames.Peek()
			if err != nil {
				return format.Corrupt(f.Name, frames.Pos, err)
			}
			h, data, err := format.ParseVerifiedFrame(b, true)
			if err != nil {
				return format.Corrupt(f.Name, frames.Pos, err)
			}
			visit(frames.Pos, &h, data)
			frames.Skip(len(b))
		}
		pos += w.Size()
	}
	return nil
}

// WriteTable replaces whatever follows the writes of a full log file with the tables for its sections. It does not flush
// the file. Until a pack refers to the sections, recovery replays the file as before.
func WriteTable(f *wal.File, disk core.DiskID, drafts []*Draft) error {
	slices.SortFunc(drafts, func(a, b *Draft) int { return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Span, b.Span)) })
	var streams, sections, lists []byte
	for _, d := range drafts {
		list := encodeExtents(d.extents)
		d.listPos = uint32(len(drafts)*(streamBytes+sectionBytes) + len(lists))
		d.listBytes, d.listChecksum = uint32(len(list)), checksum(list)
		streams, sections, lists = binary.BigEndian.AppendUint64(streams, uint64(d.Stream)), d.appendTo(sections), append(lists, list...)
	}
	table := slices.Concat(streams, sections, lists)
	end := footer{disk: disk, gen: f.Gen, tablePos: f.End, tableBytes: int64(len(table)), sections: len(drafts),
		streamsChecksum: checksum(streams)}

	err := f.Data.Truncate(f.End) // a reused file has records of earlier generations there
	if err == nil {
		_, err = f.Data.WriteAt(slices.Concat(table, table, make([]byte, len(drafts)), end.encode(), end.encode()), f.End)
	}
	if err != nil {
		return fmt.Errorf("write the table of %q: %w", f.Name, err)
	}
	return nil
}
