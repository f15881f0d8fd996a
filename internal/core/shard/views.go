package shard

import (
	"errors"
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/replica"
	"trine/internal/core/shard/local"
)

// openCatalog opens this disk's copy of the catalog's stream, with the machine over
// it as of the last checkpoint.
func (s *Shard) openCatalog() error {
	var t Turn // what a restored catalog shows is shown by the first Step
	s.loop.Begin(core.Now{}, &t)
	defer s.loop.End()
	rec := s.recovered[core.CatalogStream]
	if delete(s.recovered, core.CatalogStream); rec != nil && rec.Headless {
		if len(s.cfg.Voters) < 2 && len(s.cfg.Peers) == 0 {
			return &core.Error{Op: "read cluster metadata", Kind: core.Unavailable, Detail: "the metadata is corrupt and " +
				"no other node has a replica; restore the data directory from a backup", Err: errors.New(rec.Damage)}
		}
		rec = s.writer.Salvage(nil, rec)
	}
	err := s.openCopy(s.agreed, core.CatalogStream, nil, rec)
	s.anews = t.Writes
	s.agreed.Mark()
	return err
}

// openCopy opens a copy of a stream, from what the disk has of it, if anything.
func (s *Shard) openCopy(c *copyOf, id core.StreamID, def *core.Stream, rec *core.Recovered) error {
	if err := s.of(id).wireCopy(c, id, def, rec); err != nil {
		return err
	}
	cfg := s.configOf(c)
	if cfg.Witness, cfg.Doubtful, cfg.Dormant = s.cfg.Witness, c.Corrupt, s.elections.StartsDormant(&c.elections); def != nil {
		cfg.First, cfg.Born = s.meta.Catalog.FirstLeader(def).Disk, s.meta.JustCreated(def)
	}
	err := c.OpenLog(cfg, rec)
	if err == nil {
		s.list = slices.Insert(s.list, s.position(id), c)
	}
	return err
}

func (s *Shard) configOf(c *copyOf) replica.Config {
	cfg := s.of(c.ID).logConfig
	if cfg.Stream, cfg.Gen, cfg.Policy, cfg.Members = c.ID, c.Gen, core.Majority(3), s.cfg.Voters; c.Def != nil {
		cfg.Policy, cfg.Members, cfg.Floor = c.Def.Policy, s.meta.Catalog.First(c.ID), c.Def.Epoch
	}
	return cfg
}

// catalogChanged shows what the last command changed, and has the copies on this
// disk follow it.
func (s *Shard) catalogChanged() {
	ch, machine := &s.changes, s.meta.Catalog
	s.meta.PublishVersion(s.cfg.Knows)
	s.lease.FollowTimeout()
	if s.meta.Outdated() {
		s.followOutdated()
		return
	}
	machine.Changes(ch)
	if s.postponed {
		s.endPostponement(ch)
	}
	s.earliesDue = true
	var removed []*copyOf
	for _, st := range ch.Gone {
		if c := s.copies[st.ID]; c != nil {
			removed = append(removed, c)
		}
	}
	s.unlist(removed)
	for _, st := range ch.Gone {
		if c := s.copies[st.ID]; c != nil {
			s.closeCopy(c)
		}
		s.meta.Remove(st)
		s.progress.Forget(st.ID)
		s.of(st.ID).outbox.Remove(st)
	}
	for _, id := range ch.Streams {
		if id == core.CatalogStream {
			s.agreed.Assign(s.meta.Assignment(machine.Stream(id)))
		} else {
			s.follow(machine.Stream(id))
		}
	}
	s.loop.Out.View.Documents = append(s.loop.Out.View.Documents, ch.Documents...)
	if ch.Nodes {
		s.nodesChanged()
		s.agreed.Assign(s.meta.Assignment(machine.Stream(core.CatalogStream)))
	}
	s.losses.MetadataChanged(ch)
	if s.meta.Applying() {
		return
	}
	s.planner.Grow()
	s.resume(false)
	s.planner.ReportLogEnds()
}

// nodesChanged takes that nodes came, went or were fenced.
func (s *Shard) nodesChanged() {
	s.planner.NodesChanged()
	s.delivery.NodesChanged()
	for _, n := range s.meta.Catalog.Nodes() {
		if n.Node == s.cfg.Self.Node {
			s.membership.CheckDisk(&n)
			continue
		}
		if !n.Alive && n.Incarnation != 0 {
			if s.delivery.Release(n.Incarnation, (*queue.Queue).Over); !n.Suspended {
				s.delivery.Release(n.Incarnation, (*queue.Queue).ProcessEnded)
			}
		}
		if p := s.peers.Track(&n); p != nil {
			s.insync.Reconsider(n.Disk) // what was wished of its copies before was refused
			s.transfers.PeerReturned(p)
			s.announceTo(p) // it may not have seen groups being made that are led by rule
		}
	}
	if s.peers.Publish(); s.meta.Alive(s.cfg.Self) {
		s.memberNow()
	} else if s.meta.Member && s.loop.Out.Stop == nil {
		s.meta.SetMember(false) // this run was fenced while it was away
		s.loop.Warn("this node was declared failed; rejoining")
		s.register()
	}
}

func (s *Shard) register() { s.membership.Register(s.memberNow) }

