package kept

import (
	"encoding/binary"
	"errors"
	"fmt"

	"trine/internal/core"
	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// A kept file ends with two copies of its footer.
const (
	footerMagic = 0x54524b45 // TRKE
	footerBytes = 64
)

var errNoFooter = errors.New("both footers are corrupt")

// footer locates the tables of a file.
type footer struct {
	disk            core.DiskID
	gen             uint64
	tablePos        int64 // of the first copy
	tableBytes      int64 // of one copy
	sections        int
	streamsChecksum uint32
}

func (f *footer) encode() []byte {
	be, b := binary.BigEndian, make([]byte, footerBytes)
	be.PutUint32(b, footerMagic)
	b[4] = format.FileVersion
	be.PutUint64(b[8:], uint64(f.disk))
	be.PutUint64(b[16:], f.gen)
	be.PutUint64(b[24:], uint64(f.tablePos))
	be.PutUint64(b[32:], uint64(f.tableBytes))
	be.PutUint32(b[40:], uint32(f.sections))
	be.PutUint32(b[44:], f.streamsChecksum)
	be.PutUint32(b[60:], checksum(b[:60]))
	return b
}

// readFooter returns an intact footer of the file of a generation, or errNoFooter.
func readFooter(file vfs.File, disk core.DiskID, gen uint64) (footer, error) {
	size, err := file.Size()
	if err != nil {
		return footer{}, err
	}
	be, end := binary.BigEndian, make([]byte, min(size, 2*footerBytes))
	if err := vfs.ReadFull(file, end, size-int64(len(end))); err != nil {
		return footer{}, err
	}
	for ; len(end) >= footerBytes; end = end[1:] { // the file may be truncated within the second footer
		if be.Uint32(end) != footerMagic || be.Uint32(end[60:]) != checksum(end[:60]) {
			continue
		}
		f := footer{disk: core.DiskID(be.Uint64(end[8:])), gen: be.Uint64(end[16:]), tablePos: int64(be.Uint64(end[24:])),
			tableBytes: int64(be.Uint64(end[32:])), sections: int(be.Uint32(end[40:])), streamsChecksum: be.Uint32(end[44:])}
		if f.disk != disk || f.gen != gen {
			continue
		}
		if end[4] != format.FileVersion {
			return footer{}, fmt.Errorf("unsupported format version %d (this release supports %d)", end[4], format.FileVersion)
		}
		return f, nil
	}
	return footer{}, errNoFooter
}

// HasTable reports whether WriteTable has completed for the file of a generation.
func HasTable(file vfs.File, disk core.DiskID, gen uint64) (bool, error) {
	_, err := readFooter(file, disk, gen)
	if err == errNoFooter {
		return false, nil
	}
	return err == nil, err
}
