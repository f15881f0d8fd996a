package transfer

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/storage"
)

const (
	catchUpTimeout = 500 * core.Millisecond // for the successor to receive the whole log
	retryInterval  = 2 * core.Second
	urgentRetry    = 200 * core.Millisecond // after an urgent transfer that could not begin
	preferredDelay = 10 * core.Second       // for which a preferred replica must have been in sync

	// Limits for one heartbeat.
	checksMax = 64  // leaders that check their successor
	wakesMax  = 128 // quiesced groups that a penalized node transfers; busy ones come first
	drainsMax = 4   // leaderships that a draining node gives up
)

// Replica is a replica with the state of this package.
type Replica struct {
	*storage.Replica
	dueAt    core.Time // of the next attempt; 0: there is no successor
	cutEpoch uint32    // the peers.Set.CutEpoch in which it last gave way to an unreachable follower
	listed   bool      // in Manager.pending
}

// Manager transfers the leaderships of one node. Only Exclusion may be called in a data step.
type Manager struct {
	env.Env
	replicas    local.Table[Replica]
	returnAfter func(stream string) core.Time
	pending     []*Replica // leaders that have a successor
	batch       []proposal
	woken       int // quiesced groups that were due since the last heartbeat
	shutdown    *shutdown
}

type proposal struct {
	r        *Replica
	transfer *local.Transfer
	item     catalog.Yielding
}

// New returns a manager. returnAfter is shard.Options.Return.
func New(e env.Env, replicas local.Table[Replica], returnAfter func(string) core.Time) Manager {
	return Manager{Env: e, replicas: replicas, returnAfter: returnAfter}
}

// Review schedules a transfer if a leader has a successor. If soon is set, even a preferred replica does not wait.
func (m *Manager) Review(r *Replica, soon bool) {
	if !r.Leads || r.Def == nil {
		return
	}
	to, urgent := m.Successor(r)
	if to == 0 {
		r.dueAt = 0
		return
	}
	at, delay := r.Now(), core.Time(0)
	if !urgent && !soon {
		if m.returnAfter != nil {
			delay = m.returnAfter(r.Def.Name)
		}
		if delay < 0 && !r.Raft {
			return
		}
		at += cmp.Or(max(delay, 0), preferredDelay)
	}
	if r.dueAt = min(cmp.Or(r.dueAt, at), at); !r.listed {
		r.listed, m.pending = true, append(m.pending, r)
	}
	m.Advance(r)
}

// ReviewAll makes every leader on this node check its successor and its in-sync set, after a change of health.
func (m *Manager) ReviewAll() {
	for r := range m.replicas.All() {
		if !r.Leads || r.Def == nil || len(r.Def.Members) < 2 {
			continue
		}
		if m.Review(r, false); !r.Raft {
			r.Mark()
		}
	}
}

// PeerReturned restarts the delay after which Raft groups return to their preferred leader on a peer. A quiesced group
// thus changes its leader before a client uses it.
func (m *Manager) PeerReturned(p *peers.Peer) {
	if !p.Reachable() || !m.Meta.DiskAlive(p.ID.Disk) {
		return
	}
	for r := range m.replicas.All() {
		if r.Raft && r.Leads && r.Def != nil && len(r.Def.Members) > 0 && r.Def.Members[0].Disk == p.ID.Disk {
			r.dueAt = 0
			m.Review(r, false)
		}
	}
}

// Redefined must be called after a stream's metadata has changed from old.
func (m *Manager) Redefined(r *Replica, old *core.Stream) {
	if at := r.Def.At; r.Raft && len(at) > 0 && (len(old.At) == 0 || old.At[0] != at[0]) {
		m.transferToFirst(r, 20) // that replica may have to catch up first
	} else {
		m.Review(r, false)
	}
}

func (m *Manager) transferToFirst(r *Replica, attempts int) {
	if attempts == 0 || !r.Leads || len(r.Def.At) == 0 {
		return
	}
	if to := m.Meta.DiskOf(r.Def.At[0]); to != 0 && to != m.Self.Disk {
		if m.acceptable(to, false) && !r.Def.IsPartial(to) {
			r.yield(to)
		}
		m.Loop.After(core.Second/2, func() { m.transferToFirst(r, attempts-1) })
	}
}

// yield asks the log to transfer the leadership: to any replica if to is 0, and to none if it is this one.
func (r *Replica) yield(to core.DiskID) {
	r.Log.Yield(r.Now(), to)
	r.Mark()
}

