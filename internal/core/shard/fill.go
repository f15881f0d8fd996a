package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/stream"
)

// fetching is a stream's body on its way here from another node, a piece at a time, as
// fast as all that this node fetches may be (core/pace).
type fetching struct {
	from  core.NodeID
	run   core.Incarnation
	next  core.Index
	wants bool   // the next piece: it waits for its turn, or was asked for
	id    uint64 // of the question, and when it was asked; 0: not yet
	since core.Time
	left  int  // pieces that are not on disk: a full disk refuses some
	begun bool // the first was given to the disk: it takes the place of what was fetched before
	aside bool // the body is large, and goes to disk beside what others wait for
}

// filling is a copy that was sent a checkpoint and fetches what it lacks of the body below it
// before it takes the checkpoint. What is written meanwhile, and more than the leader keeps in
// memory, comes with the leader's next checkpoint, above this one: the copy gets nearer each
// time, if it fetches faster than clients write.
type filling struct {
	fetching
	m      *core.Replicate
	above  core.Index // what the copy has up to here stays
	has    core.Index // the last entry that came; above, where none did
	epoch  core.Epoch // of that
	eldest core.Time  // when the first of all that is below m began to come; 0: before this run
	whole  bool       // nothing more is asked for
}

// liveFor is how long after an entry was written for clients the disk counts as theirs.
const liveFor = 100 * core.Millisecond

// piecesMost is how many pieces of one body may wait for a disk that takes none.
const piecesMost = 8

// fetchBody asks for the next piece once it is its turn.
func (s *Shard) fetchBody(c *copyOf, f *fetching) {
	if f.wants || f.left >= piecesMost {
		return
	}
	f.wants, f.id, f.since = true, 0, 0
	s.lane.Want(f.from, func(bytesMax int) uint64 {
		if !s.hosts(c) || !c.fetches(f) {
			return 0
		}
		if p := s.peers[f.from]; !p.up || p.id.Incarnation != f.run {
			f.wants = false
			c.pauseFill()
			return 0
		}
		f.id, f.since = s.id(), s.now.Mono
		s.send(f.from, &core.Fill{Stream: c.id, ID: f.id, From: f.next, BytesMax: bytesMax})
		return f.id
	})
	s.runLane()
}

func (c *copyOf) fetches(f *fetching) bool {
	return c.filling != nil && &c.filling.fetching == f || c.healing != nil && &c.healing.fetching == f
}

// runLane lets those copies ask whose turn it is.
func (s *Shard) runLane() {
	s = s.control()
	if at := s.lane.Run(s.now.Mono); at != 0 {
		s.timers.Soonest(&s.laneAt, at, s.runLane)
	}
}

// fetched takes that a piece is on disk, or came to nothing.
func (s *Shard) fetched(piece uint64, bytes int) {
	live := slices.ContainsFunc(s.shards, func(d *Shard) bool { return s.now.Mono-d.liveAt < liveFor })
	s.lane.Done(s.now.Mono, piece, bytes, live)
	s.runLane()
}

// late says whether an answer is not to be expected any more.
func (f *fetching) late(now, after core.Time) bool { return f.id != 0 && now-f.since > after }

// answers says whether m is the piece that is waited for, which it is no longer then.
func (f *fetching) answers(p *peer, m *core.Filled) bool {
	ok := f.wants && f.id == m.ID && f.from == p.node
	if ok {
		f.wants, f.id = false, 0
	}
	return ok
}

// replicate takes what another copy of a stream says.
func (s *Shard) replicate(p *peer, m *core.Replicate) {
	c := s.copies[m.Stream]
	if m.Stream == core.CatalogStream {
		if s.relayedByFailed(p, m) {
			return
		}
		c = s.agreed
		s.spare(m)
	}
	if c == nil || c != s.agreed && m.Gen > c.gen {
		s.of(m.Stream).early(p, m)
		return
	}
	if c.alone || s.abstains(c, m) || s.obstructsElection(p, c, m) {
		return
	}
	if !s.forgets(c, m) && !s.asksRelease(c, m) {
		c.rep.Remind(s.now.Mono)
		s.mark(c)
		return
	}
	if m.Type == core.RepCheckpoint && c != s.agreed && m.Checkpoint != nil && !s.bare(c) {
		s.beginFill(p, c, m)
		return
	}
	if m.Type == core.RepAppend {
		c.ledBy = p.node
		if s.congested && c.raft && c != s.agreed {
			return // each group would add its window to what waits; Raft sends the entries again
		}
	}
	c.rep.Step(s.now.Mono, m)
	s.mark(c)
	if m.Type == core.RepPreVote && c.raft {
		s.advanceElection(c, m)
	}
}

