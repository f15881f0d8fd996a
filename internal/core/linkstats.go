package core

// ProbeBytes is the size of a probe for large packets. It exceeds a jumbo frame, and fits in one TLS record.
const ProbeBytes = 16 << 10

// ProbePadding is the content of every probe, and must not be modified. It is pseudo-random, so that a tunnel with
// compression cannot make the packets smaller.
var ProbePadding = func() []byte {
	b, x := make([]byte, ProbeBytes), uint32(1)
	for i := range b {
		x = x*1664525 + 1013904223
		b[i] = byte(x >> 24)
	}
	return b
}()

// Probe is a large message that is sent on every bulk connection to a peer. The receiver ignores it, but its failure
// detector notices if the bytes do not arrive. Send it only to a peer whose heartbeats have Beat.Written.
type Probe struct{ Padding []byte }

func (*Probe) message() {}

// NetworkStats is what a node measures of its established links.
type NetworkStats struct {
	Links   []LinkStats
	Clients ClientTraffic
}

// ClientTraffic counts the bytes of all client connections since the process started.
type ClientTraffic struct{ Received, Sent uint64 }

// LinkStats describes the connections to one peer.
type LinkStats struct {
	Node        NodeID
	Connections []ConnectionStats // the control connection, and then the bulk connections
}

// ConnectionStats counts the bytes of one connection since it was established, including parts of messages.
type ConnectionStats struct {
	Written uint64 // bytes that the node has begun to write
	Read    uint64
	Reading bool // the node is waiting for more bytes, so a lack of progress is not its own fault

	// The outgoing TCP segments, and those that were sent again. They are 0 if the system does not report them.
	Packets, Retransmitted uint64
	Acknowledged           uint64 // the bytes that the peer's system has received; likewise
}

// LinkReset asks a node to close the connections to a peer because one of them is stalled. The next connections must
// carry a probe in both directions before they are used.
type LinkReset struct {
	Node  NodeID
	Pause Time // how long the node must not connect again
}
