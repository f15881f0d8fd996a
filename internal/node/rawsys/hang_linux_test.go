//go:build full

package rawsys

import (
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// hangSystemCall makes one system call block on the caller's thread, as on a hung disk, until the
// returned descriptor is closed. The descriptor becomes readable when a call is blocked.
func hangSystemCall(number uint32) (int, error) {
	runtime.LockOSThread() // never unlocked: the thread and its filter end with the goroutine
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: number, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// TestHungFileCallDoesNotStopTheCollector fails by hanging: a raw system call would stop the process.
func TestHungFileCallDoesNotStopTheCollector(t *testing.T) {
	for _, call := range []uint32{unix.SYS_PWRITE64, unix.SYS_FDATASYNC} {
		f, _ := newFile(t, func() int64 { return 0 })
		use := func() error {
			if _, err := f.WriteAt([]byte{1}, 0); err != nil {
				return err
			}
			return f.Sync()
		}
		var hang int
		ready, result := make(chan error), make(chan error)
		go func() {
			_ = use() // the disk is fast at first
			var err error
			hang, err = hangSystemCall(call)
			if ready <- err; err == nil {
				result <- use()
			}
		}()
		if err := <-ready; err != nil {
			t.Fatalf("this test needs seccomp notifications (Linux 5.0 or later): %v", err)
		}
		for n := 0; n < 1; {
			n, _ = unix.Poll([]unix.PollFd{{Fd: int32(hang), Events: unix.POLLIN}}, -1)
		}
		runtime.GC()
		unix.Close(hang)
		if <-result == nil {
			t.Errorf("system call %d was not blocked", call)
		}
	}
}
