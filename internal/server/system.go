package server

import (
	"golang.org/x/sys/unix"

	"trine/internal/journal/vfs"
	"trine/internal/service/monitor"
)

// diskReserve is how much must stay free for a node to take messages.
const diskReserve = monitor.MinFreeBytes

// diskSpace asks for the size of the data disk.
var diskSpace fileQuery[vfs.Space]

// diskRoom returns the total and free bytes of the disk that has dir, or 0 if they are unknown. While
// the disk hangs, it returns the last known values.
func diskRoom(dir string) (total, free int64) {
	s := diskSpace.get(func() vfs.Space {
		space, _ := vfs.DiskSpace(dir) // zero after an error
		return space
	})
	return s.Total, s.Free
}

// openFilesMax gives how many files this process may have open.
func openFilesMax() int {
	var l unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &l) != nil {
		return 0
	}
	return int(min(l.Cur, 1<<30))
}
