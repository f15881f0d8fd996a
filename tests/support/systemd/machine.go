package systemd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"trine/internal/launch"
	"trine/internal/launch/netns"
	"trine/internal/util/ctxtime"
)

const timeout = 3 * time.Minute

// bootScript gets the cgroup and the command of systemd-nspawn. The outer namespaces hide this machine's /run and cgroups.
const bootScript = `echo $$ >"$1/cgroup.procs" && shift &&
exec unshare --pid --mount --cgroup --ipc --uts --fork --kill-child --mount-proc sh -ec '
	mount -t tmpfs none /run; umount -R /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; "$@"; exit' sh "$@"`

// shellScript gets the cgroup, the process ID of systemd, and a command with its environment.
const shellScript = `mkdir -p "$1" && echo $$ >"$1/cgroup.procs" && pid=$2 && shift 2 && exec nsenter --target "$pid" --all env -i "$@"`

// addressUnit assigns the address. No other unit waits for it, as with a slow DHCP server.
const addressUnit = `[Service]
ExecStart=sh -c 'sleep %d; ip address add %s/24 dev eth0'
`

// Machine is a Debian installation. It is not safe for concurrent use.
type Machine struct {
	Env          []string      // for Run
	AddressDelay time.Duration // how long after a boot the machine gets its address

	host    int
	root    string
	cgroup  string
	network *netns.Network
	process *launch.Process
	initPID string // of systemd; "" while the machine is off
}

// New copies the image in cache to dir, and returns a machine that is off.
func New(cache, dir string, network *netns.Network, host int) (*Machine, error) {
	mount, err := exec.Command("findmnt", "--noheadings", "--first-only", "--types", "cgroup2", "--output", "TARGET").Output()
	if err != nil {
		return nil, fmt.Errorf("find the file system cgroup2: %w", err)
	}
	if out, err := exec.Command("cp", "-a", "--reflink=auto", filepath.Join(cache, "debian"), dir).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("copy the image (run tests/install --long): %w: %s", err, out)
	}
	name := fmt.Sprint("machine", host)
	m := &Machine{host: host, root: dir, network: network,
		cgroup: filepath.Join(strings.TrimSpace(string(mount)), fmt.Sprintf("trine-test-%d-%s", os.Getpid(), network.IP(host)))}
	tools := filepath.Join(cache, "systemd-container")
	libraries, _ := filepath.Glob(tools + "/usr/lib/*-linux-*") // the pattern is valid
	for _, dir := range libraries {
		libraries = append(libraries, dir+"/systemd")
	}
	m.process = network.Attach(host, &launch.Process{Name: name, Program: "sh", Log: dir + ".log",
		Args: []string{"-c", bootScript, "sh", m.cgroup, "env", "LD_LIBRARY_PATH=" + strings.Join(libraries, ":"),
			tools + "/usr/bin/systemd-nspawn", "--boot", "--directory", dir, "--machine", name, "--register=no", "--keep-unit",
			"--resolv-conf=off", "--link-journal=no", "--console=passive", "--capability=CAP_NET_ADMIN",
			"--network-namespace-path=/proc/self/ns/net"}})
	return m, errors.Join(m.WriteFile("/etc/hostname", name+"\n"), m.WriteFile("/etc/machine-id", ""), m.WriteFile("/etc/resolv.conf", ""),
		m.WriteFile("/etc/hosts", "127.0.0.1 localhost "+name+"\n::1 localhost\n"),
		os.RemoveAll(m.Path("/etc/systemd/system/timers.target.wants")),
		os.Symlink("../address.service", m.Path("/etc/systemd/system/multi-user.target.wants/address.service")))
}

// Path returns where the caller finds a file of the machine's disk.
func (m *Machine) Path(name string) string { return filepath.Join(m.root, name) }

// WriteFile creates or replaces a file on the machine's disk.
func (m *Machine) WriteFile(name, text string) error {
	return os.WriteFile(m.Path(name), []byte(text), 0o644)
}

// Running reports whether the machine has booted, and has not been turned off since.
func (m *Machine) Running() bool { return m.initPID != "" }

// Boot starts the machine with a new network stack, and waits until it has its address.
func (m *Machine) Boot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	unit := fmt.Sprintf(addressUnit, int(m.AddressDelay.Seconds()), m.network.IP(m.host))
	err := errors.Join(m.WriteFile("/etc/systemd/system/address.service", unit), m.network.Reset(m.host), os.Mkdir(m.cgroup, 0o755))
	if err != nil {
		return err
	}
	if err := m.process.Start(); err != nil {
		return err
	}
	for m.process.PID() != 0 && ctxtime.Sleep(ctx, 250*time.Millisecond) == nil {
		processes, _ := os.ReadFile(m.cgroup + "/payload/init.scope/cgroup.procs") // systemd has yet to create it
		m.initPID, _, _ = strings.Cut(string(processes), "\n")
		if _, err = m.Run("systemctl is-active dbus && ip -4 address show dev eth0 | grep " + m.network.IP(m.host) + "/"); err == nil {
			return nil
		}
	}
	return fmt.Errorf("machine %d did not boot: %w\n%s", m.host, errors.Join(err, ctx.Err()), m.process.Output())
}

// Run runs a shell command as root on the machine, and returns its standard output.
func (m *Machine) Run(command string) (string, error) {
	if !m.Running() {
		return "", fmt.Errorf("%s: machine %d is off", command, m.host)
	}
	var stdout, stderr strings.Builder
	cmd := exec.Command("sh", slices.Concat([]string{"-c", shellScript, "sh", m.cgroup + "/payload/shell", m.initPID,
		"HOME=/root", "PATH=/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive"}, m.Env, []string{"sh", "-ec", "cd; " + command})...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s on machine %d: %w\n%s%s", command, m.host, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

// AwaitShutdown waits until the machine has stopped after a command such as reboot. It stays off until the next Boot.
func (m *Machine) AwaitShutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_ = m.process.Wait(ctx) // after a reboot, the exit code is 133
	return errors.Join(ctx.Err(), m.PowerOff())
}

// PowerOff drops all packets of the machine, and then kills its processes. It does nothing if the machine is off.
func (m *Machine) PowerOff() error {
	if _, err := os.Stat(m.cgroup); err != nil {
		return nil
	}
	m.initPID = ""
	err := errors.Join(m.network.Disconnect(m.host), os.WriteFile(m.cgroup+"/cgroup.kill", []byte("1"), 0))
	launch.Cluster{m.process}.Kill()
	for deadline := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		if busy := removeCgroup(m.cgroup); busy == nil || time.Now().After(deadline) {
			return errors.Join(err, busy)
		}
	}
}

// removeCgroup fails while the cgroup has processes.
func removeCgroup(cgroup string) error {
	var dirs []string
	err := filepath.WalkDir(cgroup, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, os.Remove(dir))
	}
	return err
}
