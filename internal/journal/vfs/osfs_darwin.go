package vfs

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// bootID is new with each start of the machine.
func bootID() (string, error) { return unix.Sysctl("kern.bootsessionuuid") }

// flushData writes an open file's content to the disk. On macOS fsync leaves it in the disk's own
// memory, which a power cut empties; only F_FULLFSYNC waits for more, where the file system has it.
func flushData(fd uintptr) error {
	_, err := unix.FcntlInt(fd, unix.F_FULLFSYNC, 0)
	if errors.Is(err, unix.ENOTSUP) {
		return unix.Fsync(int(fd))
	}
	return err
}

// WriteBack implements File. It does nothing, because macOS has no call that writes a range.
func (osFile) WriteBack(int64, int64) error { return nil }

// Erase implements File. It frees no blocks.
func (f osFile) Erase(pos, n int64) error { return WriteZeros(f, pos, n) }

// Prefetch implements File. It does nothing.
func (osFile) Prefetch(int64, int64) {}

// blockSize returns the unit of the block counts in st.
func blockSize(st *syscall.Statfs_t) int64 { return int64(st.Bsize) }

// Map implements File.
func (osFile) Map(int64, int64) (Mapping, error) { return nil, errors.ErrUnsupported }

// ReadDirect implements File. F_NOCACHE is no substitute for direct I/O, because it still uses cached pages.
func (osFile) ReadDirect([]byte, int64) error { return errors.ErrUnsupported }

// Spill leaves data in memory, because macOS has swap space.
func Spill(string, [][]byte) error { return nil }
