package model

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/topology"
)

// ConnectionInfo describes a connection to this node.
type ConnectionInfo struct {
	Name        string // "client:port -> server:port"
	Protocol    Protocol
	ContainerID string // AMQP 1.0 only
	ClientID    string // MQTT only
	WebSocket   bool
	User        string
	OAuth       bool   // the user logged in with a token
	AuthBackend string // the external backend that provides the user's rights
	VHost       string
	Client      string // the client's host:port
	ID          uint64 // unique within the process
	Host        string
	Port        int
	PeerHost    string
	PeerPort    int
	Mechanism   string
	Properties  map[string]any
	Channels    int // channels or sessions
	ChannelMax  int
	FrameMax    int
	HeartbeatS  int
	State       string
	TLS         *tls.ConnectionState // nil without TLS
	Since       core.Stamp
	Pending     int // bytes in the output buffer
	socket.Traffic
}

// ChannelInfo describes a Channel.
type ChannelInfo struct {
	Connection  *ConnectionInfo
	Number      int
	Consumers   int
	Unconfirmed int
	Counted     topology.Tallied

	// ChannelHandler.Describe sets the remaining fields.
	Unacked         int
	Confirms        bool
	Transactional   bool
	Prefetch        int // for new consumers
	GlobalPrefetch  int // for all consumers together; 0 for no limit
	Uncommitted     int // messages
	UncommittedAcks int
	// Session is an AMQP 1.0 session with its links, as an element of /api/connections/NAME/sessions. Set it only if
	// Detailed is set.
	Session  any
	Detailed bool
}

// Name returns the channel's name in the management API.
func (i *ChannelInfo) Name() string { return fmt.Sprintf("%s (%d)", i.Connection.Name, i.Number) }

// ConsumerInfo describes a Consumer.
type ConsumerInfo struct {
	Channel   *ChannelInfo
	ID        core.ConsumerID
	Tag       string
	VHost     string
	Queue     string
	Stream    core.StreamID
	Single    bool // only one consumer is active at a time
	Acks      bool
	Exclusive bool
	Prefetch  int
	TimeoutMs int64 // 0 for no limit
	Arguments map[string]any
	Counted   topology.Tallied

	// ConsumerOptions.Describe sets the remaining fields for the stream protocol, and also Single.
	SubscriptionID int
	Credits        int
	Offset         core.Offset // of the last delivered message
	Inactive       bool        // it waits to become the single active consumer

	Lag int64 // messages after Offset; only StreamConsumers sets it
}

// PublisherInfo describes a Publisher.
type PublisherInfo struct {
	Channel                       *ChannelInfo
	Queue                         string // empty unless the publisher has a fixed queue
	Published, Confirmed, Refused uint64

	// PublisherOptions.Describe sets the remaining fields for the stream protocol.
	PublisherID int
	Reference   string
}

