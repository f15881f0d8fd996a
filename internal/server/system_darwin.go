package server

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// ChildAttributes puts a child into a group of its own, so that Ctrl-C reaches this
// process alone.
func ChildAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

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
