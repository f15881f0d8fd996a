package shard

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/replica"
	"trine/internal/core/stream"
)

// asker is who waits for an answer: a batch that this node entered, a front end's
// finished batch, or another node.
type asker struct {
	flight *flight // entered here, by session
	to     core.Appender
	token  uint64
	peer   *peer // another node
	run    core.Incarnation
	id     uint64
}

// ack is an append whose answer has not left.
type ack struct {
	index core.Index
	level core.Ack
	until core.Time // after which nobody is to wait
	who   asker
	done  core.Appended

	position float64   // in the stream's throttle, or 0
	delayEnd core.Time // from which the throttle no longer delays it
}

// enter appends one batch to a copy that leads, or says why not. Its answer is
// Unknown after wait.
func (s *Shard) enter(m *core.Enter, wait core.Time, who asker) {
	c := s.copies[m.Stream]
	if m.Copied != nil && c != nil && len(c.rising) > 0 {
		s.waitsToRise(c, m, wait, who)
		return
	}
	var h record.Header
	if err := s.admit(c, m, &h); err != nil {
		s.refuse(who, err)
		return
	}
	st := c.rep.Status()
	a := ack{level: m.Ack, until: s.now.Mono + wait, who: who,
		done: core.Appended{Start: c.firstOffset(), Stamp: h.Max, Epoch: c.epoch}}
	if m.Copied != nil {
		s.enterCopied(c, m, &h, a)
		return
	}
	// Whether it is there already comes first: what is must not be called refused.
	verdict, base := s.checkBatch(c, m, &h)
	if !c.writable() && verdict != stream.Repeated && verdict != stream.RepeatedLost {
		s.refuse(who, s.refuseWrite(c, m, &h))
		return
	}
	switch verdict {
	case stream.New:
	case stream.Repeated, stream.RepeatedLost:
		a.index, a.done.Base = st.Last, base
		if verdict == stream.RepeatedLost {
			a.done.Base = -1
		}
		if h.Producer >= 0 && a.index > c.done && s.deposed(c) {
			s.refuse(who, leaseOver(c, core.Unknown))
			return
		}
		s.await(c, a)
		return
	case stream.NotBegun:
		a.done.Base = base // its sender asks whether it may begin, and comes again
	default:
		s.refuse(who, s.refusal(c, verdict, m, &h))
		return
	}
	if err := s.closed(c, m, &h, &st); err != nil {
		s.refuse(who, err)
		return
	}
	if verdict == stream.NotBegun {
		s.reply(&a, a.done, &core.Error{Op: "append", Name: c.def.Name, Kind: core.NotBegun})
		return
	}
	a.done.Stamp += s.timed(c, &h, m.Batch)
	e := []core.Entry{{Kind: core.EntryBatch, Count: h.LastDelta + 1, Data: m.Batch}}
	if err := s.proposes(c, e); err != nil {
		s.risesOr(c, m, wait, who, err)
		return
	}
	c.ahead.Append(&e[0])
	c.entered(m, &e[0])
	s.chargeThrottle(c, &h)
	if n := s.limitedBytes(c, &h, m.Batch); n > 0 && c.lender != nil {
		c.lender.unapplied.add(e[0].Index, n)
	}
	a.index, a.done.Base = e[0].Index, e[0].Base
	s.await(c, a)
}

// admit checks that c leads and can look at a batch, and parses the batch's header into h.
func (s *Shard) admit(c *copyOf, m *core.Enter, h *record.Header) *core.Error {
	switch {
	case c == nil || !c.leads:
		return s.notLeader("append", m.Stream)
	case s.paused(c):
		return errPaused("append", c)
	case c.sealing != nil:
		return &core.Error{Op: "append", Name: c.def.Name, Kind: core.Unavailable,
			Detail: "a replication mode change is in progress"}
	case m.IfEpoch != 0 && m.IfEpoch != c.epoch:
		return &core.Error{Op: "append", Name: c.def.Name, Kind: core.Fenced, Epoch: c.epoch}
	}
	var err error
	if *h, err = record.Parse(m.Batch); err != nil || h.Size() != len(m.Batch) {
		return &core.Error{Op: "append", Name: c.def.Name, Kind: core.Invalid, Err: err}
	}
	if c.q != nil && h.Transactional() { // a delivery cannot be rolled back
		return &core.Error{Op: "append", Name: c.def.Name, Kind: core.Invalid, Detail: "queues do not accept transactional writes"}
	}
	return nil
}

