package elections

import (
	"cmp"
	"iter"
	"slices"

	"trine/internal/core"
	"trine/internal/core/election"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/peers"
)

const (
	searchesMax = 2048 // groups that look for a leader before further ones become dormant
	startsMax   = 512  // dormant groups that start to look for a leader in one heartbeat
	startsMin   = 32   // the same while searchesMax is reached, because those groups may have no majority

	campaignCost   = 4    // in units of the step's budget
	activationsMax = 8192 // dormant replicas that one heartbeat visits, including those that have found their leader

	// announcementGap is how long dormant replicas wait for the next announcement of an idle leader.
	announcementGap = core.Second

	removalInterval = core.Second // between two questions of a replica that awaits its removal
)

// Replica is a replica with the state of this package.
type Replica struct {
	*local.Replica
	Dormant  bool // it gets no ticks
	Retiring bool // it is dropped once its group has removed it

	scheduled bool // the scheduler may have it
}

// Activate ends a replica's dormancy.
func (r *Replica) Activate() { r.Dormant = false }

func (r *Replica) leaderless() bool { return r.Raft && r.Log.Status().Leader == 0 }

// Manager runs the elections of one node, in control steps.
type Manager struct {
	env.Env
	replicas  local.Table[Replica]
	witness   bool
	scheduler election.Scheduler[*Replica]
	dormant   []*Replica
	runAt     core.Time
	holdUntil core.Time // see LeadersAnnounced
}

// New returns a manager. A witness leaves elections to the other nodes.
func New(e env.Env, replicas local.Table[Replica], witness bool) Manager {
	return Manager{Env: e, replicas: replicas, witness: witness}
}

// Schedule starts an election after a delay, unless the group has a leader by then.
func (m *Manager) Schedule(r *Replica, delay core.Time) {
	r.scheduled = true
	m.wakeAt(m.scheduler.Add(r, r.Now()+delay, r.Def == nil))
}

// SteppedDown schedules an election in case no other replica takes over. Raft's own timeout suffices unless there are so
// many groups that they take turns to be ticked.
func (m *Manager) SteppedDown(r *Replica) {
	if m.Meta.StreamCount() > searchesMax && r.Def != nil && r.leaderless() {
		m.Schedule(r, m.Lease.FailureTimeout(r.Now())+core.Second)
	}
}

// Observe ends a replica's search if it has found its leader. It may be called in a data step.
func (m *Manager) Observe(r *Replica) {
	if !r.scheduled || r.leaderless() {
		return
	}
	r.scheduled = false
	r.Loop.Exclusively(func() {
		r.scheduled = r.leaderless()
		if !r.scheduled {
			m.scheduler.Remove(r, r.Now())
		}
	})
}

func (m *Manager) wakeAt(t core.Time) {
	m.Loop.AssertExclusive()
	m.Loop.Timers.Soonest(&m.runAt, t, m.run)
}

func (m *Manager) run() {
	m.scheduler.Limit = max(m.Loop.FullBudget()/campaignCost, 1)
	if next, pending := m.scheduler.Run(m.Loop.Now.Mono, host{m}); pending {
		m.wakeAt(next)
	}
}

// LeaderFailed starts an election in every group that a disk led.
func (m *Manager) LeaderFailed(d core.DiskID) {
	before := m.scheduler.Len()
	m.replicas.Notify(func(r *Replica) {
		if r.Raft && r.Log.Status().Leader == d {
			r.Log.Forget(r.Now(), d)
			r.Mark()
			r.Loop.Exclusively(func() { m.Schedule(r, 0) })
		}
	})
	if m.scheduler.Len() > before {
		m.runAt = 0 // cancels the timer
		m.run()
	}
}

// Reconnected tells all replicas about a new connection, over which those without a leader may find one.
func (m *Manager) Reconnected(d core.DiskID) {
	m.replicas.Notify(func(r *Replica) {
		r.Log.Reconnected(r.Now(), d)
		if st := r.Log.Status(); st.Leads || r.Corrupt || !st.Quiet && !r.Dormant { // an idle follower has nothing to send
			r.Mark()
		}
		if !r.Dormant && r.leaderless() {
			r.Loop.Exclusively(func() { m.Schedule(r, election.OpenWait) })
		}
	})
}

