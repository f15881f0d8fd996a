package shard

import (
	"trine/internal/core"
	"trine/internal/core/shard/local"
)

// work submits a replica's writes and messages, applies its committed entries, and answers waiting requests.
func (s *Shard) work(r *local.Replica) {
	if r.Dropped {
		return
	}
	c := s.lookup(r)
	s = s.of(c.ID)
	s.scheduler.Wake(&c.quiesce)
	for rd := &s.ready; c.Log.Ready(rd); {
		s.scheduler.Active(&c.quiesce, rd.Committed)
		for i := range rd.Writes {
			s.write(c, &rd.Writes[i])
		}
		for _, m := range rd.Sends {
			s.rebuild.Send(&c.rebuild, m)
		}
		for _, change := range rd.InSync {
			s.insync.Request(r, change)
		}
	}
	if !s.loop.Exclusive && !c.routine() {
		s.loop.Exclusively(r.Mark)
		return
	}
	s.led(c)
	s.elections.Observe(&c.elections)
	s.rebuild.Advance(&c.rebuild)
	s.apply(c)
	c.storage.FollowManifest()
	if c.Leads && !c.Writable() {
		s.delivery.Suspend(&c.delivery)
		c.RecordRole()
	}
	s.modes.Advance(&c.modechange)
	if c.Transfer != nil {
		s.transfers.Advance(&c.transfer)
	}
	s.decide(c)
	c.AnswerCommitWaits()
	s.appender.Acknowledge(&c.appender)
	s.questions.Deliver(&c.question)
	s.reader.Wake(&c.reader)
	s.trackProgress(c)
	c.storage.CheckpointIfDue()
	if s.elections.Retired(&c.elections) {
		s.dropCopy(c)
	}
}

func (s *Shard) write(c *copyOf, request *core.Write) {
	if c.storage.Defer(request) {
		c.Log.Persisted(request.ID)
		return
	}
	if request.Cut != 0 {
		c.losses.Truncating(request.Cut)
	}
	if request.Cut != 0 && request.Cut <= c.Applied {
		s.rewind(c, request.Cut)
	}
	w := c.storage.Prepare(request, c.delivery.HasRemoteConsumers())
	if w.Install != nil {
		c.storage.Install(&w, s.rebuild.Installing(&c.rebuild, w.Install))
	}
	c.storage.Submit(w)
}

// rewind takes back what was applied from an index on. What is left is applied again.
func (s *Shard) rewind(c *copyOf, cut core.Index) {
	s.rebuild.Cancel(&c.rebuild)
	c.storage.Rewind(cut)
}

func (s *Shard) flushed(id uint64) {
	w, ok := s.writer.Flushed(id)
	if !ok {
		return
	}
	c := s.lookup(w.Replica.Replica)
	if w.Snapshot != nil {
		s.retention.ForgetAborted(&c.retention)
	}
	if w.Replaces {
		s.rebuild.Replaced(&c.rebuild, &w)
	}
	c.Mark()
}

// failed is a write or load that did not succeed.
func (s *Shard) failed(id uint64, err error) {
	if s.loop.Loaded(id, nil, err) {
		return
	}
	switch r, first := s.writer.Failed(id, err); {
	case r == nil:
	case r.Dropped:
		s.shards[Control].writer.RetryRemove(r, func() bool { return s.copies[r.ID] != nil })
	default:
		if first {
			s.insync.DiskFull(r.Replica)
		}
		if r.Transfer == nil {
			s.transfers.Review(&s.lookup(r.Replica).transfer, true)
		}
	}
}

// apply takes what committed since the last call.
func (s *Shard) apply(c *copyOf) {
	for start := c.Next; !c.rebuild.CatchingUp() && s.mayApplyMore(c, c.Next-start); {
		st := c.Log.Status()
		if c.AppliesEarly() {
			st.Committed = st.Last
		}
		es, from := c.Log.Tail().Slice(c.Applied+1, st.Committed, 1<<20), c.Applied
		for i := 0; i < len(es) && (c != s.agreed || s.mayApplyCommand()); i++ {
			if es[i].Kind == core.EntryCatalog && c == s.agreed {
				s.applyCommand(&es[i])
			} else {
				s.writer.Apply(&c.storage, &es[i])
			}
			if c.Applied < es[i].Index {
				break
			}
		}
		if c.Applied == from {
			return
		}
		if c.Log.Applied(c.Applied); c == s.agreed {
			s.meta.NotifyApplied()
		}
		c.Mark()
	}
}

