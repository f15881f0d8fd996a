package rebuild

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/catchup"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/storage"
)

const (
	serveCorruptAfter = 30 * core.Second // a leader that is corrupt for longer sends what it has
	tailWriteMax      = 1 << 20          // bytes of the tail in one write

	backfillsMax  = 4 // per node, because each stores a part of its log twice
	backfillRetry = 2 * core.Second
)

// replacement is the transfer of a whole log, for a repair or a backfill.
type replacement struct {
	transfer   *catchup.Transfer // nil if the tail has all entries
	source     core.NodeID       // 0 while a backfill is paused
	next       core.Index        // once fetched is set: the first entry that must be taken from the tail
	writing    int               // incomplete writes of such entries
	checkpoint *core.Checkpoint  // is installed when they are complete
	fetched    bool              // the remaining entries are in the tail
	backfill   bool
}

// ReadFailed marks a replica as corrupt if a read has found damage. It reports whether a retry can succeed, because the
// replica will be repaired or the next read will skip the damage.
func (m *Manager) ReadFailed(base *local.Replica, err error) (retry bool) {
	if core.KindOf(err) != core.Unavailable || base.Dropped {
		return false
	}
	if base.Corrupt {
		return len(base.Def.Members) > 1
	}
	base.Loop.Error("local replica is corrupt", "stream", base.Name(), "err", err)
	if r := m.replicas.Get(base.ID); r.backfilling() {
		m.cancelReplacement(r)
	}
	base.SetCorrupt(true)
	m.host.Wake(base, true)
	base.Mark()
	return true
}

// Replaced must be called when a write that replaces a replica's log is on the disk.
func (m *Manager) Replaced(r *Replica, w *storage.Write) {
	if manifest := r.Memory.Manifest(); w.Omitted != 0 && manifest.HasObjects() && r.Start == w.Omitted && r.current() == nil && !r.Installing() {
		r.SetStart(max(w.Snapshot.Start, manifest.Start))
		r.Loop.Info("replica has copied its local retention", "stream", r.Name(), "start", r.Start)
	}
	m.cancelReplacement(r)
	if r.attempts = (catchup.Repair{}); r.Corrupt {
		r.SetCorrupt(false)
		r.Loop.Warn("repaired corrupt replica", "stream", r.Name(), "through", r.Applied)
	}
}

// Tick continues a replica's repair or backfill, and reports whether that needs another heartbeat.
func (m *Manager) Tick(r *Replica) (busy bool) {
	if r.Corrupt {
		m.tickRepair(r)
	}
	return r.Def != nil && m.tickBackfill(r) || r.Corrupt && len(m.Meta.Members(r.Base())) > 1
}

func (m *Manager) timedOut(r *Replica) bool {
	return r.attempts.TimedOut(m.receiver.Silence(r.Now(), r.replacement.transfer))
}

func (m *Manager) tickRepair(r *Replica) {
	if r.replacement != nil && !r.replacement.fetched && m.timedOut(r) {
		m.cancelReplacement(r)
		r.attempts.Failed()
	}
	if !m.mayFinish(r) {
		return
	}
	if first := r.Log.Tail().First(); r.replacement == nil && (r.Def == nil || r.Witness || first == 1) {
		r.replacement = &replacement{next: first, fetched: true} // nothing below the tail is ever read
	}
	if r.replacement != nil {
		if r.replacement.fetched {
			r.Mark()
		}
	} else if sources := m.repairSources(r); len(sources) > 0 {
		r.replacement = &replacement{transfer: catchup.NewTransfer(r.Now(), r.ID), source: sources[r.attempts.Source(len(sources))]}
		m.fetchBelowTail(r)
		m.pollSoon()
	}
}

// repairSources returns the peers to fetch a log from: the leader first, and partial replicas last.
func (m *Manager) repairSources(r *Replica) (sources []core.NodeID) {
	leader := r.Log.Status().Leader
	for _, o := range r.Def.Members {
		if p := m.Peers.Get(o.Node); p == nil || !p.Reachable() || p.ID.Disk != o.Disk {
			continue
		}
		if sources = append(sources, o.Node); o.Disk == leader {
			sources[0], sources[len(sources)-1] = o.Node, sources[0]
		}
	}
	partial := func(n core.NodeID) bool { return r.Def.IsPartial(m.Peers.Get(n).ID.Disk) }
	return append(slices.DeleteFunc(slices.Clone(sources), partial), slices.DeleteFunc(sources, func(n core.NodeID) bool { return !partial(n) })...)
}

