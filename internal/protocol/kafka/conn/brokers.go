package conn

import (
	"cmp"
	"net"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
)

// Broker is a running node as a client sees it.
type Broker struct {
	ID   core.NodeID
	Host string
	Port int32
	Rack string

	Self           bool
	MetadataLeader bool
	LacksLease     bool // it is this node, and another one may have taken over its partitions
	Silent         bool // this node cannot reach it, although clients may
}

// Brokers is the list of brokers in a response.
type Brokers []Broker

// ListBrokers returns the running nodes that have a listener. It omits suspected nodes, for which clients would wait. A
// node that advertises no host gets defaultHost.
func ListBrokers(nodes []core.NodeInfo, listener, defaultHost string) (brokers Brokers) {
	self := front.SelfIn(nodes)
	for i := range nodes {
		n := &nodes[i]
		if !n.Alive || front.Suspected(self, n) {
			continue
		}
		host, text, _ := net.SplitHostPort(n.Addresses[listener]) // after an error, text is empty
		if port, err := strconv.ParseUint(text, 10, 16); err == nil {
			brokers = append(brokers, Broker{ID: n.Node, Host: cmp.Or(host, defaultHost), Port: int32(port), Rack: n.Rack,
				Self: n.Self, MetadataLeader: n.Leads, LacksLease: n.Self && n.Doubted, Silent: n.Silent})
		}
	}
	return brokers
}

// Find returns the broker with an ID, or nil.
func (bs Brokers) Find(id core.NodeID) *Broker {
	for i := range bs {
		if bs[i].ID == id {
			return &bs[i]
		}
	}
	return nil
}

// Online reports whether the replicas on a node count as online.
func (bs Brokers) Online(id core.NodeID) bool {
	b := bs.Find(id)
	return b != nil && !b.Silent
}

// Leader returns the broker that may be named as the leader of a partition, or nil.
func (bs Brokers) Leader(s *core.Stream) *Broker {
	if b := bs.Find(s.Leader); b != nil && (!b.LacksLease || !s.NeedsLease()) {
		return b
	}
	return nil
}

// Controller returns the broker to which clients should send administrative requests, or -1. Any broker can serve them.
func (bs Brokers) Controller() int32 {
	self := int32(-1)
	for _, b := range bs {
		if b.MetadataLeader {
			return int32(b.ID)
		}
		if b.Self {
			self = int32(b.ID)
		}
	}
	return self
}
