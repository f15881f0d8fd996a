package consumer

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/rpc"
)

// group contains this node's consumers of one queue. It implements outbox.Consumers.
type group struct {
	m         *Manager
	route     *outbox.Route
	consumers []*consumer // in the order of their arrival
	detached  []*consumer // a subset of them
	crediting []*consumer // those that may have unsent credits
	verified  int         // how many leading consumers are known to be registered with the route's leader

	open        settlement // collects those of this step
	inflight    []*settlement
	detaches    []*detach
	requestedBy core.NodeID // a leader that is waiting until the premature registrations are answered, or 0
}

// settlement is one step's acknowledgments for a queue.
type settlement struct {
	seq     int64
	settles []core.Settle
	waiters []waiter
	sent    bool
}

type waiter struct {
	to    core.Settler
	token uint64
}

// detach is a consumer that has left. The leader must learn that, however long it takes, to requeue its messages.
type detach struct {
	id             core.ConsumerID
	done           func(error) // may be nil
	sent, graceful bool
}

func (g *group) Reset(unregister bool) {
	for _, s := range g.inflight {
		s.sent = false
	}
	for _, d := range g.detaches {
		d.sent = false
	}
	for i := 0; unregister && i < len(g.consumers); i++ {
		g.consumers[i].leader = 0
	}
}

func (g *group) Register() {
	g.verified = 0
	for _, c := range slices.Clone(g.consumers) {
		if c.leader != g.route.Leader {
			g.register(c)
		}
	}
}

func (g *group) Flush() {
	g.sendSettles()
	g.sendCredits()
	g.sendDetaches()
}

func (g *group) Busy() (requests, consumers bool) {
	return len(g.inflight)+len(g.detaches) > 0, len(g.consumers) > 0
}

func (g *group) Close(def *core.Stream, err *core.Error) {
	m := g.m
	g.closeSettlement()
	for _, s := range g.inflight {
		for _, w := range s.waiters {
			m.settled(w, err)
		}
	}
	g.inflight = nil // so that a late response is ignored
	for _, d := range g.detaches {
		g.answerDetach(d)
	}
	// Such a queue may have been deleted only because this node was declared failed.
	q := def.Queue
	byFailure := q != nil && (def.Owner.Incarnation == m.Self.Incarnation || q.AutoDelete || q.IdleMs > 0) && m.Meta.Fenced(m.Self)
	for _, c := range g.consumers {
		ended := &core.Error{Op: "consume", Name: def.Name, Kind: core.NotExist}
		if delete(m.consumers, c.Consumer); byFailure && c.done == nil && !c.Aside {
			ended.Kind = core.Fenced
		}
		m.fail(c, ended)
	}
}

// register sends a consumer's whole state to the leader.
func (g *group) register(c *consumer) {
	m, leader := g.m, g.route.Leader
	if g.closeSettlement(); c.registered {
		g.verified = 0
	}
	c.leader, c.epoch, c.registered, c.premature, c.attempt = leader, g.route.Epoch, false, false, c.attempt+1
	c.credits = nil // the registration includes them
	ask := &core.AttachAsk{Attach: c.Attach, Incarnation: m.Self.Incarnation, Try: c.attempt, Held: g.claim(c)}
	ask.Attach.Settled, ask.New = false, c.done != nil && len(ask.Held) == 0 // this node acknowledges for such a consumer
	if def := m.Meta.Stream(c.Stream); def != nil && def.Queue != nil && def.Queue.SingleActive {
		ask.WatchActive, ask.Rank, ask.WasActive = true, c.rank, c.activation != nil && c.activation.Active
	}
	answered := func(a core.Attached, err error) {
		g.registered(c, leader, ask.Try, a, core.AsError("consume", err))
		if g.requestedBy != 0 && !slices.ContainsFunc(g.consumers, func(c *consumer) bool { return c.premature }) {
			m.RPC.Send(g.requestedBy, &core.Held{Streams: []core.StreamID{g.route.Stream}})
			g.requestedBy = 0
		}
	}
	drain := core.Credit{Stream: c.Stream, Consumer: c.Consumer, Drain: true}
	if leader == m.Self.Node {
		a, err := m.leader.Attach(ask, leader)
		if c.draining && err == nil {
			m.sendCredit(leader, drain)
		}
		answered(a, err.OrNil())
	} else if m.RPC.Call(leader, ask, rpc.Decode(answered, core.Attached{})); c.draining {
		m.sendCredit(leader, drain)
	}
}

