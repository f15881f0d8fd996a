package rocketmq

import (
	"cmp"
	"log/slog"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/delay"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/gateway"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/lite"
	"trine/internal/protocol/rocketmq/maintenance"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/message"
	"trine/internal/protocol/rocketmq/monitoring"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/pull"
	"trine/internal/protocol/rocketmq/query"
	"trine/internal/protocol/rocketmq/send"
	"trine/internal/protocol/rocketmq/standby"
	"trine/internal/protocol/rocketmq/stats"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/transaction"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/counters"
	"trine/internal/service/limits"
	"trine/internal/service/monitor"
	"trine/internal/util/memory"
)

// Options configures a Front. Zero fields take the defaults.
type Options struct {
	Cluster     string                     // the cluster's name for clients; default DefaultCluster
	Default     topology.GroupConf         // for nodes' brokers without a stored configuration; default mode single
	PortStep    int                        // the distance between the brokers' fixed ports; default 10
	NoAuto      bool                       // disables the automatic creation of topics
	HasBucket   bool                       // topics may enable tiered storage
	MessageMax  int                        // the maximum size of a message's body; default 4 MiB
	PullBytes   int                        // the size of a pull response; default 256 KiB
	LiteBytes   int64                      // the memory for the indexes of lite topics; default unlimited
	HoldMax     core.Time                  // how long a pull waits for a queue without a leader; default 3 s
	SendWaitMax core.Time                  // how long a send waits; default 2.5 s, because clients time out after 3 s
	Region      string                     // default DefaultRegion
	Names       route.Settings             // the NameServer's settings
	Settings    map[string]string          // the initial settings of the node's broker, by RocketMQ's names
	Configured  topology.Configured        // the mode and flush policy of the node's broker
	Disk        func() (total, free int64) // the size of the data disk; optional
	Unflushed   func() int64               // the bytes that are written but not flushed; optional
	Account     *memory.Account            // nil if memory is not limited
	Limits      *limits.Limiter            // optional
	Traffic     *counters.Meter            // optional
	Gate        *auth.Gate                 // the users of all protocols; nil allows every request
	Nodes       *auth.Nodes                // for requests to other nodes; optional
	Log         *slog.Logger
}

func (o *Options) setDefaults() {
	o.Cluster = cmp.Or(o.Cluster, "DefaultCluster")
	o.Default.Mode = cmp.Or(o.Default.Mode, topology.ModeSingle)
	o.PortStep = cmp.Or(o.PortStep, defaultPortStep)
	o.PullBytes = cmp.Or(o.PullBytes, 256<<10)
	o.HoldMax = cmp.Or(o.HoldMax, 3*core.Second)
	o.SendWaitMax = cmp.Or(o.SendWaitMax, 2500*core.Millisecond)
	o.Region = cmp.Or(o.Region, "DefaultRegion")
	o.Log = cmp.Or(o.Log, slog.Default())
}

// Front is the set of one node's components. It is safe for concurrent use.
type Front struct {
	Node         *env.Node
	Available    *availability.Tracker
	Store        *store.Store
	Offsets      *offsets.Store
	Members      *membership.Registry
	Queries      *query.Service
	Transactions *transaction.Service
	Pop          *pop.Service
	Admin        *admin.Service
	Monitoring   *monitoring.Reporter
	Gateway      *gateway.Gateway

	conns      *conn.Server
	acl        *acl.Server
	routes     *nameserver.Groups
	nameServer *nameserver.Server
	groups     *groupconfig.Store
	sends      *send.Service
	pulls      *pull.Service
	lite       *lite.Service
	levels     *delay.Levels
	timer      *delay.Timer
	reconciler *reconcile.Reconciler // only the event loop uses it
}

