package kafka

import (
	"cmp"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/front/socket"
	"trine/internal/service/auth"

	"trine/internal/protocol/kafka/group"

	"trine/internal/protocol/kafka/quota"

	shared "trine/internal/front/interop"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/statemachine/host"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/sasl"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/sharegroup"
	"trine/internal/protocol/kafka/txn"
	"trine/internal/protocol/kafka/txn/driver"
	"trine/internal/service/counters"
)

// Name is the front end's name in core.NodeInfo.Addresses and in logs; NameTLS is that of
// its listener for TLS.
const (
	Name    = "kafka"
	NameTLS = "kafka-tls"
)

// Config is what a Front starts with. Zero fields take the defaults.
type Config struct {
	Roster *socket.Roster // of the node, for referrals to the primary; nil: there are none

	MinCopies         int  // lowest replication factor of a new topic, whatever its creator requests; 0 means none
	DefaultCopies     int  // default replication factor; 0 follows the cluster's default number of replicas
	MinInSync         int  // default of min.insync.replicas; 0 likewise
	NearestCopy       bool // consumers that name a rack are sent to a copy there
	HasBucket         bool // topics may enable tiered storage
	AutoCreate        bool // topics are made when a client asks about them
	Partitions        int  // 1: of topics that do not say
	OffsetsPartitions int  // 16: of __consumer_offsets
	TxnPartitions     int  // 16: of __transaction_state
	RequestBytesMax   int  // 100 MiB: a longer request ends its connection

	Listeners  string // as Kafka names them: PLAINTEXT://127.0.0.1:9092,SSL://…
	Advertised string // the same as clients are told them; "": the host that a client came to

	Dir  string                     // "trine": where the node's data is, as clients are shown it
	Disk func() (total, free int64) // nil: nobody knows

	Gate     *auth.Gate // who may do what; nil: everybody everything
	LoginMax core.Time  // after which a client must log in again; 0: never

	Principals *sasl.Mapping // names the clients with certificates; nil uses the subject

	RetentionEach core.Time              // 5 min: from one look for records that are too old to the next
	HangingAfter  core.Time              // 20 min: then coordinators are asked whether they know of an open transaction
	Groups        group.Config           // the rules of groups
	Transactions  txn.Config             // and of transactions
	Balance       settings.Balance       // as the node keeps to it; here it is shown
	Topics        settings.TopicDefaults // for topics without settings of their own
	Copying       func(core.Copying)     // told how fast copies of partitions may be filled; nil: nobody is
	Traffic       *counters.Meter        // optional
	Work          front.Work             // the node's; nil: coordinators take no part in it
	Log           *slog.Logger

	// What the outside gives; tests and simulations give their own.
	Now   func() core.Now
	Later func(at core.Time, f func()) // calls f at that time, or soon; never at once
	NewID func() [16]byte              // random

	Rates settings.ReplicationRates // from --kafka-settings
}

func (c *Config) setDefaults() {
	c.Partitions = cmp.Or(c.Partitions, 1)
	c.OffsetsPartitions = cmp.Or(c.OffsetsPartitions, 16)
	c.TxnPartitions = cmp.Or(c.TxnPartitions, 16)
	c.RequestBytesMax = cmp.Or(c.RequestBytesMax, core.RequestBytesMax)
	c.Dir = cmp.Or(c.Dir, "trine")
	c.RetentionEach = cmp.Or(c.RetentionEach, retentionEvery)
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Now == nil {
		c.Now = front.SystemClock()
	}
	if c.NewID == nil {
		c.NewID = func() (id [16]byte) {
			_, _ = rand.Read(id[:]) // never fails
			id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
			return id
		}
	}
}

// Front is the front end of one node. Its Conns may be used from any goroutine,
// each under its own Wire's lock.
type Front struct {
	core    front.Broker
	cfg     Config
	log     *slog.Logger
	apis    []api
	topics  *topics
	brokers *settings.BrokerStore
	groups  *host.Hosts
	stores  *host.Hosts // what share groups have settled
	shares  *sharegroup.Shares
	ids     producerIDs

	transactions   *driver.Desk
	blockedFetches blockedFetches
	producerExpiry producerExpiry

	quotas    quota.Book
	migration Migration // may be nil

	groupBook settings.GroupStore
	abreast   sync.Map // by partition of the groups' topic: the last *host.Leader that Conn.abreast knows to be
	later     front.Timers

	sessions           sessions
	failovers          failovers
	returning          socket.Returning // clients that got no answer to Metadata: see awaitLeaders
	returningProducers socket.Returning // see handshakeCode

	conflict atomic.Pointer[defaultsConflict] // nil while all nodes have the same topic defaults

	// Only the event loop uses these.
	reconciler       *reconcile.Reconciler
	recheckScheduled bool
	checksNodeCount  bool
}

