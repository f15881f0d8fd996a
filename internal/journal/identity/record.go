package identity

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"path"

	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// The layout of the files "disk" and "run".
const (
	formatFirst = 1
	runVersion  = 1

	diskMagic = 0x5452444b // TRDK
	runMagic  = 0x5452524e // TRRN

	diskName = "disk"
	runName  = "run"

	RecordBytes   = 64
	SecondCopyPos = 512
	bootMax       = 48
)

// SealRecord sets a record's checksum, and returns the contents of a file with two copies of it.
func SealRecord(b []byte) []byte {
	binary.BigEndian.PutUint32(b[60:], crc32.Checksum(b[:60], format.Castagnoli))
	out := make([]byte, SecondCopyPos+RecordBytes)
	copy(out, b)
	copy(out[SecondCopyPos:], b)
	return out
}

// readRecord returns the first record of a file.
func (s *Store) readRecord(name string, magic uint32) (b []byte, err error) {
	full, err := vfs.ReadFile(s.dir, path.Join(s.dir.Path, name), 4096)
	if err != nil {
		return nil, err
	}
	return s.parseRecord(full, name, magic, 0)
}

// parseRecord returns an intact copy of the record at a position, and warns about each corrupt copy.
func (s *Store) parseRecord(full []byte, name string, magic uint32, from int) (b []byte, err error) {
	for _, at := range []int{SecondCopyPos + from, from} {
		bad := "file is truncated"
		if len(full) >= at+RecordBytes {
			c := full[at : at+RecordBytes]
			if binary.BigEndian.Uint32(c[60:]) == crc32.Checksum(c[:60], format.Castagnoli) &&
				binary.BigEndian.Uint32(c) == magic {
				b = c
				continue
			}
			bad = "checksum mismatch"
		}
		s.dir.WarnCorrupt(format.Corrupt(path.Join(s.dir.Path, name), int64(at), errors.New(bad)))
	}
	if b == nil {
		return nil, format.Corrupt(path.Join(s.dir.Path, name), int64(from), errors.New("both copies of the record are corrupt"))
	}
	return b, nil
}
