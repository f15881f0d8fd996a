package amqp

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/auth"
	"trine/internal/protocol/amqp/acl"

	"trine/internal/protocol/amqp/topology"
)

// Core is the seam that the front end stands on.
func (f *Front) Core() front.Core { return f.core }

// Gate is who lets users in.
func (f *Front) Gate() acl.Gate { return f.o.Gate }

// Version is RabbitMQ's, as clients are told.
func (f *Front) Version() string { return f.o.Version }

// DefaultQueueType returns the type of queues for which neither the declaration nor the virtual host sets one.
func (f *Front) DefaultQueueType() string { return cmp.Or(f.o.QueueType, classic) }

// ClusterNameKey is the global parameter that holds the cluster's name.
const ClusterNameKey = "cluster_name"

// ClusterName gives the cluster's name: as it was set, else as it was configured.
func (f *Front) ClusterName() string {
	for _, p := range f.view.GlobalParameters() {
		var name string
		if p.Name == ClusterNameKey && json.Unmarshal(p.Value, &name) == nil {
			return name
		}
	}
	return f.o.Cluster
}

const defaultClusterName = "trine"

// UniqueName returns the name by which federation tells this cluster from others: the cluster's name, followed by
// a part of its ID if the name is the default. Clusters with equal names would share their queue on an upstream, and
// drop each other's messages as loops. UniqueName returns the default name while a new cluster has no ID yet.
func (f *Front) UniqueName() string {
	name := f.ClusterName()
	if name != defaultClusterName || f.o.ClusterID == nil {
		return name
	}
	if id := f.o.ClusterID(); id != "" {
		return name + "-" + id[:min(len(id), 8)]
	}
	return name
}

// View is what is declared, as this node knows it.
func (f *Front) View() *topology.View { return f.view }

// Connections gives this node's open connections by name.
func (f *Front) Connections() []ConnectionInfo {
	var all []ConnectionInfo
	for _, c := range f.openConns() {
		c.w.Lock()
		if c.stage == running {
			all = append(all, c.info())
		}
		c.w.Unlock()
	}
	slices.SortFunc(all, func(a, b ConnectionInfo) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func (f *Front) openConns() []*conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	conns := make([]*conn, 0, len(f.conns))
	for c := range f.conns {
		conns = append(conns, c)
	}
	return conns
}

// clients counts the connections of clients, those among them that are not open yet.
func (f *Front) clients() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.conns)
}

func (c *conn) name() string {
	i := c.w.Info()
	return fmt.Sprintf("%s -> %s", i.Remote, i.Local)
}

func (c *conn) info() ConnectionInfo {
	host, port := HostPort(c.w.Info().Local)
	peer, peerPort := HostPort(c.w.Info().Remote)
	received, sent := c.traffic()
	return ConnectionInfo{Name: c.name(), ID: c.w.Info().ID, Host: host, Port: port, PeerHost: peer,
		PeerPort: peerPort, Mechanism: c.mechanism, User: c.user, OAuth: c.token != nil, VHost: c.vhost, Client: c.w.Info().Remote.String(),
		Properties: topology.TableInfo(c.properties), Channels: len(c.channels), ChannelMax: c.chanMax,
		FrameMax: c.frameMax, HeartbeatS: int(c.heartbeat / core.Second), State: c.state(),
		TLS: c.w.Info().TLS, Since: c.since, Received: received, Sent: sent, Pending: c.w.Out().Len()}
}

// state returns RabbitMQ's name for the state of an open connection.
func (c *conn) state() string {
	switch {
	case c.alarm.told:
		return "blocked"
	case c.pace != front.Flowing:
		return "flow"
	}
	return "running"
}

func (c *conn) traffic() (received, sent uint64) {
	if m, ok := c.w.(front.Metered); ok {
		return m.Traffic()
	}
	return 0, 0
}

// Traffic calls fn for every open connection of this node, by its id, with the bytes
// that came and went since it was opened.
func (f *Front) Traffic(fn func(conn, received, sent uint64)) {
	for _, c := range f.openConns() {
		c.w.Lock()
		received, sent := c.traffic()
		fn(c.w.Info().ID, received, sent)
		c.w.Unlock()
	}
}

// CloseConnection ends a connection as an operator's doing; false where none of that
// name is open on this node.
func (f *Front) CloseConnection(name, reason string) bool {
	for _, c := range f.openConns() {
		c.w.Lock()
		found := c.stage == running && c.name() == name
		if found {
			c.forced("closed by an operator", reason)
			c.w.Wake()
		}
		c.w.Unlock()
		if found {
			return true
		}
	}
	return false
}

// Tell tells operators of the client.
func (c *conn) Tell(one *front.Client) {
	text := func(name string) string {
		v, _ := c.properties.Get(name)
		b, _ := v.Text()
		return string(b)
	}
	one.User, one.VHost, one.Name = c.user, c.vhost, text("connection_name")
	one.OAuth = c.token != nil
	one.Software = strings.TrimSpace(text("product") + " " + text("version"))
	if one.Since = c.since; c.alarm.told {
		one.Paused = true
	}
	one.Unacked = 0
	for _, ch := range c.channels {
		one.Unacked += ch.unacked.Len()
	}
	for id, cs := range c.consumers {
		if len(one.Reads) < front.ReadsMax && cs.getting == nil {
			one.Reads = append(one.Reads, front.Reading{Name: cs.queue.Name, Tag: cs.tag, ConsumerID: id})
		}
	}
}

// Dismiss ends the connection as an operator's doing.
func (c *conn) Dismiss(reason string) { c.forced("closed by an operator", reason) }

// DirectSpace sets the ids of connections without a socket apart from those of
// sockets.
const DirectSpace = 1 << 63

// direct says whether the connection is one without a socket.
func (c *conn) direct() bool { return c.w.Info().ID&DirectSpace != 0 }

// FrameMax is the largest frame, and Clock the time.
func (f *Front) FrameMax() int          { return f.o.FrameMax }
func (f *Front) Clock() func() core.Now { return f.o.Clock }

// Enter makes a connection that has one open channel, for a user who was let in
// already: package direct. It is listed nowhere. Who is "" may do everything.
func (f *Front) Enter(w front.Wire, who auth.Principal, vhost string) front.Conn {
	c := newConn(f, w)
	c.stage, c.user, c.token = running, who.User, who.Token
	c.inHost(vhost)
	if who.User == "" {
		c.rights.Gate = acl.Guest{}
	}
	c.frameMax, c.chanMax, c.since = f.o.FrameMax, 1, f.o.Clock().Wall
	c.channels[1] = &channel{c: c, id: 1, consumers: map[string]*consumer{}}
	return c
}
