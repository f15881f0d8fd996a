package shard

import (
	"trine/internal/core"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/rpc"
	"trine/internal/core/shard/step"
)

// EncodeLarge does the expensive part of large appends in advance, so that the event loop need not. It changes the
// requests, and any goroutine may call it.
func EncodeLarge(requests []core.Append, now func() core.Stamp) { outbox.EncodeLarge(requests, now) }

// later returns a callback that passes its result to done after the turn.
func later[T any](l *step.Loop, done func(T)) func(T) {
	return func(v T) { l.Answer(func() { done(v) }) }
}

// laterOr is like later for a result or an error.
func laterOr[T any](l *step.Loop, done func(T, error)) func(T, error) {
	return func(v T, err error) { l.Answer(func() { done(v, err) }) }
}

// asked takes what a front end asks. No callback is called before the turn is over.
func (s *Shard) asked(a *Ask) {
	s.startEarlierAppends(a)
	switch l := s.loop; {
	case a.Appends != nil:
		s.outbox.Append(a.Appends)
	case a.Settles != nil:
		s.consumers.Settle(a.Settles)
	case a.Read != nil:
		s.reader.Read(a.Read, later(l, a.ReadDone))
	case a.Find != nil:
		s.reader.Find(a.Find, laterOr(l, a.FindDone))
	case a.Survey != nil:
		s.survey(a.Survey, laterOr(l, a.SurveyDone))
	case a.Trim != nil:
		s.retention.Trim(a.Trim, laterOr(l, a.TrimDone))
	case a.Expire != nil:
		s.retention.ExpireProducers(a.Expire, func() { later(l, a.Done)(nil) })
	case a.Attach != nil:
		s.consumers.Attach(a.Attach, a.Holder, a.Done)
	case a.Credit != nil:
		s.consumers.Credit(a.Credit)
	case a.Detach != nil:
		s.consumers.Detach(a.Detach, a.Done)
	case a.Inspect != nil:
		s.delivery.Inspect(a.Inspect, laterOr(l, a.InspectDone))
	case a.Purge != nil:
		s.delivery.Purge(a.Purge, laterOr(l, a.PurgeDone))
	case a.ForwardDone != nil:
		s.delivery.Forwarded(a.ForwardDone)
	case a.Adopt != nil:
		s.delivery.Adopt(a.Adopt, later(l, a.Done))
	case a.Question != nil:
		s.questions.Ask(a.Question, laterOr(l, a.QuestionDone))
	case a.Answered != nil:
		s.questions.Answered(a.Answered)
	case a.Track != nil:
		s.appender.Track(a.Track, laterOr(l, a.TrackDone))
	case a.Limit != nil:
		later(l, a.LimitDone)(s.appender.Limit(a.Limit))
	case a.Tier != nil:
		s.retention.UpdateManifest(a.Tier, laterOr(l, a.TierDone))
	case a.Sync, a.SyncFor != 0:
		s.syncer.Sync(later(l, a.Done))
	default:
		s.askedAboutNode(a)
	}
}

// startEarlierAppends keeps a request from overtaking the appends in the outboxes' backlogs that it may depend on. Requests
// that only add to the metadata or read it depend on none.
func (s *Shard) startEarlierAppends(a *Ask) {
	shards := s.shards
	if !s.loop.Exclusive {
		shards = shards[s.loop.Index:][:1]
	}
	for _, d := range shards {
		if !d.outbox.HasBacklog() {
			continue
		}
		startNamed := func(name string) {
			if def := s.meta.Catalog.ByName(name); def != nil {
				d.outbox.StartBacklog(def.ID)
			}
		}
		switch id := askStream(a); {
		case id != 0:
			d.outbox.StartBacklog(id)
		case a.Settles != nil:
			for i := range a.Settles {
				d.outbox.StartBacklog(a.Settles[i].Stream)
			}
		case a.Put != nil:
			for i := range a.Put {
				startNamed(a.Put[i].Stream)
			}
		case a.Name != "":
			startNamed(a.Name)
		case a.Appends != nil, a.Define != nil, a.Sync, a.Confirm, a.Figures != nil, a.SurveyLed != nil, a.Progress != nil, a.Tiered != nil:
		default:
			d.outbox.StartAll()
		}
	}
}

