package replica

import (
	"slices"

	"go.etcd.io/raft/v3"

	"trine/internal/core"
)

// Raft's times, in ticks of TickEvery.
const (
	electionTicks = 10
	beatTicks     = 3
)

// group is a copy under Raft.
//
//	Step, Tick, Propose --> raft.RawNode --Ready--> unstable entries -> tail, one write
//	                             ^                  messages -> Sends
//	                             |                  answers that wait for the write -> waits
//	                             +---- Persisted(write): the waits' own, else -> Sends
//
//	       work                    QuietAfter             SleepAfter
//	awake <---- quiet (no beats) <----------- awake    quiet ----------> asleep (no RawNode)
//
// raft names an entry by index and term; the tail has the entry itself from the
// moment it was proposed or received, so nothing is copied or encoded on the way.
type group struct {
	cfg     Config
	tail    Tail
	disk    disk
	cp      *core.Checkpoint
	now     core.Time
	node    *raft.RawNode // nil: asleep
	members raftMembers   // applied
	state   raftState     // raft's, as of the last Ready
	written raftState     // as of the last write

	applied   core.Index
	committed core.Index
	gave      core.Index
	changed   bool
	leads     bool        // and the entry that begins the epoch is in the tail
	lead      core.DiskID // the leader known here
	start     core.Index  // leads: the entry that began the epoch
	asg       Assignment
	assigned  bool
	removed   bool // a leader said that this disk is no member

	membersAt    core.Index // of the last change of the members that was applied
	membersWrite uint64     // the write that stores a commit index that includes it

	left   bool // this copy applied the entry that says so
	voters int  // leads: voters heard of lately, itself included

	staged []core.Entry       // received or proposed since the last Ready
	given  []*core.Checkpoint // the same, of checkpoints
	views  []raftEntry
	waits  []wait
	sends  []*core.Replicate
	sizes  []int             // of the entries in sends
	owed   []*core.Replicate // empty appends that say what holds, one a copy: due at the next Tick or Announce

	ballotEnds    core.Time // see ballot.go; 0: no election is awaited
	abstainsUntil core.Time // see abstains

	quiet     bool
	busyAt    core.Time // when something last happened
	doubtful  bool
	repairing core.DiskID   // leads: who lost what it had said to have
	ticks     int           // leads: since the last look at the members
	accounts  []account     // leads
	lastSends []lastSend    // leads
	recent    recentCommits // leads
	inquiry   inquiry       // leads
	fed       feeding       // leads: the witnesses
	silent    int           // ticks without a message from the leader; on the leader, from a majority
	confirmed uint64        // leads: the number under which a majority was heard last

	absent     []core.DiskID // leads: the failed members without which it has quiesced
	quiescedAt core.Index    // every member had the log up to here when the group was last quiesced
	commits    stallTimer    // leads
	catchUps   catchUps      // leads
	retiringAt core.Time     // leads: when it found that it is the next member to be removed, or 0
}

// wait is what raft wants told once a write is complete.
type wait struct {
	write uint64
	msgs  []raftMessage
}

// account is when a member last had everything, and was last heard of.
type account struct {
	disk              core.DiskID
	caughtAt, heardAt core.Time

	// A busy member rarely has the very last entry. Once it has mark, which was the
	// last one at markAt, it has everything up to that time. mark is 0 while it lacks nothing.
	mark   core.Index
	markAt core.Time

	target core.Index // it is catching up until it has this entry
	stall  stallTimer
}

// NewRaft makes a copy under Raft from what its disk has; rec is nil for a new
// one. It refuses what it cannot read of the recovered members.
func NewRaft(cfg Config, rec *core.Recovered) (Copy, error) {
	cfg.defaults()
	c := &group{cfg: cfg, tail: recoverTail(rec), doubtful: cfg.Doubtful}
	if rec != nil {
		c.cp = rec.Checkpoint
		c.state = raftState{Term: uint64(rec.State.Epoch), Vote: uint64(rec.State.Vote),
			Commit: uint64(rec.State.Commit)}
		if rec.State.Epoch < cfg.Floor {
			c.state.Vote = 0
		}
	}
	c.written = c.state
	c.voteByRule()
	last := c.tail.Last()
	c.state.Term = max(c.state.Term, uint64(cfg.Floor), uint64(c.tail.LastEpoch()))
	c.state.Commit = uint64(max(c.tail.base, min(core.Index(c.state.Commit), last)))
	c.applied, c.committed = c.tail.base, core.Index(c.state.Commit)
	c.disk.persisted, c.disk.from = last, last+1
	if err := c.foundMembers(); err != nil {
		return nil, &core.Error{Op: "open replica", Kind: core.Invalid, Err: err}
	}
	if len(c.members.Voters) == 1 && c.members.Voters[0] == uint64(cfg.Self) {
		c.doubtful = false // it alone decides what was committed
	}
	switch {
	case rec == nil && c.leadByRule():
	case cfg.Dormant:
		c.changed = true
	default:
		c.build()
	}
	return c, nil
}

