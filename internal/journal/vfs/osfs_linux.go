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

// startWriteback starts writing a range of a file to the disk, and does not wait for the result. The kernel reports a
// failed write to the next flush.
func startWriteback(fd uintptr, offset, n int64) {
	_ = unix.SyncFileRange(int(fd), offset, n, unix.SYNC_FILE_RANGE_WRITE)
}

// awaitAndStartWriteback is like startWriteback, but first waits for the parts of the range that are being written.
func awaitAndStartWriteback(fd uintptr, offset, n int64) error {
	err := unix.SyncFileRange(int(fd), offset, n, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	// A sandbox may not implement the wait, or reject every call. Any other error is that of a failed write.
	if err == nil || err == unix.EINTR || err == unix.ENOSYS || unix.SyncFileRange(int(fd), 0, 0, 0) != nil {
		return nil
	}
	return err
}

// blockSize returns the unit of the block counts in st. Bsize is only the preferred size of a write, which is 256
// times as large on virtiofs.
func blockSize(st *syscall.Statfs_t) int64 { return int64(cmp.Or(st.Frsize, st.Bsize)) }
