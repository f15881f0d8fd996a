package kafka

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/admin"
	"trine/internal/protocol/kafka/bulkapi"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/failover"
	"trine/internal/protocol/kafka/fetch"
	"trine/internal/protocol/kafka/groups"
	"trine/internal/protocol/kafka/httpapi"
	"trine/internal/protocol/kafka/metadata"
	"trine/internal/protocol/kafka/operator"
	"trine/internal/protocol/kafka/produce"
	"trine/internal/protocol/kafka/producers"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/shares"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/protocol/kafka/transactions"
)

// The names of the standard listeners in core.NodeInfo.Addresses. Name also identifies the front end in logs.
const (
	Name    = env.Listener
	NameTLS = env.ListenerTLS
)

// Front has the components of one node. It is safe for concurrent use.
type Front struct {
	cfg    Config
	node   *env.Node
	timers front.Timers

	brokerSettings *settings.BrokerStore
	groupSettings  settings.GroupStore
	quotas         quota.Book
	topics         *topics.Manager
	failovers      *failover.Tracker
	expiry         *producers.Expiry

	server       *conn.Server
	metadata     *metadata.Service
	produce      *produce.Service
	fetch        *fetch.Service
	groups       *groups.Service
	shares       *shares.Service
	transactions *transactions.Service
	admin        *admin.Service
	monitor      *operator.Monitor
}

// New creates and starts the front end of a node.
func New(broker front.Broker, cfg Config) *Front {
	f := &Front{cfg: cfg}
	f.cfg.setDefaults(&f.timers)
	f.connect(broker)
	f.start()
	return f
}

// connect creates the components, each after those that it uses.
func (f *Front) connect(broker front.Broker) {
	cfg := &f.cfg
	node := &env.Node{Core: broker, Log: cfg.Log.With("front", Name), Traffic: cfg.Traffic, Events: cfg.Events, Limits: cfg.Limits,
		Now: cfg.Now, Later: cfg.Later, NewID: cfg.NewID}
	f.node = node
	f.brokerSettings = settings.NewBrokerStore(node.ID(), cfg.staticSettings(), node.Log)
	registry := topics.NewRegistry(node, f.brokerSettings, topics.Observer{PartitionChanged: f.partitionChanged,
		TopicsCreated: func() { f.groups.CheckOffsets() }, TopicDeleted: func(name string) { f.groups.TopicDeleted(name) }})
	f.topics = topics.NewManager(registry, topics.Config{MinReplicas: cfg.MinCopies, DefaultReplicas: cfg.DefaultCopies,
		MinInSync: cfg.MinInSync, OffsetsPartitions: cfg.OffsetsPartitions, TransactionPartitions: cfg.TxnPartitions,
		StartDefaults: cfg.Topics, RetentionInterval: cfg.RetentionEach})
	f.failovers, f.expiry = failover.NewTracker(node), producers.NewExpiry(node, f.brokerSettings)

	states := shares.NewStates(node, f.topics)
	f.groups = groups.New(groups.Config{Node: node, Topics: registry, Rules: cfg.Groups, Settings: &f.groupSettings, ApplyShareStates: states.Apply})
	f.shares = shares.New(shares.Config{Node: node, Topics: registry, Groups: f.groups, States: states})
	f.transactions = transactions.New(transactions.Config{Node: node, Topics: f.topics, Groups: f.groups, Work: cfg.Work,
		Rules: cfg.Transactions, HangingAfter: cfg.HangingAfter})
	f.metadata = metadata.New(node, f.topics, f.failovers, cfg.Roster)
	f.produce = &produce.Service{Config: produce.Config{Node: node, Topics: registry, Transactions: f.transactions.Driver, Expiry: f.expiry}}
	f.fetch = &fetch.Service{Config: fetch.Config{Node: node, Topics: registry, Failovers: f.failovers, RackAware: cfg.NearestCopy}}
	f.admin = &admin.Service{Node: node, Topics: f.topics, Quotas: &f.quotas, Gate: cfg.Gate, BrokerSettings: f.brokerSettings,
		GroupSettings: &f.groupSettings, GroupDefaults: cfg.Groups, Dir: cfg.Dir, Disk: cfg.Disk}
	f.monitor = operator.NewMonitor(operator.Config{Node: node, Topics: f.topics, Groups: f.groups, Shares: f.shares,
		Transactions: f.transactions.Driver, BlockedFetches: f.fetch.Blocked})

	f.server = conn.NewServer(conn.Config{Node: node, Topics: registry, Quotas: &f.quotas, Gate: cfg.Gate, Roster: cfg.Roster,
		Principals: cfg.Principals, LoginMax: cfg.LoginMax, RequestBytesMax: cfg.RequestBytesMax}, f.apis())
	f.failovers.SetClients(f.server)
}

