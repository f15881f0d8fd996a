package shard

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// A leader of a leader-follower stream hands over without losing what it acknowledged
// alone: it takes nothing more, waits until the heir has all that it has, and has the
// catalog make that one the leader.
//
//	heir known ─▶ takes nothing ─▶ heir has everything ─▶ Yield asked ─▶ another epoch
//	                    │ yieldWait                          │ refused
//	                    └──────────▶ takes appends again ◀───┘
//
// Under Raft the group does all that itself.

// yielding is the leader's part in handing over.
type yielding struct {
	to    core.DiskID
	until core.Time // given up then, unless asked
	asked bool      // and the outcome is not known: until it is, nothing is taken

	through core.Index // the successor had the log up to here when it was asked
}

const (
	yieldWait   = 500 * core.Millisecond // for the heir to have everything
	yieldRetry  = 2 * core.Second        // after it was given up
	preferAfter = 10 * core.Second       // a preferred copy has been in sync for so long
	preferMost  = 64                     // looked at in one beat
	wakeMost    = 128                    // quiesced groups that an unfit node transfers in one beat; busy ones come first
)

// lookHeir has a leader noted that somebody else shall lead. Every change of what the
// catalog says of its stream, or that it leads, comes here. soon: it was asked for.
func (s *Shard) lookHeir(c *copyOf, soon bool) {
	if !c.leads || c.def == nil {
		return
	}
	heir, now := s.heir(c)
	if heir == 0 {
		c.yieldAt = 0
		return
	}
	at := s.now.Mono
	if !now && !soon {
		after := core.Time(0)
		if s.opt.Return != nil {
			after = s.opt.Return(c.def.Name)
		}
		if after < 0 && !c.raft {
			return
		}
		at += cmp.Or(max(after, 0), preferAfter)
	}
	if c.yieldAt == 0 || at < c.yieldAt {
		c.yieldAt = at
	}
	if !c.listedHeir {
		c.listedHeir = true
		s.heirs = append(s.heirs, c)
	}
	s.tendYield(c)
}

// heirBack has groups that this node leads look for their preferred leader: it is on a node that
// was away, and no entry of the catalog need tell of them. A group at rest gets it back before
// anybody uses it, so that it does not change its leader under who does.
func (s *Shard) heirBack(p *peer) {
	if !s.living(p.node) || !s.stands(p.id.Disk) {
		return
	}
	for _, c := range s.list {
		if c.raft && c.leads && c.def != nil && len(c.def.Members) > 0 && c.def.Members[0].Disk == p.id.Disk {
			c.yieldAt = 0 // the time before its absence does not count
			s.lookHeir(c, false)
		}
	}
}

// heir gives the copy that shall lead instead of this one; now: at once.
func (s *Shard) heir(c *copyOf) (core.DiskID, bool) {
	if d := s.fitterReplica(c); d != 0 {
		return d, true
	}
	if d := s.cutOffSuccessor(c); d != 0 {
		return d, true
	}
	d, now := s.plannedHeir(c)
	if d == 0 || !s.welcomes(d, now) {
		return 0, false
	}
	return d, now
}

// plannedHeir is heir without regard to the health of the nodes.
func (s *Shard) plannedHeir(c *copyOf) (core.DiskID, bool) {
	if (len(c.refused) > 0 || c.hurt) && !c.raft && c.def.Policy.Election != core.ElectNone {
		if d := s.writer(c); d != 0 {
			return d, true
		}
	}
	if c.hurt && c.raft && !c.def.Changing {
		for _, m := range c.def.Members {
			if m.Disk != s.cfg.Self.Disk && m.InSync && s.living(m.Node) && s.stands(m.Disk) && s.welcomes(m.Disk, false) {
				return m.Disk, true
			}
		}
	}
	if d := s.completeSuccessor(c); d != 0 {
		return d, true
	}
	if !c.raft {
		return s.machine.Heir(c.id)
	}
	if len(c.def.Members) == 0 || c.def.Changing {
		return 0, false
	}
	if s.isDraining(s.cfg.Self.Node) {
		return s.heirOfDrained(c), true
	}
	m := c.def.Members[0]
	if m.Disk == s.cfg.Self.Disk || !m.InSync || !s.living(m.Node) || !s.stands(m.Disk) || s.isDraining(m.Node) ||
		c.def.IsPartial(m.Disk) {
		return 0, false
	}
	return m.Disk, false
}

// writer gives the living copy in sync that has most, for a leader that cannot write.
func (s *Shard) writer(c *copyOf) (best core.DiskID) {
	most := core.Index(-1)
	for _, p := range c.rep.Progress(s.now.Mono) {
		n := s.nodeOf(p.Disk)
		if n != s.cfg.Self.Node && p.InSync && p.Match > most && s.canFlush(n) && (c.hurt || s.hasSpace(n)) {
			best, most = p.Disk, p.Match
		}
	}
	return best
}

