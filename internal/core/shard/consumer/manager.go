package consumer

import (
	"cmp"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/shard/env"
	"trine/internal/core/shard/outbox"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/step"
)

// defaultBytes is the byte credit of a consumer that specifies none.
const defaultBytes = 1 << 20

// Leader serves the queues that this node leads.
type Leader interface {
	Attach(m *core.AttachAsk, node core.NodeID) (core.Attached, *core.Error)
	Credit(*core.CreditAsk)
	Settle(m *core.SettleAsk, process core.Incarnation, done func(*core.Error))
	Detach(*core.DetachAsk) *core.Error
}

// Manager contains the consumers of one shard.
type Manager struct {
	env.Env
	outbox    *outbox.Outbox
	leader    Leader
	consumers map[core.ConsumerID]*consumer
}

type consumer struct {
	core.Attach // with the remaining credit
	holder      core.Holder
	unacked     queue.Deliveries
	done        func(error)      // of the first registration, until it is answered
	activation  *core.Activation // the last one from a leader
	rank        int64            // see core.Attached
	credits     []core.Credit    // that wait until the earlier acknowledgments are sent

	leader     core.NodeID // with which it is registered or registering; 0: it must register again
	epoch      core.Epoch
	attempt    uint32 // counts its registrations
	registered bool
	premature  bool // the leader may have received the registration before it was ready

	draining, graceful bool
	detached           bool // but some of its acknowledgments are in flight
}

// New returns the manager of a shard. The outbox must create its consumers with ForRoute.
func New(e env.Env, box *outbox.Outbox, leader Leader) Manager {
	return Manager{e, box, leader, map[core.ConsumerID]*consumer{}}
}

// ForRoute returns the consumers of a new route.
func (m *Manager) ForRoute(r *outbox.Route) outbox.Consumers { return &group{m: m, route: r} }

func (m *Manager) group(id core.StreamID) *group { return m.outbox.Route(id).Consumers.(*group) }

func (m *Manager) answer(done func(error), err *core.Error) {
	if done != nil {
		m.Loop.Answer(func() { done(err.OrNil()) })
	}
}

func (m *Manager) notify(l step.Lent) { m.Loop.Out.Lends = append(m.Loop.Out.Lends, l) }

// Attach adds a consumer, and calls done when the queue's leader has accepted or refused it.
func (m *Manager) Attach(a *core.Attach, holder core.Holder, done func(error)) {
	if def := m.Meta.Stream(a.Stream); def == nil || def.Queue == nil || def.IsRemnant() {
		m.answer(done, &core.Error{Op: "consume", Kind: core.NotExist, Detail: "no such queue"})
		return
	}
	c, g := &consumer{Attach: *a, holder: holder, done: done}, m.group(a.Stream)
	c.Bytes, m.consumers[a.Consumer], g.consumers = cmp.Or(c.Bytes, defaultBytes), c, append(g.consumers, c)
	if g.route.Stale {
		g.route.Resolve()
	}
	if !g.route.Stale && c.leader != g.route.Leader {
		g.register(c)
	}
}

// fail reports that a consumer was refused, or has ended.
func (m *Manager) fail(c *consumer, err *core.Error) {
	if c.done == nil {
		m.notify(step.Lent{Holder: c.holder, Ended: &core.EndedAttachment{Consumer: c.Consumer, Kind: err.Kind}})
	}
	m.answer(c.done, err)
	c.done = nil
}

// Credit changes a consumer's credit. A request for messages reaches the leader after all earlier acknowledgments.
func (m *Manager) Credit(credit *core.Credit) {
	c := m.consumers[credit.Consumer]
	if c == nil {
		return
	}
	if c.Messages >= 0 {
		c.Messages = max(0, c.Messages+credit.Messages)
	}
	c.Bytes, c.draining = min(c.Bytes+credit.Bytes, max(c.Bytes, defaultBytes)), c.draining || credit.Drain
	if credit.Pause || credit.Resume {
		c.Paused = credit.Pause
	}
	if credit.Stop {
		c.Messages, c.Renew, c.Aside = 0, false, true
	}
	switch {
	case m.willRegister(c): // that registration includes it
	case credit.Messages > 0 || credit.Drain || len(c.credits) > 0:
		m.group(c.Stream).creditInOrder(c, *credit)
	default:
		m.sendCredit(c.leader, *credit)
	}
}

