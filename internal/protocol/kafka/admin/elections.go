package admin

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/topics"
)

// The types of elections.
const (
	preferredElection = 0 // the first replica becomes the leader
	uncleanElection   = 1 // any running replica becomes the leader of a partition that has none
)

// electionPoll is the time between two checks for a new leader.
const electionPoll = 10 * core.Millisecond

var errElectionNotNeeded = errcode.Errorf(errcode.ElectionNotNeeded, "Leader election not needed for topic partition.")

// ElectLeaders handles ElectLeaders, whose response waits for the new leaders. A null list of topics means all partitions
// that need an election. Version 1 adds unclean elections.
func (s *Service) ElectLeaders(r *conn.Request, req *kmsg.ElectLeadersRequest) {
	resp := conn.ResponseTo[*kmsg.ElectLeadersResponse](req)
	deadline, all := r.Now().Mono+core.Time(req.TimeoutMillis)*core.Millisecond, req.Topics == nil
	r.SyncMetadata(false, func(syncErr error) {
		for _, t := range s.Topics.All() {
			if all && t.Shared == nil {
				req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: t.Name, Partitions: t.Indexes()})
			}
		}
		pending := r.ReplyAfter(resp)
		for _, asked := range req.Topics {
			t := s.Topics.Get(asked.Topic)
			results := make([]kmsg.ElectLeadersResponseTopicPartition, 0, len(asked.Partitions)) // its elements must not move
			for _, index := range asked.Partitions {
				err := s.checkElection(t, asked.Topic, index, req.ElectionType, syncErr)
				if all && errcode.Is(err, errcode.ElectionNotNeeded) {
					continue
				}
				results = append(results, kmsg.ElectLeadersResponseTopicPartition{Partition: index})
				out := &results[len(results)-1]
				if out.ErrorCode, out.ErrorMessage = explainBriefly(err); err != nil {
					continue
				}
				pending.Add(1)
				s.elect(r, t.Partition(index), req.ElectionType, deadline, func(err error) {
					out.ErrorCode, out.ErrorMessage = explainBriefly(err)
					pending.Done()
				})
			}
			resp.Topics = append(resp.Topics, kmsg.ElectLeadersResponseTopic{Topic: asked.Topic, Partitions: results})
		}
		pending.Done()
	})
}

// checkElection returns why an election cannot take place. t is nil if the topic does not exist.
func (s *Service) checkElection(t *topics.Topic, name string, index int32, kind int8, syncErr error) error {
	stream := t.Stream(index)
	switch {
	case stream == nil && syncErr != nil:
		return syncErr
	case t == nil:
		return errcode.Errorf(errcode.UnknownTopicOrPartition, "No such topic as %s", name)
	case stream == nil:
		return errcode.Errorf(errcode.UnknownTopicOrPartition, "No such partition as %s-%d", name, index)
	case t.Shared != nil:
		return t.CheckMutable()
	}
	_, err := planElection(stream, s.Node.Cluster().Nodes(), kind)
	return err
}

// elect calls done, with the connection's lock held, once the partition has its new leader.
func (s *Service) elect(r *conn.Request, p *topics.Partition, kind int8, deadline core.Time, done func(error)) {
	var changes []core.Change
	var poll func()
	poll = func() {
		switch stream, target := p.Stream.Load(), changes[0].Alter.At; {
		case stream != nil && stream.Leader != 0 && (target == nil || stream.Leader == target[0]):
			done(nil)
		case stream == nil || r.Now().Mono >= deadline:
			done(errcode.Errorf(errcode.RequestTimedOut, "The request timed out."))
		default:
			r.ResumeAfter(electionPoll, poll)
		}
	}
	r.Update(func(tx *front.Tx) (err error) {
		stream := p.Stream.Load()
		if stream == nil {
			return topics.ErrUnknown
		}
		changes, err = planElection(stream, s.Node.Cluster().Nodes(), kind)
		tx.Apply(changes...)
		return err
	}, func(err error) {
		if err != nil {
			done(err)
			return
		}
		poll()
	})
}

func planElection(stream *core.Stream, nodes []core.NodeInfo, kind int8) ([]core.Change, error) {
	switch kind {
	case preferredElection:
		return planPreferredElection(stream, nodes)
	case uncleanElection:
		return planUncleanElection(stream, nodes)
	}
	return nil, errcode.Errorf(errcode.InvalidRequest, "Unknown election type %d", kind)
}

// planPreferredElection reassigns a partition to the nodes that it has, which transfers the leadership to the first.
func planPreferredElection(stream *core.Stream, nodes []core.NodeInfo) ([]core.Change, error) {
	preferred := stream.Members[0]
	if stream.Leader == preferred.Node {
		return nil, errElectionNotNeeded
	}
	if !preferred.InSync || !canLead(nodes, preferred.Node) {
		return nil, errcode.Errorf(errcode.PreferredLeaderNotAvailable, "The preferred leader was not available.")
	}
	target := stream.To
	if stream.From == nil {
		target = nil
		for _, m := range stream.Members {
			target = append(target, m.Node)
		}
	}
	return []core.Change{{Stream: stream.Name, IfID: stream.ID, Alter: &core.Alteration{At: target}}}, nil
}

// planUncleanElection enables unclean elections for a partition, which elects a leader, and then restores its policy.
func planUncleanElection(stream *core.Stream, nodes []core.NodeInfo) ([]core.Change, error) {
	if stream.Leader != 0 && canLead(nodes, stream.Leader) {
		return nil, errElectionNotNeeded
	}
	if stream.Policy.Raft() || !slices.ContainsFunc(stream.Members, func(m core.Member) bool { return canLead(nodes, m.Node) }) {
		return nil, errcode.Errorf(errcode.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
	}
	unclean, original := stream.Policy, stream.Policy
	unclean.Election = core.ElectAny
	return []core.Change{
		{Stream: stream.Name, IfID: stream.ID, Alter: &core.Alteration{Policy: &unclean}},
		{Stream: stream.Name, IfID: stream.ID, Alter: &core.Alteration{Policy: &original}},
	}, nil
}

func canLead(nodes []core.NodeInfo, id core.NodeID) bool {
	return slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return n.Node == id && n.Alive && !n.Leaving })
}
