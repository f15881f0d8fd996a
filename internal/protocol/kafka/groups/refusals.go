package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
)

// Refuse returns the response that fails a whole request with one code.
func Refuse(req kmsg.Request, code int16) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		resp := conn.ResponseTo[*kmsg.JoinGroupResponse](req)
		resp.ErrorCode, resp.Generation, resp.MemberID = code, -1, req.MemberID
		return resp
	case *kmsg.HeartbeatRequest:
		resp := conn.ResponseTo[*kmsg.HeartbeatResponse](req)
		if code != errcode.CoordinatorLoadInProgress { // as in Kafka, the member stays in its group meanwhile
			resp.ErrorCode = code
		}
		return resp
	case *kmsg.DescribeGroupsRequest:
		resp := conn.ResponseTo[*kmsg.DescribeGroupsResponse](req)
		for _, name := range req.Groups {
			g := kmsg.NewDescribeGroupsResponseGroup()
			g.Group, g.ErrorCode = name, code
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	case *kmsg.DeleteGroupsRequest:
		resp := conn.ResponseTo[*kmsg.DeleteGroupsResponse](req)
		for _, name := range req.Groups {
			g := kmsg.NewDeleteGroupsResponseGroup()
			g.Group, g.ErrorCode = name, code
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	case *kmsg.ConsumerGroupHeartbeatRequest:
		resp := conn.ResponseTo[*kmsg.ConsumerGroupHeartbeatResponse](req)
		resp.ErrorCode = code
		return resp
	case *kmsg.ConsumerGroupDescribeRequest:
		resp := conn.ResponseTo[*kmsg.ConsumerGroupDescribeResponse](req)
		for _, name := range req.Groups {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = name, code
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	case *kmsg.SyncGroupRequest:
		if code == errcode.CoordinatorLoadInProgress { // as in Kafka, the member joins again
			code = errcode.RebalanceInProgress
		}
		return acl.Refuse(req, code)
	case *kmsg.LeaveGroupRequest, *kmsg.ListGroupsRequest, *kmsg.OffsetDeleteRequest,
		*kmsg.OffsetFetchRequest, *kmsg.OffsetCommitRequest, *kmsg.TxnOffsetCommitRequest:
		return acl.Refuse(req, code)
	}
	return refuseShareRequest(req, code)
}

// refuseShareRequest is Refuse for the requests of share groups.
func refuseShareRequest(req kmsg.Request, code int16) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.ShareGroupHeartbeatRequest:
		resp := conn.ResponseTo[*kmsg.ShareGroupHeartbeatResponse](req)
		resp.ErrorCode = code
		return resp
	case *kmsg.ShareGroupDescribeRequest:
		resp := conn.ResponseTo[*kmsg.ShareGroupDescribeResponse](req)
		for _, name := range req.GroupIDs {
			g := kmsg.NewShareGroupDescribeResponseGroup()
			g.GroupID, g.ErrorCode = name, code
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	case *kmsg.AlterShareGroupOffsetsRequest:
		resp := conn.ResponseTo[*kmsg.AlterShareGroupOffsetsResponse](req)
		resp.ErrorCode = code
		return resp
	case *kmsg.DeleteShareGroupOffsetsRequest:
		resp := conn.ResponseTo[*kmsg.DeleteShareGroupOffsetsResponse](req)
		resp.ErrorCode = code
		return resp
	}
	core.Assert(false, "unexpected group request type %T", req)
	return nil
}
