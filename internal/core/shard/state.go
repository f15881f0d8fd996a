package shard

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/appender"
	"trine/internal/core/shard/commands"
	"trine/internal/core/shard/consumer"
	"trine/internal/core/shard/delivery"
	"trine/internal/core/shard/elections"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/insync"
	"trine/internal/core/shard/leases"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/losses"
	"trine/internal/core/shard/membership"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/modechange"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/placement"
	"trine/internal/core/shard/progress"
	"trine/internal/core/shard/proposer"
	"trine/internal/core/shard/question"
	"trine/internal/core/shard/quiesce"
	"trine/internal/core/shard/reader"
	"trine/internal/core/shard/readmem"
	"trine/internal/core/shard/rebuild"
	"trine/internal/core/shard/records"
	"trine/internal/core/shard/retention"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
	"trine/internal/core/shard/storage"
	"trine/internal/core/shard/transfer"
)

// Shard is the state of one event loop. See the package documentation and parallel.go for its rules.
type Shard struct {
	*nodeState
	loop *step.Loop

	// The components of the streams that this shard owns.
	rpc       rpc.Client
	group     local.Group
	scheduler quiesce.Scheduler
	writer    storage.Writer
	outbox    outbox.Outbox
	appender  appender.Appender
	reader    reader.Reader
	consumers consumer.Manager
	delivery  delivery.Dispatcher
	loader    records.Loader
	retention retention.Manager
	questions question.Router
	syncer    proposer.Syncer

	handoff   handoff
	earlies   []earlyMessage
	ready     replica.Ready  // reused
	logConfig replica.Config // what all its replicas have in common
}

// nodeState is shared by all shards of a node. Only a control step may change it.
type nodeState struct {
	cfg    Config
	opt    Options
	router Router
	shards []*Shard // by index
	beatAt core.Time

	machine core.Now // the reading of the machine's clocks for the last control step

	applyPostponed bool // the metadata has committed commands that wait for a later step
	changesApplied int  // commands and streams of the metadata in this step
	earliesDue     bool // lateDelivery may have work
	figuresCount   int  // in the last result of figures

	meta       *metadata.Store
	peers      *peers.Set
	lease      *leases.Keeper
	disk       storage.Disk
	proposer   proposer.Proposer
	membership membership.Manager
	commands   commands.Executor
	planner    placement.Planner
	elections  elections.Manager
	transfers  transfer.Manager
	insync     insync.Updater
	modes      modechange.Manager
	rebuild    rebuild.Manager
	progress   progress.Tracker
	losses     losses.Reporter

	// Copies on this disk. The state of each belongs to the shard that owns its stream.
	agreed    *copyOf // the catalog's own copy on this disk
	copies    map[core.StreamID]*copyOf
	list      []*copyOf // in order of their streams
	recovered map[core.StreamID]*core.Recovered
	votes     map[core.StreamID]core.HardState // as they were found; nil once this run is a member
	anews     []core.Write                     // remove the data of replicas that are recreated
	changes   catalog.Changes                  // reused

	stateBytes int       // as of the last call of reviewStates
	postponed  bool      // changes of the metadata wait until it is no longer outdated
	unplaced   []*copyOf // removed by the metadata, but kept until this process is a member
	walks      map[local.Task]*walk
	notices    notices
	leaders    leaderNews
}

// copyOf is one replica on this disk, with each component's state for it.
type copyOf struct {
	local.Replica
	storage        storage.Replica
	rebuild        rebuild.Replica
	quiesce        quiesce.Replica
	elections      elections.Replica
	transfer       transfer.Replica
	insync         insync.Replica
	modechange     modechange.Replica
	appender       appender.Replica
	reader         reader.Replica
	delivery       delivery.Replica
	retention      retention.Replica
	question       question.Replica
	progress       progress.Replica
	losses         losses.Replica
	progressed     bool   // in handoff.progressed
	applyPostponed bool   // see mayApplyMore
	noticed        uint32 // how many notices it has received
}

// TailsBytes is what all tails have together unless Options say otherwise.
const TailsBytes = 64 << 20

func (o Options) withDefaults(witness bool) Options {
	o.Beat, o.LagMax = cmp.Or(o.Beat, 100*core.Millisecond), cmp.Or(o.LagMax, 10*core.Second)
	o.EvenAfter, o.RaiseAfter = cmp.Or(o.EvenAfter, 10*core.Second), cmp.Or(o.RaiseAfter, 24*core.Hour)
	o.TailBytes, o.TailsBytes = cmp.Or(o.TailBytes, storage.DefaultTailBytes), cmp.Or(o.TailsBytes, TailsBytes)
	o.LargeState = cmp.Or(o.LargeState, storage.DefaultLargeState)
	o.StepBudget = cmp.Or(o.StepBudget, step.DefaultBudget)
	if witness { // its tails have only indexes and epochs, which are not needed once they are committed
		o.TailBytes = min(o.TailBytes, 256<<10)
	}
	return o
}

