package rocketmq

import (
	"maps"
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

// departures is the members that a group has lost most recently, at about the same time.
type departures struct {
	clients map[string]struct{}
	lastAt  core.Time
}

// memberLeft records that a client is no longer a member on any node. The caller holds Front.mu.
func (f *Front) memberLeft(name string, g *consumerGroup, client string) {
	now := f.clock().Mono
	if g.departed.clients == nil || now-g.departed.lastAt > departureGapMax {
		g.departed.clients = map[string]struct{}{}
	}
	g.departed.clients[client], g.departed.lastAt = struct{}{}, now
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
	if g := c.interruptedGroup(group); g != nil {
		return slices.Sorted(maps.Keys(g.departed.clients))
	}
	return nil
}