// memberNow is reached when the catalog, as applied here, shows this run alive.
func (s *Shard) memberNow() {
	if s.meta.Member || !s.meta.Alive(s.cfg.Self) {
		return
	}
	s.meta.SetMember(true)
	s.lease.Joined()
	s.votes, s.beatAt = nil, s.loop.Now.Mono // at once: the beat's answers are this node's lease
	s.loop.Info("joined the cluster", "node", s.cfg.Self.Node)
	for _, c := range s.unplaced {
		if st := s.meta.Catalog.Stream(c.ID); !c.Dropped && !s.meta.PlacedHere(st) && !s.elections.Retire(&c.elections, st) {
			s.dropCopy(c)
		}
	}
	s.unplaced = nil
	s.walk(local.Task{Name: "join"}, func(c *copyOf) {
		if !s.meta.Member { // the next registration repeats the walk
			return
		}
		if !c.Raft {
			c.Assign(s.meta.Assignment(c.Def))
			c.storage.FlushBelowMinimum()
		} else if c.elections.Retiring {
			c.Mark()
		}
		c.storage.WritePendingRules()
		c.storage.FlushEarlierWrites()
	}, nil)
	s.resume(false)
	s.planner.ReportLogEnds()
	s.reattach(0) // others have dropped what was attached
	s.proposer.RetrySync()
}

// resume ends the pause at the start, if that is due or forced.
func (s *Shard) resume(force bool) {
	if !s.meta.Resume(force) {
		return
	}
	s.walk(local.Task{Name: "resume"}, func(c *copyOf) {
		c.storage.WritePendingRules()
		if c.Leads {
			c.Mark()
		}
	}, nil)
}

// follow takes a stream that is new or changed.
func (s *Shard) follow(st *core.Stream) {
	c, mine := s.get(st.ID), s.meta.PlacedHere(st)
	if mine && c == nil {
		c = s.newCopy(st)
	}
	if c != nil && !mine && !s.elections.Retire(&c.elections, st) {
		// What was agreed before this run is heard again: the copy may have come back since.
		if s.meta.Member || c.Log.Tail().Last() == 0 {
			s.dropCopy(c)
		} else {
			s.unplaced = append(s.unplaced, c)
		}
		c = nil
	}
	if c != nil && c.Witness && st.Gen > c.Gen { // its log is of the old mode
		s.dropCopy(c)
		c = s.newCopy(st)
	}
	if c != nil {
		if st.Gen > c.Gen {
			s.regenerate(c, st)
		}
		old := c.Def
		c.storage.Update(st)
		c.storage.FlushBelowMinimum()
		c.Assign(s.meta.Assignment(st))
		s.transfers.Redefined(&c.transfer, old)
	}
	if old := s.meta.Stream(st.ID); st.IsRemnant() && old != nil && !old.IsRemnant() {
		s.of(st.ID).outbox.RemoveFor(old, st)
	}
	s.meta.Publish(st)
}

func (s *Shard) newCopy(st *core.Stream) *copyOf {
	c, rec, cut := &copyOf{}, s.recovered[st.ID], core.Index(0)
	if rec != nil {
		if replica.GenerationOf(rec) > st.Gen {
			return nil // what the catalog says of it is older than what the disk has: more is coming
		}
		delete(s.recovered, st.ID)
		if cut = s.modes.Truncate(st, rec); rec.Headless {
			rec = s.writer.Salvage(st, rec)
		}
		if s.votes != nil {
			s.votes[st.ID] = rec.State
		}
	}
	if err := s.openCopy(c, st.ID, st, rec); err != nil {
		s.loop.Error("failed to open replica", "stream", st.Name, "err", err)
		return nil
	}
	if s.copies[st.ID] = c; rec != nil {
		// A queue has no retention rules. Writing them for each of many idle queues would delay the node's first heartbeats.
		unchanged := c.Raft && c.Queue != nil && st.Keep == core.Keep{} && rec.Road == c.Flush && cut == 0
		if !unchanged || !s.elections.StartsDormant(&c.elections) {
			c.storage.WriteRules(cut)
		}
		s.writer.ReclaimAfterRestart(&c.storage, rec.Bytes)
	}
	s.elections.Opened(&c.elections)
	return c
}

// regenerate has a copy continue in its stream's next replication mode.
func (s *Shard) regenerate(c *copyOf, st *core.Stream) {
	if seal := s.meta.Catalog.Seal(st.ID); c.Applied > seal { // a leader's empty entry was committed after it
		s.rewind(c, seal+1)
	}
	rec, last := s.modes.Finish(&c.modechange, func(e *core.Entry) { s.writer.Apply(&c.storage, e) })
	if v := s.votes[c.ID]; st.Policy.Raft() && v.Epoch >= st.Epoch { // given under this kind, by an earlier run
		rec.State.Epoch, rec.State.Vote = v.Epoch, v.Vote
	}
	if c.Leads {
		s.unlead(c)
	}
	s.rebuild.Cancel(&c.rebuild)
	s.writer.ChangeMode(&c.storage, st, &rec.State, last)
	previous := c.Log
	if err := c.OpenLog(s.configOf(c), rec); err != nil {
		s.loop.Error("failed to reopen replica in its new replication mode", "stream", c.Name(), "err", err)
		s.loop.Out.Stop = err
	} else {
		c.Log.InheritWrites(previous)
		s.elections.Reopened(&c.elections)
	}
	c.Log.Applied(c.Applied) // what was applied under the old kind stays applied
	c.Mark()
}

// dropCopy ends a copy whose stream is gone, or lives elsewhere now.
func (s *Shard) dropCopy(c *copyOf) {
	s.unlist([]*copyOf{c})
	s.closeCopy(c)
}

// closeCopy is dropCopy for a replica that is no longer in the list.
func (s *Shard) closeCopy(c *copyOf) {
	delete(s.copies, c.ID)
	c.Drop()
	if s.rebuild.Cancel(&c.rebuild); c.Leads {
		s.unlead(c)
	}
	s.of(c.ID).reader.Dropped(&c.reader)
	s.writer.Remove(&c.storage)
}
