package model

import (
	"maps"
	"slices"
	"sync"

	"trine/internal/core"
)

// registry lists the connections of all protocols. Do not lock a connection while holding its mutex.
type registry struct {
	mu       sync.Mutex
	clients  map[*Client]struct{}
	counting map[*Client]struct{} // the clients that have opened a channel, and so have counters
	byID     map[uint64]*Client
	watchers map[core.StreamID]map[*Client]int // the consumers of a queue, and the publishers that end with it
}

func (r *registry) add(c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clients == nil {
		r.clients, r.counting, r.byID = map[*Client]struct{}{}, map[*Client]struct{}{}, map[uint64]*Client{}
	}
	r.clients[c], r.byID[c.wire.Info().ID] = struct{}{}, c
}

func (r *registry) remove(c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.clients, c)
	delete(r.counting, c)
	if id := c.wire.Info().ID; r.byID[id] == c {
		delete(r.byID, id)
	}
}

// startCounting records that a client has opened its first channel.
func (r *registry) startCounting(c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, listed := r.clients[c]; listed {
		r.counting[c] = struct{}{}
	}
}

// withCounters omits the clients without a channel, such as a large number of idle MQTT subscribers.
func (r *registry) withCounters() []*Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(make([]*Client, 0, len(r.counting)), maps.Keys(r.counting))
}

func (r *registry) lookup(id uint64) *Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byID[id]
}

func (r *registry) len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.clients)
}

func (r *registry) all() []*Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(make([]*Client, 0, len(r.clients)), maps.Keys(r.clients))
}

func (r *registry) watch(id core.StreamID, c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.watchers == nil {
		r.watchers = map[core.StreamID]map[*Client]int{}
	}
	if r.watchers[id] == nil {
		r.watchers[id] = map[*Client]int{}
	}
	r.watchers[id][c]++
}

func (r *registry) unwatch(id core.StreamID, c *Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	clients := r.watchers[id]
	if clients[c]--; clients[c] == 0 {
		delete(clients, c)
	}
	if len(clients) == 0 {
		delete(r.watchers, id)
	}
}

func (r *registry) watching(id core.StreamID) []*Client {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.watchers[id]))
}

// eachClient calls fn for every connection, with its lock held. fn must not produce output.
func (b *Broker) eachClient(fn func(*Client)) { eachLocked(b.registry.all(), fn) }

func eachLocked(clients []*Client, fn func(*Client)) {
	for _, c := range clients {
		func() {
			c.wire.Lock()
			defer c.wire.Unlock()
			fn(c)
		}()
	}
}

func (b *Broker) eachOpenClient(fn func(*Client)) {
	b.eachClient(func(c *Client) {
		if c.state == open {
			fn(c)
		}
	})
}

// closeClients closes the open connections that match, and reports whether there were any.
func (b *Broker) closeClients(reason, text string, match func(*Client) bool) (found bool) {
	b.eachOpenClient(func(c *Client) {
		if match(c) {
			found = true
			c.forceClose(reason, text)
			c.wire.Wake()
		}
	})
	return found
}

// CloseConnection closes a connection for an operator. It reports whether this node has one with that name.
func (b *Broker) CloseConnection(name, reason string) bool {
	return b.closeClients("closed by an operator", reason, func(c *Client) bool { return c.Name() == name })
}
