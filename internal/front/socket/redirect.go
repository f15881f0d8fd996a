package socket

import (
	"hash/maphash"
	"log/slog"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/ticks"
	"trine/internal/util/uptime"
)

// Redirectable is a Conn that can send its client to another node. Its methods are called with the Wire's lock held.
type Redirectable interface {
	// Stranded reports whether the client depends on something that this node cannot serve.
	Stranded(now core.Now, r *front.Reach) bool
	// Redirect makes a stranded client try another node, usually by closing the connection.
	Redirect(now core.Now, r *front.Reach)
}

// StrandedWait is how long a request may wait on an isolated node before it counts as waiting for other nodes.
const StrandedWait = 500 * core.Millisecond

const (
	// After redirectBurst, the time between two scans is at least this much for each connection. A node can be
	// unreachable for days, and scanning many connections would use much of a core meanwhile.
	redirectPausePerConn = 20 * core.Microsecond

	// After redirectBurst, a new connection stays open for redirectMinAge. This limits the rate at which
	// clients reconnect when they find no better node.
	redirectBurst  = 3 * core.Second
	redirectMinAge = core.Second

	// quorumLostWait replaces both when no majority is known to exist. Clients are still redirected in the end,
	// because a firewall that rejects packets makes running nodes look stopped.
	quorumLostWait = 60 * core.Second
)

// RedirectStranded sends clients to other nodes while this one cannot serve them. It runs until stop is called.
func RedirectStranded(c front.Cluster, roster *Roster, clock func() core.Now, log *slog.Logger) (stop func()) {
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		var tracker front.ReachTracker
		var logged, nextScan core.Time
		for {
			select {
			case <-done:
				return
			case <-ticks.Next():
			}
			now := clock().Mono
			r := tracker.Observe(now, c.Nodes(), front.FailureTimeout(c).Wait)
			if r == nil || now-r.Since >= redirectBurst && now < nextScan {
				continue
			}
			conns := roster.sockets()
			nextScan = now + core.Time(len(conns))*redirectPausePerConn
			if redirect(conns, r) > 0 && logged != r.Since {
				logged = r.Since
				log.Warn("redirecting clients to other nodes", "isolated", r.Isolated, "unreachable", r.Unreachable)
			}
		}
	})
	return func() {
		close(done)
		running.Wait()
	}
}

// redirect redirects the stranded connections that are due, and returns their number.
func redirect(conns []*socket, reach *front.Reach) (n int) {
	for _, c := range conns {
		c.Lock()
		now := c.Now()
		conn, ok := c.conn.(Redirectable)
		if ok && !c.ending && redirectDue(reach, now.Mono, core.Time(uptime.Since(c.began))) && conn.Stranded(now, reach) {
			conn.Redirect(now, reach)
			c.Wake()
			n++
		}
		c.Unlock()
	}
	return n
}

// redirectDue reports whether a stranded connection of the given age may be redirected now.
func redirectDue(r *front.Reach, now, age core.Time) bool {
	lasted := now - r.Since
	if r.QuorumLost {
		return min(lasted, age) >= quorumLostWait
	}
	return lasted < redirectBurst || age >= redirectMinAge
}

// Returning recognizes clients that come back after they were redirected. Many clients always try their addresses
// in the same order, and move on to the next one only if a connection is refused. It is safe for concurrent use.
type Returning struct {
	// RefuseFor is how long after a redirect all connections of that client are refused. Applications on one host may
	// be indistinguishable, and one of them would otherwise use up the refusal that is meant for another.
	RefuseFor core.Time

	mu       sync.Mutex
	expected map[uint64]expectedClient // by a hash, because clients choose the length of their names
}

type expectedClient struct {
	connections  int
	redirectedAt core.Time // of the latest one
	reason       string
}

const (
	returningWait = 15 * core.Second // longer than the reconnect delay of common clients
	returningMax  = 10_000
)

var returningSeed = maphash.MakeSeed()

// Expect records that one connection of a client was redirected.
func (g *Returning) Expect(now core.Time, client, reason string) {
	key := maphash.String(returningSeed, client)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.expected == nil || len(g.expected) >= returningMax {
		g.expected = map[uint64]expectedClient{}
	}
	e := g.expected[key]
	if now-e.redirectedAt >= returningWait {
		e.connections = 0
	}
	g.expected[key] = expectedClient{e.connections + 1, now, reason}
}

// Take reports whether the client was redirected recently, and why. It returns true for RefuseFor, but at least once
// for each call of Expect, and never after the node has regained contact.
func (g *Returning) Take(now core.Time, client string, c front.Cluster) (reason string, returned bool) {
	key := maphash.String(returningSeed, client)
	g.mu.Lock()
	e, expected := g.expected[key]
	age := now - e.redirectedAt
	recent := expected && g.RefuseFor > 0 && age < g.RefuseFor
	returned = recent || e.connections > 0 && age < returningWait
	e.connections = max(e.connections-1, 0)
	if recent || e.connections > 0 {
		g.expected[key] = e
	} else {
		delete(g.expected, key)
	}
	g.mu.Unlock()
	if !returned {
		return "", false
	}
	self := front.SelfIn(c.Nodes())
	return e.reason, front.LacksMajority(self) || len(self.Health.Unreachable) > 0
}
