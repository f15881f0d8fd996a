package shard

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/queue"
)

// lender is what a queue's leader is about to hand out, in the order it decided:
// what waits for bytes from the disk holds back what comes after it.
type lender struct {
	out    []handing
	late   late
	waits  []settleWait
	acks   ackBatching
	purges []purgeWait
	wakeAt core.Time
	claim  map[core.NodeID]struct{} // who has not yet said what its consumers hold
	tries  map[core.Consumer]uint32 // the present attachment of each consumer
	agreed core.Index               // of the catalog: what those who wrote and settled knew

	recordSource

	unapplied unapplied // only with a byte limit: see limit.go
	warnedAt  core.Time // of discarded annotations

	suspended bool // the queue decides nothing, because of the stream's role: see role.go
}

// handing is one decided lend, forward, drained credit or ended attachment.
type handing struct {
	what    handingKind
	after   core.Index // the last entry that was applied when it was decided
	try     uint32
	lend    queue.Lending
	forward queue.Forwarding
	drained queue.Drained
	ended   queue.Ended

	activation queue.Activation
}

type handingKind uint8

const (
	handLend handingKind = iota
	handForward
	handDrained
	handEnded
	handActivation
)

// settleWait is who is told once the settlements of a session up to seq hold.
type settleWait struct {
	session core.Session
	seq     int64
	done    func(*core.Error)
	applied core.Index // with this entry, once it is known
}

// decide lets the queue of a leading copy decide what follows from the turn.
func (s *Shard) decide(c *copyOf) {
	if !c.leads || s.paused(c) {
		return
	}
	if !c.ready && c.done >= c.leadFrom && c.rep.Status().Caught {
		c.ready = true
		s.becomeReady(c)
	}
	if c.q == nil || !c.ready || c.sealing != nil {
		return
	}
	if c.lender.suspended && !s.resumeQueue(c) {
		return
	}
	if !s.certain(c) {
		s.withhold(c)
		return
	}
	if c.rep.Yields() { // nothing can be written down: the next leader would lend again what is lent now
		s.pump(c)
		return
	}
	s.tellSettled(c)
	s.tellPurged(c)
	eff := &s.effects
	c.q.Coming(c.rep.Tail().Next() - c.next)
	c.q.DeferAcks(c.lender.acks.deadline(s.now.Mono))
	c.q.Turn(s.now, eff)
	if eff.Unused && c.def.Queue.AutoDelete || eff.Idle {
		s.removeUnused(c)
	}
	if eff.Propose != nil && !s.writeDown(c, eff.Propose) {
		return // the group slept, and elects its leader again: who decides then does so anew
	}
	l := c.lender
	if eff.DroppedAnnotations > 0 && (l.warnedAt == 0 || s.now.Mono-l.warnedAt >= core.Minute) {
		l.warnedAt = s.now.Mono
		s.note(4, "queue has reached its limit on message annotations; new annotations are discarded",
			"stream", s.nameOf(c), "limit_bytes", core.QueueAnnotationsMax)
	}
	for _, a := range eff.Activations {
		l.out = append(l.out, handing{what: handActivation, after: c.done, activation: a, try: l.tries[a.Consumer]})
	}
	for i := range eff.Lends {
		l.out = append(l.out, handing{after: c.done, lend: eff.Lends[i], try: l.tries[eff.Lends[i].Consumer]})
	}
	for i := range eff.Forwards {
		l.out = append(l.out, handing{what: handForward, after: c.done, forward: eff.Forwards[i]})
	}
	for i := range eff.Drained {
		l.out = append(l.out, handing{what: handDrained, after: c.done, drained: eff.Drained[i], try: l.tries[eff.Drained[i].Consumer]})
	}
	for i := range eff.Ended {
		l.out = append(l.out, handing{what: handEnded, after: c.done, ended: eff.Ended[i]})
	}
	if eff.WakeAt != 0 && (l.wakeAt == 0 || eff.WakeAt < l.wakeAt) {
		l.wakeAt = eff.WakeAt
		s.timers.Add(eff.WakeAt, func() {
			if l.wakeAt != 0 && l.wakeAt <= s.now.Mono && s.hosts(c) {
				l.wakeAt = 0
				s.mark(c)
			}
		})
	}
	s.pump(c)
}