// refusal says why a stream does not take a batch of this verdict. What this node lacks, a marker for
// instance, another may have that leads by now.
func (s *Shard) refusal(c *copyOf, v stream.Verdict, m *core.Enter, h *record.Header) *core.Error {
	e := &core.Error{Op: "append", Name: c.def.Name, Kind: core.Fenced, Detail: "stale producer epoch"}
	switch v {
	case stream.Gap:
		// A stream that accepts nothing refused the batch before this one too, and so caused the gap. A producer
		// that gets a sequence error starts a new epoch, in which it resends what is already stored. A node would
		// resend its batches, and need one round trip for each refusal.
		st := c.rep.Status()
		if err := s.closed(c, m, h, &st); err != nil && (h.Producer >= 0 || refusesEachBatch(err.Kind)) {
			return err
		}
		e.Kind, e.Detail = core.OutOfOrder, ""
	case stream.GapAtTakeover:
		e.Kind, e.Detail = core.Unavailable, "earlier batches of the producer were not copied from the other cluster; retry"
	case stream.InTransaction:
		e.Kind, e.Detail = core.Conflict, "the producer has an open transaction"
	case stream.Deposed:
		e.Kind, e.Detail = core.Conflict, "a newer coordinator has ended a transaction of this producer"
		return e
	case stream.Mismatch:
		e.Kind, e.Detail = core.Conflict, "the named producer has another highest ID"
	case stream.Crowded:
		e.Kind, e.Detail = core.Unavailable, "too many open or aborted transactions"
	default:
		return e
	}
	if !s.certain(c) {
		return leaseOver(c, core.NoLeader)
	}
	return e
}

// refusesEachBatch reports whether a leader that refuses a node's batch with this error also answers each batch behind
// it: with the same error while its cause lasts, and otherwise by reporting the gap.
func refusesEachBatch(kind core.Kind) bool {
	return kind == core.NotWritable || kind == core.Full || kind == core.Refused
}

// entered notes what a queue is to know of a batch that was just appended.
func (c *copyOf) entered(m *core.Enter, e *core.Entry) {
	if c.q != nil && m.Tried != 0 && m.Tried < c.epoch {
		c.repeated(e.Base, e.Next()-1)
	}
	if c.lender != nil {
		c.lender.agreed = max(c.lender.agreed, m.Agreed)
	}
}

// clocksAgree is how far the clocks of two nodes, and the way between them, may lie apart without
// anybody looking.
const clocksAgree = 10 // ms

// timed has the messages that a node enters into a queue count their time by this node's clock from
// now on: it decides when they expire, and the other's clock may be wrong. It gives by how much their
// stamps moved.
func (s *Shard) timed(c *copyOf, h *record.Header, batch []byte) core.Stamp {
	d := s.now.Wall - h.First
	if c.q == nil || h.Producer >= -1 || d >= -clocksAgree && d <= clocksAgree {
		return 0
	}
	if err := s.coder.Shift(batch, d); err != nil {
		s.note(8, "failed to adjust batch timestamps", "stream", s.nameOf(c), "err", err)
		return 0
	}
	return d
}

func leaseOver(c *copyOf, k core.Kind) *core.Error {
	return &core.Error{Op: "append", Name: c.def.Name, Kind: k, Detail: "this node's lease has expired"}
}

// deposed says whether another may lead by now what c led: its node's lease is over.
// Before a run's first lease it leads by an election that came after its start.
func (s *Shard) deposed(c *copyOf) bool {
	return c.def.NeedsLease() && s.leaseExpired()
}

// closed says why a copy takes no new batch now, nil where it does.
func (s *Shard) closed(c *copyOf, m *core.Enter, h *record.Header, st *replica.Status) *core.Error {
	switch {
	case h.Producer >= -1 && s.deposed(c):
		// A client's own batch is sent once: the client is told at once to look for who
		// leads by now. What a node entered waits, for it can be sent again.
		return leaseOver(c, core.NotLeader)
	case c.yielding != nil:
		return &core.Error{Op: "append", Name: c.def.Name, Kind: core.Unavailable,
			Detail: "leadership transfer in progress"}
	case s.congested:
		return &core.Error{Op: "append", Name: c.def.Name, Kind: core.Unavailable,
			Detail: "the leader's disk is stalled"}
	}
	// Consumers need their stored offsets, which have no batch, and wait for the markers of transactions.
	if err := s.checkSpace(c, m.Batch != nil && !h.Control()); err != nil {
		return err
	}
	switch {
	case m.Ack == core.AckCommit && !st.MinOK && !c.raft: // under Raft it waits for a majority
		return &core.Error{Op: "append", Name: c.def.Name, Kind: core.Refused, Epoch: c.epoch}
	case m.Ack == core.AckCommit && st.FewZones:
		return c.tooFewZones("append")
	}
	return s.checkLimit(c, h, m.Batch)
}

func (c *copyOf) tooFewZones(op string) *core.Error {
	return &core.Error{Op: op, Name: c.def.Name, Kind: core.Refused, Epoch: c.epoch,
		Detail: fmt.Sprintf("the in-sync replicas span fewer than %d zones", c.def.Policy.MinZones)}
}

// proposes appends to a copy, which may have slept: also one that refuses because it
// wakes has something to say, and nobody else asks it.
func (s *Shard) proposes(c *copyOf, es []core.Entry) error {
	err := c.rep.Propose(s.now.Mono, es)
	if err == nil && c.lender != nil && len(c.def.Members) > 1 {
		c.lender.acks.proposed(s.now.Mono, es)
	}
	s.mark(c)
	return err
}