// build makes raft's state from the tail and what is remembered beside it.
func (c *group) build() {
	node, err := raft.NewRawNode(&raft.Config{
		ID: uint64(c.cfg.Self), ElectionTick: electionTicks, HeartbeatTick: beatTicks,
		Storage: storage{c}, Applied: uint64(c.applied), AsyncStorageWrites: true,
		MaxSizePerMsg: uint64(c.cfg.MessageBytesMax), MaxCommittedSizePerReady: 1 << 40,
		MaxInflightMsgs:  256,
		MaxInflightBytes: uint64(max(c.cfg.InflightBytesMax, c.cfg.MessageBytesMax)),
		CheckQuorum:      true, PreVote: true, DisableProposalForwarding: true,
		StepDownOnRemoval: true, Logger: silent{},
	})
	core.Assert(err == nil, "failed to start Raft: %v", err)
	c.node, c.leads, c.lead, c.quiet = node, false, 0, false
	c.busyAt, c.changed = c.now, true
}

func (c *group) Tail() *Tail { return &c.tail }

func (c *group) epoch() core.Epoch { return core.Epoch(c.state.Term) }

func (c *group) Step(now core.Time, m *core.Replicate) {
	c.now = max(c.now, now)
	if m.Gen != c.cfg.Gen || m.To != c.cfg.Self || m.From == c.cfg.Self || !c.sound(m) {
		return
	}
	switch m.Type {
	case core.RepQuiet:
		c.hush(m)
		return
	case core.RepReadIndex:
		c.asked(m)
		return
	case core.RepReadIndexAnswer:
		c.told(m)
		return
	case core.RepVote, core.RepPreVote:
		// A candidate asks before its term is on its disk, and can win without its own vote. One that
		// asks again has restarted: it must not lead the same term twice, with another log.
		if c.doubtful || m.Type == core.RepVote && m.Epoch == c.epoch() && uint64(m.From) == c.state.Vote {
			return
		}
	case core.RepHeartbeatAnswer:
		if c.quiet && m.Epoch == c.epoch() {
			return // it answers a beat from before
		}
	}
	if c.stranger(m) || c.cfg.Witness && (m.Type == core.RepTimeoutNow || !c.keeps(m)) {
		return
	}
	c.wake()
	if m.Type == core.RepAppendAnswer && c.leads && m.Epoch == c.epoch() {
		if c.isWitness(m.From) && c.answeredWitness(m) || !c.isWitness(m.From) && c.repair(m) {
			return
		}
		c.catchUps.answered(m)
		c.vouch(m)
	}
	rm, ok := c.incoming(m)
	if !ok {
		return
	}
	if m.Type == core.RepHeartbeat && m.Commit > c.tail.Last() {
		rm.Commit = 0 // this disk lost what it once answered to have
	}
	c.prepare(m)
	_ = c.node.Step(rm) // says only that a peer is unknown
	if m.Type == core.RepAppendAnswer && c.leads && m.Index < c.tail.base && !c.isWitness(m.From) {
		c.outrun(m.From)
	}
}

// prepare keeps what the message carries until raft says what becomes of it, and
// lets go of a leader that itself stands for election: it leads no longer.
func (c *group) prepare(m *core.Replicate) {
	switch m.Type {
	case core.RepHeartbeat:
		c.silent = 0
	case core.RepAppend:
		c.silent = 0
		c.vouched(m)
		c.staged = append(c.staged, m.Entries...)
		c.removed = false
	case core.RepCheckpoint:
		c.silent = 0
		c.given = append(c.given, m.Checkpoint)
		c.removed = false
	case core.RepVoteAnswer, core.RepPreVoteAnswer:
		if m.Reject {
			if m.Type == core.RepVoteAnswer && m.Epoch == c.epoch() {
				c.ballotEnds = 0 // The vote may be split.
			}
			c.learn(m)
		}
	case core.RepVote, core.RepPreVote:
		c.learn(m)
		if st := c.node.BasicStatus(); st.Lead == uint64(m.From) && uint64(m.Epoch) > st.Term {
			_ = c.node.ForgetLeader()
		}
	}
}

func (c *group) Propose(now core.Time, es []core.Entry) error {
	c.now = max(c.now, now)
	e := &core.Error{Op: "propose", Kind: core.NotLeader, Epoch: c.epoch()}
	if c.node == nil && c.leads {
		if c.wake(); !c.leads {
			e.Kind, e.Detail = core.Unavailable, "the Raft group is resuming from idle"
			return e
		}
	}
	if !c.leads {
		if e.Leader = c.nodeOf(c.lead); c.lead == 0 || c.lead == c.cfg.Self {
			e.Kind = core.NoLeader
		}
		return e
	}
	c.wake()
	switch st := c.node.BasicStatus(); {
	case st.RaftState != raft.StateLeader || st.Term != c.state.Term:
		e.Kind, e.Detail = core.NoLeader, "the leader has just stepped down"
		return e
	case st.LeadTransferee != 0:
		e.Kind, e.Detail = core.Unavailable, "leadership transfer in progress"
		return e
	}
	number(es, &c.tail, c.epoch(), c.cfg.Gen)
	if err := c.node.Step(c.proposal(es)); err != nil {
		e.Kind, e.Err = core.Unavailable, err
		return e
	}
	c.busyAt = c.now
	c.tail.append(es...)
	return nil
}

