package segment

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
)

// Builder writes entries to a segment as one part, and flushes them. After an error, it writes nothing more.
type Builder struct {
	files      *filecache.Cache
	id         core.StreamID
	pieceBytes int64
	background bool
	unflushed  bool

	part    format.Part
	created []uint64
	buf     []byte
	pos     int64 // of buf in the segment
	flushed int64 // the position up to which the segment needs no flush
	err     error
}

// NewBuilder returns a builder that creates a segment for its first entry. Entries of at least pieceBytes are not
// buffered, but written in pieces of that size.
func NewBuilder(files *filecache.Cache, id core.StreamID, pieceBytes int64) *Builder {
	return &Builder{files: files, id: id, pieceBytes: pieceBytes}
}

// Background sets the builder's writes to the lowest priority, and makes Add wait for the disk. It returns the builder.
func (sb *Builder) Background() *Builder {
	sb.background = true
	return sb
}

// Unflushed leaves the flush to the caller of Finish. It returns the builder.
func (sb *Builder) Unflushed() *Builder {
	sb.unflushed = true
	return sb
}

// Continue makes a new builder append to the closed segment that p describes.
func (sb *Builder) Continue(p format.Part) { sb.part, sb.pos, sb.flushed = p, p.End, p.End }

// Created returns the numbers of the segments that the builder has created, also after an error. There is at most one.
func (sb *Builder) Created() []uint64 { return sb.created }

// Add appends an entry.
func (sb *Builder) Add(h *format.Header, data []byte) error {
	if sb.err == nil {
		sb.err = sb.appendFrame(h.ForCopy(data), data)
	}
	return sb.err
}

func (sb *Builder) appendFrame(h format.Header, data []byte) error {
	if sb.part.Kind == 0 {
		n, err := sb.files.CreateSegment(sb.id)
		if err != nil {
			return err
		}
		sb.created = append(sb.created, n)
		sb.part, sb.pos = format.Part{File: n}, format.FileHeaderBytes
	}
	sb.part.Extend(&h, data, format.Location{Kind: format.InSegment, File: sb.part.File, Pos: sb.pos + int64(len(sb.buf))})
	if int64(len(data)) < sb.pieceBytes {
		sb.buf = format.AppendFrame(sb.buf, h, data)
		if len(sb.buf) >= format.ChunkBytes {
			return sb.writeBuffer()
		}
		return nil
	}
	sb.buf = format.AppendHeader(sb.buf, h, data)
	err := sb.writeBuffer()
	for piece := range slices.Chunk(data, int(sb.pieceBytes)) {
		if err == nil {
			err = sb.write(piece)
		}
	}
	return err
}

func (sb *Builder) writeBuffer() error {
	b := sb.buf
	sb.buf = sb.buf[:0]
	return sb.write(b)
}

// write appends b to the segment.
func (sb *Builder) write(b []byte) error {
	if len(b) == 0 {
		return nil
	}
	h, f, err := sb.files.Acquire(format.InSegment, sb.part.File)
	if err == nil {
		_, err = f.WriteAt(b, sb.pos)
		if err != nil {
			err = fmt.Errorf("write segment %q at byte offset %d: %w", h.Name, sb.pos, err)
		} else if sb.background {
			sb.files.Pace(h)
		}
	}
	sb.files.Release(h)
	if err != nil {
		return err
	}
	sb.pos += int64(len(b))
	return nil
}

// Finish flushes the entries, and returns their part. That is zero if there are none.
func (sb *Builder) Finish() (format.Part, error) {
	if sb.err == nil {
		sb.err = sb.writeBuffer()
	}
	if sb.err == nil && sb.pos > sb.flushed && !sb.unflushed {
		sb.err, sb.flushed = sb.files.SyncSegment(sb.part.File), sb.pos
	}
	return sb.part, sb.err
}
