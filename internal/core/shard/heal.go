package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catchup"
)

// A copy is hurt while its disk lacks something of it, or may: it was found when the disk
// was opened, or a read met it. Its log above the checkpoint is whole again once its
// leader has everything sent; its body is fetched from a peer whose copy is not hurt, from
// the first entry on, and takes the place of what was there:
//
//	hurt ─▶ leads: hands over ─▶ out of sync, has all that holds ─▶ body from a peer
//	  ▲                                                     │ peer away, hurt, or behind: the next
//	  └─ a read meets damage      whole ◀─ one write: a checkpoint of what was applied, and
//	                                       all above it, in place of all that was there
//
// What is left is kept, and served, until that write. A stream with one copy stays hurt
// and says so; it goes on behind what is lost.

// healing is a hurt copy's body on its way here.
type healing struct {
	transfer *catchup.Transfer // nil if the tail has all entries
	from     core.NodeID
	next     core.Index       // once full is set: the first entry that must be taken from the tail
	left     int              // writes of such entries that are not complete
	full     bool             // the remaining entries are in the tail
	cp       *core.Checkpoint // the whole is to be written, once left is 0; no other is made

	backfill bool // the replica is not corrupt, but lacks local records: see backfill.go
}

const (
	healServe   = 30 * core.Second       // a leader that is hurt for longer serves what it has
	hurtRetry   = 50 * core.Millisecond  // between two tries to read what is being fetched
	hurtPatient = 3 * core.Second        // for which a reader waits for that
	hurtLoads   = 100 * core.Millisecond // between two tries to lend what is being fetched

	healWriteMax = 1 << 20 // bytes of the tail in one write
)

// past says whether loads pass over what is damaged: no other copy has it.
func (s *Shard) past(c *copyOf) bool { return c.hurt && len(s.membersOf(c)) == 1 }

// harmed takes that a load met damage. It says whether whoever asked may wait: the copy is to be
// filled again, or the next load passes over what is lost.
func (s *Shard) harmed(c *copyOf, err error) bool {
	if core.KindOf(err) != core.Unavailable || !s.hosts(c) {
		return false
	}
	first := !c.hurt
	if first {
		s.note(8, "local replica is corrupt", "stream", s.nameOf(c), "err", err)
		s.hurt(c)
	}
	return first || len(s.membersOf(c)) > 1
}

// harmedFor gives after what time what could not be loaded is worth another try.
func (s *Shard) harmedFor(c *copyOf, err error) core.Time {
	if s.harmed(c, err) {
		return hurtLoads
	}
	return core.Second
}

// hurt has the copy count for less until it is whole.
func (s *Shard) hurt(c *copyOf) {
	if c.backfilling() {
		s.dropHeal(c)
	}
	c.hurt, c.hurtAt = true, s.now.Mono
	c.rep.Hurt(s.now.Mono, true)
	s.lookHeir(c, true)
	s.rouse(c)
	s.mark(c)
}

// healed takes that all the copy has was written anew.
func (s *Shard) healed(c *copyOf) {
	s.dropHeal(c)
	c.repair = catchup.Repair{}
	if !c.hurt {
		return
	}
	c.hurt = false
	c.rep.Hurt(s.now.Mono, false)
	s.note(4, "repaired corrupt replica", "stream", s.nameOf(c), "through", c.done)
	s.mark(c)
}

// tendHeal goes on with the filling of a hurt copy: once a beat.
func (s *Shard) tendHeal(c *copyOf) {
	if h := c.healing; h != nil && !h.full && c.repair.TimedOut(s.receiver.Silence(s.now.Mono, h.transfer)) {
		s.repairFailed(c)
	}
	if !s.mayHeal(c) {
		return
	}
	switch {
	case c.healing != nil:
	case c == s.agreed || s.bare(c) || c.rep.Tail().First() == 1: // nothing is read of it below the tail
		c.healing = &healing{next: c.rep.Tail().First(), full: true}
	default:
		p := s.healer(c)
		if p == nil {
			return
		}
		c.healing = &healing{transfer: catchup.NewTransfer(s.now.Mono, c.id), from: p.node}
		s.fetchBelowTail(c)
		s.pollCatchUpSoon()
		return
	}
	if c.healing.full {
		s.mark(c)
	}
}

// mayHeal says whether the copy's log is all that it must be, and nobody counts on what
// is being replaced.
func (s *Shard) mayHeal(c *copyOf) bool {
	if c.backfilling() {
		return s.mayReplaceLog(c)
	}
	if !c.hurt || len(s.membersOf(c)) < 2 || !s.mayReplaceLog(c) {
		return false
	}
	st := c.rep.Status()
	if c.leads {
		return st.Caught && c.done >= c.leadFrom
	}
	if !st.Level || c.raft {
		return st.Level
	}
	for _, m := range c.def.Members {
		if m.Disk == s.cfg.Self.Disk {
			return !m.InSync
		}
	}
	return false
}

// mayReplaceLog reports whether nothing else is changing the replica's stored log or its leader.
func (s *Shard) mayReplaceLog(c *copyOf) bool {
	return s.member && c.filling == nil && !c.making && len(c.refused) == 0 && c.yielding == nil &&
		c.sealing == nil && !c.sealed && (c.def == nil || !c.def.Changing) && !s.installing(c)
}

