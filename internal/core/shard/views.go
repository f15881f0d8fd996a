package shard

import (
	"errors"
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/queue"
	"trine/internal/core/replica"
	"trine/internal/core/stream"
)

// openCatalog makes this disk's copy of the catalog's stream, with the machine over
// it as of the last checkpoint.
func (s *Shard) openCatalog() error {
	voters := s.cfg.Voters
	cluster := s.cfg.Cluster
	if s.cfg.Disk.Cluster != 0 {
		cluster = s.cfg.Disk.Cluster
	}
	s.machine = catalog.New(cluster, voters)
	s.machine.Knows(s.knows())
	rec := s.recovered[core.CatalogStream]
	if rec != nil && rec.Headless {
		if len(voters) < 2 && len(s.cfg.Peers) == 0 {
			return &core.Error{Op: "read cluster metadata", Kind: core.Unavailable, Detail: "the metadata is corrupt and " +
				"no other node has a replica; restore the data directory from a backup", Err: errors.New(rec.Damage)}
		}
		rec = s.anew(rec)
	}
	delete(s.recovered, core.CatalogStream)
	var t Turn // what a restored catalog shows is shown by the first Step
	s.out = &t
	c, err := s.openCopy(core.CatalogStream, nil, rec)
	s.out = nil
	if err != nil {
		return err
	}
	s.agreed = c
	s.listed(c, true)
	s.mark(c)
	s.restored = true
	return nil
}

// takeCatalog makes the machine what a checkpoint says.
func (s *Shard) takeCatalog(b []byte) error {
	seen, rest, ok := stream.DecodeResults(b)
	if !ok {
		return core.Fail("read metadata checkpoint", core.Invalid, "unrecognized format")
	}
	m, err := catalog.Decode(rest)
	if err != nil {
		return err
	}
	m.Replace(s.machine)
	s.machine, s.seen = m, seen
	s.restored = true
	return nil
}

func (s *Shard) encodeCatalog() []byte { return append(s.seen.Encode(), s.machine.Encode()...) }

// catalogChanged shows what the last command changed, and has the copies on this
// disk follow it.
func (s *Shard) catalogChanged() {
	ch := &s.changes
	s.machine.Changes(ch)
	s.showVersion()
	s.followTimeout()
	for _, st := range ch.Gone {
		s.gone(st)
	}
	for _, id := range ch.Streams {
		if id == core.CatalogStream {
			s.assignCatalog()
			continue
		}
		s.follow(s.machine.Stream(id))
	}
	s.out.View.Documents = append(s.out.View.Documents, ch.Documents...)
	for _, l := range ch.Losses {
		s.note(8, "new leader may be missing acknowledged messages", "stream", l.Stream, "why", l.Why)
	}
	if ch.Nodes {
		s.nodesChanged()
		s.assignCatalog()
	}
	if s.machine.Growing() && s.agreed.leads {
		s.grow()
	}
	s.resumeWithoutLink()
	s.report()
}

// report says where this disk's copies end, of the streams of which every copy that
// counts may lack something: once all have said so, the longest leads.
func (s *Shard) report() {
	if !s.member || s.reporting {
		return
	}
	var ends []catalog.LogEnd
	for _, id := range s.machine.Asked(s.cfg.Self.Disk) {
		e := catalog.LogEnd{Stream: id}
		if c := s.copies[id]; c != nil {
			e.Index = c.rep.Status().Last
			e.Epoch, _ = c.rep.Tail().EpochAt(e.Index)
		}
		ends = append(ends, e)
	}
	if len(ends) == 0 {
		return
	}
	s.reporting = true
	s.propose(catalog.Report(s.cfg.Self, ends), func(core.Index, []byte, error) {
		s.reporting = false
		s.timers.Add(s.now.Mono+core.Second, s.report) // what is still asked is said again
	})
}

// grow has streams given the copies they asked for, a bounded number an entry.
func (s *Shard) grow() {
	if s.growing {
		return
	}
	s.growing = true
	s.propose(catalog.Grow(), func(core.Index, []byte, error) {
		s.growing = false
		if s.machine.Growing() && s.agreed.leads {
			s.grow()
		}
	})
}

