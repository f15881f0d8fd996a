package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// A group under Raft that has lost its majority for good elects nobody any more. An operator may have one
// copy go on alone, by the commands that change a stream's kind:
//
//	catalog: changing to a single copy ─▶ the copy hears its group no more, and says where its log ends
//	─▶ catalog: generation + 1, the copy leads alone ─▶ changing back ─▶ generation + 2, a group of one,
//	which is given further copies
//
// Copies of the old generation are dropped by nodes that come back with them. If its majority comes back
// meanwhile, that ends the change as any other, and nothing is lost.

// aloneEpochs is by how much the epoch rises: clients may know some that this copy has not seen.
const aloneEpochs = 1 << 10

// underRaft says whether a stream's copies elect their leader.
func (s *Shard) underRaft(name string) bool {
	st := s.machine.ByName(name)
	return st != nil && st.Policy.Raft()
}

// remains says what this node's copy has of a stream under Raft, and who else would vote.
func (s *Shard) remains(name string) (r core.Remains, err error) {
	const op = "elect"
	st := s.machine.ByName(name)
	if st == nil {
		return r, &core.Error{Op: op, Name: name, Kind: core.NotExist}
	}
	c := s.copies[st.ID]
	switch {
	case !st.Policy.Raft():
		return r, &core.Error{Op: op, Name: name, Kind: core.Invalid, Detail: "cannot start an election because the replication mode does not use Raft"}
	case c == nil || s.bare(c):
		return r, &core.Error{Op: op, Name: name, Kind: core.NotExist, Detail: "no replica on this node"}
	}
	rep := c.rep.Status()
	r = core.Remains{Index: rep.Last, Held: c.readable(), End: rep.LogEnd, Partly: c.filling != nil || c.paused != nil}
	r.Epoch, _ = c.rep.Tail().EpochAt(rep.Last)
	for _, d := range c.rep.Voters() {
		r.Votes++
		i := slices.IndexFunc(s.machine.Nodes(), func(n core.NodeInfo) bool { return n.Disk == d && !n.Removed })
		if i < 0 || d == s.cfg.Self.Disk {
			continue
		}
		if n := s.machine.Nodes()[i]; n.Alive {
			r.Living = append(r.Living, n.Node)
		} else {
			r.Away = append(r.Away, n.Node)
		}
	}
	if n := s.nodeOf(rep.Leader); rep.Leader != 0 && s.living(n) && r.Elects(1+len(r.Living)) {
		r.Leader = n // one that rests does not notice that its majority is gone
	}
	slices.Sort(r.Living)
	slices.Sort(r.Away)
	return r, nil
}

// goOnAlone has this node's copy of a stream go on without its group.
func (s *Shard) goOnAlone(e *core.Elect, done func(error)) {
	s.sync(func(err error) {
		var r core.Remains
		if err == nil && e.Node != s.cfg.Self.Node {
			err = core.Fail("elect", core.Invalid, "send this request directly to node %d", e.Node)
		}
		if err == nil {
			r, err = s.remains(e.Stream)
		}
		if why := r.Refuses(e.Force); err == nil && why != "" {
			err = &core.Error{Op: "elect", Name: e.Stream, Kind: core.Conflict, Detail: why}
		}
		if err != nil {
			done(err)
			return
		}
		st := s.machine.ByName(e.Stream)
		s.note(4, "forcing this replica to become leader without the rest of its Raft group", "stream", st.Name, "complete_to", r.Held,
			"end", r.End)
		s.changeAlone(catalog.GoesAlone(st, s.cfg.Self.Disk), done)
	})
}

// changeAlone changes the catalog as an operator wants it, whoever has copies.
func (s *Shard) changeAlone(cs []core.Change, done func(error)) {
	for i := range cs {
		cs[i].Copied = s.version >= core.LinksVersion // elections are also held while the catalog is read-only
	}
	s.propose(catalog.Put(s.cfg.Self, cs), func(_ core.Index, b []byte, err error) {
		if err == nil {
			err = catalog.Outcome("elect", b)
		}
		done(err)
	})
}

// tendAlone takes what operators decided a step on.
func (s *Shard) tendAlone() {
	if !s.member || s.aloneAsked {
		return
	}
	again := func(error) { s.aloneAsked = false }
	for _, a := range s.machine.Alones() {
		st, c := s.machine.Stream(a.Stream), s.copies[a.Stream]
		switch {
		case st == nil || st.Policy.Raft() && !st.Changing:
			if s.aloneAsked = s.agreed.leads; s.aloneAsked {
				s.changeAlone(a.Ended(nil), again)
			}
		case st.Changing && st.Gen == a.Gen && a.Disk == s.cfg.Self.Disk && c != nil:
			s.endGroup(c, again)
		case !st.Changing && c != nil && c.leads:
			s.aloneAsked = true
			s.changeAlone(a.Ended(st), again)
		}
		if s.aloneAsked {
			return
		}
	}
}

// endGroup ends the generation of a copy's group where its log ends, once all of that is on disk.
func (s *Shard) endGroup(c *copyOf, done func(error)) {
	if r, err := s.remains(s.nameOf(c)); err != nil || r.Leader != 0 {
		c.alone = false // its majority is back, and ends the change
		return
	}
	st := c.rep.Status()
	if c.alone = true; st.Persisted < st.Last || len(c.refused) > 0 {
		return
	}
	s.aloneAsked = true
	self := core.Member{Node: s.cfg.Self.Node, Disk: s.cfg.Self.Disk, InSync: true}
	k := catalog.KindChange{Stream: c.id, Gen: c.gen, Seal: st.Last, Floor: max(st.Epoch, c.def.Epoch) + aloneEpochs,
		Members: []core.Member{self}}
	s.propose(catalog.Changed(k), func(_ core.Index, b []byte, err error) {
		if err == nil {
			err = catalog.Outcome("elect", b)
		}
		if err != nil {
			s.note(4, "forced election failed; retrying", "stream", s.nameOf(c), "err", err)
		}
		done(err)
	})
}