// start loads the cluster metadata, and begins to follow it.
func (f *Front) start() {
	if f.cfg.Roster != nil {
		f.cfg.Roster.HandleReferrals(Name, func(request []byte) ([]byte, error) {
			return f.metadata.AnswerReferral(f.server.API(kmsg.Metadata), request)
		})
	}
	if len(f.cfg.Rates) > 0 { // the watch reports nothing until a dynamic setting exists
		f.applyReplicationRates()
	}
	f.topics.WatchTopics(func() {
		f.applyReplicationRates()
		f.expiry.Schedule()
	})
	f.topics.WatchStreams()
	f.node.Core.OnAsk(topics.StreamPrefix+topics.ShareGroupState+"/", f.shares.States.AnswerNode)
	f.transactions.Start()
	f.node.Cluster().Watch(quota.Prefix, func(documents []core.Document) { f.logInvalid(f.quotas.Documents(documents)) })
	f.node.Cluster().Watch(settings.GroupPrefix, func(documents []core.Document) {
		f.logInvalid(f.groupSettings.Take(documents))
		for _, d := range documents {
			f.shares.GroupSettingsChanged(strings.TrimPrefix(d.Key, settings.GroupPrefix))
		}
	})
	f.expiry.Schedule()
	f.topics.Start()
}

// partitionChanged tells the components of a change of a partition's stream. It runs on the event loop.
func (f *Front) partitionChanged(c topics.PartitionChange) {
	f.groups.PartitionChanged(c)
	f.transactions.PartitionChanged(c)
	f.shares.PartitionChanged(c)
	if c.Topic != "" {
		f.expiry.TrackCopy(c.Stream, c.Deleted)
	}
	if former := c.Previous; !c.Deleted && former != nil && former.Leader != 0 && former.Leader != c.Stream.Leader {
		f.failovers.LeaderChanged(former.Leader)
	}
}

func (f *Front) applyReplicationRates() {
	if current := f.brokerSettings.Now(); f.cfg.Copying != nil {
		f.cfg.Copying(core.Copying{TakeBytesMax: int(current.Int(settings.FollowerRate)), GiveBytesMax: int(current.Int(settings.LeaderRate))})
	}
}

func (f *Front) logInvalid(errs []error) {
	for _, err := range errs {
		f.node.Log.Error("failed to decode cluster metadata document", "err", err)
	}
}

// Close stops the coordinators and the timers, and waits for them. The connections must have been closed.
func (f *Front) Close() {
	f.groups.Close()
	f.shares.States.Close()
	f.transactions.Driver.Close()
	f.timers.Close()
}

// Open returns the protocol's side of a new connection to a standard listener, for socket.Options.
func (f *Front) Open(w socket.Wire) socket.Conn {
	if w.Info().TLS != nil {
		return f.server.Open(NameTLS, w)
	}
	return f.server.Open(Name, w)
}

// Migration connects the front end to the links that migrate topics from a Kafka cluster.
type Migration interface {
	produce.Forwarder
	groups.Migration
}

// SetMigration must be called before the first connection is opened.
func (f *Front) SetMigration(m Migration) {
	f.produce.SetForwarder(m)
	f.groups.SetMigration(m)
}

// Server returns the component that serves connections.
func (f *Front) Server() *conn.Server { return f.server }

// Topics returns the component that keeps the topics.
func (f *Front) Topics() *topics.Manager { return f.topics }

// Monitor returns the operator's view of the groups and transactions.
func (f *Front) Monitor() *operator.Monitor { return f.monitor }

// Operations returns the administrative operations for Trine's API.
func (f *Front) Operations() *httpapi.Operations {
	return &httpapi.Operations{Node: f.node, Topics: f.topics, Quotas: &f.quotas, Shares: sharing.Open(f.node.Core, f.node.Log),
		GroupSettings: &f.groupSettings, GroupDefaults: f.cfg.Groups.Shown()}
}

// Bulk returns what the HTTP API needs to produce and show records.
func (f *Front) Bulk() bulkapi.Protocol {
	return bulkapi.Protocol{Node: f.node, Topics: f.topics.Registry, Server: f.server}
}
