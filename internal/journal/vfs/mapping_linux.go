package vfs

import (
	"bytes"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

type osMapping struct {
	memory []byte
	pos    int64
}

// Map implements File.
func (f osFile) Map(pos, size int64) (Mapping, error) {
	// Otherwise mmap updates the access time, and may wait for the disk while it locks the process's address space.
	flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETFL, flags|unix.O_NOATIME)
	}
	var address unsafe.Pointer
	if err == nil {
		address, err = unix.MmapPtr(int(f.Fd()), pos, nil, uintptr(size), unix.PROT_READ, unix.MAP_SHARED)
	}
	if err != nil {
		return nil, &os.PathError{Op: "mmap", Path: f.Name(), Err: err}
	}
	m := &osMapping{memory: unsafe.Slice((*byte)(address), size), pos: pos}
	runtime.AddCleanup(m, func(address unsafe.Pointer) { _ = unix.MunmapPtr(address, uintptr(size)) }, address)
	return m, nil
}

func (m *osMapping) Slice(from, to int64) []byte { return m.memory[from-m.pos : to-m.pos : to-m.pos] }

func (m *osMapping) Position(b []byte) (pos int64, ok bool) {
	offset := uintptr(unsafe.Pointer(unsafe.SliceData(b))) - uintptr(unsafe.Pointer(unsafe.SliceData(m.memory)))
	return m.pos + int64(offset), offset < uintptr(len(m.memory))
}

func (m *osMapping) Cached(from, to int64) bool {
	page := int64(os.Getpagesize())
	b := m.Slice(from-from%page, to)
	cached := make([]byte, (int64(len(b))+page-1)/page)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)),
		uintptr(unsafe.Pointer(unsafe.SliceData(cached))))
	runtime.KeepAlive(m)
	return errno == 0 && bytes.IndexByte(cached, 0) < 0
}

// Close replaces the file with inaccessible pages. The addresses stay reserved until m is garbage, so that an old slice
// can never refer to another file.
func (m *osMapping) Close() {
	// If this fails, the file stays mapped until then.
	_, _ = unix.MmapPtr(-1, 0, unsafe.Pointer(unsafe.SliceData(m.memory)), uintptr(len(m.memory)), unix.PROT_NONE,
		unix.MAP_FIXED|unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	runtime.KeepAlive(m)
}
