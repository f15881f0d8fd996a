package launch

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// Process is a child process that can be started again after it has exited. Its methods are safe for concurrent use.
// Change its fields only while it is not running.
type Process struct {
	Name    string // identifies it in errors, for example "node 2"
	Program string
	Args    []string
	Env     []string // added to the parent's environment
	Log     string   // file to which standard output and standard error are appended
	HTTP    string   // host:port of its readiness endpoint

	OrphanSignal syscall.Signal // sent to it when the parent dies; the default is SIGKILL
	BeforeStart  func() error   // optional; runs on the OS thread that starts the child
	// OnCrash is optional. It is called when the process exits without a SIGINT, SIGTERM or SIGKILL from Signal.
	// It must not block or call methods of the Process.
	OnCrash func(*os.ProcessState)

	mu   sync.Mutex
	last run
}

// run is the state of one execution of a Process.
type run struct {
	process          *os.Process // nil unless it is running
	exited           chan struct{}
	err              error // result of exec.Cmd.Wait
	logOffset        int64 // where its output begins in the log
	paused, stopping bool
}

// Attach puts cmd in its own process group and has it receive orphanSignal when this process dies. Linux ties that
// signal to the thread that started the child, so Attach locks the calling goroutine to its thread. That goroutine
// must start cmd and must not return before cmd exits.
func Attach(cmd *exec.Cmd, orphanSignal syscall.Signal) {
	runtime.LockOSThread()
	cmd.SysProcAttr = attributes(orphanSignal)
}

// Start starts the process and does not wait for it to become ready.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.process != nil {
		return fmt.Errorf("%s is already running (pid %d)", p.Name, p.last.process.Pid)
	}
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return fmt.Errorf("failed to start %s: %w", p.Name, err)
	}
	defer log.Close()
	info, err := log.Stat()
	if err != nil {
		return fmt.Errorf("failed to start %s: %w", p.Name, err)
	}
	cmd := exec.Command(p.Program, p.Args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, append(os.Environ(), p.Env...)
	started := make(chan error)
	go p.supervise(cmd, started) // ends with the child
	if err := <-started; err != nil {
		return fmt.Errorf("failed to start %s: %w", p.Name, err)
	}
	p.last = run{process: cmd.Process, exited: make(chan struct{}), logOffset: info.Size()}
	return nil
}

// supervise starts cmd, sends the result to started, and records the exit.
func (p *Process) supervise(cmd *exec.Cmd, started chan<- error) {
	Attach(cmd, cmp.Or(p.OrphanSignal, syscall.SIGKILL))
	var err error
	if p.BeforeStart != nil {
		err = p.BeforeStart()
	}
	if err == nil {
		err = cmd.Start()
	}
	if started <- err; err != nil {
		return
	}
	err = cmd.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.last.stopping && p.OnCrash != nil {
		p.OnCrash(cmd.ProcessState)
	}
	p.last.process, p.last.err, p.last.paused = nil, err, false
	close(p.last.exited)
}

func (p *Process) state() run {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

// PID returns the process ID, or 0 if the process is not running.
func (p *Process) PID() int {
	if r := p.state(); r.process != nil {
		return r.process.Pid
	}
	return 0
}

// Paused reports whether Signal has sent SIGSTOP and no SIGCONT since.
func (p *Process) Paused() bool { return p.state().paused }

// Signal sends a signal to the process if it is running.
func (p *Process) Signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.process == nil {
		return
	}
	switch s {
	case syscall.SIGSTOP, syscall.SIGCONT:
		p.last.paused = s == syscall.SIGSTOP
	case syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL:
		p.last.stopping = true
	}
	_ = p.last.process.Signal(s) // it may have just exited
}

// Pause sends SIGSTOP, and waits until the process has stopped. Its threads continue to run until one of them has handled
// the signal, which can take as long as a disk flush. If ctx ends first, Pause returns ctx.Err().
func (p *Process) Pause(ctx context.Context) error {
	p.Signal(syscall.SIGSTOP)
	for pid := p.PID(); pid != 0 && stopPending(pid); {
		if err := ctx.Err(); err != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// Wait waits for the process to exit and returns the result of exec.Cmd.Wait. If ctx ends first, it returns ctx.Err().
func (p *Process) Wait(ctx context.Context) error {
	if r := p.state(); r.process != nil {
		select {
		case <-r.exited:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return p.state().err
}

// Output returns what the process has written since it was last started, or the reason why the log is unreadable.
func (p *Process) Output() string {
	b, err := os.ReadFile(p.Log)
	if err != nil {
		return err.Error()
	}
	return string(b[min(p.state().logOffset, int64(len(b))):])
}

// Unreplicated is the entry of Process.Env with which a new cluster keeps one replica by default, unless it has
// --replicas. It is for drills and tests that choose the mode of each queue and topic. Early releases ignore it.
const Unreplicated = "TRINE_INITIAL_REPLICAS=1"

// CrashOnPanic is the entry of Process.Env that makes a node exit on any panic, so that a test cannot overlook one.
const CrashOnPanic = "GOTRACEBACK=crash"