// writeDown proposes what a queue decided. It says false where this leadership ends with that:
// the next one knows nothing of it.
func (s *Shard) writeDown(c *copyOf, facts []byte) bool {
	e := []core.Entry{{Kind: core.EntryQueue, Data: facts}}
	err := s.proposes(c, e)
	if err == nil {
		c.ahead.Append(&e[0])
		return true
	}
	c.q.Lost()
	return c.rep.Status().Leads
}

// becomeReady begins a leadership over a queue whose facts are all applied: before
// it lends what may be in somebody's hands, it asks who holds what.
func (s *Shard) becomeReady(c *copyOf) {
	if c == s.agreed {
		s.register()
		s.resendProposals(true)
		s.askSync()
		for _, p := range s.order {
			s.proposeFence(p)
		}
		return
	}
	if c.q == nil {
		return
	}
	if !c.writable() || c.done < c.roleIndex {
		c.lender = &lender{suspended: true}
		return
	}
	s.startLending(c, s.succession(c))
}

// startLending lets a queue decide.
func (s *Shard) startLending(c *copyOf, succession *queue.Succession) {
	c.lender = &lender{}
	c.q.Succeeds(succession)
	c.q.Lead(s.now)
	for _, r := range c.again {
		c.q.Again(r.From, r.To)
	}
	c.again = nil
	c.q.Hold(true)
	c.lender.claim = s.nodesToAwait()
	if t := s.targets[c.id]; t != nil {
		for _, hd := range t.holdings {
			hd.asked = 0
		}
		s.again(t)
		s.retarget(t)
	}
	s.claim(c)
}

// claims is which queues ask, this turn, who holds what of theirs.
type claims struct{ leads []core.Lead }

// nodesToAwait returns the nodes whose consumers a new leader waits for. They include a node that only this one cannot
// reach: until its lease ends, that node may deliver what the previous leader sent to it.
func (s *Shard) nodesToAwait() map[core.NodeID]struct{} {
	nodes := map[core.NodeID]struct{}{}
	for _, n := range s.machine.Nodes() {
		if p := s.peers[n.Node]; n.Alive && p != nil && !p.Failed() && !p.Gone() {
			nodes[n.Node] = struct{}{}
		}
	}
	return nodes
}

// awaitsConsumers reports whether consumers of an earlier leader may still register. Until then, a new consumer could
// take the queue from an exclusive one, or lock the others out.
func (c *copyOf) awaitsConsumers() bool { return len(c.lender.claim) > 0 && c.epoch > 1 }

// claim has a new leader wait, for one failure timeout at most, until all nodes have reported their unacknowledged messages.
func (s *Shard) claim(c *copyOf) {
	l := c.lender
	if len(l.claim) == 0 {
		l.claim = nil
		c.q.Hold(false)
		return
	}
	s.claims.leads = append(s.claims.leads,
		core.Lead{Stream: c.id, Gen: c.gen, Epoch: c.epoch, Leader: s.cfg.Self.Node})
	s.timers.Add(s.now.Mono+s.failureTimeout(), func() { s.claimed(c, l) })
}

func (s *Shard) claimed(c *copyOf, l *lender) {
	if c.lender == l && l.claim != nil {
		l.claim = nil
		c.q.Hold(false)
		s.mark(c)
	}
}

func (s *Shard) sendClaims() {
	if len(s.claims.leads) == 0 {
		return
	}
	m := &core.Holds{Leads: s.claims.leads}
	s.claims.leads = nil
	for _, p := range s.order {
		s.send(p.node, m)
	}
}

// held is a node's word that its consumers are attached again.
func (s *Shard) held(p *peer, m *core.Held) {
	for _, id := range m.Streams {
		s.stopWaitingFor(p.node, s.copies[id])
	}
}

// stopWaitingFor ends a new leader's wait for the unacknowledged messages of one node. c may be nil.
func (s *Shard) stopWaitingFor(n core.NodeID, c *copyOf) {
	if c == nil || c.lender == nil || c.lender.claim == nil {
		return
	}
	delete(c.lender.claim, n)
	if len(c.lender.claim) == 0 {
		s.claimed(c, c.lender)
	}
}

