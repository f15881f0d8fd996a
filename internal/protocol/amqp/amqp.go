package amqp

import (
	"crypto/rand"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/amqp/acl"

	traffic "trine/internal/front/counters"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/amqp/interop"
	"trine/internal/protocol/amqp/topology"
)

// TakeMax is front.Options.TakeMax for its listeners: RabbitMQ's.
const TakeMax = 30 * time.Second

// Options are what the front end is told. Zero fields take the defaults.
type Options struct {
	Version    string          // 4.0.5: clients read X.Y.Z and decide by it what they may use
	Cluster    string          // "trine": the cluster's name, as clients see it
	ClusterID  func() string   // returns "" while the cluster has no ID; optional
	Gate       acl.Gate        // who may log in; nil: guest from loopback
	LoginFrom  acl.From        // by which of its names a certificate logs in; "": the distinguished one
	MessageMax int             // 16 MiB: the largest body
	FrameMax   int             // 128 KiB
	ChannelMax int             // 2047 on one connection
	Heartbeat  int             // 60 s: what is proposed; < 0: none
	ConnsMax   int             // open connections on this node; 0: no limit; < 0: none may open
	Handshake  time.Duration   // for the listeners: until a connection must be open; 0: their default
	QueueType  string          // of queues that say none, nor does their virtual host; "": classic
	Locator    string          // queue_leader_locator of queues that say none; "": client-local
	AckTimeout core.Time       // 30 min: how long a client may hold a message; < 0: for ever
	First      FirstUser       // of a new cluster; no Name: guest
	Rand       io.Reader       // names that the server draws; nil: crypto/rand
	Clock      func() core.Now // nil: the system's
	Traffic    *traffic.Meter  // optional
	Log        *slog.Logger
}

// FirstUser is who administers a new cluster in guest's place.
type FirstUser struct{ Name, Password, VHost string }

// Front is the front end on one node.
type Front struct {
	core front.Core
	o    Options
	view *topology.View
	log  *slog.Logger

	lastConsumer atomic.Uint64
	onward       Router
	limits       atomic.Pointer[limits]
	followers    atomic.Bool  // some consumer is to end with its queue's leader
	rights       atomic.Int64 // changes of rights by which consumers are to be judged
	cramped      atomic.Pointer[crampedNodes]
	opening      chan struct{} // has room for as many reads as are unpacked at once: each may need much memory

	returning front.Returning // clients that were sent to other nodes

	counts counts
	tally  *connCounter
	later  map[string]bool // streams to which a policy could not be applied yet; the node's loop has it

	mu    sync.Mutex // guards conns and byID
	conns map[*conn]struct{}
	byID  map[uint64]*conn
}

// New begins to watch the catalog. The core must be a member of its cluster.
func New(c front.Core, o Options) *Front {
	if o.Version == "" {
		o.Version = "4.0.5"
	}
	if o.Cluster == "" {
		o.Cluster = defaultClusterName
	}
	if o.Gate == nil {
		o.Gate = acl.Guest{}
	}
	if o.FrameMax == 0 {
		o.FrameMax = 128 << 10
	}
	if o.AckTimeout == 0 {
		o.AckTimeout = ackTimeout
	}
	if o.Rand == nil {
		o.Rand = rand.Reader
	}
	if o.Clock == nil {
		o.Clock = front.SystemClock()
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	f := &Front{core: c, o: o, view: topology.NewView(), log: o.Log, conns: map[*conn]struct{}{}, byID: map[uint64]*conn{}, opening: make(chan struct{}, 4),
		tally: newConnCounter(topology.CountKey(c.Self().Node))}
	f.Limit(o)
	f.view.Here, f.view.Locator = c.Self().Node, o.Locator
	f.onward.Core, f.onward.View, f.onward.Clock, f.onward.Log = c, f.view, o.Clock, o.Log
	f.onward.Traffic = o.Traffic
	o.Traffic.BeforeRead(func() { f.Tell(nil) })
	f.onward.Draws.Seed(o.Rand)
	o.Gate.OnUser(f.userChanged)
	o.Gate.OnChange(f.rightsChanged)
	c.Cluster().Watch(topology.DocumentPrefix, f.documents)
	c.Streams().Watch(topology.DocumentPrefix, f.streamChanged)
	sharing.Follow(c, interop.Name, f.log, f.shared)
	c.OnForward(topology.DocumentPrefix, f.onward.Forward)
	return f
}

// Open makes the protocol's side of a connection: front.Options.Open.
func (f *Front) Open(w front.Wire) front.Conn {
	c := newConn(f, w)
	f.mu.Lock()
	f.conns[c], f.byID[w.Info().ID] = struct{}{}, c
	f.mu.Unlock()
	return c
}

func (f *Front) forget(c *conn) {
	f.mu.Lock()
	delete(f.conns, c)
	if id := c.w.Info().ID; f.byID[id] == c {
		delete(f.byID, id)
	}
	f.mu.Unlock()
}

// nextConsumer draws a consumer's id.
func (f *Front) nextConsumer() core.ConsumerID {
	return core.ConsumerID(f.lastConsumer.Add(1)<<4 | consumerSpace)
}

// consumerSpace sets this front end's consumers apart from those of others on the
// same node.
const consumerSpace = 1

// candidates returns the nodes on which a new queue may begin, sorted: those that store messages and that this
// node reaches, without the ones whose disk is stalled or slow. If there is none, it returns this node.
func (f *Front) candidates() (at []core.NodeID) {
	nodes := f.core.Cluster().Nodes()
	unreachable := front.SelfIn(nodes).Health.Unreachable
	for _, n := range nodes {
		reached := n.Self || n.Alive && !n.Doubted && !n.Silent && !slices.Contains(unreachable, n.Node)
		if reached && !n.Witness && !n.Health.Demoted {
			at = append(at, n.Node)
		}
	}
	if len(at) == 0 {
		return []core.NodeID{f.core.Self().Node}
	}
	slices.Sort(at)
	return at
}

// alive says whether a node is.
func (f *Front) alive(n core.NodeID) bool {
	for _, i := range f.core.Cluster().Nodes() {
		if i.Node == n {
			return i.Alive
		}
	}
	return false
}

// AddressName is the key of this protocol's address in core.NodeInfo.Addresses.
const AddressName = "amqp"

// caretaker reports whether this node does what one node must: the first that lives. The first that
// clients can call does it too: one of an older release that has no listener for them does nothing.
func (f *Front) caretaker() bool {
	self := f.core.Self().Node
	first, called := true, true
	for _, i := range f.core.Cluster().Nodes() {
		if _, serves := i.Addresses[AddressName]; i.Alive && i.Node < self {
			first, called = false, called && !serves
		} else if i.Node == self {
			called = called && serves
		}
	}
	return first || called
}
