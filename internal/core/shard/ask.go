package shard

import (
	"cmp"
	"encoding/binary"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

// asked takes what a front end asks. Nobody is answered before the turn is over.
func (s *Shard) asked(a *Ask) {
	switch {
	case a.Appends != nil:
		s.appends(a.Appends)
	case a.Settles != nil:
		s.settlesAsked(a.Settles)
	case a.Read != nil:
		done := a.ReadDone
		s.read(a.Read, 0, func(as []core.ReadAnswer) { s.answer(func() { done(as) }) })
	case a.Find != nil:
		done := a.FindDone
		s.find(a.Find, func(f core.Found, err error) { s.answer(func() { done(f, err) }) })
	case a.Survey != nil:
		done := a.SurveyDone
		s.survey(a.Survey, func(v core.Survey, err error) { s.answer(func() { done(v, err) }) })
	case a.Figures != nil:
		all, done := s.figures(), a.Figures
		s.answer(func() { done(all) })
	case a.Trim != nil:
		done := a.TrimDone
		s.trim(a.Trim, func(o core.Offset, err error) { s.answer(func() { done(o, err) }) })
	case a.Attach != nil:
		s.attachAsked(a.Attach, a.Holder, a.Done)
	case a.Credit != nil:
		s.creditAsked(a.Credit)
	case a.Detach != nil:
		s.detachAsked(a.Detach, a.Done)
	case a.Inspect != nil:
		done := a.InspectDone
		s.inspect(a.Inspect, func(i core.QueueInfo, err error) { s.answer(func() { done(i, err) }) })
	case a.Purge != nil:
		done := a.PurgeDone
		s.purge(a.Purge, func(n int64, err error) { s.answer(func() { done(n, err) }) })
	case a.ForwardDone != nil:
		s.forwarded(a.ForwardDone)
	case a.Question != nil:
		done := a.QuestionDone
		s.question(a.Question, func(b []byte, err error) { s.answer(func() { done(b, err) }) })
	case a.Answered != nil:
		s.answered(a.Answered)
	case a.Copying != nil:
		s.limitCatchUp(*a.Copying)
		s.pollCatchUp()
	case a.KeepSettled > 0:
		s.keepsUntil = s.now.Mono + a.KeepSettled
		s.answer(func() { a.Done(nil) })
	case a.Sync:
		done := a.Done
		s.sync(func(err error) { s.answer(func() { done(err) }) })
	case a.Runs != nil:
		s.begins(*a.Runs)
	case a.Stop:
		s.leave(a.Done)
	case a.Leaving != 0:
		s.reportLeaving(a.Leaving, a.LeavingDone)
	case a.Remains != "":
		s.sync(func(err error) {
			var r core.Remains
			if err == nil {
				r, err = s.remains(a.Remains)
			}
			s.answer(func() { a.RemainsDone(r, err) })
		})
	default:
		s.askedAboutState(a)
	}
}

// askedAboutState handles the requests that report, copy or track the state of a stream.
func (s *Shard) askedAboutState(a *Ask) {
	switch {
	case a.Track != nil:
		s.track(a.Track, func(t core.Tracking, err error) { s.answer(func() { a.TrackDone(t, err) }) })
	case a.Tier != nil:
		done := func(f *core.TierFigures, err error) { s.answer(func() { a.TierDone(f, err) }) }
		s.prepareDiscard(a.Tier, func(err error) {
			if err != nil {
				done(nil, err)
				return
			}
			s.requestTier(a.Tier, s.now.Mono+errandWait, done)
		})
	case a.Limit != nil:
		delayed := s.limitWrites(a.Limit)
		s.answer(func() { a.LimitDone(delayed) })
	case a.Tiered != nil:
		all := s.listTiered(a.Tiered)
		s.answer(func() { a.TieredDone(all) })
	case a.Progress != nil:
		s.reportProgress(a.Progress, a.ProgressDone)
	case a.SyncFor != 0:
		s.syncFor(func(err error) { s.answer(func() { a.Done(err) }) })
	case a.Resume:
		s.resume()
	case a.Adopt != nil:
		s.adopt(a.Adopt, func(err error) { s.answer(func() { a.Done(err) }) })
	default:
		s.askCatalog(a)
	}
}

// askCatalog takes what changes the catalog.
func (s *Shard) askCatalog(a *Ask) {
	switch {
	case a.Define != nil:
		s.change("define", []core.Change{{Define: a.Define}}, a.Define.Name, a.StreamDone)
	case a.Alter != nil:
		s.change("alter", []core.Change{{Stream: a.Name, Alter: a.Alter}}, a.Name, a.StreamDone)
	case a.Remove:
		s.putEverywhere([]core.Change{{Stream: a.Name, IfID: a.IfID}}, func(_ catalog.Result, err error) {
			s.answer(func() { a.Done(err) })
		})
	case a.Put != nil:
		s.putEverywhere(a.Put, func(r catalog.Result, err error) { s.answer(func() { a.PutDone(r.Revision, err) }) })
	case a.Confirm:
		s.confirmApplied(func(err error) { s.answer(func() { a.Done(err) }) })
	case a.Move != nil:
		if err := s.machine.StrandsByMove(a.Name, a.Move, s.counts); err != nil {
			s.answer(func() { a.Done(err) })
			return
		}
		s.propose(catalog.Move(a.Name, a.Move), func(_ core.Index, b []byte, err error) {
			if err == nil {
				err = catalog.Outcome("move", b)
			}
			if err != nil {
				s.answer(func() { a.Done(err) })
				return
			}
			s.whenConfirmed(func(err error) { s.answer(func() { a.Done(err) }) })
		})
	case a.Operate != nil:
		s.operate(a.Operate, func(err error) { s.answer(func() { a.Done(err) }) })
	}
}

// counts says whether a node is there as far as this one knows: it is not held dead, nor silent, nor
// gone. One to which there is no link yet is there; one whose disk takes no writes is not.
func (s *Shard) counts(n core.NodeID) bool {
	p := s.peers[n]
	there := n == s.cfg.Self.Node || p == nil || !p.Suspected() && !p.doubted
	return there && s.detector.Of(n).Disk < core.DiskFull
}

// put has the catalog take changes, unless they would drop what only living nodes have.
func (s *Shard) put(cs []core.Change, done func(catalog.Result, error)) {
	if s.machine.Version() < 2 && catalog.Renames(cs) {
		done(catalog.Result{}, core.NeedsVersion("rename stream", 2))
		return
	}
	if s.machine.Version() < core.ZonesVersion && catalog.SetsMinZones(cs) {
		done(catalog.Result{}, core.NeedsVersion("set minimum zones", core.ZonesVersion))
		return
	}
	if s.machine.Version() < core.LinksVersion && catalog.UsesLinks(cs) {
		done(catalog.Result{}, core.NeedsVersion("link clusters", core.LinksVersion))
		return
	}
	if s.machine.Version() < core.QueueTrackingVersion && catalog.SetsQueueOptions(cs) {
		done(catalog.Result{}, core.NeedsVersion("set queue options", core.QueueTrackingVersion))
		return
	}
	if err := core.CheckTiering(cs, s.machine.Version()); err != nil {
		done(catalog.Result{}, err)
		return
	}
	if err := s.machine.Strands(cs, s.counts); err != nil {
		done(catalog.Result{}, err)
		return
	}
	s.propose(catalog.Put(s.cfg.Self, cs), func(_ core.Index, b []byte, err error) {
		if err != nil {
			done(catalog.Result{}, err)
			return
		}
		r, err := catalog.DecodeResult(b)
		if err == nil {
			err = r.Err("update cluster metadata")
		}
		done(r, err)
	})
}

// putEverywhere is like put, but reports the result only once it holds on every node.
func (s *Shard) putEverywhere(cs []core.Change, done func(catalog.Result, error)) {
	if len(cs) > 0 && cs[0].NoWait {
		s.put(cs, done)
		return
	}
	s.put(cs, func(r catalog.Result, err error) { s.confirmResult(r, err, func(err error) { done(r, err) }) })
}

// confirmResult passes on the error of a put. If the command was applied, it first waits for the other nodes. That
// includes a refusal, which tells a client that an object exists or is gone.
func (s *Shard) confirmResult(r catalog.Result, err error, done func(error)) {
	if r.Revision == 0 {
		done(err)
		return
	}
	s.whenConfirmed(func(unconfirmed error) { done(cmp.Or(err, unconfirmed)) })
}

// change changes one stream and gives it as it is then.
func (s *Shard) change(op string, cs []core.Change, name string, done func(*core.Stream, error)) {
	s.put(cs, func(r catalog.Result, err error) {
		st := s.machine.ByName(name)
		s.confirmResult(r, err, func(err error) {
			if st != nil && s.views[st.ID] != nil {
				st = s.views[st.ID]
			}
			if e, ok := err.(*core.Error); ok {
				e.Op = op
			}
			s.answer(func() { done(st, err) })
		})
	})
}

// trimHere has every copy let go what lies below an offset: it is an entry, so that
// all agree on where the stream begins.
func (s *Shard) trimHere(t *core.Trim, done func(core.Offset, error)) bool {
	c := s.copies[t.Stream]
	if c == nil || !c.leads || c.sealing != nil {
		return false
	}
	if s.paused(c) {
		done(c.firstOffset(), errPaused("trim", c))
		return true
	}
	if t.Copied == (c.role == core.RoleOwn) {
		done(c.firstOffset(), c.notWritable("trim"))
		return true
	}
	return s.proposeTrim(c, t.Before, done)
}

// proposeTrim appends a trim to a copy that leads, and reports false if that must be tried again.
func (s *Shard) proposeTrim(c *copyOf, before core.Offset, done func(core.Offset, error)) bool {
	if before == -1 {
		before = c.next
	}
	if before < 0 || before > c.next {
		done(c.firstOffset(), &core.Error{Op: "trim", Name: c.def.Name, Kind: core.OutOfRange})
		return true
	}
	if before <= c.firstOffset() {
		done(c.firstOffset(), nil)
		return true
	}
	e := []core.Entry{{Kind: core.EntryTrim, Data: binary.BigEndian.AppendUint64(nil, uint64(before))}}
	if err := s.proposes(c, e); err != nil {
		return false
	}
	c.ahead.Append(&e[0])
	c.commitWaits = append(c.commitWaits, commitWait{op: "trim", index: e[0].Index, done: func(err *core.Error) {
		if err != nil {
			done(-1, err)
			return
		}
		done(c.firstOffset(), nil)
	}})
	s.mark(c)
	return true
}

// trimmed takes a trim.
func (s *Shard) trimmed(c *copyOf, e *core.Entry) {
	if len(e.Data) != 8 {
		return
	}
	start, roles := core.Offset(binary.BigEndian.Uint64(e.Data)), c.mem.Roles()
	s.beginAt(c, start)
	if role, _ := roles.Current(c.def); role == core.RoleFollowing {
		c.mem.ForgetOpenBelow(start)
		c.ahead = nil
	}
}

// beginAt moves the first offset of a stream: every copy does at the same entry.
func (s *Shard) beginAt(c *copyOf, o core.Offset) {
	if o > c.next {
		return
	}
	c.mem.Trim(o)
	c.forgot++
	if o <= c.start {
		return // this disk let it go before
	}
	c.start = o
	s.out.Writes = append(s.out.Writes, core.Write{ID: s.id(), Stream: c.id, Road: c.road, Trim: o})
}

// began takes that this disk lets go the oldest records by the stream's rules. Readers
// here see it at once. Each disk looks by itself; the leader's word makes it the stream's.
func (s *Shard) began(id core.StreamID, o core.Offset) {
	c := s.copies[id]
	if c == nil || o <= c.start || o > c.next {
		return
	}
	if c.leads && c.sealing == nil {
		s.proposeTrim(c, o, func(core.Offset, error) {})
	}
	c.start = o
	s.mark(c)
}

// removeUnused removes a queue whose last consumer has left. Until that is agreed nobody is
// told that it is there, nor attached to it.
func (s *Shard) removeUnused(c *copyOf) {
	if c.ending {
		return
	}
	c.ending = true
	epoch, lender := c.epoch, c.lender
	s.exclusively(func() { s.proposeRemoval(c, epoch, lender) })
}

// proposeRemoval is the part of removeUnused that changes the metadata.
func (s *Shard) proposeRemoval(c *copyOf, epoch core.Epoch, lender *lender) {
	s.put([]core.Change{{Stream: c.def.Name, IfID: c.id}}, func(_ catalog.Result, err error) {
		if err == nil || !s.hosts(c) || !c.leads || c.epoch != epoch {
			c.ending = false
			return
		}
		s.timers.Add(s.now.Mono+core.Second, func() { // nobody else sees that it is unused
			c.ending = false
			if s.hosts(c) && c.leads && c.lender == lender && c.writable() {
				s.removeUnused(c)
			}
		})
	})
}

// forwarded takes a front end's word that it routed what a queue gave up.
func (s *Shard) forwarded(f *ForwardDone) {
	if c := s.copies[f.Stream]; c != nil && c.ready && c.q != nil {
		c.q.Forwarded(f.Offset, f.Err, s.version)
		s.mark(c)
	}
}