// early keeps what is said of a stream that this node has not applied yet: its
// making, or its change of kind, is on its way.
func (s *Shard) early(p *peer, m *core.Replicate) {
	if len(s.earlies) >= earliesMax {
		s.earlies = append(s.earlies[:0], s.earlies[1:]...)
	}
	s.earlies = append(s.earlies, earlyMessage{p, p.id.Incarnation, m, s.now.Mono + core.Second})
}

const earliesMax = 4096

type earlyMessage struct {
	p     *peer
	run   core.Incarnation
	m     *core.Replicate
	until core.Time
}

// lateDelivery hands on what was early, once its stream is here.
func (s *Shard) lateDelivery() {
	if len(s.earlies) == 0 {
		return
	}
	all := s.earlies
	s.earlies = nil
	for _, e := range all {
		c := s.copies[e.m.Stream]
		switch {
		case c != nil && e.m.Gen <= c.gen:
			if e.p.up && e.p.id.Incarnation == e.run {
				s.replicate(e.p, e.m)
			}
		case s.now.Mono < e.until:
			s.earlies = append(s.earlies, e)
		}
	}
}

// beginFill fetches what the copy lacks of the body below a checkpoint that the leader sent, or
// goes on with what it was fetching.
func (s *Shard) beginFill(p *peer, c *copyOf, m *core.Replicate) {
	st, cp := c.rep.Status(), m.Checkpoint
	if cp.Index == 0 || cp.Index <= c.done && !m.Reject || m.Epoch < st.Epoch {
		c.rep.Step(s.now.Mono, m) // it has all that, or the sender is no leader
		s.mark(c)
		return
	}
	mem, err := stream.DecodeMemory(cp.Memory)
	if err != nil {
		s.note(8, "failed to read checkpoint", "stream", s.nameOf(c), "err", err)
		return
	}
	// A log that has an entry of the same epoch at an index is the same below it.
	shares := func(i core.Index, e core.Epoch) bool { return i == 0 || i <= cp.Index && mem.EpochAt(i) == e }
	f := c.filling
	if q := c.paused; f == nil && q != nil && (q.above == 0 || q.has >= c.done) && !s.outdated(c, q.eldest) {
		f = q
	}
	if f == nil || !shares(f.has, f.epoch) || f.above > 0 && c.hurt {
		f = &filling{fetching: fetching{next: 1}, eldest: s.now.Mono}
		if !c.hurt && c.done > 0 && shares(c.done, c.doneEpoch) && !s.outdated(c, c.eldest) {
			f.next, f.above, f.has, f.epoch, f.eldest = c.done+1, c.done, c.done, c.doneEpoch, c.eldest
		}
		s.dropHeal(c)
		s.note(0, "replica is catching up from a checkpoint", "stream", s.nameOf(c), "from", p.node, "above", f.above, "through", cp.Index)
	}
	if f.from != p.node || f.run != p.id.Incarnation || f != c.filling || f.late(s.now.Mono, 10*core.Second) {
		f.from, f.run, f.wants, f.id = p.node, p.id.Incarnation, false, 0
	}
	c.filling, c.paused = f, nil
	f.m, f.whole = m, f.next > cp.Index
	s.goOn(c, &f.fetching)
}

// outdated says whether a copy of a stream whose keys are compacted may have keys whose
// deletion is gone by now: the eldest of what it has came before.
func (s *Shard) outdated(c *copyOf, eldest core.Time) bool {
	k := &c.def.Keep
	return k.Compact && (eldest == 0 || s.now.Mono-eldest > core.Time(k.TombstoneMs)*core.Millisecond/2)
}

// pauseFill lets the copy go on without what it fetches. Who has the body sends its checkpoint
// again, and what came counts.
func (c *copyOf) pauseFill() {
	if c.filling != nil {
		c.paused, c.filling = c.filling, nil
		c.paused.m = nil
	}
}

// filledAbove ends the filling for a checkpoint that takes its place now, and gives up to
// where what the copy had stays below it.
func (c *copyOf) filledAbove(cp *core.Checkpoint) (above core.Index) {
	c.pauseFill() // one that went on before the replica had heard who leads
	if f := c.paused; f != nil && f.above <= cp.Index && f.next > cp.Index {
		above, c.eldest = f.above, f.eldest
	}
	c.paused = nil
	return above
}