// askedAboutNode handles the requests that need a control step.
func (s *Shard) askedAboutNode(a *Ask) {
	switch l, done := s.loop, later(s.loop, a.Done); {
	case a.Figures != nil:
		s.figures(a)
	case a.SurveyLed != nil:
		s.surveyLed(a)
	case a.Tiered != nil:
		s.disk.SetUploadsStalled(a.Tiered.Stalled)
		s.listTiered(a)
	case a.Progress != nil:
		s.disk.RetainAcknowledged(l.Now.Mono, a.Progress.Retain)
		s.progress.Report(a.Progress.Since, a.ProgressDone)
	case a.KeepSettled > 0:
		s.disk.KeepAcknowledged(l.Now.Mono + a.KeepSettled)
		done(nil)
	case a.Copying != nil:
		s.rebuild.SetLimits(*a.Copying)
		s.rebuild.Poll()
	case a.Runs != nil:
		s.membership.SetDiskRuns(*a.Runs)
	case a.Resume:
		s.resume(true)
	case a.Stop:
		s.leave(done)
	case a.Leaving != 0:
		s.planner.Remaining(a.Leaving, laterOr(l, a.LeavingDone))
	case a.Remains != "":
		s.modes.Remains(a.Remains, laterOr(l, a.RemainsDone))
	case a.Define != nil:
		s.commands.ChangeStream("define", a.Define.Name, core.Change{Define: a.Define}, laterOr(l, a.StreamDone))
	case a.Alter != nil:
		s.commands.ChangeStream("alter", a.Name, core.Change{Stream: a.Name, Alter: a.Alter}, laterOr(l, a.StreamDone))
	case a.Remove:
		s.commands.Put([]core.Change{{Stream: a.Name, IfID: a.IfID}}, func(_ core.Revision, err error) { done(err) })
	case a.Put != nil:
		s.put(a.Put, laterOr(l, a.PutDone))
	case a.Confirm:
		s.lease.QueryPeers()
		s.lease.WhenPropagated(done)
	case a.Move != nil:
		s.commands.Move(a.Name, a.Move, done)
	case a.Operate != nil && a.Operate.Raise == nil && s.modes.NeedsForce(a.Operate.Elect):
		s.modes.Force(a.Operate.Elect, done)
	case a.Operate != nil:
		s.commands.Operate(a.Operate, done)
	}
}

// leave hands over all that this node leads, then says done. What only this node has
// a copy of ends with it.
func (s *Shard) leave(done func(error)) {
	if called, _ := s.transfers.Stopping(); called {
		done(core.Fail("stop", core.Shut, "shutdown is already in progress"))
		return
	}
	s.membership.Stop()
	s.transfers.Shutdown(func() {
		for _, c := range s.list {
			s.writer.SaveCommit(&c.storage)
		}
		done(nil)
	})
}

// respond returns a callback that sends a result to another node.
func respond[B any, P interface {
	*B
	core.Body
}](c *rpc.Client, to step.Caller) func(B, error) {
	return func(b B, err error) { c.Respond(to, P(&b), core.AsError("handle request", err)) }
}

// requested answers another node, from what this one leads.
func (s *Shard) requested(from step.Caller, body core.Body) {
	c := &s.rpc
	if st := core.StreamOf(body); st != 0 && s.meta.Stream(st) == nil {
		// The asker knows it; this node has not applied its making, or already its end, of
		// which the asker hears itself.
		c.Respond(from, nil, core.Fail("handle request", core.Unavailable, "the stream is unknown to the receiving node"))
		return
	}
	switch b := body.(type) {
	case *core.Enter:
		s.appender.Serve(from, b)
	case *core.Read:
		s.reader.Serve(from, b)
	case *core.Find:
		b.Here = true
		s.reader.Find(b, respond[core.Found](c, from))
	case *core.SurveyAsk:
		b.Here = true
		s.survey(b, respond[core.Survey](c, from))
	case *core.Trim:
		b.Here = true
		s.retention.Trim(b, func(o core.Offset, err error) { respond[core.Trimmed](c, from)(core.Trimmed{Start: o}, err) })
	case *core.AttachAsk:
		if s.meta.Fenced(s.peers.Get(from.Node).ID) { // what it had is dropped until this node knows that it is back
			c.Respond(from, nil, core.Fail("consume", core.Unavailable, "the consumer's node was declared failed"))
			return
		}
		attached, err := s.delivery.Attach(b, from.Node)
		c.Respond(from, &attached, err)
	case *core.CreditAsk:
		s.delivery.Credit(b)
	case *core.SettleAsk:
		s.delivery.Settle(b, from.Process, func(err *core.Error) { c.Respond(from, &core.SettleDone{Seq: b.Seq}, err) })
	case *core.DetachAsk:
		c.Respond(from, nil, s.delivery.Detach(b))
	case *core.InspectAsk:
		info, err := s.delivery.InspectLocal(b)
		c.Respond(from, &info, err)
	case *core.PurgeAsk:
		s.delivery.PurgeLocal(b, respond[core.Purged](c, from))
	case *core.Adoption:
		s.delivery.AdoptLocal(b, func(err *core.Error) { c.Respond(from, nil, err) })
	case *core.Question:
		s.questions.Serve(from, b)
	case *core.TrackRequest:
		s.appender.TrackLocal(b, respond[core.Tracking](c, from))
	case *core.Propose:
		if b.IfUnused != 0 {
			s.delivery.ProposeIfUnusedLocal(b, respond[core.Proposed](c, from))
		} else {
			s.proposer.Serve(from, b)
		}
	case *core.ReadIndex:
		s.syncer.Serve(from, b)
	}
}
