package vfs

import (
	"bufio"
	"os"
	"path/filepath"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Spill replaces each slice in data with an equal one whose pages the kernel can evict, as if there were swap space. They
// lie in an unnamed file in the data directory dir, which is freed when all of them are garbage. After an error, data
// is unchanged.
//
// Reading such a slice can wait for the disk, and crashes the process if the disk fails. Use Spill only where the
// alternative is to run out of memory.
func Spill(dir string, data [][]byte) error {
	f, err := os.CreateTemp(filepath.Join(dir, SegmentDir), "spill-*"+tmpSuffix) // a start removes such files
	if err != nil {
		return err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return err
	}
	w, size := bufio.NewWriterSize(f, 64<<10), 0
	for _, b := range data {
		_, _ = w.Write(b) // Flush returns the error
		size += len(b)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := f.Sync(); err != nil { // after an unnoticed failure of the writeback, evicted pages would change
		return err
	}
	mapped, err := mapIntoHeap(f, size)
	if err != nil {
		return &os.PathError{Op: "mmap", Path: f.Name(), Err: err}
	}
	for i, b := range data {
		data[i], mapped = mapped[:len(b):len(b)], mapped[len(b):]
	}
	return nil
}

// mapIntoHeap maps a file over the pages of a new heap object, so that the garbage collector tracks the slices of the
// mapping. The collector neither moves nor reads an object without pointers.
func mapIntoHeap(f *os.File, size int) ([]byte, error) {
	page := uintptr(os.Getpagesize())
	length := (uintptr(size)/page + 1) * page
	object := make([]byte, length+page)
	padding := -uintptr(unsafe.Pointer(&object[0])) % page

	// Unlike a cleanup, a finalizer runs before the memory can be reused.
	var restore func(*byte)
	restore = func(first *byte) {
		err := mapAt(unsafe.Add(unsafe.Pointer(first), padding), length, -1, unix.MAP_ANONYMOUS)
		if err != nil {
			runtime.SetFinalizer(first, restore)
		}
	}
	runtime.SetFinalizer(&object[0], restore)
	err := mapAt(unsafe.Pointer(&object[padding]), length, int(f.Fd()), 0)
	return object[padding:][:size], err
}

// mapAt replaces the pages at an address with a private mapping. unix.MmapPtr would convert the returned address to a
// pointer, which is not allowed for the heap.
func mapAt(address unsafe.Pointer, length uintptr, fd int, flags uintptr) error {
	_, _, errno := unix.Syscall6(unix.SYS_MMAP, uintptr(address), length, unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_FIXED|unix.MAP_PRIVATE|flags, uintptr(fd), 0)
	if errno != 0 {
		return errno
	}
	return nil
}
