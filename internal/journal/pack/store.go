package pack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"trine/internal/journal/datadir"
	"trine/internal/journal/filecache"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// A pack ends with two copies of its footer.
const (
	footerMagic = 0x54525045 // TRPE
	FooterBytes = 64
)

// Pack describes a complete pack.
type Pack struct {
	Number uint64
	Size   int64

	EntryBytes int64 // of the entries that were written to it; -1 if an earlier process wrote it
}

// Store creates and reads the packs of a data directory.
type Store struct {
	dir   *datadir.Dir
	files *filecache.Cache
}

// NewStore returns the store for dir.
func NewStore(dir *datadir.Dir, files *filecache.Cache) *Store {
	return &Store{dir: dir, files: files}
}

// Directory is the encoded directory of a pack, with the fields of its footer.
type Directory struct {
	Data    []byte
	Pos     int64  // in the pack
	Covered uint64 // log files up to this generation are no longer needed
	Seq     uint64 // the last write of the log that the descriptors include
}

func newDirectory(footer, data []byte) *Directory {
	be := binary.BigEndian
	return &Directory{Data: data, Pos: int64(be.Uint64(footer[8:])), Covered: be.Uint64(footer[24:]), Seq: be.Uint64(footer[32:])}
}

// ReadDirectory returns a pack's directory, and sets p.Size. It warns about a corrupt copy, and fails if none is intact.
func (s *Store) ReadDirectory(p *Pack) (*Directory, error) {
	h, f, err := s.files.Acquire(format.InPack, p.Number)
	defer s.files.Release(h)
	if err != nil {
		return nil, err
	}
	p.Size, err = f.Size()
	if err != nil {
		return nil, err
	}
	if p.Size < format.FileHeaderBytes+2*FooterBytes {
		return nil, format.Corrupt(h.Name, p.Size, errors.New("file is truncated"))
	}
	footer, err := s.readFooter(h.Name, f, p)
	if err != nil {
		return nil, err
	}
	var dir []byte
	be := binary.BigEndian
	if footer[4] != format.FileVersion {
		return nil, fmt.Errorf("read pack %q: unsupported format version %d (this release supports %d)", h.Name,
			footer[4], format.FileVersion)
	}
	at, size := int64(be.Uint64(footer[8:])), int64(be.Uint64(footer[16:]))
	if at < format.FileHeaderBytes || size < 0 || at > p.Size || size > p.Size || at+2*size > p.Size {
		return nil, format.Corrupt(h.Name, p.Size, errors.New("pack directory is out of bounds"))
	}
	for i := int64(1); i >= 0; i-- {
		b := make([]byte, size)
		if err := vfs.ReadFull(f, b, at+i*size); err != nil {
			return nil, format.Corrupt(h.Name, at+i*size, err)
		}
		if crc32.Checksum(b, format.Castagnoli) != be.Uint32(footer[52:]) {
			s.dir.WarnCorrupt(format.Corrupt(h.Name, at+i*size, errors.New("pack directory checksum mismatch")))
			continue
		}
		dir = b
	}
	if dir == nil {
		return nil, format.Corrupt(h.Name, at, errors.New("both copies of the pack directory are corrupt"))
	}
	return newDirectory(footer, dir), nil
}

// readFooter returns an intact footer. The file may be truncated within the second one.
func (s *Store) readFooter(name string, f vfs.File, p *Pack) ([]byte, error) {
	at := p.Size - 2*FooterBytes
	b := make([]byte, 2*FooterBytes)
	if err := vfs.ReadFull(f, b, at); err != nil {
		return nil, format.Corrupt(name, at, err)
	}
	bad := errors.New("footer checksum mismatch")
	switch first, last := isFooter(b), isFooter(b[FooterBytes:]); {
	case first && last:
		return b[FooterBytes:], nil
	case last:
		s.dir.WarnCorrupt(format.Corrupt(name, at, bad))
		return b[FooterBytes:], nil
	case first:
		s.dir.WarnCorrupt(format.Corrupt(name, at+FooterBytes, bad))
		return b[:FooterBytes], nil
	}
	for cut := int64(1); cut < FooterBytes; cut++ {
		if isFooter(b[cut:]) {
			s.dir.WarnCorrupt(format.Corrupt(name, p.Size, fmt.Errorf("the last %d bytes are missing", cut)))
			return b[cut:][:FooterBytes], nil
		}
	}
	return nil, format.Corrupt(name, p.Size, errors.New("both footers are corrupt"))
}

func isFooter(b []byte) bool {
	be := binary.BigEndian
	return be.Uint32(b) == footerMagic && be.Uint32(b[60:]) == crc32.Checksum(b[:60], format.Castagnoli)
}

// ReadDirectoryCopy reads a pack's directory from its separate file.
func (s *Store) ReadDirectoryCopy(p *Pack) (*Directory, error) {
	name := s.dir.FileName(format.FileID{Kind: format.InPack, Number: p.Number})
	b, err := vfs.ReadFile(s.dir, format.DirectoryCopyName(name), 1<<40)
	if err != nil {
		return nil, err
	}
	if len(b) < FooterBytes || !isFooter(b) ||
		crc32.Checksum(b[FooterBytes:], format.Castagnoli) != binary.BigEndian.Uint32(b[52:]) {
		return nil, errors.New("checksum mismatch")
	}
	return newDirectory(b[:FooterBytes], b[FooterBytes:]), nil
}