// led handles a change of the replica's leader.
func (s *Shard) led(c *copyOf) {
	st := c.Log.Status()
	if c.Leads && (!st.Leads || st.Epoch != c.Epoch) {
		s.unlead(c)
		s.elections.SteppedDown(&c.elections)
	}
	if st.Leads && !c.Leads {
		if c.Lead(&st, s.lease.Number()); c == s.agreed {
			s.loop.Info("became metadata leader", "epoch", st.Epoch)
			s.membership.RaiseNewCluster()
		}
		s.meta.Announce(&c.Replica)
		s.transfers.Review(&c.transfer, false)
	}
	s.appender.Unpark(&c.appender)
	if c == s.agreed && c.Leads {
		s.proposer.LeaderConfirmed(st.Confirmed)
	}
	if c == s.agreed && s.meta.CheckLeader(&st) {
		if s.peers.Publish(); !c.Leads {
			s.proposer.Resend(true)
			s.proposer.RetrySync()
			s.register()
		}
	}
}

// unlead ends a leadership, and fails pending requests with core.Unknown.
func (s *Shard) unlead(c *copyOf) {
	s.loop.AssertExclusive()
	c.StepDown()
	if c.modechange.StepDown(); c != s.agreed {
		s.peers.Detector.LeadershipMoved()
		s.progress.Touch(&c.progress)
	}
	s.of(c.ID).appender.StepDown(&c.appender)
	c.FailCommitWaits()
	c.delivery.StepDown()
	s.meta.Announce(&c.Replica)
}

// decide starts a leader that has applied its inherited entries, and dispatches its queue.
func (s *Shard) decide(c *copyOf) {
	if !c.Leads || s.meta.Paused(&c.Replica) {
		return
	}
	switch ready := c.BecomeReady(); {
	case ready && c == s.agreed:
		s.register()
		s.proposer.Resend(true)
		s.proposer.RetrySync()
		for _, p := range s.peers.All {
			s.membership.Fence(p)
		}
	case ready && c.Queue != nil:
		s.delivery.Start(&c.delivery)
	}
	if c.Ready && c.Queue != nil {
		s.delivery.Dispatch(&c.delivery)
	}
}

// tickCopy reports whether the replica needs a tick at the next heartbeat.
func (s *Shard) tickCopy(r *local.Replica) bool {
	c := s.lookup(r)
	s.appender.Expire(&c.appender)
	s.losses.Collect(&c.losses)
	st := c.Log.Status()
	if st.Quiet = st.Quiet || c.elections.Dormant; c.HasLiveMessages() {
		st.TickAt = 0 // the tick of a quiet group frees its Raft state
	}
	if st.Due(c.Now()) {
		c.Log.Tick(c.Now())
		c.Mark()
	}
	missing := s.insync.ReportVoters(&c.insync)
	if c.Def != nil && c.Leads && (c.Def.Changing || c.RolePending) {
		c.Mark() // poll, because no message signals that the change can continue
		return true
	}
	checkpointAt := c.storage.CheckpointIfIdle(st.Last, c.quiesce.ActiveAt)
	if s.rebuild.Tick(&c.rebuild) || !st.Quiet || missing || c.appender.Waiting() ||
		s.scheduler.WakeAt(&c.quiesce, checkpointAt) || s.scheduler.WakeAt(&c.quiesce, st.TickAt) {
		return true
	}
	keepsTail := c.Queue != nil && c.Applied == st.Last && checkpointAt == 0 && !c.storage.Checkpointing
	if keepsTail || c.Applied == c.storage.Checkpointed() {
		c.Shrink()
		c.appender.Shrink()
		c.delivery.Shrink()
	}
	return false
}