func (s *Shard) await(c *copyOf, a ack) {
	c.urgent = c.urgent || a.who.flight == nil || !a.who.flight.patient
	if a.level != core.AckCommit {
		c.ackedEarly = max(c.ackedEarly, a.index)
	}
	if delayed := c.throttle.enqueue(&a, s.now.Mono); a.level == core.AckNone && !delayed {
		s.reply(&a, a.done, nil)
	} else {
		c.acks = append(c.acks, a)
	}
	s.mark(c)
}

// acknowledge answers the appends that hold as they asked. Below every in-sync copy
// an answer needs this node's lease, and that it hears a majority: what only a leader has
// is lost if it is cut off, and is answered no longer once that seems so.
func (s *Shard) acknowledge(c *copyOf) {
	if len(c.acks) == 0 {
		return
	}
	st := c.rep.Status()
	free := c.def == nil || c.raft || // under Raft it waits for the majority
		s.certain(c) && (!s.doubtsSelf || !c.def.NeedsLease())
	keep, held, allowed := c.acks[:0], c.held(), s.allowedPosition(c)
	zoned := c.def != nil && c.def.Policy.MinZones > 0
	for i := range c.acks {
		a := &c.acks[i]
		holds := a.index <= held && (!zoned || a.level != core.AckCommit || a.index <= st.Zoned)
		if a.level == core.AckLeader && !c.raft {
			holds = a.index <= st.Persisted
		}
		gated := a.level == core.AckLeader || c.def != nil && c.def.Policy.Commit == core.CommitLeader
		if y := c.yielding; gated && y != nil && y.asked && a.index > y.through {
			holds = false // the successor may take over without it
		}
		if holds = holds && a.position <= allowed; !holds || gated && !free {
			if holds {
				s.withhold(c)
			}
			keep = append(keep, *a)
			continue
		}
		a.done.InSync = st.InSync
		s.reply(a, a.done, nil)
	}
	clear(c.acks[len(keep):])
	c.acks = keep
}

// expireAcks answers Unknown to those who waited as long as they wished.
func (s *Shard) expireAcks(c *copyOf) {
	keep := c.acks[:0]
	for i := range c.acks {
		a := &c.acks[i]
		if a.until > s.now.Mono || a.who.flight != nil {
			keep = append(keep, *a)
			continue
		}
		s.reply(a, core.Appended{}, &core.Error{Op: "append", Name: s.nameOf(c), Kind: core.Unknown,
			Detail: "replication timed out"})
	}
	clear(c.acks[len(keep):])
	c.acks = keep
}

// releaseHeld answers what waited for the lease.
func (s *Shard) releaseHeld() {
	if !s.leased() {
		return
	}
	for _, d := range s.shards {
		d.resumeWithLease()
	}
}

func (s *Shard) resumeWithLease() {
	for _, t := range s.pending {
		if t.missed && s.sure() {
			t.missed = false
			for _, hd := range t.holdings {
				hd.asked = 0
			}
			s.again(t)
		}
	}
	cs := s.withheld
	s.withheld = nil
	for _, c := range cs {
		c.withheld = false
		s.mark(c)
	}
}

func (s *Shard) refuse(who asker, err *core.Error) { s.reply(&ack{who: who}, core.Appended{}, err) }

func (s *Shard) reply(a *ack, done core.Appended, err *core.Error) {
	w := &a.who
	switch {
	case w.flight != nil:
		s.landed(w.flight, done, err)
	case w.to != nil:
		s.out.Answers = append(s.out.Answers, Answer{Appender: w.to, Token: w.token, Appended: done, Err: err.OrNil()})
	case w.peer != nil && w.peer.up && w.peer.id.Incarnation == w.run:
		s.respond(w.peer, w.id, err, &core.Entered{Appended: done})
	}
}

// notLeader says who leads a stream, as this node knows it.
func (s *Shard) notLeader(op string, id core.StreamID) *core.Error {
	v := s.views[id]
	if v == nil {
		return &core.Error{Op: op, Kind: core.NotExist, Detail: "no such stream"}
	}
	e := &core.Error{Op: op, Name: v.Name, Kind: core.NotLeader, Leader: v.Leader, Epoch: v.Epoch}
	if v.Leader == 0 {
		e.Kind = core.NoLeader
	}
	if v.Leader == s.cfg.Self.Node {
		e.Leader = 0 // not yet, or no longer
	}
	return e
}

// memory gives what the stream remembers, where it leads with all that is appended.
func (s *Shard) memory(c *copyOf) *stream.Memory {
	if !c.leads {
		return c.mem
	}
	if c.ahead == nil {
		c.ahead = c.mem.Clone()
		t := c.rep.Tail()
		for i := c.done + 1; i <= t.Last(); i++ {
			c.ahead.Append(t.Entry(i))
		}
	}
	return c.ahead
}
