package server

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// diskReserve is how much must stay free for a node to take messages.
const diskReserve = 96 << 20

// diskSpace asks for the size of the data disk.
var diskSpace fileQuery[syscall.Statfs_t]

// diskRoom returns the total and free bytes of the disk that has dir, or 0 if they are unknown. While
// the disk hangs, it returns the last known values.
func diskRoom(dir string) (total, free int64) {
	s := diskSpace.get(func() (s syscall.Statfs_t) {
		if syscall.Statfs(dir, &s) != nil {
			return syscall.Statfs_t{}
		}
		return s
	})
	return int64(s.Blocks) * int64(s.Bsize), int64(s.Bavail) * int64(s.Bsize)
}

// openFilesMax gives how many files this process may have open.
func openFilesMax() int {
	var l unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &l) != nil {
		return 0
	}
	return int(min(l.Cur, 1<<30))
}
