package groups

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/topics"
)

// DescribeGroups handles DescribeGroups, which returns the state and the members of classic groups. From version 3, a client
// can ask for its authorized operations. From version 6, an unknown group is an error instead of having the state Dead.
func (s *Service) DescribeGroups(r *conn.Request, req *kmsg.DescribeGroupsRequest) {
	resp := conn.ResponseTo[*kmsg.DescribeGroupsResponse](req)
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(req.Groups))
	RelayEach(s, r, resp, len(req.Groups), func(i int) (string, kmsg.Request) {
		one := *req
		one.Groups = req.Groups[i : i+1]
		return req.Groups[i], &one
	}, func(i int, part *kmsg.DescribeGroupsResponse) {
		resp.Groups[i] = part.Groups[0]
		if req.IncludeAuthorizedOperations {
			resp.Groups[i].AuthorizedOperations = acl.AllGroupOperations
		}
	})
}

// ConsumerGroupDescribe handles ConsumerGroupDescribe, which is DescribeGroups for the groups of KIP-848. Version 1 adds
// each member's protocol.
func (s *Service) ConsumerGroupDescribe(r *conn.Request, req *kmsg.ConsumerGroupDescribeRequest) {
	resp := conn.ResponseTo[*kmsg.ConsumerGroupDescribeResponse](req)
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(req.Groups))
	RelayEach(s, r, resp, len(req.Groups), func(i int) (string, kmsg.Request) {
		one := *req
		one.Groups = req.Groups[i : i+1]
		return req.Groups[i], &one
	}, func(i int, part *kmsg.ConsumerGroupDescribeResponse) {
		resp.Groups[i] = part.Groups[0]
		if req.IncludeAuthorizedOperations {
			resp.Groups[i].AuthorizedOperations = acl.AllGroupOperations
		}
	})
}

// DeleteGroups handles DeleteGroups, which deletes groups without members, and their offsets. The versions differ only in
// their encoding.
func (s *Service) DeleteGroups(r *conn.Request, req *kmsg.DeleteGroupsRequest) {
	resp := conn.ResponseTo[*kmsg.DeleteGroupsResponse](req)
	resp.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(req.Groups))
	RelayEach(s, r, resp, len(req.Groups), func(i int) (string, kmsg.Request) {
		one := *req
		one.Groups = req.Groups[i : i+1]
		return req.Groups[i], &one
	}, func(i int, part *kmsg.DeleteGroupsResponse) { resp.Groups[i] = part.Groups[0] })
}

// ListGroups handles ListGroups, which returns the groups that this node coordinates. A client asks every node. Version 4
// adds a filter by state, and version 5 one by type.
func (s *Service) ListGroups(r *conn.Request, req *kmsg.ListGroupsRequest) {
	resp := conn.ResponseTo[*kmsg.ListGroupsResponse](req)
	if s.Topics.Get(topics.ConsumerOffsets).ReadOnly() { // a standby runs no coordinators, but it has groups
		resp.ErrorCode = errcode.CoordinatorNotAvailable
	}
	pending := r.ReplyAfter(resp)
	for _, coordinator := range s.Coordinators() {
		pending.Add(1)
		Ask(coordinator, "", group.Request{Request: req}, func(answer kmsg.Response) {
			r.Resume(func() {
				part := answer.(*kmsg.ListGroupsResponse)
				if part.ErrorCode == errcode.CoordinatorLoadInProgress {
					resp.ErrorCode = part.ErrorCode
				}
				resp.Groups = append(resp.Groups, part.Groups...)
				pending.Done()
			})
		})
	}
	pending.Done()
}
