package outage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"trine/internal/launch"
)

// The steps of the manual for HAProxy on the applications' machines.
const (
	sidecarPage    = "docs/operate/LOAD-BALANCER.md"
	sidecarAddress = "127.0.0.1"
	sidecarSetting = `load-balancer = "` + sidecarAddress + `"` + "\n"
	sidecarCommand = "trine config haproxy --container --bind " + sidecarAddress
)

// StartWithSidecar starts a cluster without a floating address, and one HAProxy in the caller's network namespace.
// [Balanced] clients connect to that.
func StartWithSidecar(config Config) (*Site, error) {
	page, err := os.ReadFile(filepath.Join(config.Repository, sidecarPage))
	if err != nil {
		return nil, err
	}
	if !strings.Contains(string(page), sidecarSetting) || !strings.Contains(string(page), sidecarCommand) {
		return nil, fmt.Errorf("%s lacks %q or %q", sidecarPage, sidecarSetting, sidecarCommand)
	}
	s, err := startTrine(config, "--load-balancer="+sidecarAddress, "--proxy-protocol-from=none")
	if err != nil {
		return nil, err
	}
	s.balancerHost = sidecarAddress
	first, file := s.machines[0], filepath.Join(config.Dir, "haproxy.cfg")
	s.sidecar = &launch.Process{Name: "haproxy beside the clients", Program: installed("haproxy/usr/sbin/haproxy"),
		Args: []string{"-db", "-f", file}, Env: first.env, Log: filepath.Join(config.Dir, "haproxy.log")}
	_, err = first.shell(sidecarCommand + " --output " + file)
	for _, m := range s.machines {
		err = errors.Join(err, m.removeFloatingAddress())
	}
	if err = errors.Join(err, s.sidecar.Start()); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// removeFloatingAddress makes a machine's files agree with the flags of its node, because trine doctor reads the files.
func (m *machine) removeFloatingAddress() error {
	_, err := m.shell(fmt.Sprintf(`sed -i -e '/^proxy-protocol-from/d' -e 's/^load-balancer.*/%s/' %s && rm -f %s %s %s`,
		strings.TrimSpace(sidecarSetting), m.path("/etc/trine/trine.toml"), m.path("/etc/haproxy/haproxy.cfg"),
		m.path("/etc/keepalived/keepalived.conf"), m.path("/etc/conntrackd/conntrackd.conf")))
	return err
}

// PowerOn starts the node of a machine again, and waits until the cluster is healthy. It is for a site with a sidecar,
// whose machines run nothing else.
func (s *Site) PowerOn(id int) error {
	m := s.machines[id-1]
	if err := s.network.Reset(id); err != nil {
		return err
	}
	if _, err := m.shell("ip address add " + s.IP(id) + "/24 dev eth0"); err != nil {
		return err
	}
	if err := m.broker.Start(); err != nil {
		return err
	}
	_, err := m.shell("trine status --wait 2m")
	return err
}
