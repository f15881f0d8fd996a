package netns

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	threadNamespace = "/proc/thread-self/ns/net"
	isolatedEnv     = "TRINE_NETNS_ISOLATED" // marks the process that Isolate has started
)

// Available returns an error that lists what this machine lacks for test networks, if anything.
func Available() error {
	var missing []string
	if os.Geteuid() != 0 {
		missing = append(missing, "root privileges")
	}
	for _, tool := range [][2]string{{"ip", "iproute2"}, {"tc", "iproute2"}, {"nft", "nftables"}} {
		if toolPath(tool[0]) == "" {
			missing = append(missing, fmt.Sprintf("%s (install %s)", tool[0], tool[1]))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("test networks require %s", strings.Join(missing, " and "))
	}
	return nil
}

// Isolate moves the program into a private network namespace. It runs the program again with the same arguments,
// forwards SIGINT and SIGTERM to it, and exits with its status. In that second process, it returns nil. Call it
// before the program has any other effect.
func Isolate() error { return isolate(0) }

// IsolateWithMounts is like Isolate, but also makes the mounts private, so that they end with the program.
func IsolateWithMounts() error { return isolate(syscall.CLONE_NEWNS) }

func isolate(unshareFlags uintptr) error {
	if os.Getenv(isolatedEnv) != "" {
		os.Unsetenv(isolatedEnv)
		if err := CheckPrivate(); err != nil {
			return err
		}
		return run(nil, nil, "ip", "link set lo up")
	}
	if err := Available(); err != nil {
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	runtime.LockOSThread() // the parent death signal is tied to the thread
	defer runtime.UnlockOSThread()
	cmd := exec.Command(program, os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.Env = os.Stdin, os.Stdout, os.Stderr, append(os.Environ(), isolatedEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Unshareflags: unshareFlags, Pdeathsig: syscall.SIGKILL}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("failed to create a network namespace: %w", err)
	}
	go func() { // ends with the process
		for s := range signals {
			_ = cmd.Process.Signal(s) // it may have just exited
		}
	}()
	if err := cmd.Wait(); err != nil {
		os.Exit(max(1, cmd.ProcessState.ExitCode()))
	}
	os.Exit(0)
	return nil
}

// CheckPrivate returns an error if the caller's namespace is that of process 1, or has an active interface that does
// not belong to a test network.
func CheckPrivate() error {
	const remedy = "test networks require a private network namespace (see netns.Isolate and nodes.Main)"
	own, err := os.Readlink(threadNamespace)
	if err != nil {
		return err
	}
	if initial, _ := os.Readlink("/proc/1/ns/net"); initial == own { // unreadable in a user namespace
		return errors.New(remedy + ", but this is the machine's")
	}
	interfaces, err := net.Interfaces()
	for _, i := range interfaces {
		if i.Flags&net.FlagUp != 0 && i.Flags&net.FlagLoopback == 0 && !strings.HasPrefix(i.Name, uplinkPrefix) {
			return fmt.Errorf("%s, but this one has the interface %s", remedy, i.Name)
		}
	}
	return err
}

func newNamespace() (namespace *os.File, err error) {
	err = onThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("create a network namespace: %w", err)
		}
		namespace, err = os.Open(threadNamespace)
		return err
	})
	return namespace, err
}

// join moves the calling thread, which must be locked, into a namespace. It does nothing if the namespace is nil.
func join(namespace *os.File) error {
	if namespace == nil {
		return nil
	}
	if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter a network namespace: %w", err)
	}
	return nil
}

// within calls f in a namespace, or in the caller's if it is nil.
func within(namespace *os.File, f func() error) error {
	return onThread(func() error {
		if err := join(namespace); err != nil {
			return err
		}
		return f()
	})
}

// onThread calls f on one thread, and then restores the thread's namespace. If that fails, the thread stays locked, so
// that no other goroutine runs in the wrong namespace.
func onThread(f func() error) (err error) {
	runtime.LockOSThread()
	home, err := os.Open(threadNamespace)
	if err != nil {
		runtime.UnlockOSThread()
		return err
	}
	defer home.Close()
	defer func() {
		if failed := join(home); failed != nil {
			err = errors.Join(err, failed)
			return
		}
		runtime.UnlockOSThread()
	}()
	return f()
}

// openTap creates a tap device that passes TCP segments in batches of up to 64 KiB, whatever the MTU is.
func openTap(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err == nil {
		err = unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("create a tap device: %w", err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// sleepUntil is more precise than time.Sleep, which can take a millisecond too long in an idle process.
func sleepUntil(due time.Time) {
	for left := time.Until(due); left > 0; left = time.Until(due) {
		duration := unix.NsecToTimespec(left.Nanoseconds())
		_ = unix.Nanosleep(&duration, nil) // the loop continues after a signal
	}
}
