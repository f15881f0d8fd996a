package conn

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/report"
	"trine/internal/protocol/kafka/wire"
	"trine/internal/service/auth"
	"trine/internal/util/memory"
)

// Client is a handler's view of a connection: who the client is, and what it may do. Two values are equal if they belong to
// the same connection. The methods require the connection's lock.
type Client struct{ conn *Conn }

// FranzGo is the result of Client.Library for franz-go.
const FranzGo = "kgo"

// Library returns the software name from the client's ApiVersions request.
func (c Client) Library() string {
	name, _, _ := strings.Cut(c.conn.software, " ")
	return name
}

// ID returns the client ID of the last request.
func (c Client) ID() string { return c.conn.clientID }

// ConnectionID returns a number that identifies the connection on this node.
func (c Client) ConnectionID() uint64 { return c.conn.w.Info().ID }

// Host returns the client's IP address, or "".
func (c Client) Host() string { return hostOf(c.conn.w.Info().Remote) }

// Listener returns the name of the connection's listener in core.NodeInfo.Addresses.
func (c Client) Listener() string { return c.conn.listener }

// Local reports whether the request comes from Server.Do. Its sender cannot connect to another node.
func (c Client) Local() bool {
	_, local := c.conn.w.(localWire)
	return local
}

// Stopping reports whether this node is about to close the connection.
func (c Client) Stopping() bool { return c.conn.stopping }

// SetGroup records the group that the client has joined, for operators.
func (c Client) SetGroup(name string) {
	if name != c.conn.group {
		c.conn.group = strings.Clone(name)
	}
}

// OnClose sets the one function that is called when the connection has been closed. byBroker is set if this node has closed
// it because the node is stopping or has lost its quorum.
func (c Client) OnClose(do func(byBroker bool)) { c.conn.onClose = do }

// Asker returns the client's permissions as they are now. Its methods need no lock.
func (c Client) Asker() *acl.Asker {
	cfg := &c.conn.server.cfg
	if cfg.Gate == nil {
		return &acl.Asker{}
	}
	return &acl.Asker{Rules: cfg.Gate.Snapshot(), Who: c.conn.session.Who, Creates: cfg.Topics.AutoCreates(),
		Exists: cfg.Topics.Exists, Name: cfg.Topics.NameOf}
}

// DeniedTopic reports whether the client may not do an operation on a topic. An empty name, which stands for an unknown
// topic ID, is not denied.
func (c Client) DeniedTopic(op auth.Op, topic string) bool {
	gate := c.conn.server.cfg.Gate
	return gate != nil && topic != "" && !gate.Snapshot().Decide(c.conn.session.Who, report.Need(op, auth.Queue, topic)).Allowed
}

// Memory returns the node's memory account.
func (c Client) Memory() *memory.Account { return socket.Account(c.conn.w) }

// ResponseAllowance returns how many bytes of records the next response should have at most.
func (c Client) ResponseAllowance() int { return socket.ResponseAllowance(c.conn.w) }

// AcceptsMapped reports whether the connection can send batches directly from mapped files.
func (c Client) AcceptsMapped() bool { return socket.AcceptsMapped(c.conn.w) }

// Brokers returns the brokers that are advertised to the client.
func (c Client) Brokers() Brokers {
	return ListBrokers(c.conn.server.node.Cluster().Nodes(), c.conn.listener, c.conn.localHost)
}

// Endpoints returns the addresses of those of the given nodes that the client can reach.
func (c Client) Endpoints(ids []core.NodeID) (endpoints []wire.Node) {
	if len(ids) == 0 {
		return nil
	}
	for _, b := range c.Brokers() {
		if slices.Contains(ids, b.ID) {
			endpoints = append(endpoints, wire.Node{ID: b.ID, Host: b.Host, Port: b.Port, Rack: b.Rack})
		}
	}
	return endpoints
}
