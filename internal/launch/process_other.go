//go:build !linux

package launch

import "syscall"

func attributes(syscall.Signal) *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// stopPending returns false, because only Linux is asked whether a process has stopped.
func stopPending(int) bool { return false }
