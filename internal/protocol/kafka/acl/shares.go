package acl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// ShareFetch requires Read on the group. Its handler checks each topic.
func ShareFetch(a *Asker, q *kmsg.ShareFetchRequest) (int16, Amend) {
	return a.shareMember(q.GroupID), nil
}

// ShareAcknowledge requires Read on the group. Its handler checks each topic.
func ShareAcknowledge(a *Asker, q *kmsg.ShareAcknowledgeRequest) (int16, Amend) {
	return a.shareMember(q.GroupID), nil
}

func (a *Asker) shareMember(group *string) int16 {
	if group == nil {
		return errcode.None
	}
	return a.require(auth.Read, auth.Group, *group)
}

// ShareGroupHeartbeat requires Read on the group, and Describe on the subscribed topics.
func ShareGroupHeartbeat(a *Asker, q *kmsg.ShareGroupHeartbeatRequest) (int16, Amend) {
	code := a.require(auth.Read, auth.Group, q.GroupID)
	for i := 0; code == errcode.None && i < len(q.SubscribedTopicNames); i++ {
		code = a.require(auth.Describe, auth.Queue, q.SubscribedTopicNames[i])
	}
	return code, nil
}

// AlterShareGroupOffsets requires Read on the group and on each topic.
func AlterShareGroupOffsets(a *Asker, q *kmsg.AlterShareGroupOffsetsRequest) (int16, Amend) {
	if !a.May(auth.Read, auth.Group, q.GroupID) {
		return errcode.GroupAuthorizationFailed, nil
	}
	return errcode.None, a.altersShares(q)
}

// DeleteShareGroupOffsets requires Delete on the group, and Read on each topic.
func DeleteShareGroupOffsets(a *Asker, q *kmsg.DeleteShareGroupOffsetsRequest) (int16, Amend) {
	if !a.May(auth.Delete, auth.Group, q.GroupID) {
		return errcode.GroupAuthorizationFailed, nil
	}
	return errcode.None, a.forgetsShares(q)
}

// ShareGroupDescribe requires Describe on each group, and on all topics that are assigned to its members.
func ShareGroupDescribe(a *Asker, q *kmsg.ShareGroupDescribeRequest) (int16, Amend) {
	denied := take(&q.GroupIDs, func(g *string) bool { return a.May(auth.Describe, auth.Group, *g) })
	hidden := func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) bool {
		return !a.May(auth.Describe, auth.Queue, t.Topic)
	}
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.ShareGroupDescribeResponse)
		for i := range m.Groups {
			g := &m.Groups[i]
			if q.IncludeAuthorizedOperations && g.ErrorCode == 0 {
				g.AuthorizedOperations = a.operations(auth.Group, g.GroupID)
			}
			if slices.ContainsFunc(g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
				return slices.ContainsFunc(m.Assignment.TopicPartitions, hidden)
			}) {
				g.ErrorCode, g.Members = errcode.TopicAuthorizationFailed, nil
				g.ErrorMessage = kmsg.StringPtr("The group has described topic(s) that the client is not authorized to describe.")
			}
		}
		for _, name := range denied {
			g := kmsg.NewShareGroupDescribeResponseGroup()
			g.GroupID, g.ErrorCode = name, errcode.GroupAuthorizationFailed
			m.Groups = append(m.Groups, g)
		}
	}
}

// DescribeShareGroupOffsets requires Describe on each group and topic.
func DescribeShareGroupOffsets(a *Asker, q *kmsg.DescribeShareGroupOffsetsRequest) (int16, Amend) {
	deniedGroups := take(&q.Groups, func(g *kmsg.DescribeShareGroupOffsetsRequestGroup) bool {
		return a.May(auth.Describe, auth.Group, g.GroupID)
	})
	denied := map[string][]kmsg.DescribeShareGroupOffsetsRequestGroupTopic{}
	for i := range q.Groups {
		g := &q.Groups[i]
		denied[g.GroupID] = take(&g.Topics, func(t *kmsg.DescribeShareGroupOffsetsRequestGroupTopic) bool {
			return a.May(auth.Describe, auth.Queue, t.Topic)
		})
	}
	return errcode.None, func(r kmsg.Response) {
		m := r.(*kmsg.DescribeShareGroupOffsetsResponse)
		for i := range m.Groups {
			g := &m.Groups[i]
			g.Topics = slices.DeleteFunc(g.Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool {
				return !a.May(auth.Describe, auth.Queue, t.Topic)
			})
			for _, d := range denied[g.GroupID] {
				t := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: d.Topic}
				for _, n := range d.Partitions {
					t.Partitions = append(t.Partitions, kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{Partition: n,
						StartOffset: -1, Lag: -1, ErrorCode: errcode.TopicAuthorizationFailed,
						ErrorMessage: message(errcode.TopicAuthorizationFailed)})
				}
				g.Topics = append(g.Topics, t)
			}
		}
		for i := range deniedGroups {
			m.Groups = append(m.Groups, kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: deniedGroups[i].GroupID,
				ErrorCode: errcode.GroupAuthorizationFailed})
		}
	}
}

func (a *Asker) altersShares(q *kmsg.AlterShareGroupOffsetsRequest) Amend {
	denied := take(&q.Topics, func(t *kmsg.AlterShareGroupOffsetsRequestTopic) bool { return a.May(auth.Read, auth.Queue, t.Topic) })
	return func(r kmsg.Response) {
		m := r.(*kmsg.AlterShareGroupOffsetsResponse)
		for i := range denied {
			t := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: denied[i].Topic}
			for _, p := range denied[i].Partitions {
				t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition,
					ErrorCode: errcode.TopicAuthorizationFailed, ErrorMessage: message(errcode.TopicAuthorizationFailed)})
			}
			m.Topics = append(m.Topics, t)
		}
	}
}

func (a *Asker) forgetsShares(q *kmsg.DeleteShareGroupOffsetsRequest) Amend {
	denied := take(&q.Topics, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) bool { return a.May(auth.Read, auth.Queue, t.Topic) })
	return func(r kmsg.Response) {
		m := r.(*kmsg.DeleteShareGroupOffsetsResponse)
		for i := range denied {
			m.Topics = append(m.Topics, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: denied[i].Topic, ErrorCode: errcode.TopicAuthorizationFailed,
				ErrorMessage: message(errcode.TopicAuthorizationFailed)})
		}
	}
}
