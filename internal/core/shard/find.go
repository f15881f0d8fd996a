package shard

import (
	"trine/internal/core"
	"trine/internal/core/record"
)

// errand is an ask that only a stream's leader answers. It is tried here, or sent to
// the leader, and while nobody leads tried again for some seconds.
type errand struct {
	op    string
	id    core.StreamID
	body  core.Body
	here  bool        // NotLeader, instead of sending it on
	epoch core.Epoch  // of the leader that the asker believes in, or 0
	try   func() bool // answers where this node can
	done  func(*core.Response)
	until core.Time
}

// errandWait is how long an errand looks for a leader, and learnWait how long this node may need to
// hear that it leads, where the asker knows: clients told otherwise wait for longer.
const (
	errandWait = 5 * core.Second
	learnWait  = core.Second
)

func (s *Shard) run(e *errand) {
	if e.try() {
		return
	}
	if e.until == 0 && e.here {
		e.until = s.now.Mono + learnWait
	} else if e.until == 0 {
		e.until = s.now.Mono + errandWait
	}
	err, v := s.notLeader(e.op, e.id), s.views[e.id]
	if e.here && v != nil && s.now.Mono < e.until && (v.Leader == s.cfg.Self.Node || e.epoch > v.Epoch) {
		s.later(e, err) // it is to lead, and is not ready yet
		return
	}
	if e.here || err.Kind == core.NotExist {
		e.done(&core.Response{Err: err})
		return
	}
	if err.Kind != core.NotLeader || err.Leader == 0 || !s.living(err.Leader) {
		s.later(e, err)
		return
	}
	id := s.request(err.Leader, e.body, func(r *core.Response) {
		switch core.KindOf(r.Err.OrNil()) {
		case core.NotLeader, core.NoLeader, core.Unavailable, core.Unknown:
			s.later(e, r.Err)
		default:
			e.done(r)
		}
	})
	s.timers.Add(e.until, func() { s.unanswered(id) })
}

func (s *Shard) later(e *errand, err *core.Error) {
	if s.now.Mono >= e.until {
		e.done(&core.Response{Err: err})
		return
	}
	s.timers.Add(s.now.Mono+20*core.Millisecond, func() { s.run(e) })
}

// find answers where something is.
func (s *Shard) find(f *core.Find, done func(core.Found, error)) {
	e := &errand{op: "find", id: f.Stream, body: f, here: f.Here, epoch: f.IfEpoch,
		done: told(done, core.Found{Offset: -1, Stamp: -1})}
	e.try = func() bool {
		c := s.copies[f.Stream]
		ahead := f.Here && c != nil && f.IfEpoch > c.epoch && (e.until == 0 || s.now.Mono < e.until)
		return !ahead && s.findHere(f, done)
	}
	s.run(e)
}

// told gives an errand's answer to who waits for it, or none and the error.
func told[B any](done func(B, error), none B) func(*core.Response) {
	return func(r *core.Response) {
		if b, ok := any(r.Body).(*B); ok && r.Err == nil {
			done(*b, nil)
			return
		}
		done(none, orUnknown(r.Err))
	}
}

