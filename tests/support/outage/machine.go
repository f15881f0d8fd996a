package outage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"trine/internal/launch"
	"trine/internal/launch/netns"
	"trine/internal/server/setup"
	"trine/internal/util/atomicfile"
)

// machine is a host of the network with the services of trine setup. A directory stands for its file system.
type machine struct {
	id      int
	dir     string
	network *netns.Network
	env     []string

	broker, haproxy, conntrackd, keepalived *launch.Process
}

// installed returns a path in the directory that tests/install fills.
func installed(path ...string) string {
	return filepath.Join(cmp.Or(os.Getenv("TRINE_TEST_CACHE"), "/tmp/trine-test-cache"), filepath.Join(path...))
}

// environment returns the variables that make trine and the unpacked Debian packages available as commands.
func environment(binDir string) []string {
	path, libraries := []string{binDir}, []string{}
	for _, name := range []string{"haproxy", "keepalived", "conntrackd"} {
		path = append(path, installed(name, "usr/sbin"))
		for _, pattern := range []string{"usr/lib/*-linux-*", "lib/*-linux-*"} {
			found, _ := filepath.Glob(installed(name, pattern)) // the patterns are valid
			libraries = append(libraries, found...)
		}
	}
	return []string{"PATH=" + strings.Join(append(path, os.Getenv("PATH"), "/usr/sbin"), ":"),
		"LD_LIBRARY_PATH=" + strings.Join(libraries, ":"), "TRINE_CONTEXTS_FILE=" + os.DevNull}
}

func (m *machine) path(name string) string { return filepath.Join(m.dir, name) }

// writeFiles creates the files of trine setup below the machine's directory.
func (m *machine) writeFiles(floating string) error {
	values := setup.Machine{Node: m.id, Nodes: map[int]netip.Addr{}, Interface: "eth0", Floating: netip.MustParseAddr(floating), Tickle: "TICKLE",
		RouterID: 100}
	for id := 1; id <= Machines; id++ {
		values.Nodes[id] = netip.MustParseAddr(m.network.IP(id))
	}
	files, err := values.Files()
	local := strings.NewReplacer("/etc/", m.path("/etc")+"/", "/run/", m.path("/run")+"/", "/var/", m.path("/var")+"/",
		values.Tickle, installed("resource-agents/usr/libexec/heartbeat/tickle_tcp"))
	for _, dir := range []string{"/etc/haproxy", "/run/trine", "/var/lib"} {
		err = errors.Join(err, os.MkdirAll(m.path(dir), 0o755))
	}
	for _, f := range files {
		err = errors.Join(err, os.MkdirAll(filepath.Dir(m.path(f.Path)), 0o755),
			atomicfile.Write(m.path(f.Path), []byte(local.Replace(f.Text)), f.Mode))
	}
	return err
}

// service returns a process that runs on the machine, and logs to a file with its name.
func (m *machine) service(name, program string, args ...string) *launch.Process {
	return m.network.Attach(m.id, &launch.Process{Name: fmt.Sprintf("%s on machine %d", name, m.id), Program: program,
		Args: args, Env: m.env, Log: m.path(name + ".log")})
}

// prepareBalancer defines the services around the broker, with the arguments of Debian's units where they matter.
func (m *machine) prepareBalancer() error {
	// HAProxy changes its user, after which it would outlive this process. A PID namespace ends it with the shell.
	m.haproxy = m.service("haproxy", "unshare", "--pid", "--kill-child", "sh", "-c", `"$@"; exit`, "sh",
		installed("haproxy/usr/sbin/haproxy"), "-db", "-f", m.path("/etc/haproxy/haproxy.cfg"))
	m.conntrackd = m.service("conntrackd", installed("conntrackd/usr/sbin/conntrackd"), "-C", m.path("/etc/conntrackd/conntrackd.conf"))
	m.keepalived = m.service("keepalived", installed("keepalived/usr/sbin/keepalived"), "--dont-fork", "--log-console", "--no-syslog",
		"--use-file", m.path("/etc/keepalived/keepalived.conf"), "--pid", m.path("/run/keepalived.pid"), "--vrrp_pid", m.path("/run/vrrp.pid"))
	_, err := m.shell("nft -f " + m.path("/etc/trine/conntrack.nft"))
	return err
}

// shell runs a command line on the machine, and returns its standard output.
func (m *machine) shell(command string) (string, error) {
	var stdout, stderr strings.Builder
	cmd := exec.Command("/bin/sh", "-c", command)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), m.env...), &stdout, &stderr
	if err := m.network.Do(m.id, cmd.Run); err != nil {
		return "", fmt.Errorf("%s on machine %d: %w\n%s%s", command, m.id, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

// services returns the machine's processes in the order in which they start.
func (m *machine) services() (all launch.Cluster) {
	for _, p := range []*launch.Process{m.broker, m.conntrackd, m.haproxy, m.keepalived} {
		if p != nil {
			all = append(all, p)
		}
	}
	return all
}

// kill ends the services and their children at once.
func (m *machine) kill() {
	for _, p := range m.services() {
		if pid := p.PID(); pid != 0 {
			_ = syscall.Kill(-pid, syscall.SIGKILL) // it may have just exited
		}
	}
	m.services().Kill()
}

// await calls check until it succeeds. After the timeout, it returns the last error.
func await(ctx context.Context, timeout time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(250 * time.Millisecond):
		}
	}
}
