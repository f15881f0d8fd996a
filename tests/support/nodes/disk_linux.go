package nodes

import (
	"errors"
	"fmt"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// What linux/seccomp.h calls seccomp_notif and seccomp_notif_resp, and the requests for them.
type (
	question struct {
		id         uint64
		pid, flags uint32
		nr         int32
		arch       uint32
		at         uint64
		args       [6]uint64
	}
	reply struct {
		id    uint64
		value int64
		err   int32
		flags uint32
	}
)

const (
	receiveQuestion = 0xC0502100
	sendReply       = 0xC0182101
)

// watch has the programs that the calling goroutine starts ask d before they flush: the kernel
// puts the question to us, for which nobody needs a permission. The goroutine keeps its thread.
func (d *Disk) watch() error {
	runtime.LockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("watch a disk: %w", err)
	}
	rules := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the call's number
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FDATASYNC, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(rules)), Filter: &rules[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("watch a disk: %w: %w", errors.ErrUnsupported, errno)
	}
	go d.answer(int(fd)) // ends with the last program that asks
	return nil
}

func (d *Disk) answer(fd int) {
	defer unix.Close(fd)
	for {
		ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, -1); err != nil && !errors.Is(err, unix.EINTR) || ready[0].Revents&unix.POLLHUP != 0 {
			return
		}
		q := question{}
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), receiveQuestion, uintptr(unsafe.Pointer(&q))); errno != 0 {
			continue // who asked is gone
		}
		d.mu.Lock()
		hangs := d.hangs
		if hangs != nil {
			d.held++
		}
		d.mu.Unlock()
		flush := func() {
			r := reply{id: q.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(fd), sendReply, uintptr(unsafe.Pointer(&r)))
		}
		if hangs == nil {
			flush()
			continue
		}
		go func() { <-hangs; flush() }() // ends when the disk works again
	}
}
