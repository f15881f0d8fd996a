package shard

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/queue"
	"trine/internal/core/replica"
)

// wish gathers a leader's wish for the catalog. A turn's wishes go in one entry.
func (s *Shard) wish(c *copyOf, w replica.InSyncChange) {
	change := catalog.InSyncChange{Stream: c.id, Gen: c.gen, Epoch: w.Epoch, Disk: w.Disk, Add: w.Add}
	s.exclusively(func() { s.wishes = append(s.wishes, change) })
}

// voteAgain is between two wishes for the same copy.
const voteAgain = core.Second

// wishVoters tells the catalog which members of a group vote by now: raft promotes a
// copy once it has caught up, and only the group's own log says so.
func (s *Shard) wishVoters(c *copyOf) {
	if s.now.Mono < c.voteAt {
		return
	}
	members := s.votersOf(c)
	c.voteAt = s.now.Mono + voteAgain
	for _, p := range c.rep.Progress(s.now.Mono) {
		for _, m := range members {
			if m.Disk == p.Disk && p.InSync && !m.InSync {
				s.wish(c, replica.InSyncChange{Epoch: c.epoch, Disk: m.Disk, Add: true})
			}
		}
	}
}

func (s *Shard) sendWishes() {
	if len(s.wishes) == 0 {
		return
	}
	var ws, vain []catalog.InSyncChange
	for _, w := range s.wishes {
		if !s.member || w.Add && !s.stands(w.Disk) { // the catalog would refuse it
			vain = append(vain, w)
		} else {
			ws = append(ws, w)
		}
	}
	s.wishes = s.wishes[:0]
	s.wished(vain, func(core.StreamID) bool { return false })
	if len(ws) == 0 {
		return
	}
	s.propose(catalog.InSync(ws), func(_ core.Index, b []byte, err error) {
		r, bad := catalog.DecodeResult(b)
		if err != nil || bad != nil {
			return
		}
		refused := map[core.StreamID]bool{}
		for _, id := range r.IDs {
			refused[id] = true
		}
		s.wished(ws, func(id core.StreamID) bool { return !refused[id] })
	})
}

// wishAgain has the leaders of this node look anew at their copies on a disk that may
// be in sync from now on.
func (s *Shard) wishAgain(d core.DiskID) {
	for _, c := range s.list {
		if c.raft || !c.leads || c.def == nil {
			continue
		}
		for _, m := range c.def.Members {
			if m.Disk == d && !m.InSync {
				c.rep.Reconnected(s.now.Mono, d)
				s.mark(c)
			}
		}
	}
}

// stands says whether a disk is the present one of a node that is alive.
func (s *Shard) stands(d core.DiskID) bool {
	for _, n := range s.machine.Nodes() {
		if n.Disk == d {
			return n.Alive
		}
	}
	return false
}

// wished tells the copies what became of their wishes.
func (s *Shard) wished(ws []catalog.InSyncChange, taken func(core.StreamID) bool) {
	for _, w := range ws {
		c := s.copies[w.Stream]
		if w.Stream == core.CatalogStream {
			c = s.agreed
		}
		if c != nil {
			c.rep.Wished(replica.InSyncChange{Epoch: w.Epoch, Disk: w.Disk, Add: w.Add}, taken(w.Stream))
			s.mark(c)
		}
	}
}

// catalogLed takes that the catalog has another leader, or none.
func (s *Shard) catalogLed() {
	if !s.agreed.leads {
		s.resendProposals(true)
		s.askSync()
		s.register()
	}
}

// reconnect takes up again what the end of a link interrupted.
func (s *Shard) reconnect(p *peer, before core.Peer) {
	for _, c := range s.list {
		c.rep.Reconnected(s.now.Mono, p.id.Disk)
		s.mark(c)
		if c.raft && !c.dormant && c.rep.Status().Leader == 0 {
			s.seek(c, openWait)
		}
	}
	if before.Incarnation != 0 && before.Incarnation != p.id.Incarnation {
		s.detachNode(before.Incarnation, (*queue.Queue).ProcessEnded)
	}
	s.reattachTo(p)
	s.resendProposals(false)
	s.askSync()
}

