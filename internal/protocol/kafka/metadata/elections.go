package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/failover"
	"trine/internal/protocol/kafka/topics"
)

const (
	// franzGoElectionWait also covers the default failure timeout. Behind a load balancer, that client loses its
	// connection, and asks, while the leader's node is only suspected.
	franzGoElectionWait = failover.ElectionWait + core.Second
	// detectionWait is how much later than a client this node may notice that another node's process has ended.
	detectionWait = 30 * core.Millisecond
)

// awaitLeaders calls reply, with the lock held, once the leaders of the requested topics are known, or when it is not
// worth waiting for them.
func (s *Service) awaitLeaders(r *conn.Request, req *kmsg.MetadataRequest, reply func()) {
	if s.mayPrecedeDetection(r, req) {
		r.ResumeAfter(detectionWait, func() { s.awaitElections(r, req, reply) })
	} else {
		s.awaitElections(r, req, reply)
	}
}

// mayPrecedeDetection reports whether a request may be franz-go's reaction to a crash that this node has not noticed
// yet. That client asks as soon as a connection breaks, and would keep the failed leader for 5 s.
func (s *Service) mayPrecedeDetection(r *conn.Request, req *kmsg.MetadataRequest) bool {
	if r.Client().Library() != conn.FranzGo || asksForAll(req) || s.failovers.Recent(r.Now().Mono) {
		return false
	}
	self := s.node.ID()
	return s.anyReplicated(req, func(stream *core.Stream) bool { return stream.Leader != self })
}

func (s *Service) awaitElections(r *conn.Request, req *kmsg.MetadataRequest, reply func()) {
	client, nodes := r.Client(), s.node.Cluster().Nodes()
	now, wait := r.Now().Mono, failover.ElectionWait
	if !s.leadersInDoubt(req, client.Library(), now, nodes) {
		reply()
		return
	}
	if front.LacksMajority(front.SelfIn(nodes)) {
		// Unless contact returns, the connection is closed and the client asks another node. A client that comes back
		// may know no other node, so it gets the list of brokers.
		if client.Returned(now) {
			reply()
			return
		}
		client.RequireQuorum()
		wait += front.FailureTimeout(s.node.Cluster()).Wait + core.Second
	} else if client.Library() == conn.FranzGo {
		wait = franzGoElectionWait
	}
	deadline := now + wait
	var poll func()
	poll = func() {
		if now := r.Now().Mono; now >= deadline || !s.leadersInDoubt(req, client.Library(), now, s.node.Cluster().Nodes()) {
			reply()
			return
		}
		r.ResumeAfter(failover.ElectionPoll, poll)
	}
	poll()
}

// leadersInDoubt reports whether a requested partition is about to get another leader, or may have got one without
// this node's knowledge.
func (s *Service) leadersInDoubt(req *kmsg.MetadataRequest, library string, now core.Time, nodes []core.NodeInfo) bool {
	self := front.SelfIn(nodes)
	cutOff := front.LacksMajority(self) && !front.QuorumLost(nodes)
	var suspects []core.NodeID
	for i := range nodes {
		// A load balancer disconnects the clients of a node that shuts down before it has transferred its partitions.
		if n := &nodes[i]; n.Alive && (front.Suspected(self, n) || n.Leaving && library == conn.FranzGo) {
			suspects = append(suspects, n.Node)
		}
	}
	if s.failovers.Recent(now) && !front.LacksMajority(self) {
		suspects = append(suspects, 0) // a Raft group has no leader during its election
	}
	if !cutOff && len(suspects) == 0 {
		return false
	}
	return s.anyReplicated(req, func(stream *core.Stream) bool { return cutOff || slices.Contains(suspects, stream.Leader) })
}

// anyReplicated reports whether a requested partition that can fail over matches. It ignores internal topics.
func (s *Service) anyReplicated(req *kmsg.MetadataRequest, matches func(*core.Stream) bool) bool {
	inTopic := func(t *topics.Topic) bool {
		return t != nil && !t.Internal() && slices.ContainsFunc(t.Partitions, func(p *topics.Partition) bool {
			stream := p.Stream.Load()
			return stream != nil && stream.NeedsLease() && matches(stream)
		})
	}
	if asksForAll(req) {
		return slices.ContainsFunc(s.topics.All(), inTopic)
	}
	return slices.ContainsFunc(req.Topics, func(t kmsg.MetadataRequestTopic) bool { return inTopic(s.topics.Find(t.Topic, t.TopicID)) })
}
