package model

import (
	"cmp"
	"io"
	"log/slog"
	"time"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/reconcile"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/counters"
	"trine/internal/service/limits"
)

// SendTimeout replaces the heartbeat timeout for a client with so much unread output that the node has stopped reading
// from it. It is how long the default heartbeats take to detect a frozen client. Use it for socket.Options.TakeMax.
const SendTimeout = 2 * time.Minute

const defaultAckTimeout = 30 * 60 * core.Second

// Options configures a Broker. Zero values select the defaults.
type Options struct {
	Version    string          // announced RabbitMQ version; optional
	Cluster    string          // cluster name that clients see; default "trine"
	ClusterID  func() string   // returns "" while the cluster has no ID; optional
	Gate       acl.Gate        // users and permissions; the default admits guest from loopback
	LoginFrom  acl.From        // certificate field with the username; default is the distinguished name
	MessageMax int             // largest message body; default 16 MiB
	FrameMax   int             // largest AMQP frame; default 128 KiB
	ChannelMax int             // channels per connection; default 2047
	SessionMax int             // AMQP 1.0 sessions per connection; default 64
	LinkMax    int             // AMQP 1.0 links per session; default 256
	Heartbeat  int             // proposed interval in seconds; default 60, negative for none
	ConnsMax   int             // connections on this node; 0 for no limit, negative to refuse all
	Handshake  time.Duration   // time limit of the handshake; the listeners have a default
	QueueType  string          // used if neither a declaration nor its virtual host sets one; default classic
	Locator    string          // default queue_leader_locator; default client-local
	AckTimeout core.Time       // time limit for acknowledgments; default 30 minutes, negative for none
	First      FirstUser       // administrator of a new cluster; default guest
	Rand       io.Reader       // source of generated names; default crypto/rand
	Clock      func() core.Now // default is the system clock
	Budget     *socket.Budget  // the node's memory budget; the default is a separate one
	Traffic    *counters.Meter // optional
	Limits     *limits.Limiter // optional
	Log        *slog.Logger

	Timestamps message.TimestampInterceptor

	QuorumSize           int  // replicas of a new quorum queue whose declaration specifies none; default 3
	RelaxedRedeclaration bool // a quorum queue may be declared again as a classic queue

	Quorum QuorumOptions
	Events EventOptions
	Audit  *audit.Log // source of the events for failed logins; optional

	StreamFrameMax  int // largest frame of the stream protocol; default 1 MiB
	StreamHeartbeat int // like Heartbeat, for the stream protocol
}

// QuorumOptions selects the behavior of RabbitMQ 4.3 for AMQP 0-9-1 consumers of quorum queues, where it differs
// from earlier releases.
type QuorumOptions struct {
	NackIsNotFailure bool // basic.nack and basic.recover do not count toward the delivery limit
	CancelOnTimeout  bool // a consumer timeout cancels the consumer instead of closing its channel
}

// QuorumOptions returns the options that apply to the consumers of q. They are zero for other types of queues.
func (b *Broker) QuorumOptions(q *Queue) QuorumOptions {
	if b.opts.Quorum == (QuorumOptions{}) || !b.TracksReturns(q) {
		return QuorumOptions{}
	}
	return b.opts.Quorum
}

// TracksReturns reports whether q is a quorum queue with the features of RabbitMQ 4.3. It also works for a queue of an
// old data directory, which lacks the option until the reconciler adds it.
func (b *Broker) TracksReturns(q *Queue) bool {
	s := q.Stream
	if s.Queue == nil || s.Queue.TrackReturns {
		return s.Queue != nil
	}
	// A classic queue that the cluster replicates by default has a Raft group too.
	return s.Policy.Raft() && !(q.Kind == topology.Classic && reconcile.HasConfiguredPolicy(s))
}

// FirstUser is the administrator that a new cluster creates instead of guest.
type FirstUser struct{ Name, Password, VHost string }

// DefaultVHost returns the virtual host of an AMQP 1.0 client that does not name one.
func (b *Broker) DefaultVHost() string { return cmp.Or(b.opts.First.VHost, "/") }

// Limits holds the options that can change at run time. A connection keeps the values that it started with.
type Limits struct {
	MessageMax  int
	ChannelMax  int
	SessionMax  int
	LinkMax     int
	Heartbeat   int // seconds; 0 for none
	connections int
}

// LiveSettings returns the settings that SetLimits applies, by their names in rabbitmq.conf.
func LiveSettings() []string {
	return []string{"heartbeat", "channel_max", "max_channels_per_connection", "max_message_size",
		"connection_max", "max_connections", "session_max_per_connection", "link_max_per_session"}
}

// SetLimits changes the limits for new connections.
func (b *Broker) SetLimits(o Options) {
	b.limits.Store(&Limits{MessageMax: cmp.Or(o.MessageMax, 16<<20), ChannelMax: cmp.Or(o.ChannelMax, 2047),
		SessionMax: cmp.Or(o.SessionMax, 64), LinkMax: cmp.Or(o.LinkMax, 256),
		Heartbeat: max(cmp.Or(o.Heartbeat, 60), 0), connections: o.ConnsMax})
}

// ConnectionUsage returns the number of this node's client connections, including those still in the handshake,
// and how many it accepts. The limit is negative if there is none.
func (b *Broker) ConnectionUsage() (open, limit int) {
	if limit = b.limits.Load().connections; limit == 0 {
		return b.registry.len(), -1
	}
	return b.registry.len(), max(limit, 0)
}
