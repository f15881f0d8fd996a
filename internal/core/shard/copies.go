package shard

import (
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/catchup"
	"trine/internal/core/queue"
	"trine/internal/core/replica"
	"trine/internal/core/stream"
)

// copyOf is one copy of a stream on this disk: what replicates it, what was applied
// of it, and, while it leads, who waits for what. There may be very many: small fields
// stand together.
type copyOf struct {
	id   core.StreamID
	rep  replica.Copy
	def  *core.Stream // as the catalog has it; nil for the catalog itself
	gen  core.Generation
	raft bool
	road core.Flush

	consumerState bool // see Options.ConsumerState

	attempt uint64 // of its next write; see core.Write.Attempt
	writing int    // writes of that attempt that have not ended

	// Applied, equal on every copy.
	done      core.Index // the last applied index
	doneEpoch core.Epoch
	next      core.Offset // committed: readers may see what is below
	start     core.Offset
	mem       *stream.Memory
	forgot    int // counts when mem may have forgotten aborted transactions
	q         *queue.Queue

	// As this copy has it.
	checkpoint     core.Index // of the last one that is on disk
	lastCheckpoint *core.Checkpoint
	checkpointAt   core.Time  // when the last one was begun
	tailSince      core.Time  // when the first entry after that one was applied; 0: none was
	drop           core.Index // with it entries up to here go, whoever lacks them
	bytesSince     int        // applied since
	tailBytes      int        // as Shard.tails counts it
	lastWork       core.Time
	filling        *catchUp
	paused         *catchup.Transfer // an interrupted catch-up, whose entries are on disk
	eldest         core.Time         // see catchup.Log.Since
	hurtAt         core.Time
	healing        *healing
	repair         catchup.Repair
	backfill       *backfill
	completeFrom   core.Offset // a start below which no peer has records
	sealing        *sealing
	sealAt         core.Time // when the last try to seal was refused: the next tick tries again
	yielding       *yielding
	yieldAt        core.Time  // not handed over before; 0: there is no heir
	gaveWayIn      uint32     // the condition.cutEpoch in which it last gave way to an unreachable follower
	ackedEarly     core.Index // the last entry whose writer did not wait for the followers
	making         bool       // a checkpoint is being written
	pausing        bool       // nothing is applied early, until a checkpoint is begun
	hurt           bool       // this disk lacks something of it, or may
	marking        bool       // a change of its mark as partial is being proposed
	sealed         bool       // the seal of its generation is applied
	hasObjects     bool       // the disk has the rules for a stream with objects: see tier.go
	fallbackLogged bool       // see readUploaded
	unwritten      bool       // this disk has nothing of it, nor was told what to keep
	rulesPending   bool       // its retention rules are written when this node is a member
	ending         bool       // nobody uses it any more, and its removal is proposed
	forgets        bool       // it is asked how far its copies are cleaned
	released       bool       // it is to go once its group has removed it
	alone          bool       // it goes on without its group, of which it hears nothing more: see alone.go
	dropped        bool       // it is no longer in nodeState.copies
	dormant        bool       // it gets no ticks yet: see startup.go
	listedHeir     bool       // it is among Shard.heirs

	// While it leads.
	leads    bool
	ready    bool // all that was found is applied: the queue decides
	urgent   bool // somebody waits for the next write alone
	epoch    core.Epoch
	leadFrom core.Index     // what was found when it began to lead
	ahead    *stream.Memory // as appended, for what is proposed next; nil: to be made from mem
	acks     []ack
	throttle *throttle // nil unless a limit has applied
	lender   *lender
	again    []core.OffsetRange // see repeated
	pacedTo  []core.NodeID      // followers whose messages pass through the catch-up sender
	ledBy    core.NodeID        // who sent this copy entries last, in this run

	rising      []rising   // wait for its group to have a leader: see rise.go
	refused     []writeRef // found no room, to be written again in this order
	waiters     []*reader
	woken       core.Offset
	commitWaits []commitWait
	posed       []posed
	voteAt      core.Time // when the catalog may be told next who votes
	dozes       core.Time // when it will be awake again; 0: not by time
	wokenLeads  bool
	dirty       bool
	awake       bool       // in Shard.awake
	untold      bool       // in Shard.untold
	known       core.Index // what held when it was put there last
	toldAt      core.Time
	withheld    bool // in Shard.withheld
	progressed  bool // in handoff.progressed

	electedIn uint64    // Raft: the number of the lease in which it began to lead
	confirmAt core.Time // not asked again before

	roleState // while it leads
	reclaims  []deferredReclaim
	progress  *progressEntry // nil: not tracked
}

