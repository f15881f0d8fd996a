package request

import (
	"slices"

	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/service/auth"
)

// Row describes one request. H is the signature of its component's handlers.
type Row[H any] struct {
	Code       int
	Permission Permission
	Audit      *remoting.AuditRule // nil unless the request is an administrative change
	// RunIfAbandoned is set if the request takes effect even after its client has disconnected. See socket.Abandoned.
	RunIfAbandoned bool
	Handler        H
}

// Bind returns a row with another handler.
func Bind[From, To any](r Row[From], handler To) *Row[To] {
	return &Row[To]{r.Code, r.Permission, r.Audit, r.RunIfAbandoned, handler}
}

// Permission lists what the sender of a request must be allowed to do. Package acl evaluates it. The zero value means
// AlterCluster.
type Permission []Need

// Need is an operation on a resource that a request names.
type Need struct {
	Source Source
	Field  string // the header field that Source refers to
	Type   auth.Type
	Op     auth.Op
}

// Source specifies how a request names a resource.
type Source uint8

// The sources of a Need.
const (
	// Header names the resource in Field. If that is empty, the request concerns all resources, and needs Op on the cluster.
	Header Source = iota
	// OptionalHeader is like Header, but an empty field needs nothing.
	OptionalHeader
	// SendHeader names the topic in either version of the header of a send.
	SendHeader
	// Body names groups and topics in the JSON body.
	Body
	// PhysicalOffset has the physical offset of a message in Field. The resource is the topic that stores the message.
	PhysicalOffset
	// MessageID is like PhysicalOffset, with a message ID in Field.
	MessageID
	// LiteParent names a group in Field. The resource is the parent topic that the group is bound to.
	LiteParent
	// MessageQuery is like Header for a request that returns messages. The permission to describe a topic that comes with
	// the permission to publish is not enough for it.
	MessageQuery
	// Users is the cluster's users and ACLs. A client without a username needs auth.Admin instead of Op to change them.
	Users
)

// The permissions that do not depend on a request's fields.
var (
	LoginOnly       = Permission{}
	DescribeCluster = Permission{{Type: auth.Cluster, Op: auth.Describe}}
	AlterCluster    = Permission{{Type: auth.Cluster, Op: auth.Alter}}
	AlterUsers      = Permission{{Source: Users, Type: auth.Cluster, Op: auth.Alter}}
)

// Consume is the permission to read the header's topic as a member of its consumer group.
var Consume = TopicAndGroup("topic", "consumerGroup", auth.Read)

// Topic returns the permission for the topic in a header field.
func Topic(field string, op auth.Op) Permission { return Permission{{Header, field, auth.Queue, op}} }

// Group returns the permission for the consumer group in a header field.
func Group(field string, op auth.Op) Permission { return Permission{{Header, field, auth.Group, op}} }

// TopicAndGroup combines Topic and Group.
func TopicAndGroup(topic, group string, op auth.Op) Permission {
	return append(Topic(topic, op), Group(group, op)...)
}

// InBody returns the permission for all groups and topics in the body.
func InBody(op auth.Op) Permission { return Permission{{Source: Body, Op: op}} }

// And returns p and the permission for a topic that a header field identifies indirectly.
func (p Permission) And(source Source, field string, op auth.Op) Permission {
	return append(slices.Clip(p), Need{source, field, auth.Queue, op})
}

// From reports whether the first Need has the given source.
func (p Permission) From(source Source) bool { return len(p) > 0 && p[0].Source == source }
