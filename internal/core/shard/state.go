package shard

import (
	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/catchup"
	"trine/internal/core/election"
	"trine/internal/core/health"
	"trine/internal/core/lease"
	"trine/internal/core/queue"
	"trine/internal/core/record"
	"trine/internal/core/replica"
	"trine/internal/core/shard/timer"
	"trine/internal/core/stream"
)

// Shard is the state of one event loop. See the package documentation and parallel.go for its rules.
type Shard struct {
	*nodeState
	*stepState // ownStep, or the control shard's during a control step

	index   int
	ownStep stepState
	handoff handoff
	timers  timer.Timers

	// The replicas of the streams that this shard owns.
	tails      replica.Tails
	otherTails replica.Tails // of the other shards, as of the last control step
	awake      []*copyOf     // checked at every heartbeat
	untold     []*copyOf     // whose other copies may not know yet what holds: see tell.go
	tellAt     core.Time     // when they are looked at next; 0: there are none
	withheld   []*copyOf     // their responses and deliveries wait for this node's lease
	earlies    []earlyMessage
	liveAt     core.Time                                          // when an entry was last written that is no part of a body
	excludes   func(core.StreamID, core.DiskID) replica.Exclusion // exclusion, shared by all copies

	// The memory of record indexes: see recordindex.go.
	indexBytes      int
	otherIndexBytes int // of the other shards, as of the last control step

	// Writes and loads under way.
	nextID      uint64
	writes      map[uint64]writeRef
	writesFrom  uint64    // nextID when the map was made
	fullLogAt   core.Time // when a refused write may be logged again
	loads       map[uint64]func([]core.Entry, error)
	clientLoads []clientLoad // to redirect if the disk stalls

	// What this shard asked of other nodes, and entered for this node's clients.
	requests  map[uint64]*request
	dataSyncs syncs
	targets   map[core.StreamID]*target
	pending   []*target // which every beat looks at: with something under way, or owed
	holdings  map[core.ConsumerID]*holding
	unasked   int // bytes of batches in flight that no caller waits for, as of the last heartbeat
}

func newShard(n *nodeState, index int) *Shard {
	s := &Shard{nodeState: n, index: index, ownStep: stepState{exclusive: index == Control},
		writes: map[uint64]writeRef{}, loads: map[uint64]func([]core.Entry, error){},
		requests: map[uint64]*request{}, targets: map[core.StreamID]*target{}, holdings: map[core.ConsumerID]*holding{}}
	n.resumed = n.opt.PauseKey == ""
	s.stepState, s.excludes = &s.ownStep, s.exclusion
	return s
}

// stepState is the input, the output and the working memory of a step.
type stepState struct {
	exclusive bool // it is a control step
	now       core.Now
	out       *Turn

	dirty, cleaned     []*copyOf         // of the second the memory is used
	touched, untouched []*target         // as dirty and cleaned
	builders           []*record.Builder // free
	coder              record.Coder
	claims             claims
	lends              []lendsOut
	ready              replica.Ready // reused, as is effects
	effects            queue.Effects
}

// nodeState is shared by all shards of a node. Only a control step may change it.
type nodeState struct {
	cfg    Config
	opt    Options
	router Router
	shards []*Shard // by index
	rand   uint64
	beatAt core.Time

	// The peers and their health.
	peers   map[core.NodeID]*peer
	sights  map[core.NodeID]sight
	order   []*peer // by node
	session core.Session

	detector  *health.Detector
	condition condition
	relay     core.NodeID // the peer that relays the metadata to this node; 0: none
	relayed   core.Index  // the metadata has been relayed to others up to here
	transfers []transfer  // to be proposed at the end of the turn

	// The cluster metadata as applied on this node, and the callers that wait for it.
	machine       *catalog.Catalog
	agreed        *copyOf     // the catalog's own copy on this disk
	leaderSeen    core.DiskID // its leader when it was last checked
	epochSeen     core.Epoch
	confirmedSeen uint64
	seen          stream.Results
	applied       timer.Waits // for an index of the catalog to be applied here
	changes       catalog.Changes
	version       int // of the cluster, as it was shown
	raising       raising
	views         map[core.StreamID]*core.Stream
	hints         map[core.StreamID]core.Lead // who leads what Raft elects
	member        bool                        // the catalog shows this run as alive
	joining       bool                        // a registration is under way
	older         bool                        // it is to be one of the first release

	// Copies on this disk. The state of each belongs to the shard that owns its stream.
	copies    map[core.StreamID]*copyOf
	list      []*copyOf // in order of their streams
	recovered map[core.StreamID]*core.Recovered
	votes     map[core.StreamID]core.HardState // as they were found; nil once this run is a member
	anews     []core.Write                     // remove the data of replicas that are recreated
	announce  []core.Lead

	metadata   metadataState
	proposals  proposals
	syncs      syncs
	syncTimed  bool // a timer for them runs
	leaving    *leaving
	doubtsSelf bool // as it was shown: this node doubts itself
	cramped    bool // its disk is low on space

	uploadsStalled bool // see core.TierPoll

	congested bool // see the event Congested
	beganAt   core.Time
	resumed   bool // see pause.go

	lease            lease.Holder
	grantor          lease.Grantor
	timeout          lease.Timeout
	advancingTimeout bool // a proposal is in flight

	elections   election.Scheduler[*copyOf]
	postponed   []*copyOf // see startup.go
	electionsAt core.Time // when they run next; 0: no group is leaderless

	receiver  *catchup.Receiver
	sender    *catchup.Sender
	catchUpAt core.Time // when they are polled next; 0: only after an event
	fetchedAt core.Time // when fetched entries were last written
	backfills backfills

	keepsUntil core.Time // until then, the space of acknowledged messages is not freed
	retention  retention

	progress  progressLog
	wishes    []catalog.InSyncChange
	heirs     []*copyOf // led here, and to be handed over
	restored  bool      // a checkpoint of the catalog was taken and is not followed yet
	growing   bool
	reporting bool
	strandeds map[core.StreamID]*stranded // while this node leads the catalog
	arranging arranging                   // the same
	outages   outages
	usage     clusterUsage

	aloneAsked bool // a step of tendAlone is under way
}