// Connections returns this node's open connections of all protocols, sorted by name.
func (b *Broker) Connections() (all []ConnectionInfo) {
	b.eachOpenClient(func(c *Client) { all = append(all, *c.info()) })
	slices.SortFunc(all, func(a, b ConnectionInfo) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Channels returns this node's AMQP 0-9-1 channels, sorted by connection and number.
func (b *Broker) Channels() (all []ChannelInfo) {
	b.eachChannel(func(c *Client) bool { return c.protocol == AMQP091 }, false, func(_ *Channel, info *ChannelInfo) {
		all = append(all, *info)
	})
	slices.SortStableFunc(all, func(a, b ChannelInfo) int { return cmp.Compare(a.Connection.Name, b.Connection.Name) })
	return all
}

// Sessions returns the sessions of an AMQP 1.0 connection to this node, with their details.
func (b *Broker) Sessions(connection string) (all []ChannelInfo) {
	selected := func(c *Client) bool { return c.protocol == AMQP10 && c.Name() == connection }
	b.eachChannel(selected, true, func(_ *Channel, info *ChannelInfo) { all = append(all, *info) })
	return all
}

// Consumers returns this node's consumers of all protocols, grouped by channel, oldest first.
func (b *Broker) Consumers() (all []ConsumerInfo) {
	b.eachChannel(func(*Client) bool { return true }, false, func(ch *Channel, info *ChannelInfo) {
		for _, cs := range ch.consumers {
			if cs.listed() {
				all = append(all, cs.info(info))
			}
		}
	})
	return all
}

// Publishers returns this node's publishers of one protocol, grouped by channel, oldest first.
func (b *Broker) Publishers(protocol Protocol) (all []PublisherInfo) {
	b.eachChannel(func(c *Client) bool { return c.protocol == protocol }, false, func(ch *Channel, channel *ChannelInfo) {
		for _, p := range ch.publishers {
			info := PublisherInfo{Channel: channel, Published: p.published, Confirmed: p.confirmed, Refused: p.refused}
			if q := p.opts.Queue; q != nil {
				info.Queue = q.Name
			}
			if p.opts.Describe != nil {
				p.opts.Describe(&info)
			}
			all = append(all, info)
		}
	})
	return all
}

// Sizes counts this node's open connections, AMQP 0-9-1 channels and consumers.
func (b *Broker) Sizes() (connections, channels, consumers int) {
	b.eachOpenClient(func(c *Client) {
		if connections++; c.protocol == AMQP091 {
			channels += len(c.channels)
		}
		for _, ch := range c.channels {
			consumers += ch.listedConsumers()
		}
	})
	return connections, channels, consumers
}

func (b *Broker) eachChannel(selected func(*Client) bool, detailed bool, fn func(*Channel, *ChannelInfo)) {
	b.eachOpenClient(func(c *Client) {
		if !selected(c) {
			return
		}
		connection := c.info()
		for _, ch := range c.sortedChannels() {
			info := &ChannelInfo{Connection: connection, Number: int(ch.number), Consumers: ch.listedConsumers(),
				Counted: ch.counter.All, Detailed: detailed}
			for _, p := range ch.publishers {
				info.Unconfirmed += p.Unconfirmed()
			}
			ch.handler.Describe(info)
			fn(ch, info)
		}
	})
}

func (cs *Consumer) listed() bool { return cs.attached && !cs.stopped && !cs.opts.Attach.Aside }

func (ch *Channel) listedConsumers() (n int) {
	for _, cs := range ch.consumers {
		if cs.listed() {
			n++
		}
	}
	return n
}

func (c *Client) info() *ConnectionInfo {
	socket := c.wire.Info()
	info := &ConnectionInfo{Name: c.Name(), Protocol: c.protocol, ContainerID: c.ContainerID, ID: socket.ID,
		Mechanism: c.Auth.Mechanism(), User: c.User(), OAuth: c.Auth.Token() != nil, AuthBackend: c.Auth.Principal().Authority(),
		VHost: c.vhost, Client: socket.Remote.String(),
		Properties: c.Properties.Any(), State: "running", TLS: socket.TLS, Since: c.since,
		Pending: c.wire.Out().Len(), ClientID: c.mqttClientID(), WebSocket: socket.WebSocket}
	info.Host, info.Port = hostPort(socket.Local)
	info.PeerHost, info.PeerPort = hostPort(socket.Remote)
	info.Traffic = c.traffic()
	if c.protocol != Stream {
		info.Channels = len(c.channels)
	}
	if c.Flow.Blocked() {
		info.State = "blocked"
	} else if c.Flow.Throttled() {
		info.State = "flow"
	}
	c.handler.Describe(info)
	return info
}

func (c *Client) mqttClientID() string {
	if !c.protocol.IsMQTT() {
		return ""
	}
	return c.Properties.Text("client_id")
}

func hostPort(a net.Addr) (string, int) {
	if tcp, ok := a.(*net.TCPAddr); ok {
		return tcp.IP.String(), tcp.Port
	}
	return a.String(), 0
}

func (c *Client) traffic() socket.Traffic {
	if m, ok := c.wire.(socket.Metered); ok {
		return m.Traffic()
	}
	return socket.Traffic{}
}

func (cs *Consumer) info(channel *ChannelInfo) ConsumerInfo {
	q, o := cs.Queue, &cs.opts
	info := ConsumerInfo{Channel: channel, ID: cs.ID, Tag: o.Attach.Tag, VHost: q.VHost, Queue: q.Name, Stream: q.Stream.ID,
		Single: q.Stream.Queue != nil && q.Stream.Queue.SingleActive, Acks: !o.NoAck, Exclusive: o.Attach.Exclusive,
		Prefetch: o.Prefetch, TimeoutMs: int64(cs.Timeout / core.Millisecond), Arguments: o.Arguments.Any(),
		Counted: cs.counter.All}
	if o.Describe != nil {
		o.Describe(&info)
	}
	return info
}

// Tell implements socket.Teller.
func (c *Client) Tell(info *socket.Client) {
	info.User, info.OAuth, info.VHost, info.Since = c.User(), c.Auth.Token() != nil, c.vhost, c.since
	info.AuthBackend = c.Auth.Principal().Authority()
	info.Name = cmp.Or(c.Properties.Text("connection_name"), c.ContainerID, c.mqttClientID())
	info.Software = strings.TrimSpace(c.Properties.Text("product") + " " + c.Properties.Text("version"))
	info.Paused = info.Paused || c.Flow.Blocked()
	info.Variant = protocolTraits[c.protocol].variant
	if c.protocol != Stream {
		info.Unacked = c.unacked()
	}
	for id, cs := range c.consumers {
		if len(info.Reads) < socket.ReadsMax {
			info.Reads = append(info.Reads, socket.Reading{Name: cs.Queue.Name, Tag: cs.opts.Attach.Tag, ConsumerID: id})
		}
	}
}

// Holds implements socket.Holder. It reports whether the client has unacknowledged messages.
func (c *Client) Holds() bool { return c.unacked() > 0 }

func (c *Client) unacked() (n int) {
	var info ChannelInfo
	for _, ch := range c.channels {
		info = ChannelInfo{}
		ch.handler.Describe(&info)
		n += info.Unacked
	}
	return n
}
