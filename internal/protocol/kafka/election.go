package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
)

// Some clients wait for seconds before they ask again after a Metadata response without a leader; franz-go waits
// for 5 s. So the response is delayed while a better one is about to become available.
const (
	electionWait = 500 * core.Millisecond
	// franzGoElectionWait also covers the default failure timeout. Behind a load balancer, that client loses its
	// connection, and asks, while the leader's node is only suspected.
	franzGoElectionWait = electionWait + core.Second
	electionPoll        = 10 * core.Millisecond
	// detectionWait is how much later than a client this node may notice that another node's process has ended.
	detectionWait = 30 * core.Millisecond
)

// awaitLeaders calls answer, with the lock held, once the leaders of the requested topics are known, or when it is
// not worth waiting for them.
func (c *Conn) awaitLeaders(q *kmsg.MetadataRequest, all bool, answer func()) {
	now := c.w.Now().Mono
	if !c.mayPrecedeDetection(q, now) {
		c.awaitElections(q, all, answer)
		return
	}
	c.f.cfg.Later(now+detectionWait, func() {
		c.later(func() { c.awaitElections(q, all, answer) })
	})
}

// mayPrecedeDetection reports whether a request may be franz-go's reaction to a crash that this node has not noticed
// yet. That client asks as soon as a connection breaks, and would keep the failed leader for 5 s.
func (c *Conn) mayPrecedeDetection(q *kmsg.MetadataRequest, now core.Time) bool {
	if c.library() != franzGo || c.f.failovers.recent(now) {
		return false
	}
	self := c.f.self()
	return c.anyReplicated(q, false, func(s *core.Stream) bool { return s.Leader != self })
}

func (c *Conn) awaitElections(q *kmsg.MetadataRequest, all bool, answer func()) {
	nodes := c.f.core.Cluster().Nodes()
	now, wait := c.w.Now().Mono, electionWait
	if !c.leadersInDoubt(q, all, nodes) {
		answer()
		return
	}
	if front.LacksMajority(front.SelfIn(nodes)) {
		// Unless contact returns, Redirect closes the connection and the client asks another node. A client that
		// comes back may know no other node, so it gets the list of brokers.
		if c.returned(now) {
			answer()
			return
		}
		c.needsQuorum = true
		wait += front.FailureTimeout(c.f.core.Cluster()).Wait + core.Second
	} else if c.library() == franzGo {
		wait = franzGoElectionWait
	}
	deadline := now + wait
	var poll func()
	poll = func() {
		now := c.w.Now().Mono
		if now >= deadline || !c.leadersInDoubt(q, all, c.f.core.Cluster().Nodes()) {
			answer()
			return
		}
		c.f.cfg.Later(now+electionPoll, func() { c.later(poll) })
	}
	poll()
}

// leadersInDoubt reports whether a requested partition is about to get another leader, or may have got one without
// this node's knowledge.
func (c *Conn) leadersInDoubt(q *kmsg.MetadataRequest, all bool, nodes []core.NodeInfo) bool {
	self := front.SelfIn(nodes)
	cutOff := front.LacksMajority(self) && !front.QuorumLost(nodes)
	var suspects []core.NodeID
	for i := range nodes {
		// A load balancer disconnects the clients of a node that shuts down before it has transferred its partitions.
		if n := &nodes[i]; n.Alive && (front.Suspected(self, n) || n.Leaving && c.library() == franzGo) {
			suspects = append(suspects, n.Node)
		}
	}
	if c.f.failovers.recent(c.w.Now().Mono) && !front.LacksMajority(self) {
		suspects = append(suspects, 0) // a Raft group has no leader during its election
	}
	if !cutOff && len(suspects) == 0 {
		return false
	}
	return c.anyReplicated(q, all, func(s *core.Stream) bool { return cutOff || slices.Contains(suspects, s.Leader) })
}

// anyReplicated reports whether a requested partition that can fail over matches. It ignores internal topics.
func (c *Conn) anyReplicated(q *kmsg.MetadataRequest, all bool, matches func(*core.Stream) bool) bool {
	inTopic := func(t *topic) bool {
		return t != nil && !t.internal() && slices.ContainsFunc(t.parts, func(p *partition) bool {
			s := p.stream.Load()
			return s != nil && s.NeedsLease() && matches(s)
		})
	}
	if all {
		return slices.ContainsFunc(c.f.topics.all(), inTopic)
	}
	return slices.ContainsFunc(q.Topics, func(t kmsg.MetadataRequestTopic) bool { return inTopic(c.f.topics.asked(&t)) })
}

// awaitSuccessor delays the response to a Produce request that failed because this node is giving up a partition,
// until it can name the new leader. It reports whether the response has to wait.
func (p *producing) awaitSuccessor() bool {
	c := p.r.c
	now, self, wait := c.w.Now().Mono, c.f.self(), false
	for i := range p.parts {
		part := &p.parts[i]
		if part.code != errcode.NotLeaderForPartition || part.leader != 0 || part.p == nil {
			continue
		}
		switch s := part.p.stream.Load(); {
		case s == nil || !s.NeedsLease():
		case s.Leader != 0 && s.Leader != self:
			part.leader, part.epoch = s.Leader, s.Epoch
		default:
			wait = true
		}
	}
	if !wait || now-p.r.began >= electionWait || c.shut {
		return false
	}
	c.f.cfg.Later(now+electionPoll, func() { c.later(p.done) })
	return true
}
