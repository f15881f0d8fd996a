package admin

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"trine/internal/core"
	"trine/internal/core/wire"
	"trine/internal/front"
	"trine/internal/util/ctxtime"
)

// A node behind a load balancer connects to the addresses that it advertises there, as a client would. It stores those
// that do not answer in the metadata, for the status and for rebalancing.

const (
	advertisedInterval = 10 * time.Second
	advertisedRecheck  = 2 * time.Second // after a failure, which counts only if it repeats
	advertisedTimeout  = 2 * time.Second

	// Kafka's clients must connect to a partition's leader. Those of the other protocols can use any node.
	kafkaListeners = "kafka"
	kafkaStreams   = "kafka/"
	brokerListener = "rocket"
)

// portProber checks the ports that one node advertises on its load balancer.
type portProber struct {
	answers  func(ctx context.Context, address string) bool
	answered bool            // the load balancer has answered on some port since this process started
	failed   map[string]bool // the addresses that did not answer in the last round
}

// watchAdvertisedPorts runs until ctx ends.
func (a *Admin) watchAdvertisedPorts(ctx context.Context, c front.Broker) {
	p := portProber{answers: acceptsConnection}
	key := core.UnansweredKey(c.Self().Node)
	owner := core.Owner{Node: c.Self().Node, Incarnation: c.Self().Incarnation, Conn: core.AllConnections}
	for {
		nodes := c.Cluster().Nodes()
		self := front.SelfIn(nodes)
		if self.Alive && (self.Witness || !hasSharedBalancer(self)) {
			return
		}
		failedBefore := len(p.failed) > 0
		change := core.Change{Key: key, Owner: owner, NoWait: true}
		if u := p.probe(ctx, ownPorts(self, a.listenerSettings()), nodes); len(u.Addresses) > 0 {
			u.Node = self.Node
			change.Value = wire.Append(nil, u.Fields)
		}
		if stored, _ := c.Cluster().Get(key); ctx.Err() == nil && !bytes.Equal(stored.Value, change.Value) {
			// After a failure, the next round finds the same difference.
			front.Update(c.Cluster(), front.Applying(change), func(core.Revision, error) {})
		}
		pause := advertisedInterval
		if len(p.failed) > 0 && (p.answered || !failedBefore) || !self.Alive {
			pause = advertisedRecheck
		}
		if ctxtime.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// hasSharedBalancer reports whether a node advertises a load balancer that it might reach. If only that has a loopback
// address, each client runs its own.
func hasSharedBalancer(n *core.NodeInfo) bool {
	isLoopback := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	balancer := n.Addresses[front.LoadBalancerKey]
	own, _, _ := net.SplitHostPort(n.Addresses["link"])
	return balancer != "" && (!isLoopback(balancer) || isLoopback(own))
}

// ownPorts returns the addresses on the load balancer to which a node sends clients, by the name of the listener.
func ownPorts(n *core.NodeInfo, settings *ListenerSettings) map[string]string {
	ports := map[string]string{}
	for listener, address := range n.Addresses {
		host, text, err := net.SplitHostPort(address)
		if err != nil || host != n.Addresses[front.LoadBalancerKey] || listener == "link" {
			continue
		}
		ports[listener] = address
		if port, _ := strconv.Atoi(text); listener == brokerListener {
			for _, b := range settings.BrokerPorts {
				if b.Home == n.Node {
					ports[b.Broker] = net.JoinHostPort(host, strconv.Itoa(port+b.Offset))
				}
			}
		}
	}
	return ports
}

// probe checks a node's own ports. If one fails, it compares that with the same listener of the other nodes.
func (p *portProber) probe(ctx context.Context, own map[string]string, nodes []core.NodeInfo) (u core.Unanswered) {
	previous := p.failed
	p.failed = p.unanswered(ctx, slices.Collect(maps.Values(own)))
	for listener, address := range own {
		if !p.failed[address] || !previous[address] {
			continue
		}
		u.Addresses = append(u.Addresses, address)
		var others []string
		for i := range nodes {
			if other := ownPorts(&nodes[i], &ListenerSettings{})[listener]; other != "" && other != address {
				others = append(others, other)
			}
		}
		if strings.HasPrefix(listener, kafkaListeners) && len(p.unanswered(ctx, others)) < len(others) {
			u.Streams = kafkaStreams
		}
	}
	slices.Sort(u.Addresses)
	u.Addresses, u.Confirmed = slices.Compact(u.Addresses), p.answered
	return u
}

// unanswered tries all addresses at once, and returns those that do not answer.
func (p *portProber) unanswered(ctx context.Context, addresses []string) map[string]bool {
	answers := make([]bool, len(addresses))
	var trying sync.WaitGroup
	for i, address := range addresses {
		trying.Go(func() { answers[i] = p.answers(ctx, address) })
	}
	trying.Wait()
	failed := map[string]bool{}
	for i, address := range addresses {
		if answers[i] {
			p.answered = true
		} else {
			failed[address] = true
		}
	}
	return failed
}

// acceptsConnection reports whether something listens at an address. A load balancer may reset the connection at once.
func acceptsConnection(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: advertisedTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return errors.Is(err, syscall.ECONNRESET)
	}
	_ = conn.Close() // nothing was written
	return true
}
