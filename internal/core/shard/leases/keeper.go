package leases

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/lease"
	"trine/internal/core/propagation"
	"trine/internal/core/replica"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/metadata"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/step"
)

// Keeper maintains this node's lease, and its support for the leases of its peers.
type Keeper struct {
	loop      *step.Loop
	meta      *metadata.Store
	peers     *peers.Set
	heartbeat core.Time

	holder    lease.Holder
	grantor   lease.Grantor
	timeout   lease.Timeout
	advancing bool                       // a command that advances the timeout is in flight
	reported  map[core.NodeID]core.Index // the applied index in each peer's last heartbeat
	freshness
}

// New returns a keeper for a node that sends heartbeats at the given interval.
func New(l *step.Loop, meta *metadata.Store, set *peers.Set, heartbeat core.Time) *Keeper {
	return &Keeper{loop: l, meta: meta, peers: set, heartbeat: heartbeat, reported: map[core.NodeID]core.Index{},
		holder: lease.NewHolder(meta.Self.Disk), grantor: lease.NewGrantor(meta.Self, cluster{set, meta})}
}

// cluster implements lease.Cluster.
type cluster struct {
	*peers.Set
	*metadata.Store
}

func (c cluster) Peer(n core.NodeID) lease.Peer {
	if p := c.Get(n); p != nil {
		return lease.Peer{ID: p.ID, Connected: p.Up, Failed: p.Gone() || p.Failed()}
	}
	return lease.Peer{}
}

// Start assumes that the node's previous process supported all peers until just now.
func (k *Keeper) Start() {
	now, log := k.loop.Now.Mono, k.meta.Replica.Log.Tail()
	k.timeout = lease.NewTimeout(now, k.meta.Catalog.LongestTimeout(log))
	k.FollowTimeout()
	k.grantor.Inherit(k.meta.Catalog.LastRuns(log), now+k.FailureTimeout(now))
}

// Valid reports whether this node has its lease.
func (k *Keeper) Valid(now core.Time) bool { return k.holder.Valid(now, k.meta.Catalog.Voters()) }

// Expired reports whether this process had a lease and has lost it.
func (k *Keeper) Expired(now core.Time) bool { return k.holder.Expired(now, k.meta.Catalog.Voters()) }

// Current reports whether this node has its lease, and has applied all metadata that was committed before it began.
func (k *Keeper) Current(now core.Time) bool { return k.holder.Current(now, k.meta.Catalog.Voters()) }

// Number counts the leases of this process.
func (k *Keeper) Number() uint64 { return k.holder.Number() }

// Authoritative reports whether no other node can have replaced a leader. If a Raft group has not confirmed its leader
// during the current lease, it asks the voters.
func (k *Keeper) Authoritative(r *local.Replica) bool {
	switch {
	case r.Def != nil && !r.Def.NeedsLease():
		return true
	case !r.Raft:
		return k.Current(r.Now())
	case !k.Valid(r.Now()):
		return false
	case k.Confirmed(r):
		return true
	case r.MayConfirm():
		k.Confirm(r)
	}
	return k.Confirmed(r)
}

// Confirmed reports whether a Raft group has confirmed its leader during the last lease.
func (k *Keeper) Confirmed(r *local.Replica) bool {
	return k.holder.SoleVoter(k.meta.Catalog.Voters()) || r.ConfirmedFor(k.Number())
}

// Confirm asks a Raft group to confirm its leader.
func (k *Keeper) Confirm(r *local.Replica) { r.Confirm(k.Number(), k.heartbeat) }

// SyncOnce calls sync once for each lease, or again after a failure. It calls current when that has succeeded.
func (k *Keeper) SyncOnce(sync func(done func(error)), current func()) {
	if number, needed := k.holder.BeginSync(); needed {
		sync(func(err error) {
			if k.holder.EndSync(number, err) {
				current()
			}
		})
	}
}

// Grant answers a heartbeat if this node can support the peer's lease.
func (k *Keeper) Grant(p *peers.Peer, b *core.Beat) {
	if !p.Supportable() {
		return
	}
	now, st := k.loop.Now.Mono, k.meta.Replica.Log.Status()
	if k.peers.Own().Disk >= core.DiskFull && core.Index(p.Registered) > st.Persisted {
		return // after a restart, this node would not know that it had supported that process
	}
	d := k.timeout.Promise(min(st.Persisted, st.Committed), k.Current(now))
	if k.meta.Node(p.Node).Draining { // its removal, and all metadata after it, will wait for this promise
		d = min(d, core.FailureTimeoutMin)
	}
	applied := k.meta.Replica.Applied
	if !k.joined { // the previous process may have applied the whole log
		applied = max(applied, st.Last)
	}
	if k.meta.Alive(p.ID) && !k.meta.FencePending(p.ID) && k.grantor.Grant(now, p.Node, d) {
		k.peers.Send(k.loop, p.Node, &core.BeatAnswer{Seq: b.Seq, Sent: b.Sent, Duration: d, Applied: applied})
	}
}