// PeerMayBeDormant reports whether a peer that has restarted can have dormant replicas that accept Log.RepeatQuiet.
func (m *Manager) PeerMayBeDormant() bool {
	return m.Meta.StreamCount() > searchesMax
}

// PreVoted lets this node campaign sooner if a candidate lacks entries that it has.
func (m *Manager) PreVoted(r *Replica, preVote *core.Replicate) {
	if log := r.Log.Tail(); cmp.Or(cmp.Compare(preVote.LogEpoch, log.LastEpoch()), cmp.Compare(preVote.Index, log.Last())) < 0 {
		if due, advanced := m.scheduler.Advance(r, r.Now(), host{m}); advanced {
			m.wakeAt(due)
		}
	}
}

// Expedite moves the elections of streams for which clients wait ahead of the others, up to a limit.
func (m *Manager) Expedite(streams iter.Seq[core.StreamID]) {
	if !m.scheduler.CanExpedite() {
		return
	}
	for id := range streams {
		due, changed := m.scheduler.Expedite(m.replicas.Get(id), m.Loop.Now.Mono)
		if changed {
			m.wakeAt(due)
		}
		if !m.scheduler.CanExpedite() {
			return
		}
	}
}

// Ignores reports whether a replica must ignore a message. empty means that the disk has nothing of the replica.
func (m *Manager) Ignores(r *Replica, from *peers.Peer, msg *core.Replicate, empty bool) bool {
	switch msg.Type {
	case core.RepVote, core.RepPreVote: // the metadata may be outdated, and the replica deleted together with its votes
		return empty && !m.Meta.Member
	case core.RepAppend, core.RepHeartbeat, core.RepQuiet: // a failed leader must not end the search for its successor
		return from.Failed() && r.Raft && r.Def != nil && r.Log.Status().Leader != msg.From
	case core.RepHeartbeatAnswer: // without these answers, Raft's quorum check makes the leader step down
		return r.Raft && !m.Peers.CanFlush(from.Node) && m.blocksMajority(r)
	}
	return false
}

// blocksMajority reports whether a leader reaches too few working disks to commit, while the other voters may be able to
// commit without it. The voters that still hear it refuse to elect a successor until it steps down.
func (m *Manager) blocksMajority(r *Replica) bool {
	unreachable := m.Peers.Own().Unreachable
	if len(unreachable) == 0 {
		return false
	}
	voters, writable, others := r.Log.Voters(), 0, 0
	for _, d := range voters {
		n := m.Peers.NodeOf(d)
		if m.Peers.CanFlush(n) {
			writable++
		}
		if n != m.Self.Node && (m.Peers.CanFlush(n) || slices.Contains(unreachable, n)) {
			others++
		}
	}
	return writable <= len(voters)/2 && others > len(voters)/2
}

// StartsDormant reports whether a replica that is being opened must wait for its turn to look for a leader.
func (m *Manager) StartsDormant(r *Replica) bool {
	return !r.Corrupt && (len(m.dormant) > 0 || m.scheduler.Len() >= searchesMax)
}

// Opened starts or postpones the search for the leader of a new replica, unless it knows a reachable one.
func (m *Manager) Opened(r *Replica) {
	leader := r.Log.Status().Leader
	if !r.Raft || leader != 0 && m.Peers.DiskReachable(leader) {
		return
	}
	r.Log.Forget(r.Now(), leader)
	if r.Dormant = m.StartsDormant(r); r.Dormant {
		m.dormant = append(m.dormant, r)
	} else {
		m.Schedule(r, election.OpenWait)
	}
}

// Reopened starts the first election after a change of the replication mode.
func (m *Manager) Reopened(r *Replica) {
	switch r.Dormant = false; {
	case !r.Raft:
	case len(r.Def.Members) > 0 && r.Def.Members[0].Disk == m.Self.Disk:
		r.Log.Campaign(r.Now())
	default:
		m.Schedule(r, election.OpenWait)
	}
}

// LeadersAnnounced postpones further searches if a peer has announced the leader of a dormant replica. That peer is going
// through its groups, and a search would cause an election in an idle group that has a leader.
func (m *Manager) LeadersAnnounced(leads []core.Lead) {
	if len(m.dormant) > 0 && slices.ContainsFunc(leads, func(l core.Lead) bool {
		r := m.replicas.Get(l.Stream)
		return r != nil && (r.Dormant || r.Log.Status().Quiet)
	}) {
		m.holdUntil = m.Loop.Now.Mono + announcementGap
	}
}

