package rocketmq

import (
	"slices"

	"trine/internal/core"
)

// When a load balancer or a node fails, all consumers of a group can lose their connections at once. They reconnect
// immediately, but some clients register again only with their next heartbeat, up to 30 s later. Each node therefore
// remembers a group that has lost its last member, and serves connections without a heartbeat from that memory.

const (
	interruptionMax = 40 * core.Second // how long such a group is remembered
	departureGapMax = 3 * core.Second  // between the departures of members that one failure has disconnected
)

// departure is a member that a group has lost.
type departure struct {
	client string
	at     core.Time
}

// memberLeft records that a client is no longer a member on any node. The caller holds Front.mu.
func (f *Front) memberLeft(name string, g *consumerGroup, client string) {
	now := f.clock().Mono
	for len(g.departed) > 0 && now-g.departed[0].at > departureGapMax {
		g.departed = g.departed[1:]
	}
	g.departed = append(g.departed, departure{client, now})
	delete(g.clients, client)
	if len(g.clients) > 0 {
		return
	}
	delete(f.members.groups, name)
	f.members.interrupted[name] = g
	f.after(interruptionMax, func(core.Now) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.members.interrupted[name] == g {
			delete(f.members.interrupted, name)
		}
	})
}

// interruptedGroup returns a group that has just lost its last member, or nil. It applies only to a connection without
// a heartbeat, and only once the metadata is current, because a new member may have another subscription.
func (c *Conn) interruptedGroup(name string) *consumerGroup {
	if c.client != "" || !c.Again {
		return nil
	}
	c.f.mu.RLock()
	defer c.f.mu.RUnlock()
	return c.f.members.interrupted[name]
}

// formerClients is like Front.clients, for an interruptedGroup.
func (c *Conn) formerClients(group string) []string {
	var clients []string
	if g := c.interruptedGroup(group); g != nil {
		for _, d := range g.departed {
			clients = append(clients, d.client)
		}
	}
	slices.Sort(clients)
	return slices.Compact(clients)
}
