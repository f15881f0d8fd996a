package machine

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"

	"trine/internal/launch"
)

const (
	imageSize  = 128 << 30 // only the written blocks take space
	bootIDPath = "/proc/sys/kernel/random/boot_id"

	// ext4 and XFS use the same request and flag to shut down without flushing data or their journal.
	shutdownRequest = 0x8004587d
	withoutLogFlush = 2
)

// fileSystems has the options that keep each supported file system from initializing its whole image.
var fileSystems = map[string]struct {
	mkfs  []string
	mount string
}{
	"ext4": {[]string{"-E", "lazy_itable_init=1,lazy_journal_init=1"}, "loop,noinit_itable"},
	"xfs":  {nil, "loop"},
}

// Machine is a mount namespace with one volume. Its methods must not be called concurrently.
type Machine struct {
	dir        string // the mount point
	fileSystem string
	namespace  *os.File
	mounted    bool
}

// New creates a machine with an empty volume at dir. The file system is "ext4" or "xfs". Its image is dir + ".img",
// which remains after Close.
func New(dir, fileSystem string) (*Machine, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	m := &Machine{dir: dir, fileSystem: fileSystem}
	for _, step := range []func() error{m.format, m.Reboot, m.createNamespace, m.Mount} {
		if err := step(); err != nil {
			m.Close()
			os.Remove(m.image())
			return nil, fmt.Errorf("create a volume with %s: %w", fileSystem, err)
		}
	}
	return m, nil
}

func (m *Machine) image() string      { return m.dir + ".img" }
func (m *Machine) bootIDFile() string { return m.dir + ".boot" }

func (m *Machine) format() error {
	options, supported := fileSystems[m.fileSystem]
	if !supported {
		return errors.ErrUnsupported
	}
	if err := errors.Join(os.MkdirAll(m.dir, 0o750), os.WriteFile(m.image(), nil, 0o600), os.Truncate(m.image(), imageSize)); err != nil {
		return err
	}
	return run("mkfs."+m.fileSystem, append(options.mkfs, "-q", m.image())...)
}

func (m *Machine) createNamespace() error {
	return onDisposableThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return fmt.Errorf("create a mount namespace: %w", err)
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
			return fmt.Errorf("make the mount namespace private: %w", err)
		}
		if err := unix.Mount(m.bootIDFile(), bootIDPath, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("replace the boot ID: %w", err)
		}
		m.namespace, err = os.Open("/proc/thread-self/ns/mnt")
		return err
	})
}

// Attach makes p run on the machine from its next start on.
func (m *Machine) Attach(p *launch.Process) {
	previous := p.BeforeStart
	p.BeforeStart = func() error {
		if previous != nil {
			if err := previous(); err != nil {
				return err
			}
		}
		return m.enter()
	}
}

// Detach shuts the volume down. Its unflushed writes are lost, and further I/O fails until Mount is called.
func (m *Machine) Detach() error {
	return m.within(func() error {
		// A child process would inherit the descriptor until it calls exec, and keep the volume busy.
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		root, err := os.Open(m.dir)
		if err != nil {
			return err
		}
		defer root.Close()
		// Without this check, a missing mount would shut down the file system that contains the image.
		var volume, parent unix.Stat_t
		if err := errors.Join(unix.Fstat(int(root.Fd()), &volume), unix.Stat(m.image(), &parent)); err != nil {
			return err
		}
		if !m.mounted || volume.Dev == parent.Dev {
			return fmt.Errorf("detach %s: the volume is not mounted", m.dir)
		}
		if err := unix.IoctlSetPointerInt(int(root.Fd()), shutdownRequest, withoutLogFlush); err != nil {
			return fmt.Errorf("detach %s: %w", m.dir, err)
		}
		return nil
	})
}

// Reboot changes the boot ID of the machine.
func (m *Machine) Reboot() error {
	return os.WriteFile(m.bootIDFile(), []byte(rand.Text()+"\n"), 0o600)
}

// Mount mounts the volume again, with an empty page cache. No process may be using it.
func (m *Machine) Mount() error {
	if err := m.unmount(); err != nil {
		return err
	}
	err := m.within(func() error {
		return run("mount", "-t", m.fileSystem, "-o", fileSystems[m.fileSystem].mount, m.image(), m.dir)
	})
	m.mounted = err == nil
	return err
}

func (m *Machine) unmount() error {
	if !m.mounted {
		return nil
	}
	if err := m.within(func() error { return unix.Unmount(m.dir, 0) }); err != nil {
		return fmt.Errorf("unmount %s: %w", m.dir, err)
	}
	m.mounted = false
	return nil
}

// Close releases the machine. Its processes must have exited.
func (m *Machine) Close() {
	_ = m.unmount() // otherwise, the mount ends with the namespace
	m.namespace.Close()
}

// within calls f in the machine's namespace.
func (m *Machine) within(f func() error) error {
	return onDisposableThread(func() error {
		if err := m.enter(); err != nil {
			return err
		}
		return f()
	})
}

// enter moves the calling thread into the namespace. The thread must stay locked until its goroutine ends.
func (m *Machine) enter() error {
	workDir, err := os.Getwd()
	if err != nil {
		return err
	}
	if err := unix.Unshare(unix.CLONE_FS); err != nil {
		return fmt.Errorf("unshare the working directory: %w", err)
	}
	if err := unix.Setns(int(m.namespace.Fd()), unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("enter a mount namespace: %w", err)
	}
	return unix.Chdir(workDir)
}

// onDisposableThread calls f on a thread that no other goroutine uses afterward.
func onDisposableThread(f func() error) error {
	result := make(chan error)
	go func() { // ends with f, and takes the locked thread with it
		runtime.LockOSThread()
		result <- f()
	}()
	return <-result
}

func run(tool string, args ...string) error {
	if path, err := exec.LookPath("/usr/sbin/" + tool); err == nil {
		tool = path
	}
	if out, err := exec.Command(tool, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", tool, err, bytes.TrimSpace(out))
	}
	return nil
}
