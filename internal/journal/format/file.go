package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// A segment or pack begins with a header, which is followed by frames.
const (
	SegmentMagic    = 0x54525347 // TRSG
	PackMagic       = 0x5452504b // TRPK
	FileVersion     = 1
	FileHeaderBytes = 64

	TempSuffix = ".tmp"  // marks a file that is still being written
	KeptSuffix = ".kept" // follows the generation in the name of a kept file
)

// ChunkBytes is the unit in which segments and packs are read and copied: 1 MiB, and room to find its first frame.
const ChunkBytes = 1<<20 + 128<<10

// FileKind is the type of a file that contains frames.
type FileKind uint8

func (k FileKind) String() string { return [...]string{"?", "log", "pack", "segment", "kept"}[k] }

const (
	InLog     FileKind = 1 + iota // a file of the write-ahead log, identified by its generation
	InPack                        // a pack, which streams share
	InSegment                     // a segment, which belongs to one stream
	InKept                        // a former log file that was kept in place, identified by its generation
)

// FileID identifies a log file or a kept file by its generation, or a segment or pack by its number.
type FileID struct {
	Kind   FileKind
	Number uint64
}

// Location is the position of a frame.
type Location struct {
	Kind FileKind
	File uint64
	Pos  int64
}

// FileHeader returns the header of a segment, or of a pack if s is 0.
func FileHeader(magic uint32, disk core.DiskID, number uint64, s core.StreamID) []byte {
	b := make([]byte, FileHeaderBytes)
	be := binary.BigEndian
	be.PutUint32(b, magic)
	be.PutUint32(b[4:], FileVersion<<24)
	be.PutUint64(b[8:], uint64(disk))
	be.PutUint64(b[16:], number)
	be.PutUint64(b[24:], uint64(s))
	be.PutUint32(b[60:], crc32.Checksum(b[:60], Castagnoli))
	return b
}

var (
	ErrHeaderChecksum = errors.New("header checksum mismatch")
	ErrBlankHeader    = fmt.Errorf("%w: all bytes are zero", ErrHeaderChecksum)
)

// CheckFileHeader reads and verifies the header of a segment or pack.
func CheckFileHeader(f vfs.File, magic uint32, disk core.DiskID, number uint64) error {
	b := make([]byte, FileHeaderBytes)
	be := binary.BigEndian
	switch err := vfs.ReadFull(f, b, 0); {
	case err != nil:
		return err
	case HasHole(b, 0):
		return ErrBlankHeader
	case be.Uint32(b[60:]) != crc32.Checksum(b[:60], Castagnoli):
		return ErrHeaderChecksum
	case be.Uint32(b) != magic:
		return fmt.Errorf("wrong file type")
	case b[4] != FileVersion:
		return fmt.Errorf("unsupported format version %d (this release supports %d)", b[4], FileVersion)
	case core.DiskID(be.Uint64(b[8:])) != disk:
		return fmt.Errorf("file belongs to disk %x", be.Uint64(b[8:]))
	case be.Uint64(b[16:]) != number:
		return fmt.Errorf("unexpected file number %d in header", be.Uint64(b[16:]))
	}
	return nil
}

// sectorBytes is the smallest unit that a disk writes.
const sectorBytes = 512

// AlignToSector rounds a position up to the start of a sector.
func AlignToSector(pos int64) int64 { return (pos + sectorBytes - 1) / sectorBytes * sectorBytes }

// HasHole reports whether b, which was appended to a file at pos, has only zeros in one of its sectors. That is how
// a write looks that did not reach the disk.
func HasHole(b []byte, pos int64) bool {
	for len(b) > 0 {
		n := min(len(b), int(sectorBytes-pos%sectorBytes))
		if bytes.Count(b[:n], []byte{0}) == n {
			return true
		}
		b, pos = b[n:], pos+int64(n)
	}
	return false
}

// DirectoryCopyName returns the path of the file with a copy of a pack's footer and directory.
func DirectoryCopyName(pack string) string {
	return strings.TrimSuffix(pack, ".pack") + DirectoryCopySuffix
}

// DirectoryCopySuffix ends the results of DirectoryCopyName.
const DirectoryCopySuffix = ".dir"

// ReadAll reads a whole file, into buf if that is large enough.
func ReadAll(f vfs.File, buf []byte) ([]byte, error) {
	n, err := f.Size()
	if err != nil {
		return nil, err
	}
	if int64(cap(buf)) < n {
		buf = make([]byte, n)
	}
	buf = buf[:n]
	return buf, vfs.ReadFull(f, buf, 0)
}