// mayReplace reports whether nothing else is changing the replica's stored log or its leader.
func (m *Manager) mayReplace(r *Replica) bool {
	return m.Meta.Member && !r.CatchingUp() && !r.Checkpointing && !r.Blocked() && r.Transfer == nil && !r.Sealing && !r.Sealed &&
		(r.Def == nil || !r.Def.Changing) && !r.Installing() && !r.PartlyApplied()
}

// mayFinish reports whether the tail is complete, and no leader relies on the data that a repair replaces.
func (m *Manager) mayFinish(r *Replica) bool {
	switch {
	case r.backfilling():
		return m.mayReplace(r)
	case !r.Corrupt || len(m.Meta.Members(r.Base())) < 2 || !m.mayReplace(r):
		return false
	case r.Leads:
		return r.HasInherited()
	}
	return r.Log.Status().Level &&
		(r.Raft || slices.ContainsFunc(r.Def.Members, func(o core.Member) bool { return o.Disk == m.Self.Disk && !o.InSync }))
}

// fetchBelowTail fetches the entries that are not in the tail. It is called again when they are on the disk, because
// the tail may have been trimmed in the meantime.
func (m *Manager) fetchBelowTail(r *Replica) {
	x := r.replacement
	if below := r.Log.Tail().First() - 1; x.transfer.Next <= below {
		m.receiver.Start(x.transfer, x.source, below)
		return
	}
	x.next, x.fetched = x.transfer.Next, true
	r.Mark()
}

// NeedsControlStep reports whether Advance may have work for the replica.
func (r *Replica) NeedsControlStep() bool {
	return r.replacement != nil && (!r.replacement.backfill || r.replacement.fetched)
}

// Advance replaces a replica's log once all fetched entries are on the disk. Every entry that the log has written so
// far is either among those or in the tail.
func (m *Manager) Advance(r *Replica) {
	x := r.replacement
	if x == nil || !x.fetched || x.checkpoint == nil && !m.writeTail(r, x) || x.writing > 0 || r.Blocked() {
		return
	}
	t := r.Log.Tail()
	core.Assert(t.First() <= x.checkpoint.Index+1, "log tail was trimmed during replica repair")
	w := storage.Write{Snapshot: x.checkpoint, Replaces: true}
	if w.Install, w.Entries, r.replacement = x.checkpoint, t.Slice(x.checkpoint.Index+1, t.Last(), 1<<62), nil; x.backfill {
		w.Omitted = r.Start
	}
	r.Submit(w)
}

// writeTail adds the applied entries of the tail to the fetched ones, and makes the checkpoint that ends them.
func (m *Manager) writeTail(r *Replica, x *replacement) bool {
	switch t := r.Log.Tail(); {
	case !m.mayFinish(r) || r.Applied != r.Log.Status().Committed:
		return false
	case x.next < t.First() && r.Def != nil: // the tail was trimmed in the meantime
		if x.fetched = false; x.transfer == nil {
			r.replacement = nil
			return false
		}
		m.fetchBelowTail(r)
		m.pollSoon()
		return false
	case x.backfill && (!r.lacksLocalRecords() || x.transfer.Start >= r.Start || !x.transfer.Matches(r.Applied, r.Memory.EpochAt)):
		m.cancelReplacement(r) // the fetched entries belong to another log, or reach no further back
		return false
	}
	for from := x.next; from <= r.Applied && r.Def != nil; x.writing++ {
		entries := r.Log.Tail().Slice(from, r.Applied, tailWriteMax)
		w := catchup.Write{Entries: entries, First: x.transfer == nil && x.writing == 0, Large: x.transfer != nil && x.transfer.Large()}
		r.writeFetched(w, func() {
			x.writing--
			r.Mark()
		})
		from += core.Index(len(entries))
	}
	if x.transfer != nil {
		r.SetStart(max(r.Start, min(x.transfer.Start, r.Next)))
	}
	x.writing++
	x.checkpoint = r.EncodeCheckpoint(func(*core.Checkpoint, *core.Reclaim) {
		x.writing--
		if x.checkpoint != nil { // otherwise, Advance is still running
			r.Mark()
		}
	})
	if x.backfill {
		x.checkpoint.Start = max(x.transfer.Start, r.Memory.Manifest().Local)
	}
	return true
}

