package rocketmq

import (
	"cmp"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/service/auth"

	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/lite"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/pop"
	"trine/internal/protocol/rocketmq/stats"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/counters"
	"trine/internal/service/forward"
	"trine/internal/util/memory"
)

// The names of what stands in the catalog beside what topology and nameserver have: see doc.go.
const (
	memberPrefix = topology.Prefix + "member/"
	lockPrefix   = topology.Prefix + "lock/"
	offsetsName  = topology.Prefix + "offsets"
)

// Options are what a Front needs to know. Zero fields take the defaults.
type Options struct {
	Cluster     string                     // DefaultCluster: the cluster's name towards clients
	Default     topology.GroupConf         // of nodes' own groups without a document: mode single
	PortStep    int                        // 10: between the ports of groups
	NoAuto      bool                       // topics do not create themselves
	HasBucket   bool                       // topics may enable tiered storage
	MessageMax  int                        // 4 MiB: bytes of a message's body
	PullBytes   int                        // 256 KiB: of an answered pull
	LiteBytes   int64                      // no limit: memory for the indexes of lite topics
	HoldMax     core.Time                  // 3 s: how long a request waits for a queue without a leader
	SendWaitMax core.Time                  // 2.5 s: how long a send waits, below the 3 s of clients
	Region      string                     // DefaultRegion
	Names       route.Settings             // of the NameServer
	Settings    map[string]string          // with which the node's broker starts, by RocketMQ's names
	Configured  topology.Configured        // the mode and flush policy of the node's broker
	Disk        func() (total, free int64) // bytes where the data is; nil: not told
	Unflushed   func() int64               // bytes that are written and not yet flushed; nil: not told
	Account     *memory.Account            // of the node; nil: memory is not limited
	Traffic     *counters.Meter            // optional
	Gate        *auth.Gate                 // the users of all protocols; nil: everybody may do everything
	Nodes       *auth.Nodes                // asks the other nodes; nil: nobody does
	Log         *slog.Logger
}

// Front is one node's front end. Safe for any goroutine.
type Front struct {
	core  front.Core
	o     Options
	view  *topology.View
	own   *nameserver.Groups
	names *nameserver.Server
	acl   *acl.Server

	forwarder *forward.Forwarder
	creating  sync.Map // the topics whose automatic creation will be recorded in the audit log

	portErrors sync.Map // by broker name: why this node cannot listen on its fixed port

	offsets offsets
	back    schedule
	trans   transactions
	pops    *pop.Service
	lite    *lite.Service
	admin   *admin.Service
	watchers
	figures *stats.Figures
	signed  []byte // properties that every message from here has: see sign

	groups  *admin.Groups
	mu      sync.RWMutex
	members members
	ahead   readAheadBudget

	searches   atomic.Int64               // for messages by key, at present
	advertised atomic.Pointer[advertised] // nil: no host name was looked up

	lockExpiry        lockExpiry
	locksDoubtedUntil atomic.Int64 // a core.Stamp: until then, clients may rely on locks that others have claimed

	undecodable sync.Map // from undecodableLocks to the core.Stamp at which they were first seen

	answerPending atomic.Bool // see pull.answerLater

	reconciler *reconcile.Reconciler // only the event loop uses it
}