// New returns the control shard of a node's run. Nothing is sent before its first Step, which must precede those of
// the data shards.
func New(cfg Config) (*Shard, error) {
	if cfg.Self.Node <= 0 || cfg.Self.Disk == 0 || cfg.Self.Incarnation == 0 {
		return nil, &core.Error{Op: "start", Kind: core.Invalid, Detail: "node, disk and process IDs are required"}
	}
	if cfg.Shards < 0 || cfg.Shards > DataShardsMax {
		return nil, core.Fail("start", core.Invalid, "invalid number of data shards %d (maximum %d)", cfg.Shards, DataShardsMax)
	}
	cfg.Knows = cmp.Or(cfg.Knows, core.ClusterVersion)
	n := &nodeState{cfg: cfg, opt: cfg.Options.withDefaults(cfg.Witness), router: Router{uint64(cfg.Shards)}, agreed: &copyOf{},
		walks:  map[local.Task]*walk{},
		copies: map[core.StreamID]*copyOf{}, recovered: map[core.StreamID]*core.Recovered{}, votes: map[core.StreamID]core.HardState{}}
	for _, l := range step.NewLoops(cfg.Shards, cfg.Seed) {
		n.shards = append(n.shards, &Shard{nodeState: n, loop: l})
	}
	s, machine := n.shards[Control], catalog.New(cmp.Or(cfg.Disk.Cluster, cfg.Cluster), cfg.Voters)
	n.meta = metadata.New(s.loop, cfg.Self, &n.agreed.Replica, machine, n.opt.PauseKey, func(st *core.Stream) { s.of(st.ID).outbox.LeaderChanged(st) })
	n.peers = peers.New(s.loop, n.meta)
	n.lease = leases.New(s.loop, n.meta, n.peers, n.opt.Beat)
	s.wireNode()
	for _, d := range n.shards {
		d.wireShard()
	}
	return s, s.openCatalog()
}

func (s *Shard) env() env.Env {
	return env.Env{Self: s.cfg.Self, Heartbeat: s.opt.Beat, Loop: s.loop, RPC: &s.rpc,
		Meta: s.meta, Peers: s.peers, Lease: s.lease, Proposer: &s.proposer}
}

// wireNode creates the components that exist once for the node.
func (s *Shard) wireNode() {
	n, e, cfg, d := s.nodeState, s.env(), &s.cfg, &s.cfg.Disk
	registration := catalog.Registration{Rack: cfg.Rack, Addresses: cfg.Addresses, Clean: d.Clean && !d.Owes, Itemized: true,
		Newest: cfg.Knows, Release: cfg.Release, Runs: d.Runs, Witness: cfg.Witness}
	for i := range d.Streams {
		r := new(d.Streams[i])
		n.recovered[r.Stream] = r
		if r.Damage != "" {
			registration.Damaged = append(registration.Damaged, r.Stream)
		} else if r.Unflushed {
			registration.Unflushed = append(registration.Unflushed, r.Stream)
		}
	}
	d.Streams = nil // it would keep the recovered tails in memory
	replicas := tableOf(n, (*copyOf).Base)
	n.disk = storage.Disk{Config: storage.Config{TailBytes: n.opt.TailBytes, TailsBytes: n.opt.TailsBytes,
		StatesBytes: n.opt.StatesBytes, LargeState: n.opt.LargeState, ConsumerState: n.opt.ConsumerState, Supported: cfg.Knows}}
	n.proposer = proposer.New(e)
	n.membership = membership.New(e, membership.Config{Registration: registration, Initial: cfg.Born,
		RaiseAfter: n.opt.RaiseAfter, PostponeRaiseKey: n.opt.PostponeRaiseKey}, n.proposer.Leader)
	n.commands = commands.Executor{Env: e, Supported: cfg.Knows, Sync: n.proposer.Sync, ProposeIfUnused: s.delivery.ProposeIfUnused}
	n.planner = placement.New(e, placement.Config{Replicas: replicas, Usage: n.rebuild.Usage, Survey: s.survey, BalanceAfter: n.opt.EvenAfter,
		Replaceable: n.opt.Replaceable})
	n.elections = elections.New(e, tableOf(n, func(c *copyOf) *elections.Replica { return &c.elections }), cfg.Witness)
	n.transfers = transfer.New(e, tableOf(n, func(c *copyOf) *transfer.Replica { return &c.transfer }), n.opt.Return)
	n.losses = losses.Reporter{Env: e}
	n.insync = insync.New(e, replicas)
	n.modes = modechange.New(e, tableOf(n, func(c *copyOf) *modechange.Replica { return &c.modechange }), n.proposer.Sync)
	n.rebuild = rebuild.New(e, rebuildHost{s}, tableOf(n, func(c *copyOf) *rebuild.Replica { return &c.rebuild }), n.opt.TailsBytes/2, cfg.Usage)
	n.rebuild.SetLimits(n.opt.Copying)
	n.progress = progress.Tracker{Env: e, Replicas: tableOf(n, func(c *copyOf) *progress.Replica { return &c.progress })}
}