func (c *group) nodeOf(d core.DiskID) core.NodeID {
	for _, m := range c.asg.Members {
		if m.Disk == d {
			return m.Node
		}
	}
	return 0
}

func (c *group) Persisted(write uint64) {
	c.disk.done(write)
	for len(c.waits) > 0 && c.waits[0].write <= c.disk.through() {
		c.tell(c.waits[0].msgs)
		c.waits = c.waits[1:]
	}
	if len(c.waits) == 0 {
		c.waits = nil
	}
}

// tell delivers what waited for the disk.
func (c *group) tell(msgs []raftMessage) {
	for i := range msgs {
		if m := &msgs[i]; m.To != uint64(c.cfg.Self) {
			c.send(m)
		} else if c.node != nil {
			_ = c.node.Step(*m)
		}
	}
}

func (c *group) Applied(through core.Index) {
	if through = min(through, c.committed); through <= c.applied {
		return
	}
	for i := c.applied + 1; i <= through; i++ {
		if e := c.tail.Entry(i); e != nil && e.Kind == core.EntryMembers && e.Gen == c.cfg.Gen {
			if c.node == nil { // see Config.Dormant
				c.build()
			}
			c.apply(e)
			c.membersAt = i
			c.left, c.changed = !isMember(c.members, uint64(c.cfg.Self)), true
		}
	}
	c.applied = through
	if c.node != nil {
		_ = c.node.Step(appliedMessage(c.cfg.Self, through))
	}
}

func (c *group) Checkpoint(cp *core.Checkpoint) {
	describe(cp, &c.tail, c.applied, c.cfg.Gen)
	cp.Members = encodeMembers(c.members)
}

// largeMetadataBytes is the size from which the metadata keeps its tail for nodes that are down. They apply entries in
// slices, whereas a checkpoint replaces all streams in one step.
const largeMetadataBytes = 1 << 20

// hasOnlyElections reports whether the tail has only the entries of a few elections. A leader keeps those even for a member
// that is down, which has missed nothing else in an idle group. They are much cheaper to send than a checkpoint.
func (c *group) hasOnlyElections() bool {
	const electionsMax = 8
	return len(c.tail.entries) <= min(int(c.tail.LastEpoch()-c.tail.epoch), electionsMax) &&
		!slices.ContainsFunc(c.tail.entries, func(e core.Entry) bool { return e.Kind != core.EntryEmpty })
}

func (c *group) Compact(cp *core.Checkpoint, drop core.Index) {
	c.cp = cp
	keep, most := cp.Index, min(cp.Index, c.disk.persisted)
	if c.leads && c.node != nil {
		c.eachPeer(func(p peerView) {
			if (p.flows || c.hasOnlyElections()) && !c.isWitness(p.disk) {
				keep = min(keep, p.match)
			}
		})
	}
	if c.cfg.Stream == core.CatalogStream && len(cp.Machine) > largeMetadataBytes {
		keep = 0
	}
	most = c.catchUps.droppable(c, &c.cfg, c.now, most, drop)
	compact(&c.tail, max(keep, drop), most, c.cfg.TailBytesMax)
}

func (c *group) Assign(now core.Time, a Assignment) {
	c.now = max(c.now, now)
	if a.Gen != c.cfg.Gen || c.assigned && a.Epoch < c.asg.Epoch {
		return
	}
	c.asg, c.assigned = a, true
	if c.leads && c.nextChange() != 0 {
		c.wake()
	}
}

func (c *group) Wished(InSyncChange, bool) {}

func (c *group) Reconnected(now core.Time, disk core.DiskID) {
	c.now = max(c.now, now)
	c.ballotEnds = 0 // A request for a vote, or its answer, may have been lost.
	if c.node == nil || !c.leads {
		return
	}
	if len(c.absent) > 0 {
		c.wake()
	}
	*c.lastSendTo(disk) = lastSend{disk: disk} // What was in flight is lost.
	if isMember(c.members, uint64(disk)) {
		c.account(disk).target = c.tail.Last()
	}
	c.node.ReportSnapshot(uint64(disk), raft.SnapshotFailure)
	c.node.ReportUnreachable(uint64(disk))
	_ = c.node.Step(aliveMessage(disk, c.epoch()))
}

func (c *group) Campaign(now core.Time) {
	c.now = max(c.now, now)
	if c.doubtful || c.cfg.Witness || c.abstains() || c.ballotOpen(ballotWait) {
		return
	}
	if c.wake(); !c.leads {
		_ = c.node.Campaign()
	}
}

func (c *group) Forget(now core.Time, leader core.DiskID) {
	c.now = max(c.now, now)
	if c.leads {
		return
	}
	if c.lead == leader || leader == 0 {
		c.lead, c.changed = 0, true
		if c.node != nil { // woken it knows no leader anyway
			c.wake()
			_ = c.node.ForgetLeader()
		}
	}
}
