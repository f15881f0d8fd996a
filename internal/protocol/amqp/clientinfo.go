package amqp

import (
	"crypto/tls"
	"fmt"
	"net"

	"trine/internal/core"
	"trine/internal/protocol/amqp/topology"
)

// ConnectionInfo is one connection of this node, for those who operate it.
type ConnectionInfo struct {
	Name       string // "client:port -> server:port"
	User       string
	OAuth      bool // the user logged in with a token
	VHost      string
	Client     string // the client's host:port
	ID         uint64 // of its socket, in this run of the node
	Host       string // the server's end
	Port       int
	PeerHost   string // the client's
	PeerPort   int
	Mechanism  string // of the login
	Properties map[string]any
	Channels   int
	ChannelMax int
	FrameMax   int
	HeartbeatS int
	State      string
	TLS        *tls.ConnectionState // nil: without TLS
	Since      core.Stamp
	Received   uint64 // bytes
	Sent       uint64 // bytes
	Pending    int    // bytes that wait to be sent
}

// ChannelInfo is one channel of this node, for those who operate it.
type ChannelInfo struct {
	Connection    *ConnectionInfo
	Number        int
	Confirms      bool
	Transactional bool
	Prefetch      int // of consumers to come
	Shared        int // of all consumers together; 0: no limit
	Consumers     int
	Unacked       int
	Unconfirmed   int
	Uncommitted   int // messages
	UncommittedAs int // acknowledgements
	Counted       topology.Tallied
}

// Name is the channel's, as RabbitMQ makes it.
func (i *ChannelInfo) Name() string { return fmt.Sprintf("%s (%d)", i.Connection.Name, i.Number) }

// ConsumerInfo is one consumer of this node.
type ConsumerInfo struct {
	Channel   *ChannelInfo
	ID        core.ConsumerID
	Tag       string
	VHost     string
	Queue     string
	Stream    core.StreamID
	Single    bool // its queue has one active consumer at a time
	Acks      bool
	Exclusive bool
	Prefetch  int
	TimeoutMs int64 // how long it may hold a message; 0: for ever
	Arguments map[string]any
	Counted   topology.Tallied
}

// HostPort takes an address apart.
func HostPort(a net.Addr) (string, int) {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.IP.String(), t.Port
	}
	return a.String(), 0
}