func (s *Shard) endLender(c *copyOf) {
	l := c.lender
	c.lender = nil
	c.q.Follow()
	for _, w := range l.waits {
		w.done(&core.Error{Op: "settle", Name: s.nameOf(c), Kind: core.Unknown, Detail: "leadership was lost"})
	}
	for _, w := range l.purges {
		w.done(0, &core.Error{Op: "purge", Name: s.nameOf(c), Kind: core.Unknown, Detail: "leadership was lost"})
	}
}

func (s *Shard) attachHere(m *core.AttachAsk, node core.NodeID) (core.Attached, *core.Error) {
	c, err := s.lending("consume", m.Stream)
	if err != nil {
		return core.Attached{}, err
	}
	who := core.Consumer{Incarnation: m.Incarnation, ID: m.Consumer}
	if m.New && c.awaitsConsumers() && !c.q.Has(who) { // its node asks again
		return core.Attached{}, &core.Error{Op: "consume", Name: c.def.Name, Kind: core.Unavailable,
			Detail: "the new leader is waiting for the existing consumers"}
	}
	if k := c.q.Attach(who, node, &m.Attach, m.Held); k != core.OK {
		delete(c.lender.tries, who)
		return core.Attached{}, &core.Error{Op: "consume", Name: c.def.Name, Kind: k}
	}
	if c.lender.tries == nil {
		c.lender.tries = map[core.Consumer]uint32{}
	}
	c.lender.tries[who] = m.Try
	s.mark(c)
	return core.Attached{Epoch: c.epoch, Rank: c.q.Rank(who, c.epoch, m.Rank, m.WasActive)}, nil
}

func (s *Shard) creditHere(m *core.CreditAsk) {
	if c, err := s.lending("consume", m.Stream); err == nil {
		c.q.Credit(core.Consumer{Incarnation: m.Incarnation, ID: m.Consumer}, &m.Credit)
		s.mark(c)
	}
}

// dropped says whether a consumer that settles was attached, and the link to its node or
// the node's run was given up since: it attaches again, and its node names what it settled.
func (l *lender) dropped(q *queue.Queue, run core.Incarnation, ss []core.Settle) bool {
	return slices.ContainsFunc(ss, func(x core.Settle) bool {
		who := core.Consumer{Incarnation: run, ID: x.Consumer}
		_, was := l.tries[who]
		return was && !q.Has(who)
	})
}

// settleHere takes settlements; done is told when they hold.
func (s *Shard) settleHere(m *core.SettleAsk, run core.Incarnation, done func(*core.Error)) {
	c, err := s.lending("settle", m.Stream)
	if err == nil && (m.Epoch != c.epoch || c.lender.dropped(c.q, run, m.Settles)) {
		err = &core.Error{Op: "settle", Name: c.def.Name, Kind: core.Unavailable, Epoch: c.epoch,
			Detail: "stale acknowledgment: the consumer has registered again since the delivery"}
	}
	if err != nil {
		done(err)
		return
	}
	c.lender.agreed = max(c.lender.agreed, m.Agreed)
	c.q.Resume(m.Session, m.Known)
	c.q.Settle(m.Session, m.Seq, run, m.Settles)
	c.lender.acks.settled(s.now.Mono, run, m.Settles, len(c.lender.waits) > 0)
	c.lender.waits = append(c.lender.waits, settleWait{session: m.Session, seq: m.Seq, done: done})
	s.mark(c)
}

// tellSettled answers the settlements that hold.
func (s *Shard) tellSettled(c *copyOf) {
	l := c.lender
	if len(l.waits) == 0 {
		return
	}
	var keep []settleWait
	due, held := l.waits, c.held()
	l.waits = nil
	for _, w := range due {
		if w.applied == 0 && c.q.SettledThrough(w.session) >= w.seq {
			w.applied = c.done
		}
		if w.applied != 0 && w.applied <= held {
			w.done(nil)
		} else {
			keep = append(keep, w)
		}
	}
	l.waits = append(keep, l.waits...)
}

// pump hands out what was decided, as far as the bytes are at hand and it may leave.
func (s *Shard) pump(c *copyOf) {
	l, held := c.lender, c.held()
	l.late.ceil(c.q, c.done, held)
	if l.loading {
		return
	}
	s.releaseLate(c, held)
	n := 0
	for n < len(l.out) && !l.loading &&
		(l.late.keeps(&l.out[n], s.cfg.Self.Incarnation, held) || s.release(c, &l.out[n])) {
		n++
	}
	if n < len(l.out)/2 { // moving a long list for each load would take quadratic time
		clear(l.out[:n])
		l.out = l.out[n:]
	} else {
		l.out = slices.Delete(l.out, 0, n)
	}
	if l.loading {
		s.loadRecords(c)
	}
}