func (s *Shard) assignCatalog() {
	a := s.agreed
	if a == nil {
		return
	}
	st := s.machine.Stream(core.CatalogStream)
	next := s.assignment(st)
	for _, n := range s.machine.Nodes() {
		votes := slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.Disk == n.Disk })
		if n.Disk != 0 && !votes && !n.Removed {
			next.Learners = append(next.Learners, n.Disk) // every node knows what is agreed
		}
	}
	a.rep.Assign(s.now.Mono, next)
	s.mark(a)
}

// nodesChanged takes that nodes came, went or were fenced.
func (s *Shard) nodesChanged() {
	s.arranging.nodes = s.now.Mono
	for _, n := range s.machine.Nodes() {
		if n.Node == s.cfg.Self.Node {
			if slices.Contains(n.Former, s.cfg.Self.Disk) {
				s.out.Stop = core.Fail("serve", core.Denied, "%s", core.RemovedDisk(n.Node))
			}
			s.forgot(&n)
			continue
		}
		p := s.peers[n.Node]
		if p == nil && !n.Removed {
			p = s.peer(n.Node)
			s.out.Dials = append(s.out.Dials, n.Node)
		}
		if !n.Alive && n.Incarnation != 0 {
			if s.detachNode(n.Incarnation, (*queue.Queue).Over); !n.Suspended {
				s.detachNode(n.Incarnation, (*queue.Queue).ProcessEnded)
			}
		}
		if p == nil {
			continue
		}
		if n.Alive && p.up && p.id == n.Peer && p.stood != n.Revision {
			s.wishAgain(n.Disk) // what was wished of its copies before was refused
			s.heirBack(p)
			s.announceTo(p) // it may not have seen groups being made that are led by rule
		}
		if p.stood = 0; n.Alive {
			p.stood = n.Revision
		}
	}
	s.showNodes()
	if s.aliveInCatalog(s.cfg.Self) {
		s.memberNow()
	} else if s.member && s.out.Stop == nil {
		s.member = false // this run was fenced while it was away
		s.note(4, "this node was declared failed; rejoining")
		s.register()
	}
}

// showNodes gives the nodes to the view, with who leads the catalog.
func (s *Shard) showNodes() {
	nodes := append([]core.NodeInfo(nil), s.machine.Nodes()...)
	var leader core.DiskID
	if s.agreed != nil {
		leader = s.leaderSeen
	}
	for i := range nodes {
		n := &nodes[i]
		n.Self = n.Node == s.cfg.Self.Node
		n.Leads = leader != 0 && n.Disk == leader
		if p := s.peers[n.Node]; n.Self {
			n.Doubted, n.Cramped = s.doubtsSelf, s.cramped
		} else if p != nil {
			n.Doubted, n.Cramped = n.Alive && p.doubted, n.Alive && p.cramped
		}
		n.Health = *s.detector.Of(n.Node)
		s.sighted(n)
	}
	s.condition.shownAt = s.now.Mono
	s.out.View.Nodes = nodes
}

// memberNow is reached when the catalog, as applied here, shows this run alive.
func (s *Shard) memberNow() {
	if s.member || !s.aliveInCatalog(s.cfg.Self) {
		return
	}
	s.member, s.beatAt = true, s.now.Mono // at once: the beat's answers are this node's lease
	s.votes, s.metadata.joined = nil, true
	s.note(0, "joined the cluster", "node", s.cfg.Self.Node)
	for _, c := range slices.Clone(s.list) {
		if st := s.machine.Stream(c.id); c.def != nil && !s.mine(st) && !s.stays(c, st) {
			s.dropCopy(c)
		} else if c.def != nil && !c.raft {
			s.assign(c)
		}
		if c.rulesPending && s.hosts(c) {
			s.writeRules(c, 0)
		}
	}
	s.resumeWithoutLink()
	s.report()
	for _, t := range s.sortedTargets() { // others have dropped what was attached
		for _, hd := range t.holdings {
			hd.asked = 0
		}
		s.of(t.id).again(t)
	}
	s.askSync()
}