type writeRef struct {
	c          *copyOf
	id         uint64 // the replica's own; 0: none
	checkpoint *core.Checkpoint
	written    func()      // of a catch-up or repair; called in a control step
	heals      bool        // it takes the place of all that was there
	omitted    core.Offset // if it ends a backfill: the replica's start before
	write      core.Write  // as it was asked: it is asked again where it found no space
}

// hosts says whether c is still the copy of its stream on this disk.
func (s *Shard) hosts(c *copyOf) bool { return !c.dropped }

// mark has the copy looked at before the turn ends.
func (s *Shard) mark(c *copyOf) {
	if !c.dirty {
		core.Assert(s.exclusive || s.of(c.id) == s, "a data shard changed a replica that it does not own")
		c.dirty = true
		s.dirty = append(s.dirty, c)
	}
}

// listed keeps the list of all copies in the order of their streams, the catalog's
// first.
func (s *Shard) listed(c *copyOf, in bool) {
	i := sort.Search(len(s.list), func(i int) bool { return s.list[i].id >= c.id })
	if in {
		s.list = slices.Insert(s.list, i, c)
	} else if i < len(s.list) && s.list[i] == c {
		s.list = slices.Delete(s.list, i, i+1)
	}
}

// membersOf gives who votes for c's leader, or may lead it.
func (s *Shard) membersOf(c *copyOf) []core.Member {
	if c == s.agreed {
		return s.machine.Voters()
	}
	return c.def.Members
}

// openCopy makes a copy of a stream, from what the disk has of it, if anything.
func (s *Shard) openCopy(id core.StreamID, def *core.Stream, rec *core.Recovered) (*copyOf, error) {
	c := &copyOf{id: id, def: def, mem: stream.NewMemory(), lastWork: s.now.Mono, consumerState: s.isConsumerState(def)}
	owner := s.of(id) // the replica calls back during its steps
	cfg := replica.Config{Stream: id, Self: s.cfg.Self.Disk, LagMax: s.opt.LagMax,
		Witness: s.cfg.Witness, Failed: owner.failedDisk, FailureTimeout: owner.failureTimeout, Exclusion: owner.excludes}
	if def == nil {
		c.raft, c.gen, c.road = true, 1, core.FlushEach
		cfg.Policy, cfg.Gen, cfg.Members = core.Majority(3), 1, s.cfg.Voters
	} else {
		c.raft, c.gen, c.road = def.Policy.Raft(), def.Gen, def.Policy.Flush
		cfg.Policy, cfg.Gen, cfg.Members = def.Policy, def.Gen, s.machine.First(id)
		if def.Queue != nil && !s.cfg.Witness {
			c.q = queue.New(*def.Queue)
		}
	}
	if err := s.restore(c, rec); err != nil {
		return nil, err
	}
	c.hasObjects = c.mem.Manifest().HasObjects()
	if def != nil {
		cfg.Floor, cfg.First, cfg.Born = def.Epoch, s.machine.FirstLeader(def).Disk, s.seesMade(def)
	}
	c.hurt = rec != nil && rec.Damage != ""
	c.hurtAt, cfg.Doubtful, cfg.Dormant = s.now.Mono, c.hurt, s.postpones(c)
	if !c.raft {
		c.rep = replica.NewFollowing(cfg, rec)
		c.rep.Hurt(s.now.Mono, c.hurt)
		return c, nil
	}
	var err error
	c.rep, err = replica.NewRaft(cfg, rec)
	return c, err
}

// restore takes what a checkpoint says.
func (s *Shard) restore(c *copyOf, rec *core.Recovered) error {
	if rec == nil {
		return nil
	}
	c.start = rec.Start
	if cp := rec.Checkpoint; cp != nil {
		return s.take(c, cp)
	}
	return nil
}

