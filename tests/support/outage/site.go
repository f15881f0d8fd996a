package outage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"trine/internal/launch"
	"trine/internal/launch/netns"
)

// Machines is the number of machines in a site. They are numbered from 1.
const Machines = 3

const startTimeout = 4 * time.Minute

// Config describes where a site gets its programs and keeps its files.
type Config struct {
	Repository string // root of the source tree
	Trine      string // path of the binary
	Dir        string // for data and logs; its path must be short, because it contains Unix sockets
}

// broker is what differs between Trine and the other brokers.
type broker interface {
	// leader returns the machine that leads the metadata.
	leader(ctx context.Context) (int, error)
	// writeHAProxyConfig creates /etc/haproxy/haproxy.cfg on a machine.
	writeHAProxyConfig(m *machine) error
	// createRocketTopic creates a topic with the default number of queues.
	createRocketTopic(ctx context.Context, name string, fifo bool) error
}

// Site is a cluster on three machines. Its clients run in the caller's network namespace.
type Site struct {
	Broker string // name and version, or "Trine"

	config   Config
	network  *netns.Network
	machines []*machine
	broker   broker
	sidecar  *launch.Process // see StartWithSidecar; nil in other sites
}

// newSite creates the machines with the guide's files, and calls start. It closes the site if that fails.
func newSite(config Config, start func(*Site) error) (_ *Site, err error) {
	s := &Site{config: config}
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
		if m.guide, err = s.readGuide(m); err != nil {
			return nil, err
		}
		if err := m.writeFiles(); err != nil {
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

// prefix returns the first three octets of the site's addresses, with a trailing dot.
func (s *Site) prefix() string { return strings.TrimSuffix(s.network.Subnet(), "0/24") }

// floating returns the address that keepalived moves.
func (s *Site) floating() string { return s.prefix() + "100" }

// Leader returns the machine that leads the metadata. With Apache RocketMQ, that is the DLedger leader.
func (s *Site) Leader(ctx context.Context) (leader int, err error) {
	err = await(ctx, startTimeout, func() (err error) {
		leader, err = s.broker.leader(ctx)
		return err
	})
	return leader, err
}

// StartBalancer starts HAProxy, conntrackd and keepalived on all machines, and gives one of them the floating address.
func (s *Site) StartBalancer(ctx context.Context, owner int) error {
	for _, m := range s.machines {
		if err := errors.Join(s.broker.writeHAProxyConfig(m), m.prepareBalancer()); err != nil {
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
	var owners []int
	err := await(ctx, time.Minute, func() error {
		owners = nil
		for _, m := range s.machines {
			out, err := m.shell("ip -oneline address show to " + s.floating())
			if err != nil {
				return err
			}
			if out != "" && m.keepalived.PID() != 0 {
				owners = append(owners, m.id)
			}
		}
		if len(owners) != 1 {
			return fmt.Errorf("the machines %v have the floating address, expected exactly one", owners)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	return owners[0], nil
}

// PowerOff drops all packets of a machine and kills its processes. It returns the time of the fault.
func (s *Site) PowerOff(id int) (time.Time, error) {
	err := s.network.Disconnect(id)
	fault := time.Now()
	s.machines[id-1].kill()
	return fault, err
}

// Disconnect drops all packets of a machine until reconnect is called. Its processes keep running.
func (s *Site) Disconnect(id int) (reconnect func() error, err error) {
	return func() error { return s.network.Reconnect(id) }, s.network.Disconnect(id)
}

// StopNode stops only the broker of a machine, gracefully.
func (s *Site) StopNode(id int) error {
	return launch.Cluster{s.machines[id-1].broker}.Stop(syscall.SIGTERM, time.Minute)
}

// Shutdown stops keepalived gracefully, and then turns the machine off. Call [Site.StopNode] first.
func (s *Site) Shutdown(id int) error {
	m := s.machines[id-1]
	err := launch.Cluster{m.keepalived}.Stop(syscall.SIGTERM, time.Minute)
	m.kill()
	return errors.Join(err, s.network.Disconnect(id))
}

// BalancerLog returns the lines with the given text that HAProxy and keepalived have logged since they last started.
func (s *Site) BalancerLog(text string) (lines []string) {
	for _, m := range s.machines {
		for _, p := range []*launch.Process{m.haproxy, m.keepalived} {
			for line := range strings.Lines(p.Output()) {
				if strings.Contains(line, text) {
					lines = append(lines, p.Name+": "+line)
				}
			}
		}
	}
	return lines
}
