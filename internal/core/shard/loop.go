package shard

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/core/catchup"
	"trine/internal/core/health"
	"trine/internal/core/lease"
	"trine/internal/core/pace"
)

// The defaults of Options.
const (
	beatDefault      = 100 * core.Millisecond
	lagMaxDefault    = 10 * core.Second
	tailBytesDefault = 4 << 20
)

// TailsBytes is what all tails have together unless Options say otherwise.
const TailsBytes = 64 << 20

// New returns the control shard of a node's run. Nothing is sent before its first Step, which must precede those of
// the data shards.
func New(cfg Config) (*Shard, error) {
	if cfg.Self.Node <= 0 || cfg.Self.Disk == 0 || cfg.Self.Incarnation == 0 {
		return nil, &core.Error{Op: "start", Kind: core.Invalid, Detail: "node, disk and process IDs are required"}
	}
	if cfg.Shards < 0 || cfg.Shards > DataShardsMax {
		return nil, core.Fail("start", core.Invalid, "invalid number of data shards %d (maximum %d)", cfg.Shards, DataShardsMax)
	}
	n := &nodeState{
		cfg: cfg, opt: cfg.Options.withDefaults(), rand: cfg.Seed | 1, router: Router{uint64(cfg.Shards)},
		peers: map[core.NodeID]*peer{}, sights: map[core.NodeID]sight{}, session: core.SessionOf(cfg.Self.Incarnation),
		views: map[core.StreamID]*core.Stream{}, hints: map[core.StreamID]core.Lead{},
		copies: map[core.StreamID]*copyOf{}, recovered: map[core.StreamID]*core.Recovered{},
		votes: map[core.StreamID]core.HardState{},
	}
	for index := range cfg.Shards + 1 {
		n.shards = append(n.shards, newShard(n, index))
	}
	s := n.shards[Control]
	s.lease, s.grantor = lease.NewHolder(cfg.Self.Disk), lease.NewGrantor(cfg.Self, leasePeers{s})
	s.detector = health.New(cfg.Self.Node, core.FailureTimeoutMin)
	if cfg.Witness {
		s.opt.TailBytes = min(s.opt.TailBytes, witnessTail)
	}
	s.receiver, s.sender = catchup.NewReceiver(s.opt.TailsBytes/2), catchup.NewSender(s.opt.TailsBytes/2)
	s.limitCatchUp(s.opt.Copying)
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

// Step processes the events since the last call, runs the timers that are due, and adds the resulting actions to out.
//
// A data shard takes only the events that the Router assigns to it, and may step while other data shards do. The
// control shard takes any event, and no other shard may step at the same time.
func (s *Shard) Step(now core.Now, in []Event, out *Turn) {
	s.now, s.out = now, out
	if s.exclusive {
		s.controlStep(in)
	} else {
		s.dataStep(in)
	}
	out.WakeAt, out.Held = s.WakeAt(), s.Held()
	s.out = nil
}

func (s *Shard) controlStep(in []Event) {
	s.beginControlStep()
	if s.beatAt == 0 {
		s.begin()
	}
	for i := range in {
		s.dispatch(&in[i])
	}
	s.timers.Run(s.now.Mono)
	if s.now.Mono >= s.beatAt {
		s.beat()
	}
	s.finish()
	s.answerProgress()
	s.sendWishes()
	s.proposeTransfers()
	s.relayMetadata()
	s.sendClaims()
	s.sendAnnouncements()
	s.checkLeaving()
	if len(s.shards) > 1 { // A data step does not finish what the calls above have begun, as a single shard's would.
		s.finish()
		s.sendClaims()
		s.sendAnnouncements()
	}
	s.propagate()
	s.showWhatIsLeft()
	s.endControlStep()
}

func (s *Shard) dataStep(in []Event) {
	for i := range in {
		s.event(&in[i])
	}
	s.timers.Run(s.now.Mono)
	s.finish()
	s.sendClaims()
	if len(s.progress.waiting) > 0 || s.leaving != nil && s.leaving.done != nil { // they wait for writes and commits
		s.requestControlStep()
	}
}

// WakeAt returns when the shard must step even without events, or 0 if it need not. A control step can change that
// for every shard.
func (s *Shard) WakeAt() core.Time {
	at, ok := s.timers.Next()
	if s.index == Control && (!ok || s.beatAt < at) {
		return s.beatAt
	}
	return at
}

// Held returns the memory that the shard uses for log tails, for record indexes, for batches in flight that no caller
// waits for, and for replicas that are catching up.
func (s *Shard) Held() int {
	held := s.tails.Bytes() + s.indexBytes + s.unasked
	if s.index == Control {
		held += s.receiver.Bytes() + s.sender.Bytes()
	}
	return held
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
		s.shards[s.router.issuer(e.ID)].failed(e.ID, e.Err)
	case Posted:
		e.call()
	case Room:
		s.cramped = e.Gone
		s.showNodes()
	case Congested:
		s.congested = e.Gone
	case Measured:
		s.measured(e)
	case ProbeFailed:
		s.peer(e.Peer.Node).ProbeFailed(s.now.Mono)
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
		if s.exclusive {
			s.catchUpWithMetadata()
		}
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
}

// catchUpWithMetadata applies a restored checkpoint of the metadata, and the messages that waited for new streams.
func (s *Shard) catchUpWithMetadata() {
	if s.restored {
		s.restored = false
		s.catalogChanged()
	}
	for _, d := range s.shards {
		d.lateDelivery()
	}
}

func (s *Shard) message(from core.Peer, m core.Message) {
	p := s.peers[from.Node]
	if p == nil || !p.up || p.id != from {
		return // of an earlier run or connection
	}
	s.heard(p)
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
		s.sender.Request(s.now.Mono, p.node, m)
		s.pollCatchUp()
	case *core.Filled:
		s.receiver.Receive(s.now.Mono, p.node, m)
		s.pollCatchUp()
	case *core.FillAck:
		s.sender.Acked(s.now.Mono, p.node, m, s.clientsWrote(linkBusyFor))
		s.pollCatchUp()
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

// id returns the next ID for a write, load or request of this run. Its result is routed back to this shard.
func (s *Shard) id() uint64 {
	s.nextID++
	return s.nextID*uint64(len(s.shards)) + uint64(s.index)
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