// follow takes a stream that is new or changed.
func (s *Shard) follow(st *core.Stream) {
	c, mine := s.copies[st.ID], s.mine(st)
	if mine && c == nil {
		c = s.newCopy(st)
	}
	if c != nil && !mine && !s.stays(c, st) {
		// What was agreed before this run is heard again: the copy may have come back since.
		if s.member || c.rep.Tail().Last() == 0 {
			s.dropCopy(c)
		}
		c = nil
	}
	if c = s.witnessAnew(c, st); c != nil {
		s.regenerate(c, st)
		ruled := *c.rulesOf(c.def) != *c.rulesOf(st)
		moved := c.def != nil && len(st.At) > 0 && (len(c.def.At) == 0 || c.def.At[0] != st.At[0])
		if c.def, c.consumerState = st, s.isConsumerState(st); ruled && !c.unwritten {
			s.writeRules(c, 0)
		}
		s.assign(c)
		if moved && c.raft {
			s.yieldTo(c, yieldTries)
		} else {
			s.lookHeir(c, false)
		}
	}
	if first := s.machine.FirstLeader(st).Node; s.hints[st.ID].Epoch == 0 && first != 0 && s.seesMade(st) {
		s.hints[st.ID] = core.Lead{Stream: st.ID, Gen: 1, Epoch: 1, Leader: first}
	}
	s.show(st)
}

// mine says whether a copy of a stream is to be on this disk.
func (s *Shard) mine(st *core.Stream) bool {
	return s.attests(st) ||
		st != nil && slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.Disk == s.cfg.Self.Disk })
}

// How often, and how long apart, a leader tries to hand over to who is preferred
// from now on: that copy may still have to be filled.
const (
	yieldTries = 20
	yieldAgain = core.Second / 2
)

// yieldTo hands a group over to its preferred leader, if this copy leads it.
func (s *Shard) yieldTo(c *copyOf, tries int) {
	if tries == 0 || !c.leads || !s.hosts(c) || len(c.def.At) == 0 {
		return
	}
	to := s.diskOf(c.def.At[0])
	if to == 0 || to == s.cfg.Self.Disk {
		return
	}
	if s.welcomes(to, false) && !c.def.IsPartial(to) {
		c.rep.Yield(s.now.Mono, to)
		s.mark(c)
	}
	s.timers.Add(s.now.Mono+yieldAgain, func() { s.yieldTo(c, tries-1) })
}

func (s *Shard) newCopy(st *core.Stream) *copyOf {
	rec := s.recovered[st.ID]
	cut := core.Index(0)
	if rec != nil {
		if replica.GenerationOf(rec) > st.Gen {
			return nil // what the catalog says of it is older than what the disk has: more is coming
		}
		cut = s.cutOldKind(st, rec)
	}
	delete(s.recovered, st.ID)
	if rec != nil && rec.Headless {
		rec = s.reheaded(st, rec)
	}
	if rec != nil && s.votes != nil {
		s.votes[st.ID] = rec.State
	}
	c, err := s.openCopy(st.ID, st, rec)
	if err != nil {
		s.note(8, "failed to open replica", "stream", st.Name, "err", err)
		return nil
	}
	s.copies[st.ID] = c
	s.listed(c, true)
	if c.unwritten = rec == nil; !c.unwritten {
		s.writeRules(c, cut)
		s.reclaimAfterRestart(c, rec.Bytes)
	}
	if led := c.rep.Status().Leader; c.raft && (led == 0 || !s.living(s.nodeOf(led))) {
		c.rep.Forget(s.now.Mono, led)
		s.seekAfterOpening(c)
	}
	return c
}

// seesMade says whether this run was there when a stream was made, and hears of it only now.
func (s *Shard) seesMade(st *core.Stream) bool {
	return s.views[st.ID] == nil && s.machine.Saw(s.cfg.Self, st)
}

// dropCopy ends a copy whose stream is gone, or lives elsewhere now.
func (s *Shard) dropCopy(c *copyOf) {
	delete(s.copies, c.id)
	c.dropped = true
	s.abandonCatchUp(c)
	s.dropHeal(c)
	s.listed(c, false)
	s.of(c.id).tails.Weigh(&c.tailBytes, 0)
	if c.leads {
		s.unlead(c)
	}
	for _, r := range c.waiters {
		if !r.over && r.loads == 0 {
			s.of(c.id).tryRead(r)
		}
	}
	if !c.unwritten {
		s.removeData(c)
	}
}

