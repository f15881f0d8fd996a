package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/catchup"
)

// A rebuilt replica of a tiered stream gets in sync without the records that are in the bucket. It then fetches those
// that the local retention keeps, which is called a backfill. Meanwhile the metadata marks it as partial, so that no
// move drops a replica that has them.
//
//	marked ─▶ installs a checkpoint ─▶ in sync ─▶ surveys its peers ─▶ fetches the log ─▶ mark removed
//	                                                     └─ none has more ──────────────────▶
//
// A backfill uses the mechanism of a repair (heal.go): it fetches the whole log from a peer, and replaces the replica's
// own in one write. It gives way to clients: if the rest does not fit on the disk, it deletes what it has fetched.

const (
	backfillsMax  = 4 // per node
	backfillRetry = 2 * core.Second
)

// backfill is the state of a replica that lacks local records. Its transfer is in copyOf.healing.
type backfill struct {
	surveying bool
	retryAt   core.Time
	epoch     core.Epoch // in which the source was chosen
	bytes     int64      // the size of the source's log; 0 if it runs an earlier release
	lacking   int64      // see core.Rebuild.Lacking
}

// backfills is a node's state for all its replicas.
type backfills struct {
	active []*copyOf // they survey or fetch; can include some that no longer do
	marks  catalog.PartialChanges

	headroom   int64 // cached, because it depends on all streams
	headroomAt core.Time
}

// lacksLocalRecords reports whether a replica lacks records within the local retention that a peer may have.
func (c *copyOf) lacksLocalRecords() bool {
	m := c.mem.Manifest()
	return m.HasObjects() && c.start > m.Local && c.start != c.completeFrom
}

func (c *copyOf) backfilling() bool { return c.healing != nil && c.healing.backfill }

// isPartial reports whether the metadata marks this node's replica as partial.
func (s *Shard) isPartial(c *copyOf) bool { return c.def != nil && c.def.IsPartial(s.cfg.Self.Disk) }

// markPartial asks the metadata to add or remove the mark, and reports whether it is already as requested.
func (s *Shard) markPartial(c *copyOf, partial bool) bool {
	switch m := &s.backfills.marks; {
	case c.marking:
	case s.version < core.SafeMovesVersion || s.isPartial(c) == partial:
		return true
	case !s.member:
	case partial:
		c.marking, m.Partial = true, append(m.Partial, c.id)
	default:
		c.marking, m.Complete = true, append(m.Complete, c.id)
	}
	return false
}

// proposeMarks proposes the changes that markPartial has collected.
func (s *Shard) proposeMarks() {
	m := s.backfills.marks
	if len(m.Partial)+len(m.Complete) == 0 {
		return
	}
	m.By, s.backfills.marks = s.cfg.Self, catalog.PartialChanges{}
	s.propose(catalog.MarkPartial(m), func(core.Index, []byte, error) {
		for _, id := range slices.Concat(m.Partial, m.Complete) {
			if c := s.copies[id]; c != nil {
				c.marking = false
			}
		}
	})
}

// tendBackfill advances a replica toward having its local retention, and reports whether it needs another heartbeat.
func (s *Shard) tendBackfill(c *copyOf) bool {
	s = s.control() // the responses to its surveys need a control step
	if f := c.filling; f != nil {
		if f.awaitsMark {
			s.transferEnded(f.transfer, true)
		}
		return f.awaitsMark
	}
	if !c.lacksLocalRecords() {
		if c.backfill = nil; c.backfilling() {
			s.dropHeal(c)
		}
		return s.isPartial(c) && !(isInSync(c.def, s.cfg.Self.Disk) && s.markPartial(c, false))
	}
	if c.backfill == nil {
		c.backfill = &backfill{}
	}
	switch b, h := c.backfill, c.healing; {
	case c.backfilling() && h.cp == nil && !s.fitsBackfill(c):
		s.dropHeal(c)
		b.retryAt = s.now.Mono + backfillRetry
	case c.backfilling() && h.from != 0 && h.cp == nil && !c.raft && b.epoch != c.def.Epoch:
		s.pauseBackfill(c) // the source's log may no longer be the leader's
	case c.backfilling() && h.full:
		s.mark(c)
	case c.backfilling() && h.from != 0:
		if c.repair.TimedOut(s.receiver.Silence(s.now.Mono, h.transfer)) {
			s.pauseBackfill(c)
		}
	case !b.surveying && s.now.Mono >= b.retryAt && s.mayBackfill(c) && s.admitBackfill(c):
		s.surveySources(c, b)
	}
	return true
}

func (s *Shard) mayBackfill(c *copyOf) bool {
	return s.hosts(c) && c.lacksLocalRecords() && !c.hurt && isInSync(c.def, s.cfg.Self.Disk) && s.mayReplaceLog(c)
}

// admitBackfill limits the backfills that run at a time, because each stores a part of its log twice.
func (s *Shard) admitBackfill(c *copyOf) bool {
	all := &s.backfills.active
	*all = slices.DeleteFunc(*all, func(o *copyOf) bool {
		return o == c || !s.hosts(o) || o.backfill == nil || !o.backfill.surveying && !(o.backfilling() && o.healing.from != 0)
	})
	if len(*all) >= backfillsMax {
		return false
	}
	*all = append(*all, c)
	return true
}

