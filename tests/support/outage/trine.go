package outage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"trine/internal/launch"
	"trine/internal/launch/netns"
	"trine/internal/node/secret"
	"trine/internal/rocketclient"
)

const createUser = "echo 'a long password' | trine user create app --grant /"

// StartTrine starts a healthy cluster that admits the caller without a login. Unless balanced is set, the nodes
// advertise their own addresses. Otherwise, clients need [Site.StartBalancer].
func StartTrine(config Config, balanced bool, flags ...string) (*Site, error) {
	if balanced {
		return startTrine(config, flags...)
	}
	return startTrine(config, append([]string{"--load-balancer=", "--proxy-protocol-from=none"}, flags...)...)
}

// startTrine starts the nodes with flags that override each node's trine.toml.
func startTrine(config Config, flags ...string) (*Site, error) {
	return newSite(config, func(s *Site) error {
		first := s.machines[0]
		s.Broker, s.broker = "Trine", trine{&s.cluster, first.shell}
		s.writeHAProxyConfig = func(m *machine) error {
			_, err := m.shell("trine config haproxy --output " + m.path("/etc/haproxy/haproxy.cfg"))
			return err
		}
		clusterSecret := []byte(secret.New())
		for _, m := range s.machines {
			args := []string{"serve", "--config", m.path("/etc/trine/trine.toml"), "--anonymous-from", s.IP(netns.Caller)}
			m.broker = m.service("trine", config.Trine, append(args, flags...)...)
			// The node opens its socket for keepalived in the runtime directory.
			m.broker.Env = append([]string{launch.CrashOnPanic, "RUNTIME_DIRECTORY=" + m.path("/run/trine")}, m.env...)
			if err := errors.Join(os.WriteFile(m.path("/etc/trine/secret"), clusterSecret, 0o600), m.broker.Start()); err != nil {
				return err
			}
		}
		_, err := first.shell("trine status --wait 60s && " + createUser)
		return err
	})
}

// trine is a cluster that is managed with the commands of shell.
type trine struct {
	*cluster
	shell func(command string) (string, error)
}

func (t trine) leader(context.Context) (int, error) {
	out, err := t.shell("trine node list --json")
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

func (t trine) createKafkaTopic(_ context.Context, name string) error {
	_, err := t.shell(fmt.Sprintf("trine topic create --partitions %d %s", partitions, name))
	return err
}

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
	_, err := t.shell(command)
	return err
}