// willRegister reports whether a consumer is certain to register again. A stale route alone does not imply that: after
// a refused append, it returns to the same leader and keeps its registrations.
func (m *Manager) willRegister(c *consumer) bool {
	r := m.outbox.Route(c.Stream)
	if c.leader == 0 || c.leader != r.Leader {
		return true
	}
	if !r.Stale {
		return false
	}
	def := m.Meta.Stream(c.Stream)
	return def != nil && def.Epoch > r.Epoch
}

func (m *Manager) sendCredit(to core.NodeID, credit core.Credit) {
	if ask := (&core.CreditAsk{Credit: credit, Incarnation: m.Self.Incarnation}); to == m.Self.Node {
		m.leader.Credit(ask)
	} else {
		m.RPC.Call(to, ask, nil)
	}
}

// Settle acknowledges, rejects or returns messages.
func (m *Manager) Settle(settles []core.Settle) {
	for i := range settles {
		s := &settles[i]
		c := m.consumers[s.Consumer]
		if c == nil {
			m.settled(waiter{s.To, s.Token}, &core.Error{Op: "settle", Kind: core.NotExist, Detail: "no such consumer"})
			continue
		}
		g, valid := m.group(s.Stream), core.Settle{Stream: s.Stream, Consumer: s.Consumer}
		for _, v := range s.Verdicts {
			valid.Verdicts = c.unacked.Release(valid.Verdicts, v)
		}
		if len(valid.Verdicts) > 0 {
			g.open.settles = append(g.open.settles, valid)
		}
		if s.To != nil {
			g.open.waiters = append(g.open.waiters, waiter{s.To, s.Token})
		}
		g.route.Touch()
	}
}

func (m *Manager) settled(w waiter, err *core.Error) {
	if w.to != nil {
		m.Loop.Out.Answers = append(m.Loop.Out.Answers, step.Answer{Settler: w.to, Token: w.token, Err: err.OrNil()})
	}
}

// Detach removes a consumer. It calls done, which may be nil, when the leader knows that or cannot be reached.
func (m *Manager) Detach(a *core.DetachAsk, done func(error)) {
	c := m.consumers[a.Consumer.ID]
	if c == nil {
		m.answer(done, nil)
		return
	}
	g := m.group(a.Stream)
	c.graceful = a.Graceful
	if g.sendSettles(); c.done != nil {
		m.fail(c, core.Fail("consume", core.Shut, "the consumer was canceled before it was registered"))
	}
	if !g.settling(c.Consumer, false) {
		g.remove(c)
	} else { // a new leader must still know it, to accept those acknowledgments
		if !c.detached {
			g.detached = append(g.detached, c)
		}
		c.detached, c.unacked, c.Messages, c.Renew, c.Aside, c.Exclusive = true, queue.Deliveries{}, 0, false, true, false
	}
	g.detach(c, done)
}

// Receive handles the deliveries from a leader on another node. Those from a silent one may have been delayed for long.
func (m *Manager) Receive(from *peers.Peer, msg *core.Lends) {
	if r := m.outbox.Lookup(msg.Stream); r != nil && (!m.Lease.Current(m.Loop.Now.Mono) || from.Silent()) {
		r.AwaitLease()
		return
	}
	if msg.Starved {
		m.ReadMemory.ReportStarved()
	}
	for _, a := range msg.Active {
		m.Activated(from.Node, msg.Epoch, a)
	}
	for i := range msg.Lends {
		m.Deliver(from.Node, msg.Stream, msg.Epoch, msg.Lends[i])
	}
	for _, d := range msg.Drained {
		m.Drained(from.Node, d)
	}
	for _, e := range msg.Ended {
		m.Ended(from.Node, e)
	}
}

