package journal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path"

	"trine/internal/journal/vfs"
)

// After a failed writeback, Linux reports the error once and marks the pages as clean. The next process can read them,
// and its flush succeeds without writing them. So a flush proves nothing about bytes that an earlier process wrote.

// verifyBytes is the size of the pieces in which a range is verified or copied.
const verifyBytes = 256 << 10

var (
	errNotStored    = errors.New("data in the page cache is not on the disk")
	errRangeDiffers = errors.New("the data has changed since it was read at startup")
)

// inheritedRange is a range of a file that an earlier process wrote, and whose flush is not recorded.
type inheritedRange struct {
	from, to int64
	checksum uint32 // of the bytes that recovery read; the cache can lose them at any time
}

// match passes the range to read in pieces, and compares the result with the checksum.
func (r inheritedRange) match(read func(b []byte, pos int64) error) error {
	buf, sum := make([]byte, min(r.to-r.from, verifyBytes)), uint32(0)
	for pos := r.from; pos < r.to; pos += verifyBytes {
		b := buf[:min(r.to-pos, verifyBytes)]
		if err := read(b, pos); err != nil {
			return err
		}
		sum = crc32.Update(sum, Castagnoli, b)
	}
	if sum != r.checksum {
		return errRangeDiffers
	}
	return nil
}

// verify returns errNotStored unless the range of a flushed file is on the disk. Without direct I/O it cannot tell,
// and rewrites the range instead.
func (r inheritedRange) verify(f vfs.File) error {
	err := r.match(f.ReadDirect)
	if errors.Is(err, errors.ErrUnsupported) {
		return r.rewrite(f)
	}
	if err != nil {
		return fmt.Errorf("%w (byte offsets %d to %d): %w", errNotStored, r.from, r.to, err)
	}
	return nil
}

// rewrite overwrites the range with its cached bytes, and flushes them. A torn write cannot harm those that were stored.
func (r inheritedRange) rewrite(f vfs.File) error {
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

// replace replaces a file with a verified copy. The caller flushes the directory, and opens the file again.
func (r inheritedRange) replace(fs vfs.FS, name string, old vfs.File) error {
	size, err := old.Size()
	if err != nil {
		return err
	}
	f, err := fs.Create(name + unfinished)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(io.NewOffsetWriter(f, 0), io.NewSectionReader(old, 0, size), make([]byte, verifyBytes))
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = r.verify(f)
	}
	err = errors.Join(err, f.Close())
	if err != nil {
		fs.Remove(name + unfinished) // otherwise the next start removes it
		return err
	}
	return fs.Rename(name+unfinished, name)
}

// verifyInherited completes the first flush of a segment that recovery has left unverified. A difference counts as a
// failed flush, so the next start repairs the segment.
func (j *Journal) verifyInherited(h *handle, f vfs.File) error {
	j.mu.Lock()
	r, pending := j.unverified[h.key]
	j.mu.Unlock()
	if !pending {
		return nil
	}
	if err := r.verify(f); err != nil {
		return j.fail(&vfs.FlushError{Name: h.name, Err: err})
	}
	j.mu.Lock()
	delete(j.unverified, h.key)
	j.mu.Unlock()
	return nil
}

// flushFailedName is an empty file that makes the next start verify all segments.
const flushFailedName = "flush-failed"

// markFailedFlush creates that file if the disk allows it. It needs no flush, because it matters only as long as the
// page cache lasts.
func (j *Journal) markFailedFlush() {
	f, err := j.fs.(guardFS).FS.Create(path.Join(j.dir, flushFailedName))
	if err == nil {
		f.Close()
	}
}
