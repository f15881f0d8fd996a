package acl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// JoinGroup requires Read on the group.
func JoinGroup(a *Asker, q *kmsg.JoinGroupRequest) (int16, Amend) { return a.member(q.Group), nil }

// SyncGroup requires Read on the group.
func SyncGroup(a *Asker, q *kmsg.SyncGroupRequest) (int16, Amend) { return a.member(q.Group), nil }

// Heartbeat requires Read on the group.
func Heartbeat(a *Asker, q *kmsg.HeartbeatRequest) (int16, Amend) { return a.member(q.Group), nil }

// LeaveGroup requires Read on the group.
func LeaveGroup(a *Asker, q *kmsg.LeaveGroupRequest) (int16, Amend) { return a.member(q.Group), nil }

// member leaves an empty group ID to the handler, which refuses it as invalid.
func (a *Asker) member(group string) int16 {
	if group == "" {
		return errcode.None
	}
	return a.require(auth.Read, auth.Group, group)
}

// ConsumerGroupHeartbeat requires Read on the group, and Describe on the subscribed topics.
func ConsumerGroupHeartbeat(a *Asker, q *kmsg.ConsumerGroupHeartbeatRequest) (int16, Amend) {
	for _, topic := range q.SubscribedTopicNames {
		if !a.May(auth.Describe, auth.Queue, topic) && a.May(auth.Read, auth.Group, q.Group) {
			return errcode.TopicAuthorizationFailed, nil
		}
	}
	return a.member(q.Group), nil
}

// OffsetDelete requires Delete on the group, and Read on each topic.
func OffsetDelete(a *Asker, q *kmsg.OffsetDeleteRequest) (int16, Amend) {
	if !a.May(auth.Delete, auth.Group, q.Group) {
		return errcode.GroupAuthorizationFailed, nil
	}
	return errcode.None, a.forgets(q)
}

// ListGroups hides the groups that the client may not describe, unless it may describe the cluster.
func ListGroups(a *Asker, _ *kmsg.ListGroupsRequest) (int16, Amend) {
	return errcode.None, func(r kmsg.Response) {
		if a.May(auth.Describe, auth.Cluster, clusterName) {
			return
		}
		m := r.(*kmsg.ListGroupsResponse)
		m.Groups = slices.DeleteFunc(m.Groups, func(g kmsg.ListGroupsResponseGroup) bool {
			return !a.May(auth.Describe, auth.Group, g.Group)
		})
	}
}

// DeleteGroups requires Delete on each group.
func DeleteGroups(a *Asker, q *kmsg.DeleteGroupsRequest) (int16, Amend) {
	denied := take(&q.Groups, func(g *string) bool { return a.May(auth.Delete, auth.Group, *g) })
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.DeleteGroupsResponse)
		for _, g := range denied {
			m.Groups = append(m.Groups, kmsg.DeleteGroupsResponseGroup{Group: g, ErrorCode: errcode.GroupAuthorizationFailed})
		}
	}
}

// OffsetCommit requires Read on the group and on each topic.
func OffsetCommit(a *Asker, q *kmsg.OffsetCommitRequest) (int16, Amend) {
	code := errcode.TopicAuthorizationFailed
	group := a.May(auth.Read, auth.Group, q.Group)
	if !group {
		code = errcode.GroupAuthorizationFailed
	}
	denied := take(&q.Topics, func(t *kmsg.OffsetCommitRequestTopic) bool {
		return group && a.May(auth.Read, auth.Queue, t.Topic)
	})
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.OffsetCommitResponse)
		m.Topics = append(m.Topics, refuseCommits(denied, code)...)
	}
}

func refuseCommits(topics []kmsg.OffsetCommitRequestTopic, code int16) (refused []kmsg.OffsetCommitResponseTopic) {
	for i := range topics {
		t := kmsg.OffsetCommitResponseTopic{Topic: topics[i].Topic}
		for _, p := range topics[i].Partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
		}
		refused = append(refused, t)
	}
	return refused
}

func (a *Asker) forgets(q *kmsg.OffsetDeleteRequest) Amend {
	denied := take(&q.Topics, func(t *kmsg.OffsetDeleteRequestTopic) bool {
		return a.May(auth.Read, auth.Queue, t.Topic)
	})
	return func(r kmsg.Response) {
		m := r.(*kmsg.OffsetDeleteResponse)
		for i := range denied {
			t := kmsg.OffsetDeleteResponseTopic{Topic: denied[i].Topic}
			for _, p := range denied[i].Partitions {
				t.Partitions = append(t.Partitions, kmsg.OffsetDeleteResponseTopicPartition{
					Partition: p.Partition, ErrorCode: errcode.TopicAuthorizationFailed})
			}
			m.Topics = append(m.Topics, t)
		}
	}
}

