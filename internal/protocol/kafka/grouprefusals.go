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
	case *kmsg.SyncGroupRequest:
		if code == errcode.CoordinatorLoadInProgress { // as in Kafka, the member joins again
			code = errcode.RebalanceInProgress
		}
		return acl.Refuse(q, code)
	case *kmsg.LeaveGroupRequest, *kmsg.ListGroupsRequest, *kmsg.OffsetDeleteRequest,
		*kmsg.OffsetFetchRequest, *kmsg.OffsetCommitRequest, *kmsg.TxnOffsetCommitRequest:
		return acl.Refuse(q, code)
	}
	return shareGroupRefusal(q, code)
}

// shareGroupRefusal is refusal for the requests of share groups.
func shareGroupRefusal(q kmsg.Request, code int16) kmsg.Response {
	switch q := q.(type) {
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