// New returns the front end of a node, which must be a member of a cluster. The caller must call Tick regularly, or Serve.
func New(c front.Core, o Options) *Front {
	o.setDefaults()
	view := topology.NewView(c, o.Default, o.MessageMax)
	view.HasBucket, view.Shares = o.HasBucket, sharing.Open(c, o.Log)
	node := &env.Node{Core: c, View: view, Log: o.Log, Account: o.Account, Traffic: o.Traffic, Limits: o.Limits,
		Figures: stats.New(), Region: o.Region}
	f := &Front{Node: node, Available: availability.New(node), groups: groupconfig.NewStore(), reconciler: maintenance.NewReconciler(node)}
	f.routes = nameserver.NewGroups(c, view, nameserver.Options{Cluster: o.Cluster, PortStep: o.PortStep, NoAuto: o.NoAuto})
	f.nameServer = nameserver.New(f.routes, o.Names)
	f.acl = newACL(node, f.groups, o)
	f.conns = &conn.Server{Node: node, Routes: f.routes, ACL: f.acl, Gate: o.Gate}
	f.Store = store.New(node, f.Available, message.NewEncoder(o.Region, o.Cluster))

	recordGroup := func(name string) { f.groups.Record(c.Cluster(), name) }
	// The pop service is created later, because it depends on the offsets.
	offsetCommitted := func(group string, q *topology.Queue, offset core.Offset) { f.Pop.Went(group, q, offset) }
	f.Offsets = offsets.New(node, f.Available, f.Store, offsetCommitted)
	f.Members = membership.New(node, f.Available.Reach, f.groups, recordGroup)
	f.levels = delay.NewLevels(node, f.Store, f.Offsets)
	f.timer = &delay.Timer{Node: node, Available: f.Available, Store: f.Store, Offsets: f.Offsets}
	f.Transactions = &transaction.Service{Node: node, Available: f.Available, Store: f.Store, Offsets: f.Offsets, Members: f.Members,
		Routes: f.routes, Peers: o.Nodes}
	f.Pop = pop.New(c, view, pop.Options{Node: node, Groups: f.groups, Available: f.Available, Offsets: f.Offsets, Store: f.Store,
		ClientIDs: f.Members.ClientIDs, Bytes: o.PullBytes, Account: o.Account, Log: o.Log})
	f.watch()

	f.lite = lite.New(c, lite.Options{View: view, Groups: f.groups, Node: node, Store: f.Store, Orphaned: f.Available.SlavesOnly,
		Bytes: o.PullBytes, IndexBytes: o.LiteBytes, Account: o.Account, Log: o.Log})
	f.Admin = admin.New(node, admin.Options{Available: f.Available, Store: f.Store, Groups: f.groups, Offsets: f.Offsets, Members: f.Members,
		Pop: f.Pop, Lite: f.lite, NameServer: f.nameServer, Cluster: o.Cluster, NoAuto: o.NoAuto, Disk: o.Disk, Unflushed: o.Unflushed})
	f.sends = &send.Service{Node: node, Available: f.Available, Store: f.Store, Groups: f.groups, Members: f.Members, Lite: f.lite,
		ClusterName: o.Cluster, AutoCreateTopics: !o.NoAuto, Timeout: o.SendWaitMax}
	f.pulls = &pull.Service{Node: node, Available: f.Available, Encoder: f.Store.Encoder, Groups: f.groups, Members: f.Members,
		Offsets: f.Offsets, RecordGroup: recordGroup, ResponseBytes: o.PullBytes, LeaderWait: o.HoldMax}
	f.Queries = &query.Service{Node: node, Available: f.Available, Store: f.Store, Members: f.Members}
	f.Monitoring = &monitoring.Reporter{Node: node, Routes: f.routes, Admin: f.Admin, Members: f.Members, ClusterName: o.Cluster}
	f.Gateway = &gateway.Gateway{Open: f.Open(""), Node: node, Available: f.Available, Routes: f.routes, Groups: f.groups, ACL: f.acl,
		HasOffsets: f.Offsets.HasGroup}
	(&maintenance.Tasks{Node: node, Routes: f.routes, Settings: o.Settings, Configured: o.Configured}).Start()
	return f
}

func newACL(node *env.Node, groups *groupconfig.Store, o Options) *acl.Server {
	return acl.New(node.Cluster(), acl.Options{Gate: o.Gate, Cluster: o.Cluster,
		Aside:      func(do func(core.Now)) { node.After(0, do) },
		LiteParent: func(group string) string { return groups.Of(group).LiteParent() },
		TopicOf: func(physical int64) string {
			number, _ := wire.PhysicalParts(physical)
			if q := node.View.Queue(number); q != nil {
				return q.Topic
			}
			return ""
		}})
}

// watch passes the core's events to the components. They arrive on the event loop.
func (f *Front) watch() {
	c, view := f.Node.Core, f.Node.View
	documentsChanged := func(documents []core.Document) {
		view.DocumentsChanged(documents)
		view.Review(f.reconciler, documents)
		f.nameServer.DocumentsChanged(documents)
		for i := range documents {
			f.groups.Changed(&documents[i])
		}
		f.Members.DocumentsChanged(documents)
	}
	c.OnVersion(func(version int) {
		view.VersionChanged(version)
		f.reconciler.ReviewAll()
	})
	c.Cluster().Watch(replicas.Key, documentsChanged)
	c.Cluster().Watch(topology.Prefix, documentsChanged)
	c.Streams().Watch(topology.Prefix, func(s *core.Stream, deleted bool) {
		view.StreamChanged(s, deleted)
		f.reconciler.StreamChanged(s, deleted)
		f.Offsets.StreamChanged(s, deleted)
	})
	sharing.Follow(c, interop.Name, f.Node.Log, func(shared *sharing.View, deleted bool) {
		view.Shared(shared, deleted)
		f.routes.Changed()
		for i := range shared.Logs {
			f.Offsets.NoticeTruncation(shared.Logs[i].Stream)
		}
	})
	c.OnForward(topology.Prefix, f.timer.Deliver)
	c.OnRejoin(f.Members.Rejoined)
}

// Tick runs the components' periodic work. Call it at least every 100 ms, from one goroutine.
func (f *Front) Tick(now core.Now) {
	nodes := f.Node.Cluster().Nodes()
	recovered := f.Available.Observe(now.Mono, nodes)
	reach := f.Available.Reach()
	f.routes.SetCutOff(reach != nil && reach.Isolated && !reach.QuorumLost)
	f.Node.Fire(now)
	if recovered {
		f.Members.NodeRecovered()
	}
	f.levels.Tick(now)
	f.Transactions.Tick(now)
	f.Members.Tick(now, nodes)
	f.Pop.Tick(now)
	f.Node.Figures.Tick(now, func(queue uint32) bool { return f.Node.View.Queue(queue) != nil })
}

// Close stops the components' goroutines.
func (f *Front) Close() { f.lite.Close() }

// Survey returns what the node's monitoring and its links to other clusters need from RocketMQ.
func (f *Front) Survey() monitor.Keeper {
	return survey{admin.Survey{Service: f.Admin}, f.Monitoring, f.Transactions,
		&standby.Replicator{Node: f.Node, Store: f.Store, Offsets: f.Offsets, Members: f.Members, Pop: f.Pop}}
}

// survey combines the optional interfaces of a monitor.Keeper.
type survey struct {
	admin.Survey
	*monitoring.Reporter
	*transaction.Service
	*standby.Replicator
}

var (
	_ monitor.Meter          = survey{}
	_ monitor.OutageReporter = survey{}
	_ monitor.Transactor     = survey{}
	_ monitor.Replicator     = survey{}
)
