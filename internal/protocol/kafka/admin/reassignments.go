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

// A reassignment only sets the target of a partition's stream. The core's planner then moves the replicas:
//
//	            target                       all its replicas are in sync
//	replicas ──────────▶ target + removing ───────────────────────────────▶ target
//	                            │ canceled
//	                            └──────────▶ replicas

// AlterPartitionReassignments handles AlterPartitionReassignments, which starts reassignments. A null list of replicas
// cancels one. From version 1, the client can forbid a change of the replication factor.
func (s *Service) AlterPartitionReassignments(r *conn.Request, req *kmsg.AlterPartitionAssignmentsRequest) {
	resp := conn.ResponseTo[*kmsg.AlterPartitionAssignmentsResponse](req)
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	r.SyncMetadata(false, func(syncErr error) {
		pending := r.ReplyAfter(resp)
		for _, t := range req.Topics {
			results := make([]kmsg.AlterPartitionAssignmentsResponseTopicPartition, len(t.Partitions))
			resp.Topics = append(resp.Topics, kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic, Partitions: results})
			pending.Add(len(t.Partitions))
			for i, asked := range t.Partitions {
				results[i].Partition = asked.Partition
				r.Update(func(tx *front.Tx) error {
					return s.planReassignment(tx, t.Topic, asked, req.AllowReplicationFactorChange, syncErr)
				}, func(err error) {
					results[i].ErrorCode, results[i].ErrorMessage = explainBriefly(err)
					pending.Done()
				})
			}
		}
		pending.Done()
	})
}

// explainBriefly is like errcode.Explain, but returns no message instead of an empty one.
func explainBriefly(err error) (int16, *string) {
	code, message := errcode.Explain(err)
	if message != nil && *message == "" {
		return code, nil
	}
	return code, message
}

func (s *Service) planReassignment(tx *front.Tx, name string, asked kmsg.AlterPartitionAssignmentsRequestTopicPartition,
	mayResize bool, syncErr error) error {
	t := s.Topics.Read(tx, name)
	stream := t.Stream(asked.Partition)
	switch {
	case stream == nil && syncErr != nil:
		return syncErr
	case t == nil:
		return errcode.Errorf(errcode.UnknownTopicOrPartition, "Unable to find a topic named %s.", name)
	case stream == nil:
		return errcode.Errorf(errcode.UnknownTopicOrPartition, "Unable to find partition %s:%d.", name, asked.Partition)
	case t.Shared != nil:
		return t.CheckMutable()
	}
	target, factor, err := reassignmentTarget(stream, s.Node.Cluster().Nodes(), asked.Replicas, mayResize)
	if err != nil {
		return err
	}
	var alter core.Alteration
	if factor != stream.Policy.Copies && !t.Internal() {
		alter = s.Topics.Resize(stream, factor)
	}
	alter.At = target
	tx.Apply(core.Change{Stream: stream.Name, IfID: stream.ID, Alter: &alter})
	return nil
}

// reassignmentTarget validates the requested replicas, which are nil for a cancellation. It returns the partition's nodes,
// with the preferred leader first, and its replication factor.
func reassignmentTarget(stream *core.Stream, nodes []core.NodeInfo, replicas []int32, mayResize bool) ([]core.NodeID, int, error) {
	before, intended := len(stream.Members), len(stream.Members)
	if stream.From != nil {
		before, intended = len(stream.From), len(stream.To)
	}
	target := stream.From
	if replicas == nil && ongoingReassignment(stream) == nil {
		return nil, 0, &errcode.Error{Code: errcode.NoReassignmentInProgress}
	}
	if replicas != nil {
		if err := checkReplicas(stream, nodes, replicas); err != nil {
			return nil, 0, err
		}
		if !mayResize && before != len(replicas) {
			return nil, 0, errcode.Errorf(errcode.InvalidReplicationFactor, "The replication factor is changed from %d to %d", before, len(replicas))
		}
		target = topics.NodeIDs(replicas)
	}
	if len(target) == intended { // a partition with fewer replicas than its factor keeps that factor
		return target, stream.Policy.Copies, nil
	}
	return target, len(target), nil
}

func checkReplicas(stream *core.Stream, nodes []core.NodeInfo, replicas []int32) error {
	invalid := func(format string, args ...any) error {
		return errcode.Errorf(errcode.InvalidReplicaAssignment, "The manual partition assignment includes "+format, args...)
	}
	if len(replicas) == 0 {
		return invalid("an empty replica list.")
	}
	if len(replicas) > topics.ReplicasMax {
		return invalid("%d replicas, but the maximum is %d.", len(replicas), topics.ReplicasMax)
	}
	sorted := slices.Sorted(slices.Values(replicas))
	for i, id := range sorted {
		at := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return int32(n.Node) == id })
		switch {
		case at < 0 || nodes[at].Witness:
			return invalid("broker %d, but no such broker is registered.", id)
		case i > 0 && sorted[i-1] == id:
			return invalid("the broker %d more than once.", id)
		case !nodes[at].Alive && !topics.HasReplicaOn(stream, core.NodeID(id)):
			return invalid("broker %d, which is not alive.", id)
		}
	}
	return nil
}

// ListPartitionReassignments handles ListPartitionReassignments, which returns the reassignments in progress. A null list of
// topics means all.
func (s *Service) ListPartitionReassignments(r *conn.Request, req *kmsg.ListPartitionReassignmentsRequest) {
	resp := conn.ResponseTo[*kmsg.ListPartitionReassignmentsResponse](req)
	add := func(t *topics.Topic, indexes []int32) {
		out := kmsg.ListPartitionReassignmentsResponseTopic{Topic: t.NameOr("")}
		for _, index := range indexes {
			if ongoing := ongoingReassignment(t.Stream(index)); ongoing != nil {
				ongoing.Partition = index
				out.Partitions = append(out.Partitions, *ongoing)
			}
		}
		if len(out.Partitions) > 0 {
			resp.Topics = append(resp.Topics, out)
		}
	}
	r.SyncMetadata(false, func(syncErr error) {
		resp.ErrorCode, resp.ErrorMessage = errcode.Explain(syncErr)
		for _, t := range req.Topics {
			add(s.Topics.Get(t.Topic), t.Partitions)
		}
		if req.Topics == nil {
			for _, t := range s.Topics.All() {
				add(t, t.Indexes())
			}
		}
		r.Reply(resp)
	})
}

// ongoingReassignment returns nil unless a stream, which may be nil, is gaining or losing replicas.
func ongoingReassignment(stream *core.Stream) *kmsg.ListPartitionReassignmentsResponseTopicPartition {
	if stream == nil || stream.From == nil {
		return nil
	}
	o := &kmsg.ListPartitionReassignmentsResponseTopicPartition{AddingReplicas: []int32{}, RemovingReplicas: []int32{}}
	for _, id := range stream.To { // a target has no replica until the planner has admitted it
		o.Replicas = append(o.Replicas, int32(id))
		if !slices.Contains(stream.From, id) {
			o.AddingReplicas = append(o.AddingReplicas, int32(id))
		}
	}
	for _, m := range stream.Members {
		if !slices.Contains(stream.To, m.Node) {
			o.Replicas, o.RemovingReplicas = append(o.Replicas, int32(m.Node)), append(o.RemovingReplicas, int32(m.Node))
		}
	}
	if len(o.AddingReplicas)+len(o.RemovingReplicas) == 0 { // only the preferred leader changes
		return nil
	}
	return o
}
