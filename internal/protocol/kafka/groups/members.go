package groups

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group/consumer"
)

// JoinGroup handles JoinGroup, with which a member of a classic group takes part in a rebalance. The response waits for the
// other members. From version 4, a new member first gets its ID, and joins again. Version 5 adds static members.
func (s *Service) JoinGroup(r *conn.Request, req *kmsg.JoinGroupRequest) {
	const prefixMax = math.MaxInt16 - 1 - 36 // a member's ID is its instance or client ID, a hyphen and a UUID
	if req.InstanceID != nil && len(*req.InstanceID) > prefixMax || req.MemberID == "" && len(r.ClientID) > prefixMax {
		r.Reply(Refuse(req, errcode.InvalidRequest))
		return
	}
	s.Relay(r, req.Group, req)
}

// SyncGroup handles SyncGroup, in which the leader of a classic group sends the assignment, and each member gets its part.
// From version 5, the request must name the group's protocol.
func (s *Service) SyncGroup(r *conn.Request, req *kmsg.SyncGroupRequest) {
	if req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil) {
		r.Reply(Refuse(req, errcode.InconsistentGroupProtocol))
		return
	}
	s.Relay(r, req.Group, req)
}

// Heartbeat handles Heartbeat, which keeps a member in a classic group, and tells it of a rebalance. Version 3 adds static
// members.
func (s *Service) Heartbeat(r *conn.Request, req *kmsg.HeartbeatRequest) { s.Relay(r, req.Group, req) }

// LeaveGroup handles LeaveGroup, which removes a member from a classic group. From version 3, it can remove several.
func (s *Service) LeaveGroup(r *conn.Request, req *kmsg.LeaveGroupRequest) {
	s.Relay(r, req.Group, req)
}

// ConsumerGroupHeartbeat handles ConsumerGroupHeartbeat, with which a member joins, stays in and leaves a group whose
// partitions the coordinator assigns (KIP-848). From version 1, the member chooses its own ID, and can subscribe by
// regular expression.
func (s *Service) ConsumerGroupHeartbeat(r *conn.Request, req *kmsg.ConsumerGroupHeartbeatRequest) {
	if invalid := consumer.Check(req, s.Rules.AssignorNames()); invalid != nil {
		resp := conn.ResponseTo[*kmsg.ConsumerGroupHeartbeatResponse](req)
		resp.ErrorCode, resp.ErrorMessage = invalid.Code, &invalid.Text
		r.Reply(resp)
		return
	}
	s.Relay(r, req.Group, req)
}
