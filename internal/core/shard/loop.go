package shard

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/election"
	"trine/internal/core/health"
	"trine/internal/core/lease"
	"trine/internal/core/pace"
	"trine/internal/core/queue"
	"trine/internal/core/record"
	"trine/internal/core/replica"
	"trine/internal/core/shard/timer"
	"trine/internal/core/stream"
)

// The defaults of Options.
const (
	beatDefault      = 100 * core.Millisecond
	lagMaxDefault    = 10 * core.Second
	tailBytesDefault = 4 << 20
)

// TailsBytes is what all tails have together unless Options say otherwise.
const TailsBytes = 64 << 20

// Shard is one loop's state. See the package doc for its rules.
type Shard struct {
	cfg  Config
	opt  Options
	now  core.Now
	out  *Turn
	rand uint64

	timers timer.Timers
	beatAt core.Time

	// Who is there.
	peers   map[core.NodeID]*peer
	sights  map[core.NodeID]sight
	order   []*peer // by node
	session core.Session

	detector  *health.Detector
	condition condition
	relay     core.NodeID                                        // the peer that relays the metadata to this node; 0: none
	relayed   core.Index                                         // the metadata has been relayed to others up to here
	transfers []transfer                                         // to be proposed at the end of the turn
	excludes  func(core.StreamID, core.DiskID) replica.Exclusion // exclusion, shared by all copies

	// What is agreed: the machine as applied here, and who waits for it.
	machine       *catalog.Catalog
	agreed        *copyOf     // the catalog's own copy on this disk
	leaderSeen    core.DiskID // of that, as it was told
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

	// Copies on this disk.
	copies         map[core.StreamID]*copyOf
	list           []*copyOf // in order of their streams
	recovered      map[core.StreamID]*core.Recovered
	votes          map[core.StreamID]core.HardState // as they were found; nil once this run is a member
	anews          []core.Write                     // with which the disk forgets copies that begin anew
	tails          replica.Tails
	unasked        int       // bytes of batches under way elsewhere that nobody waits for, as of the last beat
	dirty, cleaned []*copyOf // of the second the memory is used
	awake          []*copyOf // whom every beat looks at
	untold         []*copyOf // whose other copies may not know yet what holds: see tell.go
	tellAt         core.Time // when they are looked at next; 0: there are none
	withheld       []*copyOf // would answer or lend, and wait for this node's lease
	announce       []core.Lead

	// Writes and loads under way.
	nextID     uint64
	writes     map[uint64]writeRef
	writesFrom uint64 // nextID when the map was made
	loads      map[uint64]func([]core.Entry, error)

	// What this node asked of others, and entered for its clients.
	requests           map[uint64]*request
	targets            map[core.StreamID]*target
	touched, untouched []*target         // as dirty and cleaned
	builders           []*record.Builder // free
	coder              record.Coder
	pending            []*target // which every beat looks at: with something under way, or owed
	holdings           map[core.ConsumerID]*holding
	proposals          proposals
	syncs              syncs
	syncTimed          bool // a timer for them runs
	leaving            *leaving
	doubtsSelf         bool // as it was shown: this node doubts itself
	cramped            bool // its disk has hardly room for more
	congested          bool // see the event Congested
	beganAt            core.Time

	lease            lease.Holder
	grantor          lease.Grantor
	timeout          lease.Timeout
	advancingTimeout bool // a proposal is in flight

	elections   election.Scheduler[*copyOf]
	electionsAt core.Time // when they run next; 0: no group is leaderless

	lane       pace.Lane // what this node fetches of streams' bodies
	laneAt     core.Time // when it is looked at next; 0: not by time
	liveAt     core.Time // when an entry was last written that is no part of a body
	keepsUntil core.Time // no disk is told before then that messages were settled
	retention  retention
	giving     pace.Limit // what others fetch of it

	progress  progressLog
	claims    claims
	wishes    []catalog.InSyncChange
	heirs     []*copyOf // led here, and to be handed over
	lends     []lendsOut
	ready     replica.Ready // reused, as is effects
	effects   queue.Effects
	earlies   []earlyMessage
	restored  bool // a checkpoint of the catalog was taken and is not followed yet
	growing   bool
	reporting bool
	strandeds map[core.StreamID]*stranded // while this node leads the catalog
	arranging arranging                   // the same

	aloneAsked bool // a step of tendAlone is under way
}