// Tick continues the scheduled transfers, and that of the metadata's replica. It must be called for each heartbeat.
func (m *Manager) Tick(meta *Replica) {
	if meta.Leads && meta.Now() >= meta.dueAt && m.shutdown == nil {
		if to := m.healthiest(meta); to != 0 && m.caughtUp(meta, to) {
			meta.dueAt = meta.Now() + retryInterval
			meta.yield(to)
		}
	}
	all, checks, penalized := m.pending, 0, m.Peers.Verdict.Penalty > 0
	m.pending, m.woken = all[:0], 0
	for i, r := range all {
		if checks > checksMax && !penalized {
			m.pending = append(m.pending, all[i:]...)
			break
		}
		due := r.Transfer != nil || r.dueAt <= r.Now()
		if r.listed = r.Leads; r.listed && due && r.Transfer == nil {
			to, _ := m.Successor(r)
			r.listed, checks = to != 0, checks+1
		}
		if !r.listed {
			r.dueAt = 0
		} else if m.pending = append(m.pending, r); due && (checks <= checksMax || penalized) {
			m.Advance(r)
		}
	}
	clear(all[len(m.pending):])
}

// Drain schedules a few transfers if this node is draining. It must be called for each heartbeat.
func (m *Manager) Drain() {
	if !m.Meta.Member || !m.Meta.Node(m.Self.Node).Draining {
		return
	}
	left := drainsMax
	for r := range m.replicas.All() {
		if !r.Leads || r.Def == nil || r.listed && r.dueAt <= r.Now()+retryInterval {
			continue
		}
		if to, _ := m.Successor(r); to != 0 {
			m.Review(r, true)
			if left--; left == 0 {
				return
			}
		}
	}
}

// Advance begins a transfer that is due, or continues one.
func (m *Manager) Advance(r *Replica) {
	if !r.listed || !r.Leads || r.Sealing || m.shutdown != nil || r.Transfer == nil && !m.begin(r) {
		return
	}
	t := r.Transfer
	if !t.Proposed && (r.Now() >= t.Deadline || !m.Peers.DiskReachable(t.To)) {
		m.cancel(r)
		return
	}
	if r.Log.Yield(r.Now(), t.To); !t.Proposed {
		if match := r.match(t.To); match >= m.required(r) {
			t.Propose(match)
			m.enqueue(r, t)
		}
	}
}

// begin starts a transfer if one is due, and reports whether it must wait for the successor.
func (m *Manager) begin(r *Replica) (waits bool) {
	to, urgent := m.Successor(r)
	if to == 0 || r.dueAt == 0 || r.Now() < r.dueAt {
		return false
	}
	if r.Raft && m.Peers.Verdict.Penalty > 0 && r.Log.Status().Quiet {
		if m.woken++; m.woken > wakesMax {
			return false
		}
	}
	r.dueAt = r.Now() + retryInterval
	switch leased := m.Lease.Valid(r.Now()); {
	case leased && to == m.unreachableSuccessor(r):
		r.SetTransfer(&local.Transfer{To: to, Proposed: true, Through: r.match(to)})
		r.cutEpoch = m.Peers.CutEpoch
		r.Log.Yield(r.Now(), to)
		m.enqueue(r, r.Transfer)
	case !leased || !m.caughtUp(r, to):
		if urgent {
			r.dueAt = r.Now() + urgentRetry
		}
	case r.Raft:
		r.yield(to)
	default:
		r.SetTransfer(&local.Transfer{To: to, Deadline: r.Now() + catchUpTimeout})
		return true
	}
	return false
}

func (m *Manager) cancel(r *Replica) {
	r.SetTransfer(nil)
	r.cutEpoch, r.dueAt = 0, r.Now()+retryInterval
	r.yield(m.Self.Disk)
}

// caughtUp reports whether a transfer to a replica would interrupt the stream only briefly.
func (m *Manager) caughtUp(r *Replica, d core.DiskID) bool {
	if !m.Peers.DiskReachable(d) {
		return false
	}
	all := r.Log.Progress(r.Now())
	for _, p := range all {
		if p.Disk == d {
			required := m.required(r) // a leader whose disk stalled before its epoch began can send nothing more
			if r.Raft {
				required = r.Log.Status().Committed
			}
			return p.InSync && (p.Lag < catchUpTimeout && !p.CatchingUp || p.Match >= required)
		}
	}
	return r.Raft && all == nil // a quiesced leader has no progress, and no client is waiting
}

// required returns how much of the log a successor needs: everything, or if this disk accepts no more, all that may
// have been acknowledged.
func (m *Manager) required(r *Replica) core.Index {
	st := r.Log.Status()
	if r.Blocked() || m.Peers.Own().Disk == core.DiskStalled {
		return max(st.Persisted, st.Committed)
	}
	return st.Last
}

// match returns up to where a follower has the leader's log, or -1 if it is not a member.
func (r *Replica) match(d core.DiskID) core.Index {
	for _, p := range r.Log.Progress(r.Now()) {
		if p.Disk == d {
			return p.Match
		}
	}
	return -1
}

