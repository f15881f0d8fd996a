package acl

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/service/auth"
)

// What stands for all, for a user, and for the cluster.
const (
	all         = "*"
	userPrefix  = "User:"
	clusterName = "kafka-cluster"
)

// binding is one entry of an access control list.
type binding struct {
	kind       kmsg.ACLResourceType
	name       string
	pattern    kmsg.ACLResourcePatternType
	principal  string
	host       string
	op         kmsg.ACLOperation
	permission kmsg.ACLPermissionType
}

// types and ops are what resources and operations are called under the gate.
var types = map[kmsg.ACLResourceType]auth.Type{
	kmsg.ACLResourceTypeTopic:           auth.Queue,
	kmsg.ACLResourceTypeGroup:           auth.Group,
	kmsg.ACLResourceTypeCluster:         auth.Cluster,
	kmsg.ACLResourceTypeTransactionalId: auth.Transaction,
	kmsg.ACLResourceTypeDelegationToken: auth.Token,
	kmsg.ACLResourceTypeUser:            auth.User,
}

var ops = map[kmsg.ACLOperation]auth.Op{
	kmsg.ACLOperationRead:            auth.Read,
	kmsg.ACLOperationWrite:           auth.Write,
	kmsg.ACLOperationCreate:          auth.Create,
	kmsg.ACLOperationDelete:          auth.Delete,
	kmsg.ACLOperationAlter:           auth.Alter,
	kmsg.ACLOperationDescribe:        auth.Describe,
	kmsg.ACLOperationClusterAction:   auth.ClusterAction,
	kmsg.ACLOperationDescribeConfigs: auth.DescribeConfigs,
	kmsg.ACLOperationAlterConfigs:    auth.AlterConfigs,
	kmsg.ACLOperationIdempotentWrite: auth.IdempotentWrite,
	kmsg.ACLOperationCreateTokens:    auth.CreateTokens,
	kmsg.ACLOperationDescribeTokens:  auth.DescribeTokens,
}

// rule gives the rule that a binding is, or says what is wrong with it.
func (b *binding) rule() (r auth.Rule, wrong string) {
	t, ok := types[b.kind]
	if !ok {
		return r, fmt.Sprintf("Invalid resourceType %d", b.kind)
	}
	r.Types = []auth.Type{t}
	switch {
	case b.kind == kmsg.ACLResourceTypeCluster && b.name != clusterName && b.name != all:
		return r, "The only valid name for the CLUSTER resource is " + clusterName
	case b.name == "":
		return r, "Invalid empty resource name"
	case b.pattern == kmsg.ACLResourcePatternTypePrefixed && b.kind != kmsg.ACLResourceTypeCluster:
		r.Pattern = auth.Pattern{Kind: auth.Prefix, Text: b.name}
	case b.pattern != kmsg.ACLResourcePatternTypeLiteral:
		return r, fmt.Sprintf("Invalid patternType %d", b.pattern)
	case b.name == all || b.kind == kmsg.ACLResourceTypeCluster: // there is one
		r.Pattern = auth.Pattern{Kind: auth.Any, Text: b.name}
	default:
		r.Pattern = auth.Pattern{Kind: auth.Literal, Text: b.name}
	}
	if b.op != kmsg.ACLOperationAll {
		op, ok := ops[b.op]
		if !ok {
			return r, fmt.Sprintf("Invalid operation %d", b.op)
		}
		r.Ops = []auth.Op{op}
	}
	switch b.permission {
	case kmsg.ACLPermissionTypeAllow:
		r.Effect = auth.Allow
	case kmsg.ACLPermissionTypeDeny:
		r.Effect = auth.Deny
	default:
		return r, fmt.Sprintf("Invalid permissionType %d", b.permission)
	}
	user, ok := strings.CutPrefix(b.principal, userPrefix)
	if !ok || user == "" {
		return r, "Could not parse principal from `" + b.principal + "`: expected User:NAME"
	}
	r.SetUser(user)
	if b.host != all {
		a, err := netip.ParseAddr(b.host)
		if err != nil {
			return r, "Invalid host `" + b.host + "`: expected an IP address or *"
		}
		a = a.Unmap()
		r.Hosts = []netip.Prefix{netip.PrefixFrom(a, a.BitLen())}
	}
	return r, ""
}

// bound returns an ACL as a binding. It reports false if Kafka has no such resource type.
func bound(a *auth.ACL) (b binding, ok bool) {
	r := &a.Rule
	b = binding{name: r.Pattern.Text, pattern: kmsg.ACLResourcePatternTypeLiteral,
		principal: userPrefix + a.User, host: a.Host, op: kmsg.ACLOperationAll,
		permission: kmsg.ACLPermissionTypeAllow}
	for k, t := range types {
		if slices.Contains(r.Types, t) {
			b.kind = k
		}
	}
	if r.Pattern.Kind == auth.Prefix {
		b.pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	for k, op := range ops {
		if slices.Contains(r.Ops, op) {
			b.op = k
		}
	}
	if r.Effect == auth.Deny {
		b.permission = kmsg.ACLPermissionTypeDeny
	}
	if b.kind == kmsg.ACLResourceTypeCluster && b.name == "" {
		b.name = clusterName
	}
	return b, b.kind != 0
}

// filter is which bindings are meant. A nil field means all.
type filter struct {
	kind       kmsg.ACLResourceType
	name       *string
	pattern    kmsg.ACLResourcePatternType
	principal  *string
	host       *string
	op         kmsg.ACLOperation
	permission kmsg.ACLPermissionType
}

// wrong says what is wrong with a filter, or "".
func (f *filter) wrong() string {
	switch {
	case f.kind < kmsg.ACLResourceTypeAny || f.kind > kmsg.ACLResourceTypeUser,
		f.pattern < kmsg.ACLResourcePatternTypeAny || f.pattern > kmsg.ACLResourcePatternTypePrefixed:
		return "Unknown patternFilter."
	case f.op < kmsg.ACLOperationAny || f.op > kmsg.ACLOperationDescribeTokens,
		f.permission < kmsg.ACLPermissionTypeAny || f.permission > kmsg.ACLPermissionTypeAllow:
		return "Unknown entryFilter."
	}
	return ""
}

func (f *filter) fits(b *binding) bool {
	return (f.kind == kmsg.ACLResourceTypeAny || f.kind == b.kind) &&
		(f.op == kmsg.ACLOperationAny || f.op == b.op) &&
		(f.permission == kmsg.ACLPermissionTypeAny || f.permission == b.permission) &&
		(f.principal == nil || *f.principal == b.principal) &&
		(f.host == nil || *f.host == b.host) && f.fitsName(b)
}

func (f *filter) fitsName(b *binding) bool {
	switch {
	case f.pattern == kmsg.ACLResourcePatternTypeMatch && f.name != nil:
		return *f.name == b.name || b.pattern == kmsg.ACLResourcePatternTypeLiteral && b.name == all ||
			b.pattern == kmsg.ACLResourcePatternTypePrefixed && strings.HasPrefix(*f.name, b.name)
	case f.pattern > kmsg.ACLResourcePatternTypeMatch && f.pattern != b.pattern:
		return false
	}
	return f.name == nil || *f.name == b.name
}

// known returns all bindings in the order of their resources, and the ACL of each.
func known(s *auth.Snapshot) (bs []binding, acls []auth.ACL) {
	for _, a := range s.ACLs() {
		if b, ok := bound(&a); ok {
			bs, acls = append(bs, b), append(acls, a)
		}
	}
	return bs, acls
}
