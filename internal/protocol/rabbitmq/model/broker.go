package model

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/model/flow"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/forward"
)

// AddressName is the key of the AMQP address in core.NodeInfo.Addresses.
const AddressName = "amqp"

// ClusterNameKey is the global parameter that holds the cluster's name.
const ClusterNameKey = "cluster_name"

const defaultClusterName = "trine"

// Broker is the model on one node. It is safe for concurrent use.
type Broker struct {
	core front.Core
	opts Options
	view *topology.View
	log  *slog.Logger

	registry  registry
	forwarder forwarder
	collector collector
	flow      *flow.Node
	events    eventPublisher
	counters  [len(Protocols)]protocolCounters
	logins    [len(Protocols)]login.Counter
	login     login.Service
	churn     topology.Churn
	usage     *usageTracker
	suspended suspensions
	returning socket.Returning // clients that were redirected to other nodes

	onVHostDeleted atomic.Pointer[func(vhost string)]
	timeoutUpdates atomic.Int64 // unfinished calls of scheduleConsumerTimeouts
	limits         atomic.Pointer[Limits]
	lastConsumerID atomic.Uint64
	bufferedBytes  atomic.Int64  // in the large buffers of consumers, as of their last checks
	failoverUsed   atomic.Bool   // a consumer has set CancelOnFailover
	rightsChanges  atomic.Int64  // permission changes that were not applied to consumers yet
	decodeSlots    chan struct{} // limits concurrent decompression, which can need much memory
	decodePending  atomic.Bool   // see decodeLater

	reconciler *reconcile.Reconciler
	clockWatch clockWatch

	updatesMu sync.Mutex     // orders the start of an update with Close
	updates   sync.WaitGroup // see startUpdate
	closed    atomic.Bool
}

// NewBroker returns a Broker that follows the cluster metadata. The node must be a member of its cluster.
func NewBroker(c front.Core, o Options) *Broker {
	o.setDefaults()
	b := &Broker{core: c, opts: o, view: topology.NewView(), log: o.Log, decodeSlots: make(chan struct{}, 4),
		usage: newUsageTracker(c), returning: socket.Returning{RefuseFor: refuseReturningFor}}
	b.flow = flow.NewNode(c, b.view, o.Budget.Account(), o.Log)
	b.flow.Limits = o.Limits
	b.login = login.Service{Gate: o.Gate, From: o.LoginFrom, Cluster: c.Cluster(), Log: o.Log}
	b.reconciler = b.newReconciler()
	b.collector = collector{broker: b, hosts: map[string][]func(error){}}
	b.SetLimits(o)
	b.view.Here, b.view.Locator, b.view.Log = c.Self().Node, o.Locator, o.Log
	b.forwarder = forwarder{core: c, view: b.view, clock: o.Clock, log: o.Log, traffic: o.Traffic}
	b.forwarder.sender = forward.New(c.Log(), o.Log, b.forwarder.countStored)
	o.Traffic.BeforeRead(func() { b.CollectCounters(nil) })
	b.forwarder.random.seed(o.Rand)
	b.enableEvents()
	o.Gate.OnUser(b.userChanged)
	o.Gate.OnChange(b.rightsChanged)
	b.view.SetClusterVersion(c.Cluster().Version())
	c.Cluster().Watch(core.SuspensionPrefix, b.suspended.changed)
	replicas.Watch(c.Cluster(), b.defaultReplicasChanged)
	loadBindings := b.view.Watch(c.Cluster(), b.documentsChanged)
	c.Streams().Watch(topology.DocumentPrefix, b.streamChanged)
	loadBindings()
	c.Cluster().Watch(topology.TombstonePrefix, b.collector.tombstonesChanged)
	c.OnVersion(b.versionChanged)
	c.OnRejoin(b.rejoined)
	sharing.Follow(c, interop.Name, b.log, b.sharingChanged)
	b.collector.viewLoaded.Store(true)
	c.OnAsk(topology.StreamPrefix, b.answerSnapshot)
	c.OnForward(topology.DocumentPrefix, b.forwarder.forward)
	return b
}

// Close stops applying changed policies and permissions to clients, and waits for the updates in progress.
func (b *Broker) Close() {
	b.updatesMu.Lock()
	b.closed.Store(true)
	b.updatesMu.Unlock()
	b.updates.Wait()
}

// startUpdate calls update on a goroutine that Close waits for. It does nothing after Close.
func (b *Broker) startUpdate(update func()) {
	b.updatesMu.Lock()
	defer b.updatesMu.Unlock()
	if !b.closed.Load() {
		b.updates.Go(update)
	}
}

