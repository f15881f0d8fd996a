package acl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// shares screens requests of share groups' members and about share groups. What members read is judged partition
// by partition.
func (a *Asker) shares(q kmsg.Request) (code int16, then amend, mine bool) {
	reads := func(group *string) (int16, amend, bool) {
		if group != nil && !a.May(auth.Read, auth.Group, *group) {
			return errcode.GroupAuthorizationFailed, nil, true
		}
		return 0, nil, true
	}
	switch q := q.(type) {
	case *kmsg.ShareFetchRequest:
		return reads(q.GroupID)
	case *kmsg.ShareAcknowledgeRequest:
		return reads(q.GroupID)
	case *kmsg.ShareGroupHeartbeatRequest:
		if code, _, _ := reads(&q.GroupID); code != 0 {
			return code, nil, true
		}
		if slices.ContainsFunc(q.SubscribedTopicNames, func(t string) bool { return !a.May(auth.Describe, auth.Queue, t) }) {
			return errcode.TopicAuthorizationFailed, nil, true
		}
		return 0, nil, true
	case *kmsg.ShareGroupDescribeRequest:
		return 0, a.describesShares(q), true
	case *kmsg.DescribeShareGroupOffsetsRequest:
		return 0, a.shareOffsets(q), true
	case *kmsg.AlterShareGroupOffsetsRequest:
		if code, _, _ := reads(&q.GroupID); code != 0 {
			return code, nil, true
		}
		return 0, a.altersShares(q), true
	case *kmsg.DeleteShareGroupOffsetsRequest:
		if !a.May(auth.Delete, auth.Group, q.GroupID) {
			return errcode.GroupAuthorizationFailed, nil, true
		}
		return 0, a.forgetsShares(q), true
	}
	return 0, nil, false
}

func (a *Asker) describesShares(q *kmsg.ShareGroupDescribeRequest) amend {
	denied := take(&q.GroupIDs, func(g *string) bool { return a.May(auth.Describe, auth.Group, *g) })
	hidden := func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) bool {
		return !a.May(auth.Describe, auth.Queue, t.Topic)
	}
	return func(r kmsg.Response) {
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

func (a *Asker) shareOffsets(q *kmsg.DescribeShareGroupOffsetsRequest) amend {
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
	return func(r kmsg.Response) {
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

func (a *Asker) altersShares(q *kmsg.AlterShareGroupOffsetsRequest) amend {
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

func (a *Asker) forgetsShares(q *kmsg.DeleteShareGroupOffsetsRequest) amend {
	denied := take(&q.Topics, func(t *kmsg.DeleteShareGroupOffsetsRequestTopic) bool { return a.May(auth.Read, auth.Queue, t.Topic) })
	return func(r kmsg.Response) {
		m := r.(*kmsg.DeleteShareGroupOffsetsResponse)
		for i := range denied {
			m.Topics = append(m.Topics, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: denied[i].Topic, ErrorCode: errcode.TopicAuthorizationFailed,
				ErrorMessage: message(errcode.TopicAuthorizationFailed)})
		}
	}
}
