package outage

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"trine/internal/launch"
)

// This file lets a test act as the operator of a machine.

// Run runs a command line on a machine, and returns its standard output. The command finds the machine's files in
// /etc, but cannot change them.
func (s *Site) Run(id int, command string) (string, error) {
	m := s.machines[id-1]
	quoted := "'" + strings.ReplaceAll(command, "'", `'\''`) + "'"
	return m.shell(fmt.Sprintf(`unshare --mount sh -c 'mount -t overlay -o lowerdir=%s:/etc overlay /etc && eval "$0"' %s`, m.path("/etc"), quoted))
}

// Path returns where a machine keeps one of its files.
func (s *Site) Path(id int, name string) string { return s.machines[id-1].path(name) }

// Service returns the process of haproxy, keepalived or conntrackd on a machine, after [Site.StartBalancer].
func (s *Site) Service(id int, name string) *launch.Process {
	m := s.machines[id-1]
	return map[string]*launch.Process{"haproxy": m.haproxy, "keepalived": m.keepalived, "conntrackd": m.conntrackd}[name]
}

// StopService stops a process of [Site.Service] as systemctl stop does, if it is running.
func (s *Site) StopService(id int, name string) {
	p := s.Service(id, name)
	if pid := p.PID(); pid != 0 {
		_ = syscall.Kill(-pid, syscall.SIGTERM) // it may have just exited
	}
	for deadline := time.Now().Add(10 * time.Second); p.PID() != 0 && time.Now().Before(deadline); {
		time.Sleep(20 * time.Millisecond)
	}
	launch.Cluster{p}.Kill()
	if name == "conntrackd" {
		_ = os.Remove(s.Path(id, "/run/conntrackd.lock")) // only a failed start leaves it, and Debian's unit removes it too
	}
}
