package outage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"

	"trine/internal/launch"
	"trine/internal/rocketclient"
)

// balancerSettings matches the lines of the guide's trine.toml that refer to the load balancer.
var balancerSettings = regexp.MustCompile(`(?m)^(load-balancer|proxy-protocol-from) = .*\n`)

// StartTrine follows the guide up to a healthy cluster. Unless balanced is set, the nodes advertise their own
// addresses. Otherwise, clients need [Site.StartBalancer].
func StartTrine(config Config, balanced bool) (*Site, error) {
	return startTrine(config, func(settings string) string {
		if balanced {
			return settings
		}
		return balancerSettings.ReplaceAllString(settings, "")
	})
}

// startTrine is like StartTrine, but edits the text of each node's trine.toml.
func startTrine(config Config, edit func(settings string) string) (*Site, error) {
	return newSite(config, func(s *Site) error {
		s.Broker, s.broker = "Trine", trine{s}
		first := s.machines[0]
		if err := first.follow("trine secret new"); err != nil {
			return err
		}
		secret, err := os.ReadFile(first.path("/etc/trine/secret"))
		if err != nil {
			return err
		}
		for _, m := range s.machines {
			const file = "/etc/trine/trine.toml"
			settings := edit(m.guide.files[file])
			m.broker = m.service("trine", config.Trine, "serve", "--config", m.path(file))
			m.broker.Env = append([]string{launch.CrashOnPanic}, m.env...)
			err := errors.Join(os.WriteFile(m.path(file), []byte(settings), 0o644),
				os.WriteFile(m.path("/etc/trine/secret"), secret, 0o600), m.broker.Start())
			if err != nil {
				return err
			}
		}
		if err := first.follow("trine status"); err != nil {
			return err
		}
		return first.follow("trine user create")
	})
}

// PowerOn starts a machine of a Trine cluster again, and waits until the cluster is healthy.
func (s *Site) PowerOn(id int) error {
	m := s.machines[id-1]
	if err := m.boot(s.floating()); err != nil {
		return err
	}
	return m.follow("trine status")
}

// RestartNode restarts only Trine on a machine, and waits until the cluster is healthy.
func (s *Site) RestartNode(id int) error {
	m := s.machines[id-1]
	if err := errors.Join(s.StopNode(id), m.broker.Start()); err != nil {
		return err
	}
	return m.follow("trine status")
}

type trine struct{ *Site }

func (t trine) leader(context.Context) (int, error) {
	out, err := t.machines[0].shell("trine node list --json")
	if err != nil {
		return 0, err
	}
	var nodes []struct {
		Node  int
		Leads bool
	}
	if err := json.Unmarshal([]byte(out), &nodes); err != nil {
		return 0, fmt.Errorf("parse the list of nodes: %w", err)
	}
	for _, n := range nodes {
		if n.Leads {
			return n.Node, nil
		}
	}
	return 0, errors.New("no node leads the metadata")
}

func (trine) writeHAProxyConfig(m *machine) error { return m.follow("trine config haproxy") }

func (t trine) createRocketTopic(ctx context.Context, name string, fifo bool) error {
	command := "trine topic create --protocol rocketmq " + name
	if fifo {
		command += " --type fifo"
		const createSubscriptionGroup = 200
		group := fmt.Sprintf(`{"groupName":%q,"consumeMessageOrderly":true}`, name)
		if _, err := rocketclient.Call(ctx, t.network.IP(1)+":10911", createSubscriptionGroup, nil, group); err != nil {
			return fmt.Errorf("create consumer group %s: %w", name, err)
		}
	}
	_, err := t.machines[0].shell(command)
	return err
}