func (s *Shard) findHere(f *core.Find, done func(core.Found, error)) bool {
	c := s.copies[f.Stream]
	if c == nil || !c.leads || !c.rep.Status().Caught || f.Kind != core.FindStart && f.Kind != core.FindLocalStart && !s.certain(c) {
		return false
	}
	st := c.rep.Status()
	out := core.Found{Epoch: c.epoch, Stamp: -1}
	switch {
	case f.IfEpoch != 0 && f.IfEpoch != c.epoch:
		kind := core.Fenced
		if f.IfEpoch > c.epoch {
			kind = core.Unavailable
		}
		out.Offset = -1
		done(out, &core.Error{Op: "find", Name: c.def.Name, Kind: kind, Epoch: c.epoch})
		return true
	case f.Kind == core.FindStart:
		out.Offset = c.firstOffset()
	case f.Kind == core.FindLocalStart:
		out.Offset = c.localStart()
	case f.Kind == core.FindUploadedEnd:
		if out.Offset = -1; c.mem.Manifest().HasObjects() {
			out.Offset = c.mem.Manifest().End
		}
	case f.Kind == core.FindEnd:
		out.Offset = c.readable()
	case f.Kind == core.FindStable:
		out.Offset = c.stable()
	case f.Kind == core.FindEpochEnd:
		end := s.memory(c).EndUnderLeader(f.Epoch, c.epoch, st.Last, st.LogEnd)
		out.Epoch, out.Offset = end.Epoch, end.Base
	default:
		s.findStamp(c, f, func(local core.Found, err error) {
			local.Remote = c.remoteCandidates(f, local) // now, because the disk may have released records meanwhile
			done(local, err)
		})
		return true
	}
	done(out, nil)
	return true
}

// findStamp looks for the first record at or after a stamp: on the disk, then in the
// tail. With FindLastest it looks for the greatest stamp.
func (s *Shard) findStamp(c *copyOf, f *core.Find, done func(core.Found, error)) {
	if f.Kind == core.FindLastest {
		s.findLastest(c, done)
		return
	}
	if c.checkpoint == 0 || c.start >= s.tailBase(c) {
		done(s.findInTail(c, f.Stamp), nil)
		return
	}
	l := core.Load{Stream: c.id, ByStamp: true, Stamp: f.Stamp, BytesMax: 1, Past: s.past(c)}
	s.loadForClient(c, l, func(es []core.Entry, err error) {
		if err != nil && s.harmed(c, err) && !l.Past && s.past(c) {
			s.findStamp(c, f, done)
			return
		}
		if err != nil {
			done(core.Found{}, err)
			return
		}
		for i := range es {
			if out, ok := record.FirstAt(&es[i], f.Stamp, c.start, c.readable()); ok {
				done(out, nil)
				return
			}
		}
		done(s.findInTail(c, f.Stamp), nil)
	})
}

func (s *Shard) findInTail(c *copyOf, stamp core.Stamp) core.Found {
	for t, i := c.rep.Tail(), c.rep.Tail().First(); i <= min(t.Last(), c.done); i++ {
		if out, ok := record.FirstAt(t.Entry(i), stamp, c.start, c.readable()); ok {
			return out
		}
	}
	return core.Found{Offset: -1, Stamp: -1}
}

// findLastest looks through the batches' headers in memory, and through those on the
// disk a part at a time, for the greatest stamp; the earliest record that has it.
func (s *Shard) findLastest(c *copyOf, done func(core.Found, error)) {
	best := core.Found{Offset: -1, Stamp: -1}
	look := func(e *core.Entry) {
		if h, err := record.Parse(e.Data); e.Kind == core.EntryBatch && err == nil && h.Max > best.Stamp {
			if out, ok := record.FirstAt(e, h.Max, c.start, c.readable()); ok {
				best = out
			}
		}
	}
	var part func(from core.Offset)
	part = func(from core.Offset) {
		if from >= s.tailBase(c) {
			for t, i := c.rep.Tail(), c.rep.Tail().First(); i <= min(t.Last(), c.done); i++ {
				look(t.Entry(i))
			}
			done(best, nil)
			return
		}
		l := core.Load{Stream: c.id, From: from, BytesMax: 4 << 20, Past: s.past(c)}
		s.loadForClient(c, l, func(es []core.Entry, err error) {
			if err != nil && s.harmed(c, err) && !l.Past && s.past(c) {
				part(from)
				return
			}
			if err != nil {
				done(core.Found{}, err)
				return
			}
			next := s.tailBase(c)
			for i := range es {
				look(&es[i])
				next = es[i].Next()
			}
			part(max(next, from+1))
		})
	}
	part(c.start)
}