// fill answers a copy that fetches what is below its checkpoint: committed entries by
// index, from memory or from the disk.
func (s *Shard) fill(p *peer, m *core.Fill) {
	m.BytesMax = s.giving.Piece(max(1, min(m.BytesMax, pace.Window)))
	run := p.id.Incarnation
	answer := func(f *core.Filled) {
		f.Stream, f.ID = m.Stream, m.ID
		s.giving.Back(m.BytesMax - sizeOf(f.Entries))
		if p.up && p.id.Incarnation == run {
			s.send(p.node, f)
		}
	}
	if at := s.giving.Take(s.now.Mono, m.BytesMax); at > s.now.Mono {
		s.timers.Add(at, func() { s.give(m, answer) })
		return
	}
	s.give(m, answer)
}

// give sends a piece of a body.
func (s *Shard) give(m *core.Fill, answer func(*core.Filled)) {
	c := s.copies[m.Stream]
	if c == nil || !c.leads && c.filling != nil {
		answer(&core.Filled{Kind: core.NotLeader})
		return
	}
	if c.hurt && (!c.leads || s.now.Mono-c.hurtAt < healServe) {
		answer(&core.Filled{Kind: core.Unavailable})
		return
	}
	done := c.done
	give := func(es []core.Entry) {
		f := &core.Filled{Entries: es, Next: done + 1, Done: true}
		if n := len(es); n > 0 {
			f.Next = es[n-1].Index + 1
			f.Done = f.Next > done
		}
		answer(f)
	}
	t := c.rep.Tail()
	first := t.First()
	if m.From >= first || m.From > done {
		give(t.Slice(m.From, done, m.BytesMax))
		return
	}
	s.load(core.Load{Stream: c.id, ByIndex: true, Index: m.From, BytesMax: m.BytesMax}, func(es []core.Entry, err error) {
		if err != nil {
			s.harmed(c, err)
			answer(&core.Filled{Kind: core.Unavailable})
			return
		}
		if len(es) == 0 && first != t.First() { // what was in the tail is on the disk by now
			s.give(m, answer)
			return
		}
		if len(es) == 0 { // nothing is left between there and the tail
			give(t.Slice(first, done, m.BytesMax))
			return
		}
		for len(es) > 0 && es[len(es)-1].Index > done {
			es = es[:len(es)-1]
		}
		give(es)
	})
}

// filled takes a piece of a body; after the last one the checkpoint itself.
func (s *Shard) filled(p *peer, m *core.Filled) {
	c := s.copies[m.Stream]
	if c != nil && c.healing != nil && c.healing.answers(p, m) {
		s.healedBy(c, m)
		return
	}
	if c == nil || c.filling == nil || !c.filling.answers(p, m) {
		s.fetched(m.ID, 0) // nobody waits for it any more
		return
	}
	f := c.filling
	through := f.m.Checkpoint.Index
	if m.Kind != core.OK || m.Done && m.Next <= through || m.Next <= f.next {
		c.pauseFill() // the leader is another, or has less than the checkpoint says
		s.fetched(m.ID, 0)
		return
	}
	f.whole = m.Next > through
	f.aside = f.aside || !f.whole
	if es := s.fillIn(c, m, through, &f.fetching); len(es) > 0 {
		f.has, f.epoch = es[len(es)-1].Index, es[len(es)-1].Epoch
	}
	f.next = min(m.Next, through+1) // what came above is not written: a later checkpoint may stand there
	s.goOn(c, &f.fetching)
}

// goOn takes a body a step on, after a piece has come or is on disk.
func (s *Shard) goOn(c *copyOf, f *fetching) {
	switch {
	case !c.fetches(f):
	case c.healing != nil && &c.healing.fetching == f:
		if !c.healing.full {
			s.fetchBody(c, f)
		}
	case !c.filling.whole:
		s.fetchBody(c, f)
	case !f.begun: // there was nothing to fetch
		s.fillIn(c, &core.Filled{}, 0, f)
	case f.left == 0: // all below the checkpoint is here: it takes its place, at once
		m := c.filling.m
		c.pauseFill() // if the sender leads no more, the next may go on from here
		c.rep.Step(s.now.Mono, m)
		s.work(c)
	}
}

func sizeOf(es []core.Entry) (n int) {
	for i := range es {
		n += es[i].Size()
	}
	return n
}