// release hands one thing out; it reports false if its record must be loaded first.
func (s *Shard) release(c *copyOf, h *handing) bool {
	l := c.lender
	if l.loading {
		return false
	}
	var r core.Record
	switch h.what {
	case handLend:
		if h.try != l.tries[h.lend.Consumer] {
			return true // it went back when its consumer was attached again, or left
		}
		if !s.takeRecord(c, h.lend.Offset, &r) {
			return false
		}
		s.handOut(c, h, &r)
	case handForward:
		if !c.q.Attempting(h.forward.Offset) {
			return true
		}
		if !s.takeRecord(c, h.forward.Offset, &r) {
			return false
		}
		s.out.Forwards = append(s.out.Forwards, core.Forward{Stream: s.views[c.id], Offset: h.forward.Offset,
			Why: h.forward.Why, Count: h.forward.Count, Record: r, Annotations: h.forward.Annotations,
			ForwardState: h.forward.ForwardState, Sure: l.agreed > 0 && l.agreed <= s.agreed.done})
	case handActivation:
		s.sendActivation(c, &h.activation, h.try)
	case handDrained:
		s.handDrained(c, &h.drained, h.try)
	default:
		s.handEnded(c, &h.ended)
	}
	return true
}

func (s *Shard) handOut(c *copyOf, h *handing, r *core.Record) {
	g := &h.lend
	l := core.Lend{Try: h.try, Consumer: g.Consumer.ID, Offset: g.Offset, Returned: g.Returned, Again: g.Again, Record: *r,
		Requeued: g.Requeued, Annotations: g.Annotations}
	if g.Consumer.Incarnation == s.cfg.Self.Incarnation {
		s.hand(c.id, s.cfg.Self.Node, c.epoch, &l)
		return
	}
	if m := s.lendsTo(c, g.Node, g.Consumer.Incarnation, r.SizeBound()+len(l.Annotations)); m != nil {
		m.Lends = append(m.Lends, l)
	}
}

func (s *Shard) handDrained(c *copyOf, d *queue.Drained, try uint32) {
	x := core.DrainedCredit{Consumer: d.Consumer.ID, Ready: d.Ready, Try: try}
	if d.Consumer.Incarnation == s.cfg.Self.Incarnation {
		s.drained(s.cfg.Self.Node, x)
	} else if m := s.lendsTo(c, d.Node, d.Consumer.Incarnation, 0); m != nil {
		m.Drained = append(m.Drained, x)
	}
}

func (s *Shard) handEnded(c *copyOf, e *queue.Ended) {
	x := core.EndedAttachment{Consumer: e.Consumer.ID, Kind: e.Why}
	if e.Consumer.Incarnation == s.cfg.Self.Incarnation {
		s.ended(s.cfg.Self.Node, x)
	} else if m := s.lendsTo(c, e.Node, e.Consumer.Incarnation, 0); m != nil {
		m.Ended = append(m.Ended, x)
	}
}

// lendsTo gives the message that carries this turn's lends of a queue to a node, nil
// where that run of it is not linked: its lends return with the link's grace. It begins
// another message if the size bytes that the caller adds would make the last one too large.
func (s *Shard) lendsTo(c *copyOf, n core.NodeID, run core.Incarnation, size int) *core.Lends {
	p := s.peers[n]
	if p == nil || !p.up || p.id.Incarnation != run {
		return nil
	}
	if k := len(s.lends); k > 0 && s.lends[k-1].to == n && s.lends[k-1].m.Stream == c.id &&
		s.lends[k-1].size+size <= core.PeerPayloadBytesMax {
		s.lends[k-1].size += size
		return s.lends[k-1].m
	}
	m := &core.Lends{Stream: c.id, Epoch: c.epoch}
	s.lends = append(s.lends, lendsOut{n, m, size})
	return m
}

type lendsOut struct {
	to   core.NodeID
	m    *core.Lends
	size int // of the records in m
}

func (s *Shard) sendLends() {
	for _, l := range s.lends {
		s.send(l.to, l.m)
	}
	clear(s.lends)
	s.lends = s.lends[:0]
}
