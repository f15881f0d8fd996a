package socket

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/core"
)

// Client is a connection as operators see it.
type Client struct {
	ID       uint64 // of its socket, in this run of the node
	Protocol string
	Address  string // the client's host:port
	Server   string // the one that it called
	TLS      bool
	Since    core.Stamp // 0: not known
	Received uint64     // bytes
	Sent     uint64
	Paused   bool // it is not listened to: it owes, or the node has no memory

	// What its protocol knows; see Teller.
	Variant string // the wire protocol, if it is not the usual one of Protocol
	Name    string // that the client gave itself
	User    string
	OAuth   bool // the user logged in with a token

	AuthBackend string // the external backend that provides the user's rights

	Software string
	Group    string
	VHost    string
	Unacked  int // messages; -1: its protocol has none
	Reads    []Reading
}

// Reading is a queue, or a part of a topic, that a client consumes.
type Reading struct {
	Name       string          `json:"name"`
	Tag        string          `json:"tag,omitempty"` // of the consumer, where its protocol has one
	ConsumerID core.ConsumerID `json:"consumer_id,omitempty"`
	Group      string          `json:"group,omitempty"`
	Broker     string          `json:"broker,omitempty"` // of RocketMQ's, which number their queues by themselves
	Partition  int             `json:"partition"`
}

// ReadsMax is how many of them a client is told with.
const ReadsMax = 100

// Teller is a Conn that tells of its client. Lock held.
type Teller interface{ Tell(c *Client) }

// Dismissed is a Conn that can tell its client why an operator ends it. Others are ended as when
// the node stops. Lock held.
type Dismissed interface{ Dismiss(reason string) }

// Roster knows the connections of a node's listeners whose clients were let in. Safe for any goroutine.
type Roster struct {
	mu     sync.Mutex
	conns  map[uint64]*socket
	counts map[string]Connections // by protocol

	suspension atomic.Pointer[string] // see Suspend
	refusalLog atomic.Int64           // when a refusal was last logged, in Unix seconds

	referral         atomic.Pointer[Referral]
	referralHandlers sync.Map // by protocol; see HandleReferrals
}

// Connections are how many one protocol's clients have.
type Connections struct {
	Open   int
	Opened uint64 // since the node started
}

// NewRoster begins with nobody.
func NewRoster() *Roster {
	return &Roster{conns: map[uint64]*socket{}, counts: map[string]Connections{}}
}

func (r *Roster) enter(c *socket) {
	if r != nil {
		r.mu.Lock()
		r.conns[c.info.ID] = c
		r.count(c, 1)
		r.mu.Unlock()
	}
}

// count takes that a connection came (by is 1) or went (-1). Lock held.
func (r *Roster) count(c *socket, by int) {
	protocol := c.s.o.Protocol
	n := r.counts[protocol]
	if n.Open += by; by > 0 {
		n.Opened++
	}
	r.counts[protocol] = n
}

// Count gives how many connections there are and were, by protocol.
func (r *Roster) Count() map[string]Connections {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.counts)
}

func (r *Roster) leave(c *socket) {
	if r != nil {
		r.mu.Lock()
		if r.conns[c.info.ID] != nil {
			delete(r.conns, c.info.ID)
			r.count(c, -1)
		}
		r.mu.Unlock()
	}
}

// sockets returns a copy of the list, because a socket's lock must not be taken under r.mu.
func (r *Roster) sockets() []*socket {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(make([]*socket, 0, len(r.conns)), maps.Values(r.conns))
}

// Clients gives them, in no order.
func (r *Roster) Clients() []Client {
	conns := r.sockets()
	all := make([]Client, 0, len(conns))
	for _, c := range conns {
		c.Lock()
		if c.ready && !c.ending {
			all = append(all, c.client())
		}
		c.Unlock()
	}
	return all
}

// client tells of the socket's. Lock held.
func (c *socket) client() Client {
	one := Client{ID: c.info.ID, Protocol: c.s.o.Protocol, Address: c.info.Remote.String(), Server: c.info.Local.String(), TLS: c.info.TLS != nil,
		Since: c.acceptedAt, Received: c.received, Sent: c.sent, Paused: c.pace != Flowing, Unacked: -1}
	if t, is := c.conn.(Teller); is {
		t.Tell(&one)
	}
	return one
}

// Evict ends the connections that match. One that does not end in order is closed after evictionGrace.
func (r *Roster) Evict(match func(*Client) bool, reason string) (evicted int) {
	for _, c := range r.sockets() {
		if c.matches(match) {
			c.evict(reason)
			evicted++
		}
	}
	return evicted
}

func (c *socket) matches(match func(*Client) bool) bool {
	c.Lock()
	defer c.Unlock()
	return c.ready && !c.ending && match(new(c.client()))
}

// End ends a connection as an operator's doing; false: there is none.
func (r *Roster) End(id uint64, reason string) bool {
	r.mu.Lock()
	c := r.conns[id]
	r.mu.Unlock()
	if c == nil {
		return false
	}
	c.Lock()
	defer c.Unlock()
	if c.ending {
		return false
	}
	if d, is := c.conn.(Dismissed); is {
		d.Dismiss(reason)
	} else {
		c.conn.Shut(c.Now())
	}
	c.Wake()
	return true
}