// take makes the copy's applied state what a checkpoint says.
func (s *Shard) take(c *copyOf, cp *core.Checkpoint) error {
	if s.bare(c) {
		c.witnessed(cp)
		return nil
	}
	mem, err := stream.NewMemory(), error(nil)
	if cp.Index > 0 || len(cp.Memory) > 0 { // else of a stream's beginning
		mem, err = stream.DecodeMemory(cp.Memory)
	}
	if err != nil {
		return err
	}
	c.mem, c.done, c.doneEpoch, c.next = mem, cp.Index, cp.Epoch, cp.Next
	c.forgot, c.reclaims = c.forgot+1, nil
	c.checkpoint, c.lastCheckpoint, c.bytesSince = cp.Index, cp, 0
	if cp.Start > c.start {
		c.start = cp.Start
	}
	switch {
	case c.def == nil:
		return s.takeCatalog(cp.Machine)
	case c.def.Queue != nil && len(cp.Machine) > 0:
		c.q, err = queue.Decode(cp.Machine, *c.def.Queue)
	case c.def.Queue != nil && cp.Index == 0:
		c.q = queue.New(*c.def.Queue)
	}
	return err
}

// assign tells a copy the catalog's word.
func (s *Shard) assign(c *copyOf) {
	d := c.def
	leader := s.leaderDisk(d)
	if leader == s.cfg.Self.Disk && !s.aliveInCatalog(s.cfg.Self) {
		// An earlier run of this node led in this epoch. This one may not have all that that
		// one sent: it leads in the epoch that its own registration begins.
		leader = 0
	}
	a := s.assignment(d)
	a.Leader = leader
	c.rep.Assign(s.now.Mono, a)
	c.resolveRole()
	if c.q != nil && d.Queue != nil {
		c.q.Set(*d.Queue)
	}
	s.mark(c)
}

func (s *Shard) leaderDisk(d *core.Stream) core.DiskID {
	for _, m := range d.Members {
		if m.Node == d.Leader && d.Leader != 0 {
			return m.Disk
		}
	}
	return 0
}

// work carries a copy's consequences through: writes, messages, what committed.
func (s *Shard) work(c *copyOf) {
	if !s.hosts(c) {
		return
	}
	s = s.of(c.id)
	s.rouse(c)
	rd := &s.ready
	for c.rep.Ready(rd) {
		c.lastWork = s.now.Mono
		if c.leads && rd.Committed > c.known {
			s.tellSoon(c, rd.Committed)
		}
		for i := range rd.Writes {
			s.write(c, &rd.Writes[i])
		}
		for _, m := range rd.Sends {
			s.sendReplicate(c, m)
		}
		for _, w := range rd.InSync {
			s.wish(c, w)
		}
	}
	if !s.exclusive && !c.routine() {
		s.exclusively(func() { s.mark(c) })
		return
	}
	s.led(c)
	s.finishHeal(c)
	s.apply(c)
	s.followManifest(c)
	if c.leads && !c.writable() {
		s.tendRole(c)
	}
	s.tendChange(c)
	if c.yielding != nil {
		s.tendYield(c)
	}
	s.decide(c)
	c.answerCommitWaits()
	s.acknowledge(c)
	s.tellPosed(c)
	s.wake(c)
	s.trackProgress(c)
	s.checkpointIfDue(c)
	s.dropReleased(c)
}

func (s *Shard) write(c *copyOf, w *core.Write) {
	if w.Cut != 0 && w.Cut <= c.done {
		s.rewind(c, w.Cut)
	}
	s.markFor(c, w)
	ref := writeRef{c: c, id: w.ID, write: *w}
	ref.write.Stream, ref.write.Road = c.id, c.road
	ref.write.Patient, c.urgent = c.patient(w), false
	if c.unwritten {
		ref.write.Keep, c.unwritten = c.rulesOf(c.def), false
	}
	if w.Install != nil {
		ref.write.Above = s.endCatchUp(c, w.Install)
		ref.heals = ref.write.Above == 0
		s.dropHeal(c)
		if err := s.take(c, w.Install); err != nil {
			s.note(8, "failed to read checkpoint", "stream", c.id, "err", err)
			s.out.Stop = err
		}
		if ref.heals && (c.hasObjects || c.mem.Manifest() != nil) {
			c.start = w.Install.Start // an unclean election can take back a release
		}
		if c.mem.Manifest().HasObjects() {
			c.hasObjects = true
			ref.write.Keep = c.rulesOf(c.def)
		}
	}
	s.submit(ref)
}

// submit gives a write to the disk, or has it wait behind those that found no room.
func (s *Shard) submit(w writeRef) {
	s = s.of(w.c.id)
	w.write.ID, w.write.Reserve = s.id(), s.reserveFor(w.c, &w.write)
	if len(w.c.refused) > 0 {
		w.c.refused = append(w.c.refused, w)
		return
	}
	s.startWrite(w, w.write)
}

