package vfs

import (
	"errors"
	"io"
	"os"
	"syscall"
	"unsafe"
)

// directAlignment is a multiple of the logical block size of common disks.
const directAlignment = 4096

// ReadDirect implements File. It opens the file again, because O_DIRECT would affect all users of a descriptor.
func (f osFile) ReadDirect(b []byte, pos int64) error {
	err := readDirect(f.Name(), b, pos)
	if errors.Is(err, syscall.EINVAL) {
		return errors.ErrUnsupported
	}
	return err
}

func readDirect(name string, b []byte, pos int64) error {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	skip := int(pos % directAlignment)
	blocks := alignedBlocks(skip + len(b))
	for n := 0; n < skip+len(b); { // not ReadAt, which would continue at the unaligned end of the file
		read, err := syscall.Pread(int(f.Fd()), blocks[n:], pos-int64(skip)+int64(n))
		switch {
		case err == syscall.EINTR:
			continue
		case err != nil:
			return &os.PathError{Op: "read", Path: name, Err: err}
		case read == 0 || read%directAlignment != 0 && n+read < skip+len(b):
			return io.ErrUnexpectedEOF
		}
		n += read
	}
	copy(b, blocks[skip:])
	return nil
}

// alignedBlocks returns at least size bytes, whose address and length are multiples of directAlignment.
func alignedBlocks(size int) []byte {
	size = (size + directAlignment - 1) &^ (directAlignment - 1)
	b := make([]byte, size+directAlignment)
	return b[-uintptr(unsafe.Pointer(&b[0]))%directAlignment:][:size]
}