// OffsetFetch requires Describe on each group and topic. From version 8, a request can name several groups.
func OffsetFetch(a *Asker, q *kmsg.OffsetFetchRequest) (int16, Amend) {
	if q.Version < 8 {
		if !a.May(auth.Describe, auth.Group, q.Group) {
			return errcode.GroupAuthorizationFailed, nil
		}
		return errcode.None, a.fetch(q)
	}
	deniedGroups := take(&q.Groups, func(g *kmsg.OffsetFetchRequestGroup) bool {
		return a.May(auth.Describe, auth.Group, g.Group)
	})
	denied := map[string][]kmsg.OffsetFetchRequestGroupTopic{}
	for i := range q.Groups {
		g := &q.Groups[i]
		denied[g.Group] = take(&g.Topics, func(t *kmsg.OffsetFetchRequestGroupTopic) bool {
			return a.May(auth.Describe, auth.Queue, t.Topic)
		})
	}
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.OffsetFetchResponse)
		for i := range m.Groups {
			g := &m.Groups[i]
			g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool {
				return !a.May(auth.Describe, auth.Queue, t.Topic)
			})
			for _, d := range denied[g.Group] {
				t := kmsg.OffsetFetchResponseGroupTopic{Topic: d.Topic}
				for _, n := range d.Partitions {
					t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: n,
						Offset: -1, LeaderEpoch: -1, Metadata: new(string), ErrorCode: errcode.TopicAuthorizationFailed})
				}
				g.Topics = append(g.Topics, t)
			}
		}
		for i := range deniedGroups {
			m.Groups = append(m.Groups, kmsg.OffsetFetchResponseGroup{Group: deniedGroups[i].Group,
				ErrorCode: errcode.GroupAuthorizationFailed})
		}
	}
}

func (a *Asker) fetch(q *kmsg.OffsetFetchRequest) Amend {
	denied := take(&q.Topics, func(t *kmsg.OffsetFetchRequestTopic) bool {
		return a.May(auth.Describe, auth.Queue, t.Topic)
	})
	return func(r kmsg.Response) {
		m := r.(*kmsg.OffsetFetchResponse)
		m.Topics = slices.DeleteFunc(m.Topics, func(t kmsg.OffsetFetchResponseTopic) bool {
			return !a.May(auth.Describe, auth.Queue, t.Topic)
		})
		for _, d := range denied {
			t := kmsg.OffsetFetchResponseTopic{Topic: d.Topic}
			for _, n := range d.Partitions {
				t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition{Partition: n,
					Offset: -1, LeaderEpoch: -1, Metadata: new(string), ErrorCode: errcode.TopicAuthorizationFailed})
			}
			m.Topics = append(m.Topics, t)
		}
	}
}

// FindCoordinator requires Describe on each group or transactional ID. From version 4, a request can name several.
func FindCoordinator(a *Asker, q *kmsg.FindCoordinatorRequest) (int16, Amend) {
	kind, code := auth.Group, errcode.GroupAuthorizationFailed
	if q.CoordinatorType == 1 {
		kind, code = auth.Transaction, errcode.TransactionalIDAuthorizationFailed
	}
	may := func(key *string) bool { return *key == "" || a.May(auth.Describe, kind, *key) }
	if q.Version < 4 {
		if !may(&q.CoordinatorKey) {
			return code, nil
		}
		return errcode.None, nil
	}
	denied := take(&q.CoordinatorKeys, may)
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.FindCoordinatorResponse)
		for _, key := range denied {
			m.Coordinators = append(m.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key,
				NodeID: -1, Port: -1, ErrorCode: code, ErrorMessage: message(code)})
		}
	}
}

// DescribeGroups requires Describe on each group.
func DescribeGroups(a *Asker, q *kmsg.DescribeGroupsRequest) (int16, Amend) {
	denied := take(&q.Groups, func(g *string) bool { return a.May(auth.Describe, auth.Group, *g) })
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.DescribeGroupsResponse)
		for i := range m.Groups {
			if g := &m.Groups[i]; q.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = a.operations(auth.Group, g.Group)
			}
		}
		for _, name := range denied {
			g := kmsg.NewDescribeGroupsResponseGroup()
			g.Group, g.ErrorCode = name, errcode.GroupAuthorizationFailed
			m.Groups = append(m.Groups, g)
		}
	}
}

// ConsumerGroupDescribe requires Describe on each group, and on all topics that are assigned to its members.
func ConsumerGroupDescribe(a *Asker, q *kmsg.ConsumerGroupDescribeRequest) (int16, Amend) {
	denied := take(&q.Groups, func(g *string) bool { return a.May(auth.Describe, auth.Group, *g) })
	hidden := func(t kmsg.AssignmentTopicPartition) bool { return !a.May(auth.Describe, auth.Queue, t.Topic) }
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.ConsumerGroupDescribeResponse)
		for i := range m.Groups {
			g := &m.Groups[i]
			if q.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = a.operations(auth.Group, g.Group)
			}
			if slices.ContainsFunc(g.Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
				return slices.ContainsFunc(m.Assignment.TopicPartitions, hidden) || slices.ContainsFunc(m.TargetAssignment.TopicPartitions, hidden)
			}) {
				g.ErrorCode, g.Members = errcode.TopicAuthorizationFailed, nil
				g.ErrorMessage = kmsg.StringPtr("The group has described topic(s) that the client is not authorized to describe.")
			}
		}
		for _, name := range denied {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = name, errcode.GroupAuthorizationFailed
			m.Groups = append(m.Groups, g)
		}
	}
}

// refuseFetch also puts the code in each partition, because version 1 has no code for the whole response.
func refuseFetch(q *kmsg.OffsetFetchRequest, code int16) kmsg.Response {
	r := q.ResponseKind().(*kmsg.OffsetFetchResponse)
	r.ErrorCode = code
	for i := range q.Topics {
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = q.Topics[i].Topic
		for _, n := range q.Topics[i].Partitions {
			p := kmsg.NewOffsetFetchResponseTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = n, -1, -1, kmsg.StringPtr(""),
				code
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	for i := range q.Groups {
		g := kmsg.NewOffsetFetchResponseGroup()
		g.Group, g.ErrorCode = q.Groups[i].Group, code
		r.Groups = append(r.Groups, g)
	}
	return r
}
