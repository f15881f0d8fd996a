package shares

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/groups"
)

// The group's coordinator answers these requests. Each has only one version.

// ShareGroupHeartbeat handles ShareGroupHeartbeat, with which a member joins, stays in and leaves a share group, and gets
// its partitions.
func (s *Service) ShareGroupHeartbeat(r *conn.Request, req *kmsg.ShareGroupHeartbeatRequest) {
	resp := conn.ResponseTo[*kmsg.ShareGroupHeartbeatResponse](req)
	switch {
	case !validMemberID(req.MemberID):
		resp.ErrorCode, resp.ErrorMessage = errcode.InvalidRequest, new(invalidMemberID)
	case req.GroupID == "":
		resp.ErrorCode, resp.ErrorMessage = errcode.InvalidRequest, new("GroupId can't be empty.")
	default:
		s.Groups.Relay(r, req.GroupID, req)
		return
	}
	r.Reply(resp)
}

// ShareGroupDescribe handles ShareGroupDescribe, which returns the state and the members of share groups.
func (s *Service) ShareGroupDescribe(r *conn.Request, req *kmsg.ShareGroupDescribeRequest) {
	resp := conn.ResponseTo[*kmsg.ShareGroupDescribeResponse](req)
	resp.Groups = make([]kmsg.ShareGroupDescribeResponseGroup, len(req.GroupIDs))
	groups.RelayEach(s.Groups, r, resp, len(req.GroupIDs), func(i int) (string, kmsg.Request) {
		one := *req
		one.GroupIDs = req.GroupIDs[i : i+1]
		return req.GroupIDs[i], &one
	}, func(i int, part *kmsg.ShareGroupDescribeResponse) {
		resp.Groups[i] = part.Groups[0]
		if req.IncludeAuthorizedOperations {
			resp.Groups[i].AuthorizedOperations = acl.AllGroupOperations
		}
	})
}

// AlterShareGroupOffsets handles AlterShareGroupOffsets, which sets the start offsets of a share group without members.
func (s *Service) AlterShareGroupOffsets(r *conn.Request, req *kmsg.AlterShareGroupOffsetsRequest) {
	r.SyncMetadata(false, func(error) { s.Groups.Relay(r, req.GroupID, req) })
}

// DeleteShareGroupOffsets handles DeleteShareGroupOffsets, which deletes the states that a share group without members has
// for some topics.
func (s *Service) DeleteShareGroupOffsets(r *conn.Request, req *kmsg.DeleteShareGroupOffsetsRequest) {
	r.SyncMetadata(false, func(error) { s.Groups.Relay(r, req.GroupID, req) })
}
