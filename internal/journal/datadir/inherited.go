package datadir

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"trine/internal/journal/format"
	"trine/internal/journal/vfs"
)

// After a failed writeback, Linux reports the error once and marks the pages as clean. The next process can read them,
// and its flush succeeds without writing them. So a flush proves nothing about bytes that an earlier process wrote.

// verifyBytes is the size of the pieces in which a range is verified or copied.
const verifyBytes = 256 << 10

var (
	ErrNotStored    = errors.New("data in the page cache is not on the disk")
	ErrRangeDiffers = errors.New("the data has changed since it was read at startup")
)

// InheritedRange is a range of a file that an earlier process wrote, and whose flush is not recorded.
type InheritedRange struct {
	From, To int64
	Checksum uint32 // of the bytes that recovery read; the cache can lose them at any time
}

// match passes the range to read in pieces, and compares the result with the checksum.
func (r InheritedRange) match(read func(b []byte, pos int64) error) error {
	buf, sum := make([]byte, min(r.To-r.From, verifyBytes)), uint32(0)
	for pos := r.From; pos < r.To; pos += verifyBytes {
		b := buf[:min(r.To-pos, verifyBytes)]
		if err := read(b, pos); err != nil {
			return err
		}
		sum = crc32.Update(sum, format.Castagnoli, b)
	}
	if sum != r.Checksum {
		return ErrRangeDiffers
	}
	return nil
}

// Verify returns ErrNotStored unless the range of a flushed file is on the disk. Without direct I/O it cannot tell, and
// rewrites the range instead. Some file systems serve direct reads from a cache, so use Replace for a file whose flush is
// known to have failed.
func (r InheritedRange) Verify(f vfs.File) error {
	err := r.match(f.ReadDirect)
	if errors.Is(err, errors.ErrUnsupported) {
		return r.rewriteIfSpaceAllows(f)
	}
	if err != nil {
		return fmt.Errorf("%w (byte offsets %d to %d): %w", ErrNotStored, r.From, r.To, err)
	}
	return nil
}

// rewriteIfSpaceAllows is like Rewrite, but relies on the flush alone if the disk is full. A copy-on-write file system
// needs new blocks to overwrite a range, and only a running node can free any.
func (r InheritedRange) rewriteIfSpaceAllows(f vfs.File) error {
	if err := r.Rewrite(f); !vfs.Full(err) {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return r.match(func(b []byte, pos int64) error { return vfs.ReadFull(f, b, pos) })
}

// Rewrite overwrites the range with its cached bytes, and flushes them. A torn write cannot harm those that were stored.
func (r InheritedRange) Rewrite(f vfs.File) error {
	err := r.match(func(b []byte, pos int64) error {
		err := vfs.ReadFull(f, b, pos)
		if err == nil {
			_, err = f.WriteAt(b, pos)
		}
		return err
	})
	if err != nil {
		return err
	}
	return f.Sync()
}

// Replace replaces a file with a verified copy. The caller flushes the directory, and opens the file again.
func (r InheritedRange) Replace(fs vfs.FS, name string, old vfs.File) error {
	size, err := old.Size()
	if err != nil {
		return err
	}
	f, err := fs.Create(name + format.TempSuffix)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(io.NewOffsetWriter(f, 0), io.NewSectionReader(old, 0, size), make([]byte, verifyBytes))
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = r.Verify(f)
	}
	err = errors.Join(err, f.Close())
	if err != nil {
		fs.Remove(name + format.TempSuffix) // otherwise the next start removes it
		return err
	}
	return fs.Rename(name+format.TempSuffix, name)
}
