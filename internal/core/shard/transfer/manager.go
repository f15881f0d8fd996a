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

	waitingPerUnit = 16 // transfers that are not due, for one unit of the step's budget
)

// Replica is a replica with the state of this package.
type Replica struct {
	*storage.Replica
	dueAt    core.Time // of the next attempt; 0: there is no successor
	cutEpoch uint32    // the peers.Set.CutEpoch in which it last gave way to an unreachable follower
	listed   bool      // in Manager.pending
	tracked  bool      // in a list of Manager.shutdown
}

// Manager transfers the leaderships of one node. Only Exclusion may be called in a data step.
type Manager struct {
	env.Env
	replicas    local.Table[Replica]
	returnAfter func(stream string) core.Time
	pending     []*Replica // leaders that have a successor
	batch       []proposal
	woken       int        // quiesced groups that were due since the last heartbeat
	checksLeft  int        // until the next heartbeat
	ticking     bool       // Tick continues in a later step
	draining    bool       // Drain does
	drainable   []*Replica // the leaders that Drain has yet to schedule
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
	if m.shutdown != nil {
		m.track(r)
	}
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
	m.replicas.Walk(local.Task{Name: "review"}, func(r *Replica) {
		if !r.Leads || r.Def == nil || len(r.Def.Members) < 2 {
			return
		}
		m.Review(r, false)
		m.Loop.Spend(1)
		if !r.Raft {
			r.Mark()
		}
	}, nil)
}

// PeerReturned restarts the delay after which Raft groups return to their preferred leader on a peer. A quiesced group
// thus changes its leader before a client uses it.
func (m *Manager) PeerReturned(p *peers.Peer) {
	if !p.Reachable() || !m.Meta.DiskAlive(p.ID.Disk) {
		return
	}
	m.replicas.Walk(local.Task{Name: "return", Disk: p.ID.Disk}, func(r *Replica) {
		if r.Raft && r.Leads && r.Def != nil && len(r.Def.Members) > 0 && r.Def.Members[0].Disk == p.ID.Disk {
			r.dueAt = 0
			m.Review(r, false)
			m.Loop.Spend(1)
		}
	}, nil)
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
	r.PrepareHandover(false)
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
	m.woken, m.checksLeft = 0, m.Peers.Detector.Throttle(checksMax)
	if m.ticking || len(m.pending) == 0 {
		return
	}
	m.ticking = true
	kept, next, end := 0, 0, len(m.pending)
	m.Loop.InSlices(func() bool {
		if next == end || m.checksLeft <= 0 && m.Peers.Verdict.Penalty == 0 {
			m.pending, m.ticking = slices.Delete(m.pending, kept, next), false
			return true
		}
		r := m.pending[next]
		m.check(r)
		if r.listed {
			m.pending[kept], kept = r, kept+1
		}
		next++
		if next%waitingPerUnit == 0 {
			m.Loop.Spend(1)
		}
		return false
	})
}

// check continues a scheduled transfer if it is due, and clears r.listed if it is no longer needed.
func (m *Manager) check(r *Replica) {
	due := r.Transfer != nil || r.dueAt <= m.Loop.Now.Mono
	r.listed = r.Leads
	if r.listed && due && r.Transfer == nil {
		to, _ := m.Successor(r)
		r.listed = to != 0
		m.checksLeft--
		m.Loop.Spend(1)
	}
	if !r.listed {
		r.dueAt = 0
	} else if due {
		m.Advance(r)
	}
}

// Drain schedules a few transfers if this node is draining. It must be called for each heartbeat.
func (m *Manager) Drain() {
	if !m.Meta.Member || !m.Meta.Node(m.Self.Node).Draining {
		m.drainable = nil
		return
	}
	if len(m.drainable) == 0 && !m.draining {
		m.draining = true
		m.replicas.Walk(local.Task{Name: "drain"}, func(r *Replica) {
			if m.awaitsDrain(r) {
				m.drainable = append(m.drainable, r)
			}
		}, func() { m.draining = false })
	}
	for left, n := drainsMax, 0; left > 0 && n < checksMax && len(m.drainable) > 0; n++ {
		if r := m.drainable[0]; m.awaitsDrain(r) {
			m.Review(r, true)
			left--
		}
		m.drainable = m.drainable[1:]
	}
}

// awaitsDrain reports whether a leader has a successor, but no transfer that is due soon.
func (m *Manager) awaitsDrain(r *Replica) bool {
	if !r.Leads || r.Def == nil || r.listed && r.dueAt <= r.Now()+retryInterval {
		return false
	}
	to, _ := m.Successor(r)
	return to != 0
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
		if match := r.match(t.To); match >= m.required(r, t.To) {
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
		if m.outruns(r, to) && r.match(to) >= m.required(r, to) {
			r.Log.ForceYield()
		}
	default:
		r.PrepareHandover(false)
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
			required := m.required(r, d) // a leader whose disk stalled before its epoch began can send nothing more
			if r.Raft && !m.outruns(r, d) {
				required = r.Log.Status().Committed
			}
			return p.InSync && (p.Lag < catchUpTimeout && !p.CatchingUp || p.Match >= required)
		}
	}
	return r.Raft && all == nil // a quiesced leader has no progress, and no client is waiting
}

// required returns how much of the log a successor needs: everything, or if it cannot get that soon, all that may
// have been acknowledged.
func (m *Manager) required(r *Replica, successor core.DiskID) core.Index {
	switch st := r.Log.Status(); {
	case r.Blocked() || m.Peers.Own().Disk == core.DiskStalled:
		return max(st.Persisted, st.Committed)
	case m.outruns(r, successor):
		return max(st.Committed, r.AckedEarly)
	default:
		return st.Last
	}
}

// outruns reports whether this node is slow, and accepts entries faster than it can send them to a follower.
func (m *Manager) outruns(r *Replica, d core.DiskID) bool {
	return m.Peers.Own().Pace.Slow && slices.ContainsFunc(r.Log.Progress(r.Now()), func(p replica.Progress) bool {
		return p.Disk == d && p.Lag >= catchUpTimeout/2
	})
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