// Tick activates some dormant replicas. It must be called for each heartbeat.
func (m *Manager) Tick() {
	if m.Loop.Now.Mono < m.holdUntil {
		return
	}
	allowed := min(searchesMax-m.scheduler.Len(), m.Peers.Detector.Throttle(startsMax))
	if m.Meta.Member {
		allowed = max(allowed, m.Peers.Detector.Throttle(startsMin))
	}
	for n := 0; n < activationsMax && allowed > 0 && len(m.dormant) > 0; n++ {
		r := m.dormant[0]
		found := !r.Dormant && !r.leaderless()
		m.dormant[0], m.dormant, r.Dormant = nil, m.dormant[1:], false
		if r.Dropped || found {
			continue
		}
		if r.Mark(); r.leaderless() {
			m.Schedule(r, 0)
			allowed--
		}
	}
	if len(m.dormant) == 0 {
		m.dormant = nil
	}
}

// Retire reports whether a replica that the metadata has removed must keep voting. def is nil if the stream is gone.
func (m *Manager) Retire(r *Replica, def *core.Stream) (keep bool) {
	// A group that was never used has empty logs, but needs its first voters all the same. An empty replica that comes from
	// replaying the metadata may have been removed long ago.
	counts := func() bool { return r.Log.Tail().Last() != 0 || m.Meta.Member && r.Log.Votes(m.Self.Disk) }
	keep = def != nil && r.Raft && def.Gen == r.Gen && counts() && !r.Log.Status().Released
	if keep && !r.Retiring {
		r.Retiring = true
		m.askForRemoval(r)
	}
	return keep
}

// askForRemoval periodically asks the leader for a vote. The leader tells any disk that is not a member so.
func (m *Manager) askForRemoval(r *Replica) {
	m.Loop.After(removalInterval, func() {
		if r.Retiring = !r.Dropped && !m.Meta.PlacedHere(r.Def); !r.Retiring {
			return
		}
		leader, st := m.Meta.LeaderOf(r.ID), r.Log.Status()
		last, _ := r.Log.Tail().EpochAt(st.Last)
		m.RPC.Send(leader, &core.Replicate{Stream: r.ID, Gen: r.Gen, Type: core.RepPreVote, From: m.Self.Disk,
			To: m.Meta.DiskOf(leader), Epoch: st.Epoch + 1, Index: st.Last, LogEpoch: last})
		m.askForRemoval(r)
	})
}

// FromRetiring reports whether a leader's message comes from a disk that the metadata has removed from the group.
func (r *Replica) FromRetiring(msg *core.Replicate) bool {
	return r.Leads && r.Def != nil && msg.From != r.Def.Witness.Disk &&
		!slices.ContainsFunc(r.Def.Members, func(m core.Member) bool { return m.Disk == msg.From })
}

// Retired reports whether a replica can be dropped, because its group has removed it.
func (m *Manager) Retired(r *Replica) bool {
	return r.Retiring && m.Meta.Member && r.Log.Status().Released && !m.Meta.PlacedHere(r.Def)
}

// host implements election.Host.
type host struct{ *Manager }

func (h host) Leaderless(r *Replica) bool { return !h.witness && !r.Dropped && r.leaderless() }
func (h host) Delay() core.Time           { return h.Peers.Detector.Delay() }
func (h host) Random() uint64             { return h.Loop.Random() }

func (h host) Voters(r *Replica) (voters []election.Voter) {
	for _, m := range h.Meta.Voters(r.Replica) {
		voters = append(voters, election.Voter{Self: m.Disk == h.Self.Disk, Unable: !h.Peers.CanFlush(m.Node),
			Penalty: h.Peers.Penalty(m.Node), Witness: h.Meta.Catalog.IsWitness(m.Disk)})
	}
	return voters
}

// Handicap lets a corrupt replica campaign after all others, which can serve all of the data.
func (h host) Handicap(r *Replica) int {
	if r.Corrupt {
		return len(h.Meta.Members(r.Replica))
	}
	return 0
}

func (h host) Campaign(r *Replica) {
	r.Log.Campaign(r.Now())
	r.Mark()
}