// trim moves a stream's first offset.
func (s *Shard) trim(t *core.Trim, done func(core.Offset, error)) {
	if t.Copied && s.version < core.LinksVersion {
		done(-1, core.NeedsVersion("trim", core.LinksVersion))
		return
	}
	s.run(&errand{op: "trim", id: t.Stream, body: t, here: t.Here,
		try:  func() bool { return s.trimHere(t, done) },
		done: told(func(t core.Trimmed, err error) { done(t.Start, err) }, core.Trimmed{Start: -1})})
}

func (s *Shard) inspect(m *core.InspectAsk, done func(core.QueueInfo, error)) {
	s.run(&errand{op: "inspect", id: m.Stream, body: m,
		try: func() bool {
			info, err := s.inspectHere(m)
			if err == nil {
				done(info, nil)
			}
			return err == nil
		},
		done: told(done, core.QueueInfo{})})
}

func (s *Shard) inspectHere(m *core.InspectAsk) (core.QueueInfo, *core.Error) {
	c, err := s.leadingQueue("inspect", m.Stream)
	if err != nil {
		return core.QueueInfo{}, err
	}
	return c.inspectQueue(), nil
}

// survey says how this node's copy is; of the catalog, how its leader's is.
func (s *Shard) survey(a *core.SurveyAsk, done func(core.Survey, error)) {
	c := s.copies[a.Stream]
	if a.Stream == core.CatalogStream {
		c = s.agreed
		if to := s.catalogLeader(); !a.Here && !c.leads && to != 0 {
			id := s.request(to, a, told(done, core.Survey{}))
			s.timers.Add(s.now.Mono+errandWait, func() { s.unanswered(id) })
			return
		}
	}
	if c == nil {
		done(core.Survey{}, s.notLeader("survey", a.Stream))
		return
	}
	if a.Usage && c == s.agreed {
		done(core.Survey{Usage: s.surveyUsage()}, nil)
		return
	}
	if a.Cleaned {
		s.cleanedHere(c, func(o core.Offset) { done(core.Survey{Cleaned: o}, nil) })
		return
	}
	st := c.rep.Status()
	out := core.Survey{Start: c.firstOffset(), Committed: c.readable(), End: st.LogEnd, Epoch: st.Epoch, Leader: st.Leader,
		Held: st.Committed, Producers: c.mem.Clients(a.Producers), Leads: c.leads, Lone: c.leads && st.Lone}
	if out.LocalStart = c.surveyedStart(); a.Usage {
		out.Usage = new(s.diskUsage(c.id))
	}
	out.Copies, out.Stalled = s.replicaStates(c, st.Last), c.rep.CommitStall(s.now.Mono)
	if c.q != nil && a.Unsettled > 0 {
		out.Unsettled, out.Known = c.q.Unsettled(a.From, a.Unsettled)
		out.Lent, out.Forwards = c.q.Unacked(a.From, out.Known-1), c.q.Forwards(a.From, out.Known-1)
		out.TTLRules = c.q.TTLRules()
	}
	done(out, nil)
}

// replicaStates returns what a leader whose log ends at last knows of each replica.
func (s *Shard) replicaStates(c *copyOf, last core.Index) (all []core.CopyState) {
	for _, p := range c.rep.Progress(s.now.Mono) {
		if p.Late {
			p.Lag = max(p.Lag, core.LagLimit) // a witness votes in its place
		}
		node := s.nodeOf(p.Disk)
		if peer := s.peers[node]; peer != nil {
			p.Stalled = min(p.Stalled, s.now.Mono-peer.firstSeen) // the time before a restart does not count
		}
		// Other nodes may see a follower return before its leader does. It may also have lost unflushed entries.
		missed := p.InSync && (p.Match < last || c.road == core.FlushLazy && last > 0) && !s.living(node)
		all = append(all, core.CopyState{Disk: p.Disk, Last: p.Match, InSync: p.InSync, Lag: p.Lag,
			CatchingUp: p.CatchingUp || missed, Restoring: p.Restoring, Stalled: p.Stalled})
	}
	return all
}