func (m *Manager) cancelReplacement(r *Replica) {
	x := r.replacement
	if r.replacement = nil; x == nil {
		return
	}
	if x.checkpoint != nil {
		r.CancelCheckpoint()
	}
	if x.transfer != nil {
		m.stop(r, x.transfer)
	}
	if x.backfill && !r.Dropped { // no other transfer may follow that would free the space
		r.Submit(storage.Write{Write: core.Write{Fill: true, Anew: true}})
	}
}

// backfill is the state of a replica that lacks local records. Its transfer is a replacement.
type backfill struct {
	surveying bool
	retryAt   core.Time
	epoch     core.Epoch // in which the source was chosen
	bytes     int64      // the size of the source's log
	lacking   int64      // see core.Rebuild.Lacking
}

func (r *Replica) backfilling() bool { return r.replacement != nil && r.replacement.backfill }

func (r *Replica) lacksLocalRecords() bool {
	manifest := r.Memory.Manifest()
	return manifest.HasObjects() && r.Start > manifest.Local && r.Start != r.completeFrom
}

// LacksLocalRecords reports whether a replica lacks records within the local retention that a peer may have.
func (m *Manager) LacksLocalRecords(r *local.Replica) bool {
	return m.replicas.Get(r.ID).lacksLocalRecords()
}

// markPartial requests that the mark is added or removed, and reports whether it already is.
func (m *Manager) markPartial(r *Replica, partial bool) bool {
	switch {
	case r.marking:
	case r.Def.IsPartial(m.Self.Disk) == partial:
		return true
	case !m.Meta.Member:
	case partial:
		r.marking, m.marks.Partial = true, append(m.marks.Partial, r.ID)
	default:
		r.marking, m.marks.Complete = true, append(m.marks.Complete, r.ID)
	}
	return false
}

// ProposeMarks proposes the changes of partial replicas that were collected since the last call.
func (m *Manager) ProposeMarks() {
	marks, streams := m.marks, slices.Concat(m.marks.Partial, m.marks.Complete)
	if len(streams) == 0 {
		return
	}
	marks.By, m.marks = m.Self, catalog.PartialChanges{}
	m.Proposer.Propose(catalog.MarkPartial(marks), func([]byte, error) {
		for _, id := range streams {
			if r := m.replicas.Get(id); r != nil {
				r.marking = false
			}
		}
	})
}

func (m *Manager) tickBackfill(r *Replica) (busy bool) {
	if c := r.catchUp; c != nil {
		if c.awaitsMark {
			m.transferEnded(c.transfer, true)
		}
		return c.awaitsMark
	}
	if !r.lacksLocalRecords() {
		if r.backfill = nil; r.backfilling() {
			m.cancelReplacement(r)
		}
		return r.Def.IsPartial(m.Self.Disk) && !(r.InSync(m.Self.Disk) && m.markPartial(r, false))
	}
	if r.backfill == nil {
		r.backfill = &backfill{}
	}
	switch b, x, active := r.backfill, r.replacement, r.backfilling(); {
	case active && x.checkpoint == nil && !m.fits(r):
		m.cancelReplacement(r)
		b.retryAt = r.Now() + backfillRetry
	case active && x.source != 0 && x.checkpoint == nil && !r.Raft && b.epoch != r.Def.Epoch:
		m.pauseBackfill(r) // the source's log may no longer be the leader's
	case active && x.fetched:
		r.Mark()
	case active && x.source != 0:
		if m.timedOut(r) {
			m.pauseBackfill(r)
		}
	case !b.surveying && r.Now() >= b.retryAt && m.mayBackfill(r):
		m.backfills = slices.DeleteFunc(m.backfills, func(o *Replica) bool {
			return o == r || o.Dropped || o.backfill == nil || !o.backfill.surveying && !(o.backfilling() && o.replacement.source != 0)
		})
		if len(m.backfills) < backfillsMax {
			m.backfills = append(m.backfills, r)
			m.surveySources(r, b)
		}
	}
	return true
}

func (m *Manager) mayBackfill(r *Replica) bool {
	return !r.Dropped && r.lacksLocalRecords() && !r.Corrupt && r.InSync(m.Self.Disk) && m.mayReplace(r)
}