// Renew handles the answer to a heartbeat, and reports whether it has begun a new lease.
func (k *Keeper) Renew(p *peers.Peer, b *core.BeatAnswer) (acquired bool) {
	if b.Sent == 0 {
		k.receiveIndex(p, b)
		return false
	}
	if k.meta.FencePending(k.meta.Self) {
		return false
	}
	a := lease.Answer{From: p.Node, Sent: b.Sent, Duration: cmp.Or(b.Duration, core.FailureTimeoutMin)}
	k.horizon.Answered(p.Node, b.Applied, a.Sent+a.Duration)
	return k.holder.Renew(k.loop.Now.Mono, k.meta.Catalog.Voters(), a)
}

// Disconnected ends a peer's support for this node.
func (k *Keeper) Disconnected(n core.NodeID) {
	k.holder.Drop(n)
	k.horizon.Drop(n)
}

// HoldOff pauses the support for a peer after a suspicion was sent or withdrawn, until all nodes have received that.
func (k *Keeper) HoldOff(n core.NodeID) { k.grantor.HoldOff(k.loop.Now.Mono, n) }

// Restarted ends the support for a peer's previous process.
func (k *Keeper) Restarted(n core.NodeID) { k.grantor.Forget(n) }

// SupportsForLong reports whether the support for a peer lasts beyond the minimum failure timeout.
func (k *Keeper) SupportsForLong(n core.NodeID) bool {
	return k.grantor.Supports(k.loop.Now.Mono+core.FailureTimeoutMin, n)
}

// MayFence reports whether the support for a process has ended.
func (k *Keeper) MayFence(p core.Peer) bool { return k.grantor.MayFence(k.loop.Now.Mono, p) }

// Allows reports whether the lease of a group's leader allows this node to process a message. Only requests for votes
// are restricted, and not those of a leadership transfer.
func (k *Keeper) Allows(r *local.Replica, m *core.Replicate) bool {
	return m.Type != core.RepVote && m.Type != core.RepPreVote || replica.Transfer(m) ||
		k.grantor.MayVote(r.Now(), lease.Ballot{Candidate: m.From, Leader: r.Log.Status().Leader, Leased: k.Valid(r.Now())})
}

// Admit truncates an append to the metadata before the fence of a peer that this node still supports. A fence of this
// node ends its lease.
func (k *Keeper) Admit(m *core.Replicate) {
	n, fencesSelf := k.grantor.Admit(k.loop.Now.Mono, m.Entries, m.Commit)
	if m.Entries = m.Entries[:n:n]; fencesSelf {
		k.holder.Release()
		k.horizon = propagation.Horizon{}
	}
}

// FailureTimeout returns how long a peer must be silent before this node may declare it failed.
func (k *Keeper) FailureTimeout(now core.Time) core.Time { return k.timeout.Wait(now) }

// FollowTimeout adopts the failure timeout in the applied metadata.
func (k *Keeper) FollowTimeout() {
	if t, revision := k.meta.Catalog.FailureTimeout(); k.timeout.Update(t, revision) && k.meta.Member {
		k.loop.Info("failure timeout changed", "timeout_ms", t.Target/core.Millisecond,
			"lease_ms", t.Lease/core.Millisecond, "wait_ms", t.Wait/core.Millisecond)
	}
}

// AdvanceTimeout proposes the next stage of a change of the timeout once that is safe, if this node leads the metadata.
func (k *Keeper) AdvanceTimeout(p metadata.Proposer) {
	if !k.timeout.Changing() || k.advancing {
		return
	}
	k.reported[k.meta.Self.Node] = k.meta.Replica.Applied
	applied := func(n core.NodeID) core.Index { return k.reported[n] }
	if revision, ok := k.timeout.MayAdvance(k.loop.Now.Mono, k.meta.Catalog.Nodes(), applied); ok && k.meta.Replica.Leads {
		k.advancing = true
		p.Propose(catalog.AdvanceTimeout(revision), func([]byte, error) { k.advancing = false })
	}
}

// A node whose metadata is not current stops waiting for it after this many heartbeats in a row. Heartbeats are counted
// instead of time, because a node that was paused has had no chance to catch up.
const (
	isolatedBeatsMax = 6  // without contact with a majority
	unleasedBeatsMax = 30 // without a lease
)