// New makes the shard of a node's run. Nothing is sent before the first Step.
func New(cfg Config) (*Shard, error) {
	if cfg.Self.Node <= 0 || cfg.Self.Disk == 0 || cfg.Self.Incarnation == 0 {
		return nil, &core.Error{Op: "start", Kind: core.Invalid, Detail: "node, disk and process IDs are required"}
	}
	s := &Shard{
		cfg: cfg, opt: cfg.Options.withDefaults(), rand: cfg.Seed | 1,
		peers: map[core.NodeID]*peer{}, sights: map[core.NodeID]sight{}, session: core.SessionOf(cfg.Self.Incarnation),
		views: map[core.StreamID]*core.Stream{}, hints: map[core.StreamID]core.Lead{},
		copies: map[core.StreamID]*copyOf{}, recovered: map[core.StreamID]*core.Recovered{},
		writes: map[uint64]writeRef{}, loads: map[uint64]func([]core.Entry, error){},
		requests: map[uint64]*request{}, targets: map[core.StreamID]*target{},
		holdings: map[core.ConsumerID]*holding{}, votes: map[core.StreamID]core.HardState{},
	}
	s.lease, s.grantor = lease.NewHolder(cfg.Self.Disk), lease.NewGrantor(cfg.Self, leasePeers{s})
	s.detector, s.excludes = health.New(cfg.Self.Node, core.FailureTimeoutMin), s.exclusion
	if cfg.Witness {
		s.opt.TailBytes = min(s.opt.TailBytes, witnessTail)
	}
	s.lane.Limit.BytesMax, s.giving.BytesMax = s.opt.Copying.TakeBytesMax, s.opt.Copying.GiveBytesMax
	for i := range cfg.Disk.Streams {
		r := &cfg.Disk.Streams[i]
		s.recovered[r.Stream] = r
	}
	return s, s.openCatalog()
}

func (o Options) withDefaults() Options {
	o.Beat = cmp.Or(o.Beat, beatDefault)
	o.LagMax = cmp.Or(o.LagMax, lagMaxDefault)
	o.EvenAfter = cmp.Or(o.EvenAfter, evenAfter)
	o.TailBytes = cmp.Or(o.TailBytes, tailBytesDefault)
	o.RaiseAfter = cmp.Or(o.RaiseAfter, raiseAfterDefault)
	o.TailsBytes = cmp.Or(o.TailsBytes, TailsBytes)
	return o
}

// Step takes what happened since the last call and says what to do.
func (s *Shard) Step(now core.Now, in []Event, out *Turn) {
	s.now, s.out = now, out
	if s.beatAt == 0 {
		s.begin()
	}
	for i := range in {
		s.event(&in[i])
	}
	s.timers.Run(s.now.Mono)
	if now.Mono >= s.beatAt {
		s.beat()
	}
	s.finish()
	s.showWhatIsLeft()
	out.WakeAt = s.beatAt
	if t, ok := s.timers.Next(); ok && t < out.WakeAt {
		out.WakeAt = t
	}
	out.Held = s.tails.Bytes() + s.unasked
	s.out = nil
}

// begin starts the clocks of the run.
func (s *Shard) begin() {
	now := s.now
	s.out.Writes, s.anews = append(s.out.Writes, s.anews...), nil
	s.beatAt, s.beganAt = now.Mono, now.Mono
	s.beginLease()
	for _, n := range s.cfg.Peers {
		s.peer(n)
	}
	for _, m := range s.machine.Voters() {
		if m.Node != s.cfg.Self.Node {
			s.peer(m.Node)
		}
	}
	s.seek(s.agreed, 0) // alone it leads at once
}