// New makes the front end over a node, and begins to watch what it needs.
func New(c front.Broker, cfg Config) *Front {
	f := &Front{core: c, cfg: cfg}
	if f.cfg.Later == nil {
		f.cfg.Later = func(at core.Time, do func()) { f.later.At(f.cfg.Now().Mono, at, do) }
	}
	f.cfg.setDefaults()
	f.log = f.cfg.Log.With("front", Name)
	f.apis = newAPIs()
	f.failovers.conns, f.failovers.watched = map[*Conn]struct{}{}, map[core.NodeID]core.Time{}
	f.topics, f.reconciler = newTopics(f), f.newReconciler()
	f.brokers = settings.NewBrokerStore(f.self(), f.started(), f.log)
	f.groups, f.stores, f.shares = newGroups(f), newStores(f), newShares(f)
	f.transactions = newTransactions(f)
	f.ids.Cluster = c.Cluster()
	if cfg.Roster != nil {
		cfg.Roster.HandleReferrals(Name, f.answerReferral)
	}
	c.Cluster().Watch(producersKey, f.ids.Changed)
	c.Cluster().Watch(shared.InactiveKey, f.inactiveChanged)
	if len(cfg.Rates) > 0 { // the watch reports nothing until an admin client sets something
		f.brokersTold(nil)
	}
	replicas.Watch(c.Cluster(), func(int) { f.applyClusterDefaults() })
	c.Cluster().Watch(settings.BrokerPrefix, f.brokerSettingsChanged)
	c.Cluster().Watch(startedPrefix, func([]core.Document) { f.compareDefaults() })
	c.Cluster().Watch(topicPrefix, f.topicsChanged)
	// The watch for streams starts the transaction coordinators, which must already know the shared topics.
	sharing.Follow(c, interop.Name, f.log, f.topics.shared)
	c.Streams().Watch(streamPrefix, f.streamChanged)
	c.OnAsk(streamPrefix+sharesTopic+"/", f.answerStore)
	// This must follow the watches for topics. Until then, a transaction marker would be answered with "unknown topic",
	// and its coordinator would complete the transaction without that partition.
	c.OnAsk(streamPrefix, f.transactions.Answer)
	c.OnAsk("", f.transactions.AnswerShared)
	c.Cluster().Watch(quota.Prefix, func(ds []core.Document) { f.complain(f.quotas.Documents(ds)) })
	c.Cluster().Watch(settings.GroupPrefix, f.groupSettingsChanged)
	f.transactions.Watch()
	f.scheduleRetention()
	f.scheduleProducerExpiry()
	f.recordStartedDefaults()
	return f
}

// complain logs documents that cannot be read.
func (f *Front) complain(errs []error) {
	for _, err := range errs {
		f.log.Error("failed to decode cluster metadata document", "err", err)
	}
}

// Close ends the groups' coordination and waits until nothing runs any more. The
// connections must have ended.
func (f *Front) Close() {
	f.groups.Close()
	f.stores.Close()
	f.transactions.Close()
	f.later.Close()
}

// Open makes the protocol's side of a new connection, for socket.Options.
func (f *Front) Open(w socket.Wire) socket.Conn {
	if w.Info().TLS != nil {
		return f.OpenOn(NameTLS, w)
	}
	return f.OpenOn(Name, w)
}

// OpenOn makes the same on a listener with a name of its own. Its clients are told where other nodes
// have a listener of that name in core.NodeInfo.Addresses.
func (f *Front) OpenOn(listener string, w socket.Wire) socket.Conn {
	c := newConn(f, w)
	c.listener, c.referred = listener, f.cfg.Roster.Suspended() != ""
	return c
}

// Enter makes a connection for a user whom another front end let in, for socket.Socketless.
func (f *Front) Enter(w socket.Wire, who auth.Principal) socket.Conn {
	c := newConn(f, w)
	c.listener = Name
	c.session.Enter(who)
	return c
}

// Clock gives the time as connections see it.
func (f *Front) Clock() func() core.Now { return f.cfg.Now }

// self is this node's id.
func (f *Front) self() core.NodeID { return f.core.Self().Node }