func (o *Options) setDefaults() {
	o.Cluster = cmp.Or(o.Cluster, defaultClusterName)
	o.FrameMax = cmp.Or(o.FrameMax, 128<<10)
	o.AckTimeout = cmp.Or(o.AckTimeout, defaultAckTimeout)
	if o.Gate == nil {
		o.Gate = acl.Guest{}
	}
	if o.Rand == nil {
		o.Rand = rand.Reader
	}
	if o.Budget == nil {
		o.Budget = socket.NewBudget(socket.NodeBytesMax)
	}
	if o.Clock == nil {
		o.Clock = front.SystemClock()
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
}

// Core returns the node's broker API.
func (b *Broker) Core() front.Core { return b.core }

// View returns this node's view of the queues, exchanges and bindings.
func (b *Broker) View() *topology.View { return b.view }

// Gate returns the source of users and permissions.
func (b *Broker) Gate() acl.Gate { return b.opts.Gate }

// Budget returns the node's memory budget.
func (b *Broker) Budget() *socket.Budget { return b.opts.Budget }

// DisksFull reports whether every live node is low on disk space.
func (b *Broker) DisksFull() bool { return b.flow.DisksFull(b.opts.Clock().Mono) }

// OutOfSpace reports whether a queue rejects messages because disks are full, or because its backlog fills the memory.
func (b *Broker) OutOfSpace(q *Queue) bool { return b.flow.OutOfSpace(q, b.opts.Clock().Mono) }

// Logins returns this node's counter for a protocol.
func (b *Broker) Logins(p Protocol) *login.Counter { return &b.logins[p] }

// Log returns the logger.
func (b *Broker) Log() *slog.Logger { return b.log }

// Clock returns the clock.
func (b *Broker) Clock() func() core.Now { return b.opts.Clock }

// FrameMax returns the size of the largest AMQP frame.
func (b *Broker) FrameMax() int { return b.opts.FrameMax }

// Version returns the RabbitMQ version that is announced to clients, which enable features by it.
func (b *Broker) Version() string { return cmp.Or(b.opts.Version, "4.3.0") }

// Property is a server property.
type Property struct{ Name, Value string }

// ServerProperties returns the properties that every protocol sends in its handshake.
func (b *Broker) ServerProperties(p Protocol) []Property {
	information := "Trine " + [...]string{"AMQP 0-9-1", "AMQP 1.0", "stream"}[p] + " broker"
	return []Property{{"cluster_name", b.UniqueName()}, {"copyright", "The Trine authors"},
		{"information", information}, {"platform", "Trine"}, {"product", "RabbitMQ"}, {"version", b.Version()}}
}

// DefaultQueueType returns the type of queues for which neither the declaration nor the virtual host sets one.
func (b *Broker) DefaultQueueType() string { return cmp.Or(b.opts.QueueType, topology.Classic) }

// ClusterName returns the name in the global parameter ClusterNameKey, or else the configured one.
func (b *Broker) ClusterName() string {
	for _, p := range b.view.GlobalParameters() {
		var name string
		if p.Name == ClusterNameKey && json.Unmarshal(p.Value, &name) == nil {
			return name
		}
	}
	return b.opts.Cluster
}

// UniqueName returns the name by which federation tells this cluster from others: the cluster's name, followed by
// a part of its ID if the name is the default. Clusters with equal names would share their queue on an upstream, and
// drop each other's messages as loops. UniqueName returns the default name while a new cluster has no ID yet.
func (b *Broker) UniqueName() string {
	name := b.ClusterName()
	if name != defaultClusterName || b.opts.ClusterID == nil {
		return name
	}
	if id := b.opts.ClusterID(); id != "" {
		return name + "-" + id[:min(len(id), 8)]
	}
	return name
}

// GenerateName returns prefix followed by 22 random characters.
func (b *Broker) GenerateName(prefix string) string {
	var random [16]byte
	if _, err := io.ReadFull(b.opts.Rand, random[:]); err != nil {
		panic(fmt.Sprintf("failed to generate a random name: %v", err)) // crypto/rand does not fail
	}
	return prefix + base64.RawURLEncoding.EncodeToString(random[:])
}

// consumerSpace, in the low four bits of an ID, separates the model's consumers from Kafka's and RocketMQ's.
const consumerSpace = 1

func (b *Broker) nextConsumerID() core.ConsumerID {
	return core.ConsumerID(b.lastConsumerID.Add(1)<<4 | consumerSpace)
}
