package cloud

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"trine/internal/launch"
)

const emulatorVariable = "TRINE_CLOUD_EMULATOR" // contains the emulatorSpec of a child

// emulatorSpec tells a child what to emulate.
type emulatorSpec struct {
	Config
	StateFile   string
	BackingFile string // where a volume's emulator mounts its file; empty for the network
}

// sharedState is mapped into both the parent and an emulator.
type sharedState struct {
	ready, limited                                  atomic.Bool
	lateness                                        atomic.Int64 // the maximum, in nanoseconds
	bytesWritten, bytesRead, writes, reads, flushes atomic.Int64
	bytesPerSecond, writeLatency                    atomic.Int64 // override the volume's limits, unless they are 0
}

func (s *sharedState) recordLateness(d time.Duration) {
	if int64(d) > s.lateness.Load() {
		s.lateness.Store(int64(d))
	}
}

func mapState(path string) (*sharedState, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size := unsafe.Sizeof(sharedState{})
	if err := f.Truncate(int64(size)); err != nil {
		return nil, err
	}
	address, err := unix.MmapPtr(int(f.Fd()), 0, nil, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	return (*sharedState)(address), os.NewSyscallError("mmap", err)
}

// emulator is the parent's view of a child. Its state stays mapped, so it can be read after the child has exited.
type emulator struct {
	*sharedState
	process *launch.Process
}

// startEmulator starts a child and waits until it is ready.
//
// The child gets a copy of the current mounts, so all emulators must start before any volume is mounted. Otherwise, an
// exiting emulator could unmount its own volume, and would wait forever for its own replies.
func startEmulator(ctx context.Context, name, log string, spec emulatorSpec) (*emulator, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	defer unix.Close(fd)
	spec.StateFile = fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)
	state, err := mapState(spec.StateFile)
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(spec)
	if err != nil {
		return nil, err
	}
	e := &emulator{state, &launch.Process{Name: name, Program: "unshare", Args: []string{"--mount", program}, Log: log,
		Env: []string{emulatorVariable + "=" + string(encoded), "GOMAXPROCS=2"}, BeforeStart: raisePriority}}
	if err := e.process.Start(); err != nil {
		return nil, err
	}
	for !e.ready.Load() {
		if err := e.check(); err != nil {
			return nil, err
		}
		if err := ctx.Err(); err != nil {
			e.stop()
			return nil, err
		}
		time.Sleep(2 * time.Millisecond)
	}
	return e, nil
}

// raisePriority grants the calling thread, and thus all threads of its child, precise timers and precedence over the
// brokers. Real hardware does not wait for a core either.
func raisePriority() error {
	if unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_RR, Priority: 1}, 0) == nil {
		return nil
	}
	// Many containers do not allow real-time scheduling.
	if err := errors.Join(unix.Setpriority(unix.PRIO_PROCESS, 0, -10), unix.Prctl(unix.PR_SET_TIMERSLACK, 1000, 0, 0, 0)); err != nil {
		return fmt.Errorf("raise the priority: %w", err)
	}
	return nil
}

func (e *emulator) check() error {
	if e.process.PID() == 0 {
		return fmt.Errorf("%s exited: %s", e.process.Name, e.process.Output())
	}
	return nil
}

func (e *emulator) stop() { launch.Cluster{e.process}.Kill() }

// RunEmulator does not return if a Rig has started this process as an emulator. In any other process, it does nothing.
// A program that uses a Rig must call it at the start of main.
func RunEmulator() {
	encoded := os.Getenv(emulatorVariable)
	if encoded == "" {
		return
	}
	if err := emulate(encoded); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func emulate(encoded string) error {
	var spec emulatorSpec
	if err := json.Unmarshal([]byte(encoded), &spec); err != nil {
		return fmt.Errorf("invalid %s: %w", emulatorVariable, err)
	}
	state, err := mapState(spec.StateFile)
	if err != nil {
		return err
	}
	if spec.BackingFile == "" {
		return delayPackets(spec.RoundTrip/2, state)
	}
	return serveDevice(spec, state)
}

// waitReadable reports whether fd has become readable within the timeout. Go's timers are only precise to a millisecond.
// Like the other system calls of the event loops, it bypasses the scheduler, whose handoffs would cost more than the call.
func waitReadable(fd int, timeout time.Duration) bool {
	request, limit := unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}, unix.NsecToTimespec(timeout.Nanoseconds())
	n, _, errno := unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&request)), 1, uintptr(unsafe.Pointer(&limit)), 0, 0, 0)
	return errno == 0 && n > 0
}

// transfer makes the system call read or write on a nonblocking descriptor.
func transfer(call uintptr, fd int, buffer []byte) (int, syscall.Errno) {
	n, _, errno := unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(&buffer[0])), uintptr(len(buffer)))
	return int(n), errno
}
