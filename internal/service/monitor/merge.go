package monitor

import (
	"cmp"
	"net"
	"slices"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
)

// Connection identifies one of the connections of a merged Client.
type Connection struct {
	Node    core.NodeID `json:"node"`
	ID      string      `json:"id"`
	Address string      `json:"address"`
}

// MergeConnections returns one Client for all connections that have the same protocol, client ID, host, user and
// encryption, because Kafka and RocketMQ clients connect to every broker. AMQP connections are never merged.
// The arguments are not modified.
func MergeConnections(connections []*Client) []*Client {
	type identity struct {
		protocol         sharing.Protocol
		name, host, user string
		backend          string
		tls, oauth       bool
	}
	var clients []*Client
	index := map[identity]int{}
	for _, c := range connections {
		host, _, err := net.SplitHostPort(c.Address)
		if err != nil || c.Name == "" || c.Protocol.HasVHosts() {
			clients = append(clients, c)
			continue
		}
		key := identity{c.Protocol, c.Name, host, c.User, c.AuthBackend, c.TLS, c.OAuth}
		i, found := index[key]
		if !found {
			index[key] = len(clients)
			clients = append(clients, c)
			continue
		}
		if first := clients[i]; first.Connections == nil {
			merged := *first
			merged.Address, merged.Reads = host, slices.Clone(first.Reads)
			merged.Connections = []Connection{{first.Node, first.ID, first.Address}}
			clients[i] = &merged
		}
		clients[i].addConnection(c)
	}
	return clients
}

func (c *Client) addConnection(other *Client) {
	c.Connections = append(c.Connections, Connection{other.Node, other.ID, other.Address})
	c.In, c.Out, c.Unacked = sumKnown(c.In, other.In), sumKnown(c.Out, other.Out), sumKnown(c.Unacked, other.Unacked)
	c.Reads = append(c.Reads, other.Reads...)
	c.Since = min(c.Since, other.Since)
	c.Blocked = c.Blocked || other.Blocked
	c.Software, c.Group = cmp.Or(c.Software, other.Software), cmp.Or(c.Group, other.Group)
}

// sumKnown adds two numbers, where nil means unknown.
func sumKnown[T int64 | float64](a, b *T) *T {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	return new(*a + *b)
}
