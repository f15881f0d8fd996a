package vfs

import (
	"cmp"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// bootID is new with each start of the machine.
func bootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(b)), err
}

// flushData writes an open file's content and size to the disk, not its times.
func flushData(fd uintptr) error { return syscall.Fdatasync(int(fd)) }

// WriteBack implements File.
func (f osFile) WriteBack(pos, n int64) error {
	err := unix.SyncFileRange(int(f.Fd()), pos, n, unix.SYNC_FILE_RANGE_WRITE|unix.SYNC_FILE_RANGE_WAIT_AFTER)
	// A sandbox may not implement the wait, or reject every call. Any other error is that of a failed write.
	if err == nil || err == unix.EINTR || err == unix.ENOSYS || unix.SyncFileRange(int(f.Fd()), 0, 0, 0) != nil {
		return nil
	}
	return &os.PathError{Op: "sync_file_range", Path: f.Name(), Err: err}
}

// Erase implements File.
func (f osFile) Erase(pos, n int64) error {
	for {
		switch err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, pos, n); err {
		case nil:
			return nil
		case unix.EINTR:
		case unix.EOPNOTSUPP, unix.ENOSYS:
			return WriteZeros(f, pos, n)
		default:
			return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
		}
	}
}

// prefetchBytesMax is the default read-ahead of a device. Linux may ignore the rest of a larger request.
const prefetchBytesMax = 128 << 10

// Prefetch implements File.
func (f osFile) Prefetch(pos, n int64) {
	for end := pos + n; pos < end; pos += prefetchBytesMax {
		_ = unix.Fadvise(int(f.Fd()), pos, min(end-pos, prefetchBytesMax), unix.FADV_WILLNEED) // the read reports any error
	}
}

// blockSize returns the unit of the block counts in st. Bsize is only the preferred size of a write, which is 256
// times as large on virtiofs.
func blockSize(st *syscall.Statfs_t) int64 { return int64(cmp.Or(st.Frsize, st.Bsize)) }
