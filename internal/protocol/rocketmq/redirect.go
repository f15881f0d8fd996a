package rocketmq

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

var _ socket.Redirectable = (*Conn)(nil)

// Stranded reports whether the client uses an isolated node as its NameServer, or waits for a queue that this
// node cannot serve.
func (c *Conn) Stranded(now core.Now, r *front.Reach) bool {
	return !c.shut && (r.Isolated && c.onlyAsksRoutes() || len(c.strandedPulls(now, r)) > 0 ||
		slices.ContainsFunc(c.sends, func(s send) bool { return s.stranded(r) }) || c.f.pops.Stranded(&c.Conn, now, r))
}

// Redirect ends the client's sends and long polls, so that it repeats them at the address in its current route. Only a
// NameServer connection is closed, which makes the client try its next NameServer. Closing a broker connection
// would fail its other requests too, and consumers pause for 3 s after a failure.
func (c *Conn) Redirect(now core.Now, r *front.Reach) {
	for _, p := range c.strandedPulls(now, r) {
		p.answer = core.ReadAnswer{Committed: p.from}
		p.empty(wire.PullNotFound, p.from, r.Reason())
	}
	for i := range c.sends {
		if s := &c.sends[i]; s.stranded(r) {
			c.refuse(*s, &core.Error{Op: "send", Name: s.queue.Name, Kind: core.Unknown, Detail: r.Reason()})
			s.tries, s.then = nil, func(core.Now, core.Appended, error) {} // the outcome is not reported again
		}
	}
	c.f.pops.Release(&c.Conn, now, r)
	if r.Isolated && c.onlyAsksRoutes() {
		c.W.End(nil)
	}
}

// onlyAsksRoutes reports whether the connection is that of a NameServer's client, and of no broker that registered.
func (c *Conn) onlyAsksRoutes() bool {
	return c.askedRoute && !c.registered && c.client == "" && c.taken == 0 && len(c.reads) == 0
}

// stranded reports whether a producer waits for the outcome of s, which this node cannot learn. A master that
// no other node can replace does know it: the message is stored, and the send ends with FLUSH_SLAVE_TIMEOUT.
func (s *send) stranded(r *front.Reach) bool {
	if s.queue == nil || s.then != nil {
		return false
	}
	st := s.queue.Stream.Load()
	return st != nil && st.Policy.Election != core.ElectNone && !r.Serves(st)
}

func (c *Conn) strandedPulls(now core.Now, r *front.Reach) (stranded []*pull) {
	for _, p := range c.pulls {
		if now.Mono-p.began.Mono >= socket.StrandedWait && !r.Serves(p.queue.Stream.Load()) {
			stranded = append(stranded, p)
		}
	}
	return stranded
}

// unwritable returns why a send to a queue is refused at once, so that the producer has time to try another
// broker, or nil.
func (f *Front) unwritable(q *topology.Queue, s *core.Stream) error {
	refusal := func(kind core.Kind, detail string) error {
		return &core.Error{Op: "send", Name: q.Name, Kind: kind, Detail: detail}
	}
	switch r := f.reach.Load(); {
	case !r.Serves(s):
		return refusal(core.Unavailable, r.Reason())
	case f.away(s) || f.waitsInVain(s):
		return refusal(core.NoLeader, "")
	case f.masterStalled(s) && f.hasOtherMaster(q):
		return refusal(core.Unavailable, "the disk of node "+itoa(int(s.Leader))+" is stalled; send to another broker")
	}
	return nil
}

// masterStalled reports whether a stream is led by a node with a stalled disk that no other node may replace.
func (f *Front) masterStalled(s *core.Stream) bool {
	stalled := f.stalled.Load()
	return stalled != nil && !s.NeedsLease() && slices.Contains(*stalled, s.Leader)
}

// hasOtherMaster reports whether another broker accepts messages for the topic of q.
func (f *Front) hasOtherMaster(q *topology.Queue) bool {
	t := f.view.Topic(q.TopicBytes)
	return t != nil && slices.ContainsFunc(t.Parts, func(p *topology.Part) bool {
		if p.Group == q.Group || p.Perm&wire.PermWrite == 0 || len(p.Queues) == 0 {
			return false
		}
		s := p.Queues[0].Stream.Load()
		return s != nil && !f.orphaned(s) && !f.masterStalled(s)
	})
}

// Serves reports whether this node can forward requests for the queues that a broker has of a topic.
func (f *Front) Serves(t *topology.Topic, broker string) bool {
	p := t.Part(broker)
	if p == nil || len(p.Queues) == 0 {
		return false
	}
	s := p.Queues[0].Stream.Load()
	return s == nil || f.reach.Load().Serves(s) && !f.away(s) && (s.Leader != 0 || s.NeedsLease())
}

// Readable is like Serves for consumers, who can also read from a slave.
func (f *Front) Readable(t *topology.Topic, broker string) bool {
	p := t.Part(broker)
	return f.Serves(t, broker) || p != nil && len(p.Queues) > 0 && f.slaveServes(p.Queues[0].Stream.Load())
}

// slaveServes reports whether a queue's master is unavailable and this node can reach one of its slaves. s may be nil.
func (f *Front) slaveServes(s *core.Stream) bool {
	if s == nil || len(s.Members) < 2 || !f.orphaned(s) {
		return false
	}
	return slices.ContainsFunc(f.core.Cluster().Nodes(), func(n core.NodeInfo) bool {
		return n.Reachable() && n.Node != s.Leader &&
			slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == n.Node })
	})
}
