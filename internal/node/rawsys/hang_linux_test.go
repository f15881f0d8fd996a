//go:build full

package rawsys

import (
	"io"
	"os"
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
	t.Run("mapped write", testHungMappedWrite)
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

// hungPage returns a page on which system calls block, as on a mapped file on a hung disk, until the returned descriptor
// is closed. The descriptor becomes readable when a call is blocked.
func hungPage(t *testing.T) (page []byte, hang int) {
	const ioctlAPI, ioctlRegister, apiVersion, modeMissing = 0xc018aa3f, 0xc020aa00, 0xaa, 1 // see userfaultfd(2)
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(page) })
	fd, _, errno := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK, 0, 0)
	ioctl := func(request uintptr, argument [4]uint64) {
		if errno == 0 {
			_, _, errno = unix.Syscall(unix.SYS_IOCTL, fd, request, uintptr(unsafe.Pointer(&argument)))
		}
	}
	ioctl(ioctlAPI, [4]uint64{apiVersion})
	ioctl(ioctlRegister, [4]uint64{uint64(uintptr(unsafe.Pointer(&page[0]))), uint64(len(page)), modeMissing})
	if errno != 0 {
		t.Fatalf("this test needs root and userfaultfd: %v", errno)
	}
	return page, int(fd)
}

// testHungMappedWrite also reads from the socket, which the kernel keeps locked during the write.
func testHungMappedWrite(t *testing.T) {
	for _, read := range []func(*Conn){func(c *Conn) { _, _ = c.Read(make([]byte, 1)) }, (*Conn).WaitForInput} {
		server, client := pair(t)
		page, hang := hungPage(t)
		sent, received := make(chan int), make(chan struct{})
		go func() { sent <- server.WriteMapped([][]byte{page}, len(page), true) }()
		for n := 0; n < 1; {
			n, _ = unix.Poll([]unix.PollFd{{Fd: int32(hang), Events: unix.POLLIN}}, -1)
		}
		if _, err := io.WriteString(client, "request"); err != nil {
			t.Error(err)
		}
		go func() { received <- struct{}{}; read(server); close(received) }()
		<-received
		for range 10 {
			runtime.GC()
		}
		unix.Close(hang)
		if n := <-sent; n != len(page) {
			t.Errorf("sent %d of %d bytes after the disk responded", n, len(page))
		}
		<-received
	}
}