// current returns a consumer if a message from a leader belongs to its current registration, and otherwise nil.
func (m *Manager) current(id core.ConsumerID, from core.NodeID, epoch core.Epoch, attempt uint32) *consumer {
	if c := m.consumers[id]; c != nil && !c.detached && c.leader == from && epoch >= c.epoch && attempt == c.attempt {
		return c
	}
	return nil
}

// Deliver passes a message to its consumer.
func (m *Manager) Deliver(from core.NodeID, id core.StreamID, epoch core.Epoch, l core.Lend) {
	c := m.current(l.Consumer, from, epoch, l.Try)
	if c == nil || c.Stream != id {
		return
	}
	duplicate := !c.Settled && !c.unacked.Add(l.Offset)
	if duplicate {
		if size := int64(len(l.Record.Value)); size > 0 { // the leader counts it until its credit returns
			m.sendCredit(from, core.Credit{Stream: id, Consumer: c.Consumer, Bytes: size})
		}
		return
	}
	if c.Settled { // only now, so that a message that is lost on its way is delivered again
		m.group(id).accept(c, l.Offset)
	}
	if !c.Renew && c.Messages > 0 {
		c.Messages--
	}
	c.Bytes = max(1, c.Bytes-int64(len(l.Record.Value)))
	m.Loop.Out.AddDelivery(c.holder, &l)
}

// Drained tells a consumer that the queue has no more messages for its credit.
func (m *Manager) Drained(from core.NodeID, d core.DrainedCredit) {
	c := m.consumers[d.Consumer]
	if c == nil || c.detached || c.leader != from || d.Try != 0 && d.Try != c.attempt {
		return
	}
	if c.draining = false; !c.Renew {
		c.Messages = min(c.Messages, 0)
	}
	m.notify(step.Lent{Holder: c.holder, Drained: &d})
}

// Ended ends a consumer at the request of its queue.
func (m *Manager) Ended(from core.NodeID, e core.EndedAttachment) {
	if c := m.consumers[e.Consumer]; c != nil && c.leader == from {
		g := m.group(c.Stream)
		if g.remove(c); !c.detached {
			m.fail(c, &core.Error{Op: "consume", Kind: e.Kind})
		}
		g.detach(c, nil) // it may have registered again since
	}
}

// Activated tells a consumer whether it is the single active one. A consumer ends if it was replaced while it was not
// registered and still has messages, because its client would process them at the same time as the other one.
func (m *Manager) Activated(from core.NodeID, epoch core.Epoch, a core.Activation) {
	c := m.current(a.Consumer, from, epoch, a.Try)
	if c == nil {
		return
	}
	was := c.activation
	if was != nil && was.Active && !a.Active && was.Try != a.Try && !c.Paused && len(c.unacked.Ranges()) > 0 {
		c.graceful = true
		m.Ended(from, core.EndedAttachment{Consumer: c.Consumer, Kind: core.Locked})
	} else if c.activation = &a; c.WatchActive && (was == nil || was.Active != a.Active) {
		m.notify(step.Lent{Holder: c.holder, Activation: &a})
	}
}

// LeaderReady registers the consumers of a queue that this node has begun to lead.
func (m *Manager) LeaderReady(id core.StreamID) {
	if r := m.outbox.Lookup(id); r != nil {
		r.Retry(true)
		r.Resolve()
	}
}

// Reregister registers the consumers of a queue with a new leader that has asked for them. It reports whether that has
// been sent for all of them. Otherwise, it tells the leader later.
func (m *Manager) Reregister(from core.NodeID, l core.Lead) (complete bool) {
	r := m.outbox.Lookup(l.Stream)
	if r == nil || l.Epoch < r.Epoch {
		return true
	}
	g := r.Consumers.(*group)
	g.requestedBy = 0
	for _, c := range g.consumers {
		switch {
		case c.registered:
		case c.leader == from && c.epoch == l.Epoch: // if it was accepted, another registration would lose deliveries
			c.premature, g.requestedBy = true, from
		default:
			c.leader = 0
		}
	}
	complete = g.requestedBy == 0
	r.Redirect(from, l.Epoch)
	return complete
}
