package server

import (
	"golang.org/x/sys/unix"
)

// machineMemory gives how many bytes of memory this machine has; 0: nobody knows.
func machineMemory() int64 {
	n, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0
	}
	return int64(n)
}

// leaveCode is left to the system.
func leaveCode() {}

// monotonicUsec is for systemd alone.
func monotonicUsec() int64 { return 0 }
