package vfs

import (
	"os"
	"strings"
	"syscall"
)

// bootID is new with each start of the machine.
func bootID() (string, error) {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(b)), err
}

// flushData writes an open file's content and size to the disk, not its times.
func flushData(fd uintptr) error { return syscall.Fdatasync(int(fd)) }