// tendHeirs goes on with all that is to be handed over: once a beat.
func (s *Shard) tendHeirs() {
	all := s.heirs
	s.heirs, s.condition.woken = all[:0], 0
	looked := 0
	for i, c := range all {
		if looked > preferMost && s.condition.own.penalty == 0 { // The others get no turn in this heartbeat.
			s.heirs = append(s.heirs, all[i:]...)
			break
		}
		c.listedHeir = s.hosts(c) && c.leads && c.def != nil
		due := c.yielding != nil || c.yieldAt <= s.now.Mono
		if c.listedHeir && due && c.yielding == nil {
			heir, _ := s.heir(c)
			c.listedHeir = heir != 0
			looked++
		}
		if !c.listedHeir {
			c.yieldAt = 0
			continue
		}
		s.heirs = append(s.heirs, c)
		if due && (looked <= preferMost || s.condition.own.penalty > 0) {
			s.tendYield(c)
		}
	}
	clear(all[len(s.heirs):])
}

// tendYield takes a handing over a step on.
func (s *Shard) tendYield(c *copyOf) {
	if !c.listedHeir || !c.leads || c.sealing != nil || s.leaving != nil {
		return
	}
	y := c.yielding
	if y == nil {
		heir, now := s.heir(c)
		if heir == 0 || c.yieldAt == 0 || s.now.Mono < c.yieldAt {
			return
		}
		if c.raft && s.condition.own.penalty > 0 && c.rep.Status().Quiet {
			if s.condition.woken++; s.condition.woken > wakeMost {
				return
			}
		}
		c.yieldAt = s.now.Mono + yieldRetry
		if s.leased() && heir == s.cutOffSuccessor(c) {
			s.giveWay(c, heir)
			return
		}
		if !s.leased() || !s.fit(c, heir) {
			if now {
				c.yieldAt = s.now.Mono + transferRetry
			}
			return
		}
		if c.raft {
			c.rep.Yield(s.now.Mono, heir)
			s.mark(c)
			return
		}
		y = &yielding{to: heir, until: s.now.Mono + yieldWait}
		c.yielding = y
	}
	if y.asked {
		c.rep.Yield(s.now.Mono, y.to) // goes on taking nothing
		return
	}
	if s.now.Mono >= y.until || !s.living(s.nodeOf(y.to)) {
		s.endYield(c)
		return
	}
	c.rep.Yield(s.now.Mono, y.to)
	if y.through = s.matchOf(c, y.to); y.through >= s.mustHave(c) {
		s.askYield(c, y)
	}
}

// endYield takes appends again.
func (s *Shard) endYield(c *copyOf) {
	c.yielding, c.gaveWayIn = nil, 0
	c.yieldAt = s.now.Mono + yieldRetry
	c.rep.Yield(s.now.Mono, s.cfg.Self.Disk)
	s.mark(c)
}

// fit says whether a copy is as good as caught up: the gap is then a moment.
func (s *Shard) fit(c *copyOf, d core.DiskID) bool {
	if !s.living(s.nodeOf(d)) {
		return false
	}
	all := c.rep.Progress(s.now.Mono)
	for _, p := range all {
		if p.Disk == d {
			needs := s.mustHave(c) // a leader whose disk stalled before its epoch began can send nothing more
			if c.raft {
				needs = c.rep.Status().Committed
			}
			return p.InSync && (p.Lag < yieldWait && !p.CatchingUp || p.Match >= needs)
		}
	}
	return c.raft && all == nil // at rest, it knows of nobody until it is woken, and nobody waits
}

// mustHave returns how much of the log a successor needs: everything or, if this disk takes no more,
// all that may have been acknowledged.
func (s *Shard) mustHave(c *copyOf) core.Index {
	st := c.rep.Status()
	if len(c.refused) > 0 || s.ownHealth().Disk == core.DiskStalled {
		return max(st.Persisted, st.Committed)
	}
	return st.Last
}

// matchOf returns up to where a follower has the leader's log, or -1 if it is not a member.
func (s *Shard) matchOf(c *copyOf, d core.DiskID) core.Index {
	for _, p := range c.rep.Progress(s.now.Mono) {
		if p.Disk == d {
			return p.Match
		}
	}
	return -1
}

// transfer is a leadership transfer that is about to be proposed, or has been.
type transfer struct {
	c    *copyOf
	y    *yielding
	item catalog.Yielding
}

// askYield has the transfer proposed at the end of the turn, in one command with all others.
func (s *Shard) askYield(c *copyOf, y *yielding) {
	y.asked = true
	out := len(c.refused) > 0 || c.hurt || s.dispensable(c, s.cfg.Self.Node)
	s.transfers = append(s.transfers,
		transfer{c, y, catalog.Yielding{Stream: c.id, Gen: c.gen, Epoch: c.epoch, To: y.to, Out: out}})
}

// proposeTransfers proposes the leadership transfers of this turn.
func (s *Shard) proposeTransfers() {
	if len(s.transfers) == 0 {
		return
	}
	all := s.transfers
	s.transfers = nil
	items := make([]catalog.Yielding, len(all))
	for i := range all {
		items[i] = all[i].item
	}
	s.propose(catalog.Yield(items), func(_ core.Index, b []byte, err error) {
		r, bad := catalog.DecodeResult(b)
		slices.Sort(r.IDs)
		for _, t := range all {
			_, refused := slices.BinarySearch(r.IDs, t.c.id)
			switch {
			case t.c.yielding != t.y || t.c.epoch != t.item.Epoch:
			case err != nil || bad != nil:
				s.askYield(t.c, t.y) // it may be carried out yet
			case refused:
				s.endYield(t.c)
			}
		}
	})
}
