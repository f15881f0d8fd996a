package outage

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"trine/internal/launch/netns"
)

// Machines is the number of machines with which a cluster begins. They are numbered from 1.
const Machines = 3

const startTimeout = 4 * time.Minute

// Config describes where a cluster gets its programs and keeps its files.
type Config struct {
	Repository string // root of the source tree
	Trine      string // path of the binary for a Site, or of the deb package for an Installation
	Dir        string // for data and logs; its path must be short, because it contains Unix sockets
}

// broker is what differs between Trine and the other brokers.
type broker interface {
	// leader returns the machine that leads the metadata.
	leader(ctx context.Context) (int, error)
	// createKafkaTopic creates a topic with the default replication factor.
	createKafkaTopic(ctx context.Context, name string) error
	// createRocketTopic creates a topic with the default number of queues.
	createRocketTopic(ctx context.Context, name string, fifo bool) error
}

// cluster is what a Load needs of a Site or an Installation. Its clients run in the caller's network namespace.
type cluster struct {
	config  Config
	network *netns.Network
	broker  broker

	balancerHost string // "" for the floating address
	neighbor     bool   // it is the second cluster in its network
}

// prefix returns the first three octets of the cluster's addresses, with a trailing dot.
func (c *cluster) prefix() string { return strings.TrimSuffix(c.network.Subnet(), "0/24") }

// Floating returns the address that keepalived moves.
func (c *cluster) Floating() string {
	if c.neighbor {
		return c.prefix() + "101"
	}
	return c.prefix() + "100"
}

// balancer returns the host to which [Balanced] clients connect.
func (c *cluster) balancer() string { return cmp.Or(c.balancerHost, c.Floating()) }

// IP returns the address of a machine.
func (c *cluster) IP(machine int) string { return c.network.IP(machine) }

// Leader returns the machine that leads the metadata. With Apache RocketMQ, that is the DLedger leader.
func (c *cluster) Leader(ctx context.Context) (leader int, err error) {
	err = await(ctx, startTimeout, func() (err error) {
		leader, err = c.broker.leader(ctx)
		return err
	})
	return leader, err
}

// awaitOwner waits until exactly one of the machines has the floating address, and returns that machine.
func (c *cluster) awaitOwner(ctx context.Context, machines []int, shell func(machine int, command string) (string, error)) (int, error) {
	var owners []int
	err := await(ctx, time.Minute, func() error {
		owners = nil
		for _, id := range machines {
			out, err := shell(id, "ip -oneline address show to "+c.Floating())
			if err != nil {
				return err
			}
			if out != "" {
				owners = append(owners, id)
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
