package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
)

// refusal gives the answer that refuses a whole request with one code.
func refusal(q kmsg.Request, code int16) kmsg.Response {
	switch q := q.(type) {
	case *kmsg.JoinGroupRequest:
		r := answerTo[*kmsg.JoinGroupResponse](q)
		r.ErrorCode, r.Generation, r.MemberID = code, -1, q.MemberID
		return r
	case *kmsg.HeartbeatRequest:
		r := answerTo[*kmsg.HeartbeatResponse](q)
		if code != errcode.CoordinatorLoadInProgress { // a member is not to be upset while nobody can judge
			r.ErrorCode = code
		}
		return r
	case *kmsg.OffsetFetchRequest:
		return offsetFetchRefusal(q, code)
	case *kmsg.DescribeGroupsRequest:
		r := answerTo[*kmsg.DescribeGroupsResponse](q)
		for _, name := range q.Groups {
			g := kmsg.NewDescribeGroupsResponseGroup()
			g.Group, g.ErrorCode = name, code
			r.Groups = append(r.Groups, g)
		}
		return r
	case *kmsg.DeleteGroupsRequest:
		r := answerTo[*kmsg.DeleteGroupsResponse](q)
		for _, name := range q.Groups {
			g := kmsg.NewDeleteGroupsResponseGroup()
			g.Group, g.ErrorCode = name, code
			r.Groups = append(r.Groups, g)
		}
		return r
	case *kmsg.ConsumerGroupHeartbeatRequest:
		r := answerTo[*kmsg.ConsumerGroupHeartbeatResponse](q)
		r.ErrorCode = code
		return r
	case *kmsg.ConsumerGroupDescribeRequest:
		r := answerTo[*kmsg.ConsumerGroupDescribeResponse](q)
		for _, name := range q.Groups {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = name, code
			r.Groups = append(r.Groups, g)
		}
		return r
	case *kmsg.SyncGroupRequest, *kmsg.LeaveGroupRequest, *kmsg.ListGroupsRequest, *kmsg.OffsetDeleteRequest,
		*kmsg.OffsetCommitRequest, *kmsg.TxnOffsetCommitRequest:
		return acl.Refuse(q, code)
	case *kmsg.ShareGroupHeartbeatRequest:
		r := answerTo[*kmsg.ShareGroupHeartbeatResponse](q)
		r.ErrorCode = code
		return r
	case *kmsg.ShareGroupDescribeRequest:
		r := answerTo[*kmsg.ShareGroupDescribeResponse](q)
		for _, name := range q.GroupIDs {
			g := kmsg.NewShareGroupDescribeResponseGroup()
			g.GroupID, g.ErrorCode = name, code
			r.Groups = append(r.Groups, g)
		}
		return r
	case *kmsg.AlterShareGroupOffsetsRequest:
		r := answerTo[*kmsg.AlterShareGroupOffsetsResponse](q)
		r.ErrorCode = code
		return r
	case *kmsg.DeleteShareGroupOffsetsRequest:
		r := answerTo[*kmsg.DeleteShareGroupOffsetsResponse](q)
		r.ErrorCode = code
		return r
	}
	core.Assert(false, "unexpected group request type %T", q)
	return nil
}

func offsetFetchRefusal(q *kmsg.OffsetFetchRequest, code int16) kmsg.Response {
	r := answerTo[*kmsg.OffsetFetchResponse](q)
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