// claim returns the messages that a leader must treat as delivered to a consumer. They include those whose final
// acknowledgments are in flight. Returns in flight are dropped, because a new registration returns those messages anyway.
func (g *group) claim(c *consumer) []core.OffsetRange {
	all := c.unacked.Clone()
	for _, s := range g.inflight {
		for i := range s.settles {
			if x := &s.settles[i]; x.Consumer == c.Consumer {
				x.Verdicts = slices.DeleteFunc(slices.Clone(x.Verdicts), func(v core.Verdict) bool { return !v.Outcome.Final() })
				for _, v := range x.Verdicts {
					for o := v.From; o <= v.To; o++ {
						all.Add(o)
					}
				}
			}
		}
	}
	return all.Ranges()
}

// registered handles the response to a registration.
func (g *group) registered(c *consumer, leader core.NodeID, attempt uint32, a core.Attached, err *core.Error) {
	r := g.route
	if err == nil && c.leader == leader && c.attempt == attempt && r.Leader == leader {
		if c.rank = a.Rank; a.Epoch < r.Epoch { // the leader has yet to learn of its new epoch
			err = &core.Error{Op: "consume", Kind: core.Unavailable}
		} else if c.epoch = a.Epoch; a.Epoch > r.Epoch {
			r.SetEpoch(a.Epoch)
			for _, other := range g.consumers {
				if other.epoch < a.Epoch {
					other.leader = 0
				}
			}
			g.Register()
		}
	}
	switch {
	case g.m.consumers[c.Consumer] != c || c.leader != leader || c.attempt != attempt: // a later one has its own response
	case err == nil:
		g.m.answer(c.done, nil)
		c.registered, c.premature, c.done = true, false, nil
		r.Touch()
	case !outbox.Retriable(err):
		g.remove(c)
		g.m.fail(c, err)
	case c.premature && !r.Stale && r.Leader == leader:
		g.register(c)
	default:
		c.leader = 0
		r.Retry(false)
	}
}

func (g *group) remove(c *consumer) {
	if g.m.consumers[c.Consumer] == c {
		delete(g.m.consumers, c.Consumer)
	}
	if i := slices.Index(g.consumers, c); i >= 0 {
		if g.consumers = slices.Delete(g.consumers, i, i+1); i < g.verified {
			g.verified--
		}
	}
	if g.hasUnsentSettles() { // they may have waited for its registration
		g.route.Touch()
	}
	if c.detached {
		g.detached = slices.DeleteFunc(g.detached, func(other *consumer) bool { return other == c })
	}
}

// accept acknowledges a message for a consumer that does not do so itself.
func (g *group) accept(c *consumer, o core.Offset) {
	g.route.Touch()
	if n := len(g.open.settles); n == 0 || g.open.settles[n-1].Consumer != c.Consumer {
		g.open.settles = append(g.open.settles, core.Settle{Stream: c.Stream, Consumer: c.Consumer})
	}
	s := &g.open.settles[len(g.open.settles)-1]
	if n := len(s.Verdicts); n > 0 && s.Verdicts[n-1].To == o-1 && s.Verdicts[n-1].Outcome == core.Accept {
		s.Verdicts[n-1].To = o
	} else {
		s.Verdicts = append(s.Verdicts, core.Verdict{From: o, To: o, Outcome: core.Accept})
	}
}

func (g *group) closeSettlement() {
	if s := &g.open; len(s.settles)+len(s.waiters) > 0 {
		g.inflight = append(g.inflight, &settlement{seq: s.seq + 1, settles: slices.Clone(s.settles), waiters: slices.Clone(s.waiters)})
		clear(s.settles)
		clear(s.waiters)
		s.seq, s.settles, s.waiters = s.seq+1, s.settles[:0], s.waiters[:0]
	}
}

// allRegistered reports whether the leader knows every consumer. It would ignore the acknowledgments of others.
func (g *group) allRegistered() bool {
	for ; g.verified < len(g.consumers); g.verified++ {
		if c := g.consumers[g.verified]; !c.registered || c.leader != g.route.Leader || c.epoch != g.route.Epoch {
			return false
		}
	}
	return true
}