func (m *Manager) enqueue(r *Replica, t *local.Transfer) {
	leaves := r.Blocked() || r.Corrupt || m.dispensable(r, m.Self.Node)
	m.batch = append(m.batch, proposal{r, t, catalog.Yielding{Stream: r.ID, Gen: r.Gen, Epoch: r.Epoch, To: t.To, Out: leaves}})
}

// Flush proposes the transfers of this step in one command.
func (m *Manager) Flush() {
	if len(m.batch) == 0 {
		return
	}
	batch, items := m.batch, make([]catalog.Yielding, len(m.batch))
	for i := range batch {
		items[i] = batch[i].item
	}
	m.batch = nil
	m.Proposer.Propose(catalog.Yield(items), func(b []byte, err error) {
		result, invalid := catalog.DecodeResult(b)
		slices.Sort(result.IDs)
		for _, p := range batch {
			switch _, refused := slices.BinarySearch(result.IDs, p.r.ID); {
			case p.r.Transfer != p.transfer:
			case err != nil || invalid != nil:
				m.enqueue(p.r, p.transfer) // the command may still be applied
			case refused:
				m.cancel(p.r)
			}
		}
	})
}

const (
	shutdownTimeout = 3 * core.Second
	drainTimeout    = core.Second // for followers to receive what only their leader has acknowledged
)

type shutdown struct {
	done                func() // nil once it has been called
	startedAt           core.Time
	proposed, committed bool // the command that transfers all leader-follower streams
}

// Stopping reports whether Shutdown was called, and whether it is still in progress.
func (m *Manager) Stopping() (called, inProgress bool) {
	return m.shutdown != nil, m.shutdown != nil && m.shutdown.done != nil
}

func (r *Replica) movesByCommand() bool {
	return r.Leads && !r.Raft && r.Def.Policy.Election != core.ElectNone
}

func (m *Manager) alone() bool { return !slices.ContainsFunc(m.Peers.All, (*peers.Peer).Reachable) }

// Shutdown transfers everything that this node leads. CheckShutdown calls done when that has ended or timed out.
func (m *Manager) Shutdown(done func()) {
	m.Loop.Info("transferring leadership before shutdown")
	if m.shutdown = (&shutdown{done, m.Loop.Now.Mono, m.alone(), m.alone()}); m.alone() {
		return
	}
	for r := range m.replicas.All() {
		if r.movesByCommand() {
			r.yield(0)
		}
	}
	m.Loop.After(drainTimeout, func() {})
	m.Loop.After(shutdownTimeout, func() {})
}

// CheckShutdown must be called at the end of each control step.
func (m *Manager) CheckShutdown() {
	s := m.shutdown
	if s == nil || s.done == nil {
		return
	}
	elapsed := m.Loop.Now.Mono - s.startedAt
	if !s.proposed && (elapsed >= drainTimeout || m.replicated()) {
		s.proposed = true
		m.Proposer.Propose(catalog.HandOver(m.Self), func([]byte, error) {
			s.committed = true
			for r := range m.replicas.All() {
				if r.Raft && r.Leads {
					r.yield(0)
				}
			}
			m.Loop.After(m.Heartbeat, m.retryShutdown)
		})
	}
	switch remaining := m.remainingGroups(); {
	case elapsed < shutdownTimeout && (!s.committed || len(remaining) > 0):
		return
	case !s.committed:
		m.Loop.Warn("timed out transferring leadership; the cluster metadata could not be updated")
	case len(remaining) > 0:
		m.Loop.Warn("timed out transferring leadership", "streams", len(remaining), "first", remaining[0].Name())
	}
	s.done()
	s.done = nil
}

// replicated reports whether the reachable in-sync followers have all entries of this node's leader-follower streams.
func (m *Manager) replicated() bool {
	for r := range m.replicas.All() {
		if r.movesByCommand() && slices.ContainsFunc(r.Log.Progress(r.Now()), func(p replica.Progress) bool {
			return p.InSync && p.Match < r.Log.Status().Last && m.Peers.DiskReachable(p.Disk)
		}) {
			return false
		}
	}
	return true
}

// retryShutdown is needed because a quiesced group first elects its leader again, and ignores the request that woke it.
func (m *Manager) retryShutdown() {
	if m.shutdown.done == nil {
		return
	}
	for _, r := range m.remainingGroups() {
		if !r.Log.Yields() {
			r.yield(0)
		}
	}
	m.Loop.After(m.Heartbeat, m.retryShutdown)
}

// remainingGroups returns the Raft groups that this node leads and that another node could lead.
func (m *Manager) remainingGroups() (groups []*Replica) {
	for r := range m.replicas.All() {
		if r.Raft && r.Leads && len(m.members(r)) > 1 && !m.alone() {
			groups = append(groups, r)
		}
	}
	return groups
}