// New makes the front end of the node that c is. The node must be a member of a
// cluster. Tick must be called regularly.
func New(c front.Core, o Options) *Front {
	o.Cluster = cmp.Or(o.Cluster, "DefaultCluster")
	o.Default.Mode = cmp.Or(o.Default.Mode, topology.ModeSingle)
	o.PortStep = cmp.Or(o.PortStep, defaultPortStep)
	o.PullBytes = cmp.Or(o.PullBytes, 256<<10)
	o.HoldMax = cmp.Or(o.HoldMax, 3*core.Second)
	o.SendWaitMax = cmp.Or(o.SendWaitMax, 2500*core.Millisecond)
	o.Region = cmp.Or(o.Region, "DefaultRegion")
	if o.Log == nil {
		o.Log = slog.Default()
	}
	f := &Front{core: c, o: o, view: topology.NewView(c, o.Default, o.MessageMax),
		groups: admin.NewGroups(), members: newMembers(), figures: stats.New()}
	f.view.HasBucket, f.ahead.account = o.HasBucket, o.Account
	f.view.Shares = sharing.Open(c, o.Log)
	f.own = nameserver.NewGroups(c, f.view, nameserver.Options{Cluster: o.Cluster, PortStep: o.PortStep,
		NoAuto: o.NoAuto})
	f.names = nameserver.New(f.own, o.Names)
	f.acl = acl.New(c.Cluster(), acl.Options{Gate: o.Gate, Cluster: o.Cluster, Aside: func(do func(core.Now)) {
		f.after(0, do)
	}, LiteParent: func(group string) string {
		return f.groups.Of(group).LiteParent()
	}, TopicOf: func(physical int64) string {
		number, _ := wire.PhysicalParts(physical)
		if q := f.view.Queue(number); q != nil {
			return string(q.TopicBytes)
		}
		return ""
	}})
	f.forwarder = forward.New(c.Log(), o.Log, o.Traffic.InRecords)
	f.sign()
	f.offsets.init(f)
	f.back.init(f)
	f.trans.init(f)
	f.lockExpiry.documents = map[string]*idleDocument{}
	f.pops = pop.New(c, f.view, popHost{f}, pop.Options{Bytes: o.PullBytes, Account: o.Account, Log: o.Log})
	f.admin = admin.New(c, f.view, f.groups, f.figures, adminHost{popHost{f}}, admin.Options{Cluster: o.Cluster,
		NoAuto: o.NoAuto, Disk: o.Disk, Unflushed: o.Unflushed})
	f.reconciler = f.newReconciler()
	f.watch()
	f.lite = lite.New(c, lite.Options{View: f.view, Groups: f.groups, Host: popHost{f}, Orphaned: f.orphaned,
		Bytes: o.PullBytes, IndexBytes: o.LiteBytes, Account: o.Account, Log: o.Log})
	f.after(0, f.startSettings)
	f.after(0, func(core.Now) { f.startMode(false) })
	f.restoreWritePermission(nil)
	f.after(repairIdle, f.repairZones)
	return f
}

// Close ends what the front end runs by itself.
func (f *Front) Close() { f.lite.Close() }

// ReplicaSubject describes RocketMQ's queues to the cluster's default number of replicas.
func (f *Front) ReplicaSubject() replicas.Subject { return f.view.ReplicaSubject() }

// sign makes the properties by which clients see where a message was: they report (trace)
// only what has a region, and find the way back of an answer by the cluster's name.
func (f *Front) sign() {
	for _, p := range [][2]string{{wire.PropRegion, f.o.Region}, {wire.PropTrace, "true"},
		{wire.PropCluster, f.o.Cluster}} {
		f.signed = wire.AppendProp(f.signed, p[0], p[1])
	}
}

// watch begins to follow the catalog. Its callbacks come on the node's loop.
func (f *Front) watch() {
	f.core.Cluster().Watch(replicas.Key, f.documentsChanged)
	f.core.Cluster().Watch(topology.Prefix, f.documentsChanged)
	f.core.Streams().Watch(topology.Prefix, f.streamChanged)
	sharing.Follow(f.core, interop.Name, f.o.Log, func(v *sharing.View, gone bool) {
		f.view.Shared(v, gone)
		f.own.Changed()
		for i := range v.Logs {
			f.offsets.noticeTruncation(v.Logs[i].Stream)
		}
	})
	f.core.OnForward(topology.Prefix, f.due)
	f.core.OnRejoin(f.rejoined)
}

func (f *Front) streamChanged(s *core.Stream, gone bool) {
	f.view.StreamChanged(s, gone)
	f.reconciler.StreamChanged(s, gone)
	if s.Name == offsetsName {
		f.offsets.streamChanged(s, gone)
	}
	if gone {
		f.offsets.mu.Lock()
		delete(f.offsets.noticed, s.ID)
		f.offsets.mu.Unlock()
	} else {
		f.offsets.noticeTruncation(s)
	}
}

func (f *Front) documentsChanged(ds []core.Document) {
	f.view.DocumentsChanged(ds)
	f.view.Review(f.reconciler, ds)
	f.names.DocumentsChanged(ds)
	var changed []string // consumer groups whose members changed
	f.mu.Lock()
	for i := range ds {
		d := &ds[i]
		f.groups.Changed(d)
		if strings.HasPrefix(d.Key, lockPrefix) {
			f.lockExpiry.changed(d)
		}
		if strings.HasPrefix(d.Key, memberPrefix) {
			if g := f.memberChanged(d); g != "" && !slices.Contains(changed, g) {
				changed = append(changed, g)
			}
		}
	}
	f.mu.Unlock()
	for _, g := range changed {
		f.notifyMembers(g)
	}
}