func (g *group) sendSettles() {
	m, r := g.m, g.route
	if g.closeSettlement(); r.Stale || len(g.inflight) == 0 || !g.allRegistered() {
		return
	}
	for i := 0; i < len(g.inflight) && !r.Stale; i++ {
		s := g.inflight[i]
		if s.sent {
			continue
		}
		s.sent = true
		ask := &core.SettleAsk{Stream: r.Stream, Epoch: r.Epoch, Session: m.Meta.Session, Known: g.inflight[0].seq - 1, Seq: s.seq,
			Agreed: m.Meta.Replica.Applied, Settles: s.settles}
		if r.Leader == m.Self.Node {
			m.leader.Settle(ask, m.Self.Incarnation, func(err *core.Error) { g.settled(s, err) })
		} else {
			m.RPC.Call(r.Leader, ask, func(response *core.Response) { g.settled(s, response.Err) })
		}
	}
}

// creditInOrder sends a credit once the earlier acknowledgments are sent, and a drain also after the earlier batches.
// The leader then knows the messages that they requeue or add, so the client need not wait for their commit.
func (g *group) creditInOrder(c *consumer, credit core.Credit) {
	afterBatch := credit.Drain && g.route.Expedite()
	if len(c.credits) == 0 && !afterBatch && !g.hasUnsentSettles() {
		g.m.sendCredit(c.leader, credit)
		return
	}
	if len(c.credits) == 0 {
		g.crediting = append(g.crediting, c)
	}
	c.credits = append(c.credits, credit)
	g.route.Touch()
}

func (g *group) hasUnsentSettles() bool {
	return len(g.open.settles) > 0 || len(g.inflight) > 0 && !g.inflight[len(g.inflight)-1].sent
}

func (g *group) sendCredits() {
	if g.hasUnsentSettles() {
		return
	}
	for _, c := range g.crediting {
		if g.m.consumers[c.Consumer] == c && !c.detached && !g.m.willRegister(c) {
			for _, credit := range c.credits {
				g.m.sendCredit(c.leader, credit)
			}
		}
		c.credits = nil
	}
	g.crediting = core.Emptied(g.crediting)
}

func (g *group) settled(s *settlement, err *core.Error) {
	i := slices.Index(g.inflight, s)
	if i < 0 {
		return
	}
	if outbox.Retriable(err) {
		for _, x := range s.settles { // the leader may have dropped them
			if c := g.m.consumers[x.Consumer]; c != nil {
				c.leader = 0
			}
		}
		g.route.Retry(false)
		return
	}
	g.inflight = slices.Delete(g.inflight, i, i+1)
	for _, c := range slices.Clone(g.detached) {
		if !g.settling(c.Consumer, false) {
			g.remove(c)
			g.detach(c, nil)
		}
	}
	for _, w := range s.waiters {
		g.m.settled(w, err)
	}
}

// settling reports whether acknowledgments of a consumer are in flight, or only whether some are unsent.
func (g *group) settling(id core.ConsumerID, unsent bool) bool {
	return slices.ContainsFunc(g.inflight, func(s *settlement) bool {
		return !(unsent && s.sent) && slices.ContainsFunc(s.settles, func(x core.Settle) bool { return x.Consumer == id })
	})
}

func (g *group) detach(c *consumer, done func(error)) {
	d := &detach{id: c.Consumer, graceful: c.graceful, done: done}
	if g.detaches = append(g.detaches, d); g.route.Stale {
		g.answerDetach(d)
	}
	g.sendDetaches()
	g.route.Watch()
}

func (g *group) answerDetach(d *detach) {
	g.m.answer(d.done, nil)
	d.done = nil
}

// sendDetaches sends each detach after its consumer's acknowledgments, which the leader would otherwise ignore.
func (g *group) sendDetaches() {
	m, r := g.m, g.route
	for _, d := range slices.Clone(g.detaches) {
		if d.sent || r.Stale || g.settling(d.id, true) {
			continue
		}
		d.sent = true
		answered := func(err *core.Error) {
			if outbox.Retriable(err) {
				r.Retry(false)
			} else {
				g.detaches = slices.DeleteFunc(g.detaches, func(other *detach) bool { return other == d })
			}
			g.answerDetach(d)
		}
		ask := &core.DetachAsk{Stream: r.Stream, Graceful: d.graceful, Consumer: core.Consumer{Incarnation: m.Self.Incarnation, ID: d.id}}
		if r.Leader == m.Self.Node {
			answered(m.leader.Detach(ask))
		} else {
			m.RPC.Call(r.Leader, ask, func(response *core.Response) { answered(response.Err) })
		}
	}
}
