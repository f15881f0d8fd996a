package conn

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the two ways in which a node makes its clients refresh their metadata. Package failover decides when.

// Fetch is a waiting fetch that a failover can interrupt.
type Fetch interface {
	// Claim reports whether the caller is the first to ask, and must therefore answer the fetch.
	Claim() bool
	// Interrupt answers a claimed fetch with a retriable error. It names no leader, so the client requests metadata.
	Interrupt()
}

type failoverState struct {
	registered   bool  // in Server.notified
	fetch        Fetch // may be nil
	staleLeaders bool  // the next fetch must be interrupted
	produces     bool
	usesAcksZero bool
}

// TrackProduce must be called for each Produce request.
func (r *Request) TrackProduce(acks int16) {
	c := r.conn
	c.server.notified.add(c)
	c.failover.produces = true
	c.failover.usesAcksZero = c.failover.usesAcksZero || acks == 0
}

// TrackFetch lets InterruptFetches interrupt a fetch, until UntrackFetch. If a call of InterruptFetches has found no fetch
// since the last one, it interrupts this one at once, and reports true.
func (r *Request) TrackFetch(f Fetch) (interrupted bool) {
	c := r.conn
	c.server.notified.add(c)
	c.failover.fetch = f
	if !c.failover.staleLeaders {
		return false
	}
	c.interruptFetch()
	return true
}

// UntrackFetch must be called before a tracked fetch is answered.
func (r *Request) UntrackFetch() { r.conn.failover.fetch = nil }

// InterruptFetches interrupts the waiting fetch of each consumer, or else its next one.
func (s *Server) InterruptFetches() { s.notified.each((*Conn).interruptFetch) }

func (c *Conn) interruptFetch() {
	f := c.failover.fetch
	claimed := f != nil && f.Claim()
	c.failover.staleLeaders = !claimed
	if claimed {
		f.Interrupt()
	}
}

// DisconnectProducers closes the connections of the producers that lose nothing by that, and returns their number.
func (s *Server) DisconnectProducers() (closed int) {
	s.notified.each(func(c *Conn) {
		if c.reconnectsSafely() {
			c.Shut(c.w.Now())
			closed++
		}
	})
	return closed
}

// reconnectsSafely reports whether the client is a producer that loses nothing if its connection is closed. The Java
// client is excluded, because its new batches would overtake those that it has sent to the frozen node.
func (c *Conn) reconnectsSafely() bool {
	name := Client{c}.Library()
	known := name == FranzGo || name == "librdkafka" || strings.HasPrefix(name, "confluent-kafka-")
	other := func(r *Request) bool { return r.Key != kmsg.Produce }
	return known && c.failover.produces && !c.failover.usesAcksZero &&
		!slices.ContainsFunc(c.pending, other) && !slices.ContainsFunc(c.waiting, other)
}

// connSet is a set of connections.
type connSet struct {
	mu    sync.Mutex // may be taken while a connection is locked
	conns map[*Conn]struct{}
}

func (s *connSet) add(c *Conn) {
	if c.failover.registered {
		return
	}
	c.failover.registered = true
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		s.conns = map[*Conn]struct{}{}
	}
	s.conns[c] = struct{}{}
}

func (s *connSet) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// each calls do for every connection, with that connection locked.
func (s *connSet) each(do func(*Conn)) {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	for _, c := range conns {
		c.resume(func() { do(c) })
	}
}
