package outage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"trine/internal/launch"
	"trine/internal/launch/netns"
)

// Site is a cluster of any broker on three emulated machines, which lets a benchmark treat all brokers alike.
type Site struct {
	cluster
	Broker string // name and version, or "Trine"

	machines []*machine
	sidecar  *launch.Process // see StartWithSidecar; nil in other sites
	// writeHAProxyConfig creates /etc/haproxy/haproxy.cfg on a machine.
	writeHAProxyConfig func(*machine) error
}

// newSite creates the machines with the files of trine setup, and calls start. It closes the site if that fails.
func newSite(config Config, start func(*Site) error) (_ *Site, err error) {
	s := &Site{cluster: cluster{config: config}}
	if s.network, err = netns.New(netns.Config{Hosts: Machines}); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	bin := filepath.Join(config.Dir, "bin")
	program, err := filepath.Abs(config.Trine)
	if err = errors.Join(err, os.MkdirAll(bin, 0o755), os.Symlink(program, filepath.Join(bin, "trine"))); err != nil {
		return nil, err
	}
	for id := 1; id <= Machines; id++ {
		m := &machine{id: id, dir: filepath.Join(config.Dir, fmt.Sprint(id)), network: s.network, env: environment(bin)}
		s.machines = append(s.machines, m)
		if err := m.writeFiles(s.Floating()); err != nil {
			return nil, err
		}
	}
	return s, start(s)
}

// Close kills all processes on the machines, and removes the network.
func (s *Site) Close() {
	for _, m := range s.machines {
		m.kill()
	}
	if s.sidecar != nil {
		launch.Cluster{s.sidecar}.Kill()
	}
	s.network.Close()
}

// StartBalancer starts HAProxy, conntrackd and keepalived on all machines, and gives one of them the floating address.
func (s *Site) StartBalancer(ctx context.Context, owner int) error {
	for _, m := range s.machines {
		if err := errors.Join(s.writeHAProxyConfig(m), m.prepareBalancer()); err != nil {
			return err
		}
		if err := (launch.Cluster{m.conntrackd, m.haproxy}).Start(); err != nil {
			return err
		}
	}
	for i := range Machines {
		if err := s.machines[(owner-1+i)%Machines].keepalived.Start(); err != nil {
			return err
		}
		if _, err := s.AddressOwner(ctx); err != nil {
			return err
		}
	}
	return nil
}

// AddressOwner waits until exactly one running machine has the floating address, and returns that machine.
func (s *Site) AddressOwner(ctx context.Context) (int, error) {
	var running []int
	for _, m := range s.machines {
		if m.keepalived.PID() != 0 {
			running = append(running, m.id)
		}
	}
	return s.awaitOwner(ctx, running, func(id int, command string) (string, error) { return s.machines[id-1].shell(command) })
}

// PowerOff drops all packets of a machine and kills its processes. It returns the time of the fault.
func (s *Site) PowerOff(id int) (time.Time, error) {
	err := s.network.Disconnect(id)
	fault := time.Now()
	s.machines[id-1].kill()
	return fault, err
}
