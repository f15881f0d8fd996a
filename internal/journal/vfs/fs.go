package vfs

import (
	"errors"
	"fmt"
	"io"
	"syscall"
)

// FS is the seam between a journal and its disk: real files (OSFS), a crashable
// memory (MemFS), or either with faults (FaultFS). Names are slash-separated paths.
// A missing name gives an error that is fs.ErrNotExist; a full disk one that is
// syscall.ENOSPC.
type FS interface {
	MkdirAll(dir string) error
	// Create makes a file, or empties the one that is there, open for both ways.
	Create(name string) (File, error)
	// Open opens a file that is there, for both ways.
	Open(name string) (File, error)
	Rename(from, to string) error // replaces to
	Remove(name string) error     // a file; who has it open goes on
	// List gives the names in a directory, in order.
	List(dir string) ([]string, error)
	// SyncDir flushes a directory's entries: what was created, renamed and removed.
	SyncDir(dir string) error
	// Lock takes a file for this process until it is closed or the process ends.
	Lock(name string) (io.Closer, error)
	// FreeBytes says how much may still be written below dir.
	FreeBytes(dir string) (int64, error)
	// BootID changes whenever the machine may have lost what was not flushed.
	BootID() (string, error)
}

// File is one open file. Reads and writes of different places may run at once.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Sync() error // flushes the content and the size
	// WriteBack writes a range from the page cache to the disk, and waits for the result. The kernel may not report its
	// error to Sync again. It makes nothing durable, and does nothing where the system has no such call.
	WriteBack(pos, n int64) error
	// ReadDirect fills b from the disk, bypassing the page cache. It needs no alignment. It returns
	// errors.ErrUnsupported if the file system has no direct I/O.
	ReadDirect(b []byte, pos int64) error
	// Erase makes a range within the file read as zeros, and frees its blocks if the file system can. Only Sync makes that
	// durable.
	Erase(pos, n int64) error
	// Prefetch starts to read a range into the page cache, and does not wait for it. It may do nothing.
	Prefetch(pos, n int64)
	Truncate(size int64) error
	Size() (int64, error)
	// Check gives an error where the name that it was opened by leads to it no more.
	Check() error
	// Map maps size bytes from pos, which must be a multiple of the page size. They may extend beyond the file's end.
	// Only OSFS on Linux supports it.
	Map(pos, size int64) (Mapping, error)
}

// Mapping is a read-only view of a part of a file. Only system calls may read its memory: see core.MappedBatches.
// Positions are those in the file.
type Mapping interface {
	// Slice returns the memory of a range. It is valid only while the Mapping is referenced.
	Slice(from, to int64) []byte
	// Position returns where b begins, if it lies in the Mapping.
	Position(b []byte) (pos int64, ok bool)
	// Cached reports whether a range is in the page cache, so that reading it will not wait for the disk.
	Cached(from, to int64) bool
	// Close releases the file. It is safe while slices are in use: a system call that reads one then fails with EFAULT.
	Close()
}

var errElsewhere = errors.New("the path now refers to a different file; the directory was replaced while in use")

// FlushError reports a failed flush. The data may be lost and later flushes cannot be trusted, so Full
// returns false for it even if the cause is ENOSPC.
type FlushError struct {
	Name string
	Err  error
}

func (e *FlushError) Error() string { return fmt.Sprintf("failed to flush %q: %v", e.Name, e.Err) }

// Unwrap returns the cause.
func (e *FlushError) Unwrap() error { return e.Err }

// Full says whether an error means that the disk is full, and nothing else came of it. What a
// flush could not write for want of room is lost: that is no full disk, but a failed one.
func Full(err error) bool {
	if f := (*FlushError)(nil); errors.As(err, &f) {
		return false
	}
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// tmpSuffix ends the name of a file that WriteFile has not finished.
const tmpSuffix = ".tmp"

// WriteFile writes a small file anew so that after a power cut either the old or
// the new content is there.
func WriteFile(fs FS, dir, name string, b []byte) error {
	tmp := name + tmpSuffix
	f, err := fs.Create(tmp)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err == nil {
		err = f.Sync()
	}
	if e := f.Close(); err == nil {
		err = e
	}
	if err == nil {
		err = fs.Rename(tmp, name)
	}
	if err != nil {
		fs.Remove(tmp) // else the next one writes over it
		return fmt.Errorf("write %q: %w", name, err)
	}
	return fs.SyncDir(dir)
}

// ReadFile reads a file whole, at most max bytes.
func ReadFile(fs FS, name string, max int64) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	n, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(n, max))
	return b, ReadFull(f, b, 0)
}

// WriteZeros implements File.Erase for a file that cannot free blocks.
func WriteZeros(f io.WriterAt, pos, n int64) error {
	zeros := make([]byte, min(n, 1<<20))
	for end := pos + n; pos < end; pos += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), end-pos)], pos); err != nil {
			return err
		}
	}
	return nil
}

// ReadFull fills b from pos; the file's end before that is io.ErrUnexpectedEOF.
func ReadFull(f io.ReaderAt, b []byte, pos int64) error {
	n, err := f.ReadAt(b, pos)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