// gone takes that a stream was removed.
func (s *Shard) gone(st *core.Stream) {
	if c := s.copies[st.ID]; c != nil {
		s.dropCopy(c)
	}
	v := s.views[st.ID]
	if v == nil {
		v = st
	}
	delete(s.views, st.ID)
	delete(s.hints, st.ID)
	s.progress.forget(st.ID)
	s.out.View.Gone = append(s.out.View.Gone, v)
	s.of(st.ID).dropTarget(st)
}

// show makes what this node answers about a stream: the catalog's word, and under
// Raft the leader that was announced.
func (s *Shard) show(st *core.Stream) {
	v := st
	if st.Policy.Raft() {
		h, ok := s.hints[st.ID]
		if !ok || h.Gen != st.Gen {
			h = core.Lead{}
		}
		x := *st
		x.Leader, x.Epoch = h.Leader, h.Epoch
		v = &x
	}
	old := s.views[st.ID]
	if old != nil && old.Name != v.Name { // to those who knew it by that, it is gone
		s.out.View.Streams = slices.DeleteFunc(s.out.View.Streams, func(x *core.Stream) bool { return x.ID == st.ID })
		s.out.View.Gone = append(s.out.View.Gone, old)
	}
	s.views[st.ID] = v
	s.out.View.Streams = append(s.out.View.Streams, v)
	owner := s.of(st.ID)
	if t := owner.targets[st.ID]; t != nil && (old == nil || old.Leader != v.Leader || old.Epoch != v.Epoch) {
		owner.relead(t, v)
	}
}

// showWhatIsLeft takes out of a turn's view the streams that were removed later in the same turn,
// as when the log of the catalog is replayed: who carries it out would bring them back.
func (s *Shard) showWhatIsLeft() {
	if v := &s.out.View; len(v.Gone) > 0 {
		v.Streams = slices.DeleteFunc(v.Streams, func(st *core.Stream) bool { return s.views[st.ID] == nil })
	}
}

// relead points what this node has under way at another leader.
func (s *Shard) relead(t *target, v *core.Stream) {
	switch {
	case v.Epoch < t.epoch: // a leadership that this node was told of is newer
	case v.Leader == 0 || v.Leader != s.cfg.Self.Node && !s.living(v.Leader):
		s.stray(t)
	default:
		s.aimAt(t, v.Leader, v.Epoch)
	}
}

// announced says to all that this node leads what Raft elected it for, or no longer.
func (s *Shard) announced(l core.Lead) {
	if s.hints[l.Stream] == l {
		return // every node knows it by rule, or was told
	}
	s.announce = append(s.announce, l)
	s.hint(l)
}

func (s *Shard) sendAnnouncements() {
	if len(s.announce) == 0 {
		return
	}
	m := &core.Leading{Leads: s.announce}
	s.announce = nil
	for _, p := range s.order {
		s.send(p.node, m)
	}
}

func (s *Shard) leading(m *core.Leading) {
	for _, l := range m.Leads {
		s.hint(l)
	}
}

// hint takes an announcement, unless a newer one is known.
func (s *Shard) hint(l core.Lead) {
	h := s.hints[l.Stream]
	if l.Gen < h.Gen || l.Gen == h.Gen && (l.Epoch < h.Epoch || l.Epoch == h.Epoch && h.Leader == 0 && h.Epoch != 0) {
		return
	}
	s.hints[l.Stream] = l
	if st := s.machine.Stream(l.Stream); st != nil && st.ID != core.CatalogStream {
		s.show(st)
	}
}

// announceTo tells one node, newly linked, what this one leads.
func (s *Shard) announceTo(p *peer) {
	var ls []core.Lead
	for _, c := range s.list {
		if st := c.rep.Status(); c.raft && st.Leads && c != s.agreed {
			ls = append(ls, core.Lead{Stream: c.id, Gen: c.gen, Epoch: st.Epoch, Leader: s.cfg.Self.Node})
		}
	}
	if len(ls) > 0 {
		s.send(p.node, &core.Leading{Leads: ls})
	}
}