// rewind takes back what was applied from an index on: an election that may lose what
// was acknowledged made a shorter log the stream's. What is left is applied anew.
func (s *Shard) rewind(c *copyOf, cut core.Index) {
	s.note(8, "truncating applied entries to match the leader's shorter log", "stream", s.nameOf(c), "from", cut)
	s.dropHeal(c)
	s.abandonCatchUp(c)
	c.reclaims = nil
	cp := c.lastCheckpoint
	c.mem, c.done, c.doneEpoch, c.next = stream.NewMemory(), 0, 0, 0
	if c.q != nil {
		c.q = queue.New(*c.def.Queue)
	}
	if cp == nil {
		return
	}
	if err := s.take(c, cp); err != nil {
		s.out.Stop = err
	}
}

func (s *Shard) flushed(id uint64, err error) {
	w, ok := s.writes[id]
	if !ok {
		return
	}
	s.endWrite(id, &w)
	if len(s.writes) == 0 && s.nextID-s.writesFrom > core.KeptMost {
		s.writes, s.writesFrom = map[uint64]writeRef{}, s.nextID // a map keeps what it had at most
	}
	if w.written != nil {
		s.exclusively(w.written)
		return
	}
	if w.c == nil || !s.hosts(w.c) {
		return
	}
	if w.id != 0 {
		w.c.rep.Persisted(w.id)
	}
	if len(w.write.Entries) > 0 {
		s.liveAt = s.now.Mono
	}
	if w.omitted != 0 {
		s.backfilled(w.c, w.checkpoint, w.omitted)
	}
	if w.checkpoint != nil {
		w.c.making = false
		w.c.checkpoint, w.c.lastCheckpoint = w.checkpoint.Index, w.checkpoint
		w.c.rep.Compact(w.checkpoint, w.c.drop)
		s.forgetAborted(w.c)
	}
	if w.heals {
		s.healed(w.c)
	}
	s.mark(w.c)
}

// failed is a write or load that did not succeed. A disk that refused a write is
// not asked again: the node gives up what it leads and ends; its copies elsewhere go
// on, and it is repaired from them when it is back.
func (s *Shard) failed(id uint64, err error) {
	if f := s.loads[id]; f != nil {
		delete(s.loads, id)
		f(nil, err)
		return
	}
	w, ok := s.writes[id]
	if !ok {
		return
	}
	s.endWrite(id, &w)
	if k := core.KindOf(err); k == core.Full || k == core.Invalid && w.c != nil && len(w.c.refused) > 0 {
		s.full(w, err)
		return
	}
	s.note(8, "disk failed; stopping this node so that other nodes can take over", "err", err)
	s.out.Stop = err
}

func (s *Shard) nameOf(c *copyOf) string {
	if c.def == nil {
		return "catalog"
	}
	return c.def.Name
}

// apply takes what committed since the last call.
func (s *Shard) apply(c *copyOf) {
	for {
		committed := c.rep.Status().Committed
		if c.appliesEarly() {
			committed = c.rep.Status().Last
		}
		if c.done >= committed || c.filling != nil {
			return
		}
		es := c.rep.Tail().Slice(c.done+1, committed, 1<<20)
		if len(es) == 0 {
			return
		}
		for i := range es {
			s.applyEntry(c, &es[i])
		}
		c.rep.Applied(c.done)
		if c == s.agreed {
			s.applied.Reached(c.done)
		}
		s.mark(c)
	}
}

func (s *Shard) applyEntry(c *copyOf, e *core.Entry) {
	if e.Index != c.done+1 {
		core.Assert(false, "entry %d applied out of order after %d", e.Index, c.done)
	}
	c.done, c.doneEpoch, c.next = e.Index, e.Epoch, e.Next()
	if c.bytesSince += e.Size(); s.bare(c) {
		return
	}
	c.mem.Append(e)
	switch {
	case e.Kind == core.EntryCatalog && c == s.agreed:
		s.applyCommand(e)
	case e.Kind == core.EntryTrim:
		s.trimmed(c, e)
	case e.Kind == core.EntryCleaned:
		c.forgot++
	case e.Kind == core.EntryTier: // only a checkpoint frees the disk, and lets a new replica skip the uploaded entries
		c.bytesSince += s.opt.TailBytes
	case e.Kind == core.EntrySeal:
		c.sealed = e.Gen == c.gen
	case c.q != nil:
		if err := c.q.Apply(e); err != nil {
			s.note(8, "failed to apply queue entry", "stream", s.nameOf(c), "index", e.Index, "err", err)
		}
	}
}
