package shard

import (
	"cmp"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

// target is a stream as this node enters for its clients into it: what was gathered
// this turn, what is under way to its leader, in order, until its outcome is known.
type target struct {
	id       core.StreamID
	leader   core.NodeID // to whom all of flights and settles was sent
	epoch    core.Epoch
	stale    bool // who leads must be learnt before anything is sent
	seq      int32
	landed   int32 // the last sequence that holds; -1: none does yet
	gathered []gathered
	ack      core.Ack
	wait     core.Time       // how long its askers wait for an outcome
	builder  *record.Builder // of the batch that is open
	open     bool
	patient  bool // nobody waits for what was gathered alone
	linger   linger
	flights  []*flight

	settleSeq int64
	settled   []core.Settle // gathered this turn
	settleTo  []settler
	settles   []*settleFlight
	holdings  []*holding // this node's consumers, in the order they came
	gone      []*holding // those of holdings that are detached
	detaches  []*detaching

	// verified is how many leading holdings stand has found attached. Whatever invalidates that makes the target
	// stale or calls attach, and nothing is sent to a stale target before reattach.
	verified int

	touched bool
	pending bool // in Shard.pending
	missed  bool // lends came while this node had no lease
	retryAt core.Time
	claims  core.NodeID // the leader that is to hear, once late answers have come, that all are attached; 0: none
}

type gathered struct {
	to    core.Appender
	token uint64
	count int32
}

// flight is one batch under way.
type flight struct {
	t     *target
	batch []byte
	seq   int32
	count int32
	ack   core.Ack
	parts []gathered
	after int32 // what the leader was told comes before it
	sent  bool
	sends int        // how often it was sent
	tried core.Epoch // see core.Enter
	lent  bool       // to this node's leader, who writes into it and keeps it
	until core.Time  // its askers wait
	told  bool       // its askers were told Unknown: it stays, so that the sequence has no gap

	patient bool // nobody waits for it alone
}

// last gives the sequence of the batch's last record.
func (f *flight) last() int32 { return nextSequence(f.seq, f.count-1) }

// batchBytesMax and batchRecordsMax bound what is gathered into one batch.
const (
	batchBytesMax   = 256 << 10
	batchRecordsMax = 1024
	appendWait      = 30 * core.Second
)

func (s *Shard) target(id core.StreamID) *target {
	t := s.targets[id]
	if t == nil {
		t = &target{id: id, landed: -1}
		s.targets[id] = t
		s.aim(t)
	}
	return t
}

// aim points a target at the leader that this node knows of; stale where it knows none.
func (s *Shard) aim(t *target) {
	leader, epoch := t.leader, t.epoch
	if v := s.views[t.id]; v != nil && v.Epoch >= epoch {
		leader, epoch = v.Leader, v.Epoch
	}
	if leader == 0 || leader != s.cfg.Self.Node && !s.living(leader) {
		s.stray(t)
		return
	}
	s.stray(t)
	s.aimAt(t, leader, epoch)
}

func (s *Shard) touch(t *target) {
	if !t.touched {
		t.touched = true
		s.touched = append(s.touched, t)
	}
	s.pend(t)
}

func (s *Shard) appends(as []core.Append) {
	for i := range as {
		a := &as[i]
		if !s.admitSize(a) {
			continue
		}
		if a.Copied != nil {
			s.appendCopied(a)
			continue
		}
		if a.Batch != nil {
			s.appendBatch(a)
			continue
		}
		if s.views[a.Stream] == nil {
			s.reply(&ack{who: asker{to: a.To, token: a.Token}}, core.Appended{},
				&core.Error{Op: "append", Kind: core.NotExist, Detail: "no such stream"})
			continue
		}
		if a.Named != nil {
			s.gatherNamed(a)
			continue
		}
		s.gather(s.target(a.Stream), a)
	}
}

func (s *Shard) gather(t *target, a *core.Append) {
	v := s.views[t.id]
	if t.open && refusesAtLimit(v) {
		s.closeBatch(t) // each is taken or refused alone
	}
	wait := a.WaitMax
	if wait == 0 {
		wait = appendWait
	}
	if t.open && t.wait != wait {
		s.closeBatch(t)
	}
	if t.open && (t.builder.Size() > batchBytesMax || t.builder.Len()+len(a.Records) > batchRecordsMax) {
		s.closeBatch(t)
	}
	if !t.open {
		t.open, t.ack, t.wait, t.builder = true, core.AckNone, wait, s.freeBuilder()
		t.builder.Reset(s.session, t.seq, s.now.Wall)
		t.patient, t.linger.allowed = true, mayLinger(v)
	}
	t.patient, t.linger.allowed = t.patient && a.Patient, t.linger.allowed && a.Linger
	if v != nil {
		t.builder.For(v.Queue)
	}
	t.builder.AddAll(a.Records, a.Named)
	t.ack = stronger(t.ack, a.Ack)
	t.gathered = append(t.gathered, gathered{a.To, a.Token, int32(len(a.Records))})
	s.touch(t)
}

// buildersKept is how many builders wait for the next batch: a stream that rests has none.
const buildersKept = 32

func (s *Shard) freeBuilder() *record.Builder {
	n := len(s.builders)
	if n == 0 {
		return new(record.Builder)
	}
	b := s.builders[n-1]
	s.builders = s.builders[:n-1]
	return b
}

// stronger gives the level that satisfies both.
func stronger(a, b core.Ack) core.Ack { return min(a, b) }

// closeBatch puts what was gathered under way.
func (s *Shard) closeBatch(t *target) {
	f := &flight{t: t, seq: t.seq, count: int32(t.builder.Len()), ack: t.ack, batch: t.builder.Finish(),
		parts: append([]gathered(nil), t.gathered...), until: s.now.Mono + t.wait,
		patient: t.patient}
	if len(s.builders) < buildersKept {
		s.builders = append(s.builders, t.builder)
	}
	clear(t.gathered)
	t.gathered, t.open, t.builder = t.gathered[:0], false, nil
	t.seq = nextSequence(t.seq, f.count)
	t.flights = append(t.flights, f)
	t.linger.sent(s.now.Mono)
}

// nextSequence counts records as producers do: it wraps at 2^31.
func nextSequence(seq, count int32) int32 { return int32((int64(seq) + int64(count)) & 0x7fffffff) }

// overdue tells the askers of batches that waited as long as they wished that nobody
// knows. The batches themselves go on: they may hold yet.
// Their memory is then counted here, for the askers no longer owe it.
func (s *Shard) overdue(t *target) {
	for _, f := range t.flights {
		if !f.told && s.now.Mono >= f.until {
			f.told = true
			s.tellParts(f, core.Appended{}, core.Fail("append", core.Unknown, "timed out waiting for the leader to acknowledge the write"))
		}
		if f.told && !f.lent {
			s.unasked += len(f.batch)
		}
	}
}

// enterGathered sends what was gathered, of every target touched.
func (s *Shard) enterGathered() {
	for len(s.touched) > 0 {
		ts := s.touched
		s.touched = s.untouched
		for _, t := range ts {
			owner := s.of(t.id)
			t.touched = false
			if t.open && !owner.lingers(t) {
				owner.closeBatch(t)
			}
			owner.closeSettles(t)
			owner.sendTarget(t)
		}
		s.untouched = core.Emptied(ts)
	}
}

// sendTarget sends what was not sent yet to the leader, in order.
func (s *Shard) sendTarget(t *target) {
	if t.stale {
		return
	}
	local := t.leader == s.cfg.Self.Node
	for i := 0; i < len(t.flights) && !t.stale; i++ {
		f := t.flights[i]
		if f.sent {
			continue
		}
		f.sent, f.sends = true, f.sends+1
		m := &core.Enter{Stream: t.id, Ack: f.ack, Agreed: s.agreed.done, Batch: f.batch, After: t.landed}
		if i > 0 {
			m.After = t.flights[i-1].last()
		}
		f.after = m.After
		m.Tried = f.tried
		if f.tried == 0 && s.eager(t.id) {
			f.tried = t.epoch
		}
		if local {
			if f.lent { // what was written into then may still be on its way to a disk
				m.Batch = slices.Clone(f.batch)
			}
			f.lent = true
			n := len(t.flights)
			s.enter(m, appendWait, asker{flight: f})
			i -= n - len(t.flights)
			continue
		}
		sends := f.sends
		s.request(t.leader, m, func(r *core.Response) {
			if b, ok := r.Body.(*core.Entered); ok && r.Err == nil {
				s.landed(f, b.Appended, nil)
			} else if f.sends == sends { // otherwise, the leader may still accept a later attempt
				s.landed(f, core.Appended{}, orUnknown(r.Err))
			}
		})
	}
	s.sendSettles(t)
	s.sendDetaches(t)
}

func orUnknown(e *core.Error) *core.Error {
	if e == nil {
		return core.Fail("append", core.Unknown, "unexpected response from the leader")
	}
	return e
}

// landed is one batch's outcome, as its leader told it.
func (s *Shard) landed(f *flight, done core.Appended, err *core.Error) {
	t := f.t
	at := slices.Index(t.flights, f)
	if at < 0 {
		return
	}
	switch kind := core.KindOf(err.OrNil()); kind {
	case core.OK, core.Duplicate:
		if kind == core.Duplicate {
			done.Base, err = -1, nil
		}
		t.flights = slices.Delete(t.flights, at, at+1)
		t.landed = f.last()
		if !f.told {
			s.tellParts(f, done, nil)
		}
	case core.OutOfOrder:
		if at == 0 && f.after >= 0 && f.after == t.landed {
			// The leader, who is sure that it leads, lacks what this node was told holds. The
			// stream is of a kind that may lose it; what comes now does not wait for it.
			s.note(8, "leader is missing messages that it previously reported as written", "stream", t.id,
				"sequence", t.landed)
			t.landed = -1
		}
		s.again(t)
	case core.NotLeader, core.NoLeader, core.Unknown, core.Unavailable, core.Shut, core.Fenced:
		s.again(t) // the session's number tells the leader whether it has it
	default:
		// Nothing was appended, nor was what came behind it: that is sent again, and says
		// that this one is not coming.
		t.flights = slices.Delete(t.flights, at, at+1)
		if !f.told {
			s.tellParts(f, done, err)
		}
		if refusesEachBatch(kind) {
			return
		}
		for _, g := range t.flights[at:] {
			g.sent = false
		}
		s.touch(t)
	}
}

func (s *Shard) tellParts(f *flight, done core.Appended, err *core.Error) {
	base := done.Base
	for _, p := range f.parts {
		if p.to != nil {
			d := done
			if done.Base >= 0 {
				d.Base = base
			}
			s.out.Answers = append(s.out.Answers, Answer{Appender: p.to, Token: p.token, Appended: d, Err: err.OrNil()})
		}
		base += core.Offset(p.count)
	}
}

// again has all that is under way sent once more, from the first on, as soon as a
// leader is known; if it is known already, in a moment.
func (s *Shard) again(t *target) {
	t.unsent()
	s.stray(t)
	if t.retryAt > s.now.Mono {
		return
	}
	t.retryAt = s.now.Mono + 20*core.Millisecond
	s.timers.Add(t.retryAt, func() { s.retarget(t) })
}

// retarget looks who leads, and sends what waits.
func (s *Shard) retarget(t *target) {
	if s.targets[t.id] == t {
		s.aim(t)
	}
}

// appendBatch takes a finished batch, which is sent once.
func (s *Shard) appendBatch(a *core.Append) {
	who := asker{to: a.To, token: a.Token}
	m := &core.Enter{Stream: a.Stream, Ack: a.Ack, IfEpoch: a.IfEpoch, Batch: a.Batch, After: -1, Txn: a.Txn, Copied: a.Copied}
	wait := cmp.Or(a.WaitMax, appendWait)
	if c := s.copies[a.Stream]; c != nil && (c.leads || len(c.rising) > 0) {
		if len(c.rising) > 0 {
			s.waitsToRise(c, m, wait, who)
		} else {
			s.enter(m, wait, who)
		}
		return
	}
	err := s.notLeader("append", a.Stream)
	if a.Here || err.Kind != core.NotLeader || !s.living(err.Leader) {
		s.refuse(who, err)
		return
	}
	id := s.request(err.Leader, m, func(r *core.Response) {
		if b, ok := r.Body.(*core.Entered); ok && r.Err == nil {
			s.reply(&ack{who: who}, b.Appended, nil)
			return
		}
		s.refuse(who, orUnknown(r.Err))
	})
	if m.Copied != nil {
		s.timers.Add(s.now.Mono+wait, func() { s.unanswered(id) })
	}
}

// dropTarget fails what this node has in flight to a stream that was removed.
func (s *Shard) dropTarget(st *core.Stream) {
	t := s.targets[st.ID]
	if t == nil {
		return
	}
	delete(s.targets, st.ID)
	err := &core.Error{Op: "append", Name: st.Name, Kind: core.NotExist, Detail: "the stream was deleted"}
	if t.open {
		s.closeBatch(t)
	}
	s.closeSettles(t)
	for _, f := range t.flights {
		if !f.told {
			s.tellParts(f, core.Appended{}, err)
		}
	}
	for _, f := range t.settles {
		for _, w := range f.to {
			s.out.Answers = append(s.out.Answers, Answer{Settler: w.to, Token: w.token, Err: err})
		}
	}
	t.flights, t.settles = nil, nil // so that a late response is not reported again
	for _, d := range t.detaches {
		if done := d.done; done != nil {
			d.done = nil // its leader may answer yet
			done()
		}
	}
	for _, hd := range t.holdings {
		delete(s.holdings, hd.id)
		kind := core.NotExist
		if hd.done == nil && !hd.attach.Aside && s.lostByFailure(st) {
			kind = core.Fenced
		}
		s.attachFailed(hd, &core.Error{Op: "consume", Name: st.Name, Kind: kind})
	}
}