// reattachTo attaches this node's consumers again to the queues that a peer leads, and resends what is
// in flight to them. The peer may have dropped the consumers while there was no contact.
func (s *Shard) reattachTo(p *peer) {
	for _, t := range s.sortedTargets() {
		if t.leader == p.node {
			for _, hd := range t.holdings {
				hd.asked = 0
			}
			s.of(t.id).again(t)
		}
	}
}

func (s *Shard) sortedTargets() []*target {
	var all []*target
	for _, d := range s.shards {
		all = slices.AppendSeq(all, maps.Values(d.targets))
	}
	slices.SortFunc(all, func(a, b *target) int { return cmp.Compare(a.id, b.id) })
	return all
}

// leaving is a node that hands over what it leads before it ends.
type leaving struct {
	done   func(error)
	until  core.Time
	drain  core.Time // until then it waits for others to have everything
	asked  bool
	handed bool
}

// leaveWait is how long handing over may take.
const leaveWait = 3 * core.Second

// leave hands over all that this node leads, then says done. What only this node has
// a copy of ends with it.
func (s *Shard) leave(done func(error)) {
	if s.leaving != nil {
		s.answer(func() { done(core.Fail("stop", core.Shut, "shutdown is already in progress")) })
		return
	}
	s.leaving = &leaving{done: done, until: s.now.Mono + leaveWait}
	s.note(0, "transferring leadership before shutdown")
	if s.alone() {
		s.leaving.asked, s.leaving.handed = true, true
		return
	}
	for _, c := range s.list {
		if c.leads && !c.raft && c.def.Policy.Election != core.ElectNone {
			c.rep.Yield(s.now.Mono, 0)
			s.mark(c)
		}
	}
	s.leaving.drain = s.now.Mono + drainWait
	s.timers.Add(s.leaving.drain, func() {})
	s.timers.Add(s.leaving.until, func() {})
}

// drainWait is how long the copies in sync may take to have all of what a node leads
// before it hands over: what its leader acknowledged alone would be lost with it. Where
// copies do not lag this is a moment; where they do, clients wait for them.
const drainWait = core.Second

// allHave says whether all that was appended here is on every living copy in sync.
func (s *Shard) allHave() bool {
	for _, c := range s.list {
		if c.leads && !c.raft && c.def.Policy.Election != core.ElectNone && !s.everywhere(c) {
			return false
		}
	}
	return true
}

// everywhere says whether the living copies in sync have all that this leader has.
func (s *Shard) everywhere(c *copyOf) bool {
	last := c.rep.Status().Last
	for _, p := range c.rep.Progress(s.now.Mono) {
		if p.InSync && p.Match < last && s.living(s.nodeOf(p.Disk)) {
			return false
		}
	}
	return true
}

// handOver has the catalog give what this node leads to others.
func (s *Shard) handOver() {
	s.leaving.asked = true
	s.propose(catalog.HandOver(s.cfg.Self), func(core.Index, []byte, error) {
		s.leaving.handed = true
		for _, c := range s.list {
			if c.raft && c.leads {
				c.rep.Yield(s.now.Mono, 0)
				s.mark(c)
			}
		}
		s.timers.Add(s.now.Mono+s.opt.Beat, s.retryTransfers)
	})
}

// retryTransfers transfers the groups that a stopping node still leads. A quiesced group first elects its leader again
// when it wakes up, and ignores the request that woke it.
func (s *Shard) retryTransfers() {
	if s.leaving.done == nil {
		return
	}
	for _, c := range s.groupsToTransfer() {
		if !c.rep.Yields() {
			c.rep.Yield(s.now.Mono, 0)
			s.mark(c)
		}
	}
	s.timers.Add(s.now.Mono+s.opt.Beat, s.retryTransfers)
}

// alone says whether there is nobody to hand over to.
func (s *Shard) alone() bool {
	for _, p := range s.order {
		if s.living(p.node) {
			return false
		}
	}
	return true
}