// fitsBackfill reports whether the disk can store the rest of a replica's backfill, and of the others that are
// running. Like a move, it must leave half of the headroom.
func (s *Shard) fitsBackfill(c *copyOf) bool {
	usage := s.diskUsage(c.id)
	if usage.Free < 0 {
		return true
	}
	lacking := usage.Reserved - usage.Free + s.backfillBytes(c)
	for _, o := range s.backfills.active {
		if o != c && o.backfilling() {
			lacking += s.backfillBytes(o)
		}
	}
	all := &s.backfills
	if all.headroomAt == 0 || s.now.Mono > all.headroomAt+backfillRetry {
		all.headroom, all.headroomAt = new(s.diskUsage(0)).Headroom(), s.now.Mono
	}
	if lacking += all.headroom / 2; !c.backfilling() {
		lacking += all.headroom / 4 // so that it does not end again at once
	}
	if lacking > 0 && c.backfill.lacking == 0 {
		s.note(4, "not enough disk space to copy the local retention of a replica", "stream", s.nameOf(c), "lacking_bytes",
			core.SpaceToFree(lacking))
	}
	c.backfill.lacking = core.SpaceToFree(max(lacking, 0))
	return lacking <= 0
}

// backfillBytes estimates how much a replica's backfill has yet to write.
func (s *Shard) backfillBytes(c *copyOf) int64 {
	m, usage := c.mem.Manifest(), s.diskUsage(c.id)
	if !m.HasObjects() || c.backfill == nil {
		return 0
	}
	stored := usage.Of(c.id)
	total := max(c.backfill.bytes, m.BytesBelow(c.start)-m.BytesBelow(m.Local)+stored.Bytes)
	return max(total-stored.Fetched, 0)
}

// surveySources asks the in-sync replicas where their logs begin, and fetches from the one that has the most. The
// replica is complete if none has more, unless one that did not answer may be the only complete one.
func (s *Shard) surveySources(c *copyOf, b *backfill) {
	def, start := c.def, c.start
	source, lowest, anyComplete, allAnswered, left := core.NodeID(0), start, false, true, 1
	decide := func() {
		if left--; left > 0 {
			return
		}
		b.surveying, b.retryAt = false, s.now.Mono+backfillRetry
		switch {
		case c.backfill != b || c.start != start || c.def.Epoch != def.Epoch || !s.mayBackfill(c):
			b.retryAt = 0
		case source != 0:
			s.markPartial(c, true)
			s.startBackfill(c, source)
		case anyComplete || allAnswered:
			c.completeFrom = start
		}
	}
	b.surveying = true
	for _, m := range def.Members {
		if m.Disk == s.cfg.Self.Disk {
			continue
		}
		if !m.InSync || !s.living(m.Node) || !s.stands(m.Disk) {
			allAnswered = false
			continue
		}
		left++
		id := s.request(m.Node, &core.SurveyAsk{Stream: c.id, Here: true, Usage: true}, told(func(v core.Survey, err error) {
			if err == nil && v.LocalStart < lowest {
				if source, lowest = m.Node, v.LocalStart; v.Usage != nil {
					b.bytes = v.Usage.Of(c.id).Bytes
				}
			}
			anyComplete, allAnswered = anyComplete || err == nil && !def.IsPartial(m.Disk), allAnswered && err == nil
			decide()
		}, core.Survey{}))
		s.timers.Add(s.now.Mono+errandWait, func() { s.unanswered(id) })
	}
	decide()
}

// startBackfill begins to fetch the log from a peer, or resumes a paused backfill.
func (s *Shard) startBackfill(c *copyOf, source core.NodeID) {
	if c.backfilling() && !c.healing.transfer.Matches(c.done, c.mem.EpochAt) {
		s.dropHeal(c)
	}
	if !c.backfilling() {
		if !s.fitsBackfill(c) {
			return
		}
		s.note(0, "replica is copying its local retention", "stream", s.nameOf(c), "from", source, "below", c.start)
		c.healing, c.paused = &healing{transfer: catchup.NewTransfer(s.now.Mono, c.id), backfill: true}, nil
	}
	c.healing.from, c.backfill.epoch = source, c.def.Epoch
	s.fetchBelowTail(c)
	s.pollCatchUpSoon()
}

// pauseBackfill stops the transfer until the next survey has chosen a source.
func (s *Shard) pauseBackfill(c *copyOf) {
	s.stopTransfer(c.healing.transfer)
	c.healing.from, c.healing.full = 0, false
}

// improvesLog reports whether the entries that a backfill has fetched belong to the replica's log, and reach further
// back.
func (c *copyOf) improvesLog(t *catchup.Transfer) bool {
	return c.lacksLocalRecords() && t.Start < c.start && t.Matches(c.done, c.mem.EpochAt)
}

// backfilled lets a replica serve the records of a backfill that is on disk. omitted is where the replica began before.
func (s *Shard) backfilled(c *copyOf, cp *core.Checkpoint, omitted core.Offset) {
	if m := c.mem.Manifest(); m.HasObjects() && c.start == omitted && c.filling == nil && c.paused == nil && !s.installing(c) {
		c.start = max(cp.Start, m.Start)
		s.note(0, "replica has copied its local retention", "stream", s.nameOf(c), "start", c.start)
	}
}

// completeSuccessor returns a replica that should lead instead of a partial one, which would read recent records from
// the bucket. It returns 0 if there is none.
func (s *Shard) completeSuccessor(c *copyOf) core.DiskID {
	if !s.isPartial(c) || c.def.Changing || c.def.Policy.Election == core.ElectNone {
		return 0
	}
	for _, m := range c.def.Members {
		if !c.def.IsPartial(m.Disk) && s.mayTakeOver(c, m) && s.hasSpace(m.Node) && s.welcomes(m.Disk, false) {
			return m.Disk
		}
	}
	return 0
}

// leaderHasMore reports whether a partial follower should have its leader read an offset, instead of the bucket.
func (s *Shard) leaderHasMore(c *copyOf, o core.Offset) bool {
	if o >= c.start || !s.isPartial(c) || !c.lacksLocalRecords() || o < c.mem.Manifest().Local {
		return false
	}
	return s.living(s.leaderOf(c.id))
}
