package admin

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front"
	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/conn"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sasl"
)

// The packages acl, sasl and quota build the responses to these requests. Their versions differ only in their encoding.

// DescribeACLs handles DescribeAcls, which returns the bindings that match a filter.
func (s *Service) DescribeACLs(r *conn.Request, req *kmsg.DescribeACLsRequest) {
	s.withGate(r, req, errcode.SecurityDisabled, func(_ front.Cluster, reply replier) { reply(acl.Describe(s.Gate, req)) })
}

// CreateACLs handles CreateAcls, which stores all its valid bindings together.
func (s *Service) CreateACLs(r *conn.Request, req *kmsg.CreateACLsRequest) {
	s.withGate(r, req, errcode.SecurityDisabled, func(c front.Cluster, reply replier) { acl.Create(c, req, reply) })
}

// DeleteACLs handles DeleteAcls, which deletes and returns the bindings that match its filters.
func (s *Service) DeleteACLs(r *conn.Request, req *kmsg.DeleteACLsRequest) {
	s.withGate(r, req, errcode.SecurityDisabled, func(c front.Cluster, reply replier) { acl.Delete(s.Gate, c, req, reply) })
}

// DescribeUserSCRAMCredentials handles DescribeUserScramCredentials, which lists the mechanisms with which users can log in.
func (s *Service) DescribeUserSCRAMCredentials(r *conn.Request, req *kmsg.DescribeUserSCRAMCredentialsRequest) {
	s.withGate(r, req, errcode.ClusterAuthorizationFailed, func(_ front.Cluster, reply replier) { reply(sasl.Describe(s.Gate, req)) })
}

// AlterUserSCRAMCredentials handles AlterUserScramCredentials, which sets and deletes the credentials of users.
func (s *Service) AlterUserSCRAMCredentials(r *conn.Request, req *kmsg.AlterUserSCRAMCredentialsRequest) {
	s.withGate(r, req, errcode.ClusterAuthorizationFailed, func(c front.Cluster, reply replier) { sasl.Alter(s.Gate, c, req, reply) })
}

// DescribeClientQuotas handles DescribeClientQuotas, which returns the quotas of the entities that match a filter.
func (s *Service) DescribeClientQuotas(r *conn.Request, req *kmsg.DescribeClientQuotasRequest) {
	s.inBackground(r, func(reply replier) { reply(s.Quotas.Describe(req)) })
}

// AlterClientQuotas handles AlterClientQuotas, which sets and removes the quotas of users, client IDs and addresses.
func (s *Service) AlterClientQuotas(r *conn.Request, req *kmsg.AlterClientQuotasRequest) {
	s.inBackground(r, func(reply replier) { s.Quotas.Alter(s.Node.Cluster(), req, reply) })
}

// replier sends a request's response. Its caller must not hold the connection's lock.
type replier = func(kmsg.Response)

// inBackground synchronizes the metadata, and calls handle on another goroutine, because there may be many rules. If the
// metadata cannot be updated, the response has what this node knows.
func (s *Service) inBackground(r *conn.Request, handle func(replier)) {
	s.Node.Cluster().Sync(func(error) {
		s.Node.Go(func() { handle(func(resp kmsg.Response) { r.Resume(func() { r.Reply(resp) }) }) })
	})
}

// withGate is like inBackground, for a request about users or rules. The changes that handle makes through its argument are
// added to the audit record. A node without users refuses the request with the code disabled.
func (s *Service) withGate(r *conn.Request, req kmsg.Request, disabled int16, handle func(front.Cluster, replier)) {
	if s.Gate == nil {
		r.Reply(acl.Refuse(req, disabled))
		return
	}
	cluster := s.Node.Cluster()
	if effects := r.AuditEffects(); effects != nil {
		cluster = s.Gate.AuditedCluster(cluster, effects)
	}
	s.inBackground(r, func(reply replier) { handle(cluster, reply) })
}