func (s *Shard) event(e *Event) {
	switch e.Kind {
	case Tick: // the timers run in any case
	case Message:
		s.message(e.Peer, e.Msg)
	case LinkUp:
		s.linkUp(e.Peer)
	case LinkDown:
		s.linkDown(e.Peer, e.Gone)
	case Asked:
		s.asked(e.Ask)
	case Flushed:
		s.flushed(e.ID, nil)
	case Failed:
		s.failed(e.ID, e.Err)
	case Room:
		s.cramped = e.Gone
		s.showNodes()
	case Congested:
		s.congested = e.Gone
	case Measured:
		s.detector.Measured(*e.Disk)
	case Began:
		s.began(core.StreamID(e.ID), e.Start)
	case Harmed:
		if c := s.copies[core.StreamID(e.ID)]; c != nil {
			s.harmed(c, e.Err)
		}
	case Loaded:
		if f := s.loads[e.ID]; f != nil {
			delete(s.loads, e.ID)
			f(e.Found, nil)
		}
	}
}

// finish carries consequences through until none is left: what was entered goes to
// its leader, copies say what to write and send, what committed is applied, queues
// decide, and all of that may touch further copies.
func (s *Shard) finish() {
	for round := 0; ; round++ {
		core.Assert(round < 1000, "event loop step did not finish within 1000 iterations")
		if s.restored {
			s.restored = false
			s.catalogChanged()
		}
		s.lateDelivery()
		s.enterGathered()
		if len(s.dirty) == 0 && len(s.touched) == 0 {
			break
		}
		dirty := s.dirty
		s.dirty = s.cleaned
		for _, c := range dirty {
			c.dirty = false
			s.work(c)
		}
		s.cleaned = core.Emptied(dirty)
	}
	s.sendLends()
	s.answerProgress()
	s.sendWishes()
	s.proposeTransfers()
	s.relayMetadata()
	s.sendClaims()
	s.sendAnnouncements()
	s.checkLeaving()
}

func (s *Shard) message(from core.Peer, m core.Message) {
	p := s.peers[from.Node]
	if p == nil || !p.up || p.id != from {
		return // of an earlier run or connection
	}
	p.Heard(s.now.Mono)
	switch m := m.(type) {
	case *core.Beat:
		s.beaten(p, m)
	case *core.BeatAnswer:
		s.beatAnswered(p, m)
	case *core.Suspect:
		s.told(p, m)
	case *core.Replicate:
		s.replicate(p, m)
	case *core.Leading:
		s.leading(m)
		s.relayLeads(p, m.Leads)
	case *core.Fill:
		s.fill(p, m)
	case *core.Filled:
		s.filled(p, m)
	case *core.Request:
		s.requested(p, m)
	case *core.Response:
		s.responded(p, m)
	case *core.Lends:
		s.lent(p, m)
	case *core.Holds:
		s.holds(p, m)
	case *core.Held:
		s.held(p, m)
	}
}

// id gives the next number for a write, load or request of this run.
func (s *Shard) id() uint64 {
	s.nextID++
	return s.nextID
}

// random gives the next pseudo-random number of this run (xorshift).
func (s *Shard) random() uint64 {
	s.rand ^= s.rand << 13
	s.rand ^= s.rand >> 7
	s.rand ^= s.rand << 17
	return s.rand
}

func (s *Shard) note(level int, text string, args ...any) {
	s.out.Log = append(s.out.Log, Note{Level: level, Text: text, Args: args})
}

func (s *Shard) send(to core.NodeID, m core.Message) {
	if p := s.peers[to]; p != nil && p.up {
		s.out.Sends = append(s.out.Sends, Send{To: to, Lane: pace.LaneOf(m), Msg: m})
	}
}

func (s *Shard) answer(f func()) { s.out.Answers = append(s.out.Answers, Answer{Do: f}) }

func (s *Shard) load(l core.Load, done func([]core.Entry, error)) {
	l.ID = s.id()
	s.loads[l.ID] = done
	s.out.Loads = append(s.out.Loads, l)
}