// fits reports whether the disk can store the rest of all running backfills and this one. Like a move, they must leave
// half of the headroom.
func (m *Manager) fits(r *Replica) bool {
	usage := m.Usage(r.Now(), r.ID)
	if usage.Free < 0 {
		return true
	}
	lacking := usage.Reserved - usage.Free + m.remainingBytes(r)
	for _, o := range m.backfills {
		if o != r && o.backfilling() {
			lacking += m.remainingBytes(o)
		}
	}
	if m.headroomAt == 0 || r.Now() > m.headroomAt+backfillRetry {
		m.headroom, m.headroomAt = new(m.Usage(r.Now(), 0)).Headroom(), r.Now()
	}
	if lacking += m.headroom / 2; !r.backfilling() {
		lacking += m.headroom / 4 // so that it does not end again at once
	}
	if lacking > 0 && r.backfill.lacking == 0 {
		m.Loop.Warn("not enough disk space to copy the local retention of a replica", "stream", r.Name(), "lacking_bytes", core.SpaceToFree(lacking))
	}
	r.backfill.lacking = core.SpaceToFree(max(lacking, 0))
	return lacking <= 0
}

func (m *Manager) remainingBytes(r *Replica) int64 {
	manifest, stored := r.Memory.Manifest(), new(m.Usage(r.Now(), r.ID)).Of(r.ID)
	if !manifest.HasObjects() || r.backfill == nil {
		return 0
	}
	return max(max(r.backfill.bytes, manifest.BytesBelow(r.Start)-manifest.BytesBelow(manifest.Local)+stored.Bytes)-stored.Fetched, 0)
}

// surveySources asks the in-sync replicas where their logs begin, and fetches from the one that has the most. The
// replica is complete if none has more, unless one that did not answer may be the only complete one.
func (m *Manager) surveySources(r *Replica, b *backfill) {
	def, start := r.Def, r.Start
	source, lowest, anyComplete, allAnswered, left := core.NodeID(0), start, false, true, 1
	decide := func() {
		if left--; left > 0 {
			return
		}
		switch b.surveying, b.retryAt = false, r.Now()+backfillRetry; {
		case r.backfill != b || r.Start != start || r.Def.Epoch != def.Epoch || !m.mayBackfill(r):
			b.retryAt = 0
		case source != 0:
			m.markPartial(r, true)
			m.startBackfill(r, source)
		case anyComplete || allAnswered:
			r.completeFrom = start
		}
	}
	b.surveying = true
	for _, o := range def.Members {
		if o.Disk == m.Self.Disk {
			continue
		} else if !o.InSync || !m.Peers.Reachable(o.Node) || !m.Meta.DiskAlive(o.Disk) {
			allAnswered = false
			continue
		}
		left++
		m.RPC.Survey(o.Node, &core.SurveyAsk{Stream: r.ID, Here: true, Usage: true}, rpc.Timeout, func(v core.Survey, err error) {
			if err == nil && v.LocalStart < lowest {
				if source, lowest = o.Node, v.LocalStart; v.Usage != nil {
					b.bytes = v.Usage.Of(r.ID).Bytes
				}
			}
			anyComplete, allAnswered = anyComplete || err == nil && !def.IsPartial(o.Disk), allAnswered && err == nil
			decide()
		})
	}
	decide()
}

// startBackfill begins to fetch the log from a peer, or resumes a paused backfill.
func (m *Manager) startBackfill(r *Replica, source core.NodeID) {
	if r.backfilling() && !r.replacement.transfer.Matches(r.Applied, r.Memory.EpochAt) {
		m.cancelReplacement(r)
	}
	if !r.backfilling() {
		if !m.fits(r) {
			return
		}
		m.Loop.Info("replica is copying its local retention", "stream", r.Name(), "from", source, "below", r.Start)
		r.replacement, r.interrupted = &replacement{transfer: catchup.NewTransfer(r.Now(), r.ID), backfill: true}, nil
	}
	r.replacement.source, r.backfill.epoch = source, r.Def.Epoch
	m.fetchBelowTail(r)
	m.pollSoon()
}

// pauseBackfill stops the transfer until the next survey has chosen a source.
func (m *Manager) pauseBackfill(r *Replica) {
	m.stop(r, r.replacement.transfer)
	r.replacement.source, r.replacement.fetched = 0, false
}