// installing reports whether a write that replaces the replica's log has not ended yet.
func (s *Shard) installing(c *copyOf) bool {
	for _, w := range s.of(c.id).writes {
		if w.c == c && w.installs() {
			return true
		}
	}
	return slices.ContainsFunc(c.refused, writeRef.installs)
}

func (w writeRef) installs() bool { return w.write.Install != nil }

// healer returns the peer to fetch the log from: the leader first, then the others in turn, and partial replicas last.
func (s *Shard) healer(c *copyOf) *peer {
	var ps []*peer
	leader := c.rep.Status().Leader
	for _, m := range s.membersOf(c) {
		p := s.peers[m.Node]
		if m.Node == s.cfg.Self.Node || p == nil || !s.living(m.Node) || p.id.Disk != m.Disk {
			continue
		}
		if ps = append(ps, p); m.Disk == leader {
			ps[0], ps[len(ps)-1] = p, ps[0]
		}
	}
	if len(ps) == 0 {
		return nil
	}
	if c.def != nil {
		partial := func(p *peer) bool { return c.def.IsPartial(p.id.Disk) }
		ps = append(slices.DeleteFunc(slices.Clone(ps), partial), slices.DeleteFunc(ps, func(p *peer) bool { return !partial(p) })...)
	}
	return ps[c.repair.Source(len(ps))]
}

// repairFailed ends an attempt whose source is corrupt too, lags or is silent. The next heartbeat tries another one.
func (s *Shard) repairFailed(c *copyOf) {
	s.dropHeal(c)
	c.repair.Failed()
}

// fetchBelowTail fetches the entries that a repair cannot take from the tail. It is called again when they are on
// disk, because the tail may have been trimmed in the meantime.
func (s *Shard) fetchBelowTail(c *copyOf) {
	h := c.healing
	if below := c.rep.Tail().First() - 1; h.transfer.Next <= below {
		s.receiver.Start(h.transfer, h.from, below)
		return
	}
	h.next, h.full = h.transfer.Next, true
	s.mark(c)
}

// writeFromTail writes entries of the tail as the last part of a repair.
func (s *Shard) writeFromTail(c *copyOf, h *healing, w catchup.Write) {
	h.left++
	s.writeFetched(c, w, func() {
		if h.left--; s.hosts(c) {
			s.mark(c)
		}
	})
}

// finishHeal writes what takes the place of all that was there, once all below it is on
// disk. Everything that the copy gave out to be written comes before it, and stands in the
// tail or in what was fetched.
func (s *Shard) finishHeal(c *copyOf) {
	h := c.healing
	if h == nil || !h.full || h.cp == nil && !s.endHeal(c, h) || h.left > 0 || len(c.refused) > 0 {
		return
	}
	t := c.rep.Tail()
	core.Assert(t.First() <= h.cp.Index+1, "log tail was trimmed during replica repair")
	w := writeRef{c: c, checkpoint: h.cp, heals: true, write: core.Write{Stream: c.id, Road: c.road, Install: h.cp,
		Entries: t.Slice(h.cp.Index+1, t.Last(), 1<<62)}}
	if h.backfill {
		w.omitted = c.start
	}
	c.healing = nil // and c.making stands until it is on disk
	s.submit(w)
}

// endHeal writes what of the body stands in the tail, and fixes where it ends.
func (s *Shard) endHeal(c *copyOf, h *healing) bool {
	if !s.mayHeal(c) || c.done != c.rep.Status().Committed {
		return false
	}
	t := c.rep.Tail()
	if h.next < t.First() && c != s.agreed {
		if h.full = false; h.transfer == nil { // the tail was trimmed meanwhile
			c.healing = nil
			return false
		}
		s.fetchBelowTail(c)
		s.pollCatchUpSoon()
		return false
	}
	if h.backfill && !c.improvesLog(h.transfer) {
		s.dropHeal(c)
		return false
	}
	for from := max(h.next, t.First()); from <= c.done && c != s.agreed; {
		es := t.Slice(from, c.done, healWriteMax)
		s.writeFromTail(c, h, catchup.Write{Entries: es, First: h.transfer == nil && h.left == 0, Large: h.transfer != nil && h.transfer.Large()})
		from += core.Index(len(es))
	}
	if h.transfer != nil {
		c.start = max(c.start, min(h.transfer.Start, c.next))
	}
	h.cp, c.making, c.bytesSince = s.checkpointOf(c), true, 0
	if h.backfill {
		h.cp.Start = max(h.transfer.Start, c.mem.Manifest().Local)
	}
	return true
}

// dropHeal gives up a filling: what it was to end with stands no longer.
func (s *Shard) dropHeal(c *copyOf) {
	h := c.healing
	if h == nil {
		return
	}
	if h.cp != nil {
		c.making = false
	}
	if h.transfer != nil {
		s.stopTransfer(h.transfer)
	}
	if h.backfill && s.hosts(c) { // no other transfer may follow that would free the space
		s.submit(writeRef{c: c, write: core.Write{Stream: c.id, Road: c.road, Fill: true, Anew: true}})
	}
	c.healing = nil
}