func (s *Shard) checkLeaving() {
	l := s.leaving
	if l == nil || l.done == nil {
		return
	}
	if !l.asked && (s.now.Mono >= l.drain || s.allHave()) {
		s.handOver()
	}
	remaining := s.groupsToTransfer()
	if s.now.Mono < l.until && (!l.handed || len(remaining) > 0) {
		return
	}
	if !l.handed {
		s.note(4, "timed out transferring leadership; the cluster metadata could not be updated")
	} else if len(remaining) > 0 {
		s.note(4, "timed out transferring leadership", "streams", len(remaining), "first", s.nameOf(remaining[0]))
	}
	done := l.done
	l.done = nil
	s.keepCommitted()
	s.answer(func() { done(nil) })
}

// groupsToTransfer returns the Raft groups that this node leads and that another node could lead.
func (s *Shard) groupsToTransfer() (groups []*copyOf) {
	if s.alone() {
		return nil
	}
	for _, c := range s.list {
		if c.raft && c.leads && len(s.membersOf(c)) > 1 {
			groups = append(groups, c)
		}
	}
	return groups
}

// full takes that a write found no room. Nothing of it was written, nor of what came
// behind it: all of it is written again, in order, until there is room. Until then the
// copy takes nothing new, and a group that it leads finds another leader.
func (s *Shard) full(w writeRef, err error) {
	c := w.c
	if w.write.Remove {
		s.exclusively(func() { s.retryRemoval(c) })
	}
	if c == nil || !s.hosts(c) {
		return
	}
	if len(c.refused) == 0 {
		s.logFull(c, err)
		s.timers.Add(s.now.Mono+fullAgain, func() { s.writeAgain(c) })
		if st := c.rep.Status(); !c.raft && !c.leads && c.def.Policy.Commit == core.CommitInSync && c.def.InSyncCount() > c.def.CommitQuorum() {
			s.wish(c, replica.InSyncChange{Epoch: st.Epoch, Disk: s.cfg.Self.Disk}) // nobody waits for it
		}
	}
	// What was written while others were under way may stand here already: the disk is
	// asked again in the order in which it was asked first.
	i := sort.Search(len(c.refused), func(i int) bool { return c.refused[i].write.ID > w.write.ID })
	c.refused = slices.Insert(c.refused, i, w)
	if c.yielding == nil {
		s.lookHeir(c, true)
	}
}

// fullAgain is between two tries to write what found no room.
const fullAgain = 500 * core.Millisecond

func (s *Shard) writeAgain(c *copyOf) {
	if c.writing > 0 { // those may be refused too, and come before the writes that wait
		s.timers.Add(s.now.Mono+s.opt.Beat, func() { s.writeAgain(c) })
		return
	}
	ws := c.refused
	c.refused, c.attempt = nil, 0
	if !s.hosts(c) {
		return
	}
	s.releaseForSpace(c, c.mem)
	if c.filling == nil && c.paused == nil && c.healing == nil && !slices.ContainsFunc(ws, writeRef.installs) {
		// The entries of an abandoned transfer must not block the write that frees its space.
		ws = slices.DeleteFunc(ws, func(w writeRef) bool { return w.write.Fill && len(w.write.Entries) > 0 })
	}
	released := releasedThrough(c, ws)
	for _, w := range ws {
		out := w.write
		out.ID, out.Reserve = s.id(), s.reserveFor(c, &out)
		if len(out.Entries) > 0 && !out.Fill && out.Entries[0].Index <= released {
			out.Reserve = core.ReserveThreeQuarters
		}
		s.startWrite(w, out)
	}
}

// startWrite passes out to the disk as a part of its replica's current attempt. w receives the result.
func (s *Shard) startWrite(w writeRef, out core.Write) {
	w.c.attempt = cmp.Or(w.c.attempt, out.ID)
	w.c.writing++
	w.write.Attempt, out.Attempt = w.c.attempt, w.c.attempt
	s.writes[out.ID] = w
	s.out.Writes = append(s.out.Writes, out)
}

// endWrite forgets a write that has succeeded or failed.
func (s *Shard) endWrite(id uint64, w *writeRef) {
	if delete(s.writes, id); w.write.Attempt != 0 {
		w.c.writing--
	}
}