// wireShard creates the components that exist once for each shard.
func (s *Shard) wireShard() {
	n, e, control := s.nodeState, s.env(), s.shards[Control]
	e.ReadMemory = readmem.NewGate(s.loop, n.cfg.ReadMemory)
	s.loop.SetBudget(n.opt.StepBudget, s.finish)
	s.rpc = rpc.New(s.loop, n.meta, n.peers)
	s.group = local.NewGroup(s.loop, &control.group)
	s.group.WrapLogs(n.cfg.WrapLog)
	s.scheduler = quiesce.Scheduler{Loop: s.loop, Control: control.loop}
	s.writer = storage.NewWriter(e, &n.disk)
	s.outbox = outbox.New(e, &control.outbox, func(id core.StreamID) bool { return s.of(id) == s }, &s.appender, s.consumers.ForRoute)
	s.appender = appender.New(e, tableOf(n, func(c *copyOf) *appender.Replica { return &c.appender }))
	s.reader = reader.New(e, tableOf(n, func(c *copyOf) *reader.Replica { return &c.reader }), &n.rebuild,
		func(id core.StreamID) *reader.Reader { return &s.of(id).reader })
	s.consumers = consumer.New(e, &s.outbox, &s.delivery)
	s.loader = records.NewLoader(n.opt.TailsBytes/2, n.rebuild.ReadFailed)
	s.delivery = delivery.New(e, delivery.Config{Replicas: tableOf(n, func(c *copyOf) *delivery.Replica { return &c.delivery }),
		Consumers: &s.consumers, Loader: &s.loader, Control: &control.delivery, Put: n.commands.PutLocal,
		Stopping: func() bool {
			called, _ := n.transfers.Stopping()
			return called
		}})
	s.retention = retention.Manager{Env: e, Replicas: tableOf(n, func(c *copyOf) *retention.Replica { return &c.retention }), Survey: s.survey}
	s.questions = question.Router{Env: e, Replicas: tableOf(n, func(c *copyOf) *question.Replica { return &c.question })}
	s.syncer = proposer.NewSyncer(e, &n.proposer)
	s.logConfig = replica.Config{Self: n.cfg.Self.Disk, LagMax: n.opt.LagMax, Failed: n.peers.DiskFailed,
		SpareTailBytes: s.writer.SpareTailBytes,
		FailureTimeout: func() core.Time { return n.peers.Detector.GroupTimeout(n.lease.FailureTimeout(s.loop.Now.Mono)) },
		Exclusion: func(id core.StreamID, d core.DiskID) replica.Exclusion {
			if !n.peers.Penalized {
				return replica.Included
			} else if id == core.CatalogStream {
				return n.transfers.Exclusion(&n.agreed.transfer, d)
			} else if c := n.copies[id]; c != nil {
				return n.transfers.Exclusion(&c.transfer, d)
			}
			return replica.Included
		}}
}

// wireCopy initializes a replica of this shard and its components' state. rec is what the disk has of it, or nil.
func (s *Shard) wireCopy(c *copyOf, id core.StreamID, def *core.Stream, rec *core.Recovered) (err error) {
	base, stored := &c.Replica, &c.storage
	*c = copyOf{Replica: s.group.Open(id, def, s.cfg.Witness), noticed: s.notices.issued,
		rebuild: rebuild.Replica{Replica: stored}, quiesce: quiesce.Replica{Replica: base, ActiveAt: s.loop.Now.Mono},
		elections: elections.Replica{Replica: base}, transfer: transfer.Replica{Replica: stored},
		insync: insync.Replica{Replica: base}, modechange: modechange.Replica{Replica: stored},
		appender: appender.Replica{Replica: stored, Delivery: &c.delivery}, reader: reader.Replica{Replica: stored},
		delivery: delivery.Replica{Replica: base}, retention: retention.Replica{Replica: stored},
		question: question.Replica{Replica: base}, progress: progress.Replica{Replica: base}, losses: losses.Replica{Replica: base}}
	c.storage, err = s.writer.Open(base, &c.rebuild, rec)
	return err
}

// rebuildHost implements rebuild.Host.
type rebuildHost struct{ s *Shard }

func (h rebuildHost) Process(r *local.Replica) { h.s.work(r) }

func (h rebuildHost) Wake(r *local.Replica, corrupt bool) {
	c := h.s.lookup(r)
	if corrupt {
		h.s.transfers.Review(&c.transfer, true)
	}
	h.s.of(c.ID).scheduler.Wake(&c.quiesce)
}

func (h rebuildHost) ClientsWrote(within core.Time) bool {
	return slices.ContainsFunc(h.s.shards, func(d *Shard) bool { return h.s.loop.Now.Mono-d.writer.ClientAt < within })
}
