package shard

import (
	"trine/internal/core"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/request"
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

// asked handles a request of a front end. No callback is called before the turn is over.
func (s *Shard) asked(r request.Request) {
	s.startEarlierAppends(r)
	l := s.loop
	switch r := r.(type) {
	case *request.Append:
		s.outbox.Append(r.Appends)
	case *request.Settle:
		s.consumers.Settle(r.Settles)
	case *request.Read:
		s.reader.Read(r.Args, later(l, r.Done))
	case *request.Find:
		s.reader.Find(r.Args, laterOr(l, r.Done))
	case *request.Survey:
		s.survey(r.Args, laterOr(l, r.Done))
	case *request.Trim:
		s.retention.Trim(r.Args, laterOr(l, r.Done))
	case *request.ExpireProducers:
		s.retention.ExpireProducers(r.Args, func() { later(l, r.Done)(nil) })
	case *request.Attach:
		s.consumers.Attach(r.Args, r.Holder, r.Done)
	case *request.Credit:
		s.consumers.Credit(r.Args)
	case *request.Detach:
		s.consumers.Detach(r.Args, r.Done)
	case *request.Inspect:
		s.delivery.Inspect(r.Args, laterOr(l, r.Done))
	case *request.Purge:
		s.delivery.Purge(r.Args, laterOr(l, r.Done))
	case *request.Forwarded:
		s.delivery.Forwarded(r.Args)
	case *request.Adopt:
		s.delivery.Adopt(r.Args, later(l, r.Done))
	case *request.Question:
		s.questions.Ask(r.Args, laterOr(l, r.Done))
	case *request.Answer:
		s.questions.Answered(r.Args)
	case *request.Track:
		s.appender.Track(r.Args, laterOr(l, r.Done))
	case *request.Limit:
		later(l, r.Done)(s.appender.Limit(r.Args))
	case *request.Tier:
		s.retention.UpdateManifest(r.Args, laterOr(l, r.Done))
	case *request.Sync:
		s.syncer.Sync(later(l, r.Done))
	default:
		s.askedAboutNode(r)
	}
}

// startEarlierAppends keeps a request from overtaking the appends in the outboxes' backlogs that it may depend on.
func (s *Shard) startEarlierAppends(r request.Request) {
	shards := s.shards
	if !s.loop.Exclusive {
		shards = shards[s.loop.Index:][:1]
	}
	for _, d := range shards {
		if d.outbox.HasBacklog() {
			d.startBacklog(r)
		}
	}
}

func (s *Shard) startBacklog(r request.Request) {
	startNamed := func(name string) {
		if def := s.meta.Catalog.ByName(name); def != nil {
			s.outbox.StartBacklog(def.ID)
		}
	}
	switch r := r.(type) {
	case *request.Settle:
		for i := range r.Settles {
			s.outbox.StartBacklog(r.Settles[i].Stream)
		}
		return
	case *request.Put:
		for i := range r.Changes {
			startNamed(r.Changes[i].Stream)
		}
		return
	}
	switch scope := r.Scope(); {
	case scope.Stream != 0:
		s.outbox.StartBacklog(scope.Stream)
	case scope.Name != "":
		startNamed(scope.Name)
	case !scope.Independent:
		s.outbox.StartAll()
	}
}

// askedAboutNode handles the requests that need a control step.
func (s *Shard) askedAboutNode(r request.Request) {
	l := s.loop
	switch r := r.(type) {
	case *request.Figures:
		s.figures(r)
	case *request.SurveyLed:
		s.surveyLed(r)
	case *request.ListTiered:
		s.disk.SetUploadsStalled(r.Args.Stalled)
		s.listTiered(r)
	case *request.Progress:
		s.disk.RetainAcknowledged(l.Now.Mono, r.Args.Retain)
		s.progress.Report(r.Args.Since, r.Done)
	case *request.KeepSettled:
		s.disk.KeepAcknowledged(l.Now.Mono + r.For)
		later(l, r.Done)(nil)
	case *request.LimitCopying:
		s.rebuild.SetLimits(*r.Args)
		s.rebuild.Poll()
	case *request.SetDiskRuns:
		s.membership.SetDiskRuns(*r.Args)
	case *request.Resume:
		s.resume(true)
	case *request.Stop:
		s.leave(later(l, r.Done))
	case *request.Leaving:
		s.planner.Remaining(r.Node, laterOr(l, r.Done))
	case *request.Remains:
		s.modes.Remains(r.Name, laterOr(l, r.Done))
	case *request.Define:
		s.commands.ChangeStream("define", r.Args.Name, core.Change{Define: r.Args}, laterOr(l, r.Done))
	case *request.Alter:
		s.commands.ChangeStream("alter", r.Name, core.Change{Stream: r.Name, Alter: r.Args}, laterOr(l, r.Done))
	case *request.Remove:
		s.commands.Put([]core.Change{{Stream: r.Name, IfID: r.IfID}}, func(_ core.Revision, err error) { later(l, r.Done)(err) })
	case *request.Put:
		s.put(r.Changes, laterOr(l, r.Done))
	case *request.Confirm:
		s.lease.QueryPeers()
		s.lease.WhenPropagated(later(l, r.Done))
	case *request.Move:
		s.commands.Move(r.Name, r.To, later(l, r.Done))
	case *request.Try:
		later(l, r.Done)(s.commands.Try(r.Args))
	case *request.Operate:
		if r.Args.Raise == nil && s.modes.NeedsForce(r.Args.Elect) {
			s.modes.Force(r.Args.Elect, later(l, r.Done))
		} else {
			s.commands.Operate(r.Args, later(l, r.Done))
		}
	default:
		core.Assert(false, "no handler for request %T", r)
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
