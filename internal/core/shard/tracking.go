package shard

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

const trackOp = "access tracking"

// gatherNamed sends the records of a named producer as a batch of their own, because the leader may refuse them.
func (s *Shard) gatherNamed(a *core.Append) {
	err := a.Named.Validate()
	if s.version < core.TrackingVersion {
		err = core.NeedsVersion("append", core.TrackingVersion)
	} else if len(a.Records) == 0 {
		err = core.Fail("append", core.Invalid, "the batch of producer %q has no records", a.Named.Producer)
	}
	if err != nil {
		s.refuse(asker{to: a.To, token: a.Token}, err)
		return
	}
	t := s.target(a.Stream)
	if t.open {
		s.closeBatch(t)
	}
	s.gather(t, a)
	s.closeBatch(t)
}

// track carries out a core.TrackRequest on the stream's leader, and repeats it while no leader responds.
func (s *Shard) track(r *core.TrackRequest, done func(core.Tracking, error)) {
	err := r.Validate()
	if s.version < core.TrackingVersion {
		err = core.NeedsVersion(trackOp, core.TrackingVersion)
	}
	if err != nil {
		done(core.Tracking{}, err)
		return
	}
	e := &errand{op: trackOp, id: r.Stream, body: r, until: s.now.Mono + errandWait, done: told(done, core.Tracking{})}
	e.try = func() bool {
		if c := s.copies[r.Stream]; c == nil || !c.leads {
			return false
		}
		s.trackHere(r, func(t core.Tracking, err *core.Error) {
			if core.LeaderUnavailable(err.OrNil()) {
				s.later(e, err)
			} else {
				done(t, err.OrNil())
			}
		})
		return true
	}
	s.run(e)
}

// trackHere answers from the whole log of a stream that this node leads, once that is committed. The result thus
// includes the batches that were in flight when the request arrived.
func (s *Shard) trackHere(r *core.TrackRequest, done func(core.Tracking, *core.Error)) {
	c := s.copies[r.Stream]
	if err := s.proposeTracking(c, r); err != nil {
		done(core.Tracking{}, err)
		return
	}
	result := s.memory(c).Tracking(r.All, r.Name)
	if result.Empty() && r.Update.Empty() { // no uncommitted entry affects it
		done(result, nil)
		return
	}
	zoned := r.Acknowledges && len(result.Producers) > 0
	if zoned && c.rep.Status().FewZones {
		done(core.Tracking{}, c.tooFewZones(trackOp))
		return
	}
	s.whenCommitted(c, commitWait{op: trackOp, index: c.rep.Tail().Last(), zoned: zoned, done: func(err *core.Error) {
		if err != nil {
			result = core.Tracking{}
		}
		done(result, err)
	}})
}

// proposeTracking checks that c can answer r, and appends r's update.
func (s *Shard) proposeTracking(c *copyOf, r *core.TrackRequest) *core.Error {
	switch {
	case c == nil || !c.leads || c.def == nil:
		return s.notLeader(trackOp, r.Stream)
	case c.q != nil:
		return &core.Error{Op: trackOp, Name: c.def.Name, Kind: core.Invalid, Detail: "the stream is a queue"}
	case !c.steady() || c.sealing != nil || !s.certain(c):
		return &core.Error{Op: trackOp, Name: c.def.Name, Kind: core.Unavailable, Detail: "the leader is not ready"}
	case r.Update.Empty():
		return nil
	case r.RoleRevision != 0:
		if err := c.follows(trackOp, r.RoleRevision); err != nil {
			return err
		}
	case c.role != core.RoleOwn:
		return c.notWritable(trackOp)
	case c.rolePending:
		return c.roleChanging(trackOp)
	}
	entries := s.memory(c).TrackingEntries(&r.Update)
	if len(entries) == 0 {
		return nil
	}
	st := c.rep.Status()
	if err := s.closed(c, &core.Enter{Ack: core.AckLeader}, &record.Header{}, &st); err != nil {
		if err.Op = trackOp; err.Kind == core.Full { // until the refused write is stored, or another replica leads
			err.Kind = core.Unavailable
		}
		return err
	}
	return core.AsError(trackOp, s.proposeAll(c, entries))
}