// freshness is what this node knows about the metadata on all nodes.
type freshness struct {
	barrier  propagation.Barrier
	horizon  propagation.Horizon
	reportTo []core.Session // the processes that wait for what was applied in this step
	queried  core.Index     // the peers were last asked to report this index

	isolatedBeats, unleasedBeats int
	joined, stale                bool
}

// Joined records that this process has registered, and has therefore applied all that an earlier one did.
func (k *Keeper) Joined() { k.joined = true }

// WhenPropagated calls done once everything that this node has applied is in effect on every node.
func (k *Keeper) WhenPropagated(done func(error)) {
	k.barrier.Wait(k.loop.Now.Mono, k.meta.Catalog.Applied(), done)
}

// QueryPeers speeds up WhenPropagated for changes that other nodes have proposed, which peers would otherwise report
// only in their next heartbeat.
func (k *Keeper) QueryPeers() {
	if applied := k.meta.Catalog.Applied(); applied > k.queried {
		k.queried = applied
		for _, p := range k.peers.All {
			if k.barrier.Applied(p.Node) < applied {
				k.peers.Send(k.loop, p.Node, &core.BeatAnswer{Applied: k.meta.Replica.Applied, Query: true})
			}
		}
	}
}

func (k *Keeper) receiveIndex(p *peers.Peer, b *core.BeatAnswer) {
	k.barrier.Observe(p.Node, b.Applied)
	if session := core.SessionOf(p.ID.Incarnation); b.Query {
		k.meta.WhenApplied(b.Applied, func() { k.ReportTo(session) })
	}
}

// ReportTo makes this step end with a report of the applied index to the process with the given session.
func (k *Keeper) ReportTo(session core.Session) {
	if !slices.Contains(k.reportTo, session) {
		k.reportTo = append(k.reportTo, session)
	}
}

// CompleteHeartbeat adds the indexes of the nodes that a peer does not hear, so that one broken link does not delay
// that peer's changes.
func (k *Keeper) CompleteHeartbeat(p *peers.Peer, b *core.Beat) {
	for _, n := range p.Report().Unheard {
		if k.peers.Reachable(n) {
			b.Others = append(b.Others, core.AppliedIndex{Node: n, Index: k.barrier.Applied(n)})
		}
	}
}

// Observe records the indexes in a peer's heartbeat.
func (k *Keeper) Observe(p *peers.Peer, b *core.Beat) {
	k.reported[p.Node] = b.Applied
	k.barrier.Observe(p.Node, b.Applied)
	for _, a := range b.Others {
		k.barrier.Observe(a.Node, a.Index)
	}
}

// Tick must be called for each heartbeat.
func (k *Keeper) Tick() {
	if k.isolatedBeats++; !k.peers.Own().Isolated {
		if k.isolatedBeats > isolatedBeatsMax {
			k.unleasedBeats = 0 // contact is back, so the metadata will be soon
		}
		k.isolatedBeats = 0
	}
	if k.unleasedBeats++; k.Valid(k.loop.Now.Mono) {
		k.unleasedBeats = 0
	}
}

// Flush ends a control step. It tells the proposers of new commands that this node has applied them, confirms this
// node's own changes, and publishes the freshness of the metadata.
func (k *Keeper) Flush() {
	now, applied, voters := k.loop.Now.Mono, k.meta.Replica.Applied, k.meta.Catalog.Voters()
	for _, p := range k.peers.All {
		if slices.Contains(k.reportTo, core.SessionOf(p.ID.Incarnation)) {
			k.peers.Send(k.loop, p.Node, &core.BeatAnswer{Applied: applied})
		}
	}
	k.reportTo = k.reportTo[:0]
	k.barrier.Observe(k.meta.Self.Node, applied)
	k.barrier.Advance(now, propagation.Cluster{Nodes: k.meta.Catalog.Nodes(), Voters: voters, Timeout: k.FailureTimeout(now)})
	f := &step.Freshness{Confirmed: core.Revision(k.barrier.Confirmed())}
	if k.meta.Member {
		f.CurrentUntil = k.horizon.Until(k.meta.Self.Disk, applied, voters)
	}
	gaveUp := k.isolatedBeats >= isolatedBeatsMax || k.unleasedBeats >= unleasedBeatsMax
	// A node that gives up is stale at once, because its horizon can pass between two steps.
	k.stale = gaveUp && f.CurrentUntil < now+2*k.heartbeat || k.stale && f.CurrentUntil <= now
	f.Stale, f.Waits, k.loop.Out.View.Freshness = k.stale, !gaveUp || !k.stale, f
}
