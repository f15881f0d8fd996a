package acl

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

var texts = map[int16]string{
	errcode.TopicAuthorizationFailed:           "Topic authorization failed.",
	errcode.GroupAuthorizationFailed:           "Group authorization failed.",
	errcode.ClusterAuthorizationFailed:         "Cluster authorization failed.",
	errcode.TransactionalIDAuthorizationFailed: "Transactional Id authorization failed.",
	errcode.SecurityDisabled:                   "Security features are disabled.",
}

// message returns the error message for an authorization error code.
func message(code int16) *string { return kmsg.StringPtr(texts[code]) }

// Asker is who sends a request.
type Asker struct {
	Rules *auth.Snapshot // nil: everybody may do everything
	Who   auth.Principal

	Exists  func(topic string) bool      // as this node knows
	Name    func(topic [16]byte) *string // nil: no such topic
	Creates bool                         // topics are made when they are asked about

	Denied *[]auth.Need // if not nil, receives the first permissions that May denies
}

// deniedMax bounds Asker.Denied. Only the first error in a response is explained.
const deniedMax = 16

// May says whether the asker may do op.
func (a *Asker) May(op auth.Op, t auth.Type, name string) bool {
	need := auth.Need{Resource: auth.Resource{Type: t, Name: name}, Op: op}
	if a.Rules == nil || a.Rules.Decide(a.Who, need).Allowed {
		return true
	}
	if a.Denied != nil && len(*a.Denied) < deniedMax {
		*a.Denied = append(*a.Denied, need)
	}
	return false
}

// DeniedCodes maps each resource type to its authorization error.
var DeniedCodes = map[auth.Type]int16{
	auth.Queue: errcode.TopicAuthorizationFailed, auth.Group: errcode.GroupAuthorizationFailed,
	auth.Cluster: errcode.ClusterAuthorizationFailed, auth.Transaction: errcode.TransactionalIDAuthorizationFailed,
}

// require is like May, but returns an error code.
func (a *Asker) require(op auth.Op, t auth.Type, name string) int16 {
	if a.May(op, t, name) {
		return errcode.None
	}
	return DeniedCodes[t]
}

// Check is the permission check of one type of request. It either returns the code that refuses the whole request, or
// removes the unauthorized parts from it. It is called only if the Asker has rules.
type Check[R kmsg.Request] func(a *Asker, q R) (code int16, amend Amend)

// Amend adds the errors for the parts that a Check has removed to the response, and hides what the client may not see.
type Amend func(kmsg.Response)

// Refuse gives the answer that refuses all of a request.
func Refuse(q kmsg.Request, code int16) kmsg.Response {
	if r := refuseTransaction(q, code); r != nil {
		return r
	}
	text := texts[code]
	r := q.ResponseKind()
	switch q := q.(type) {
	case *kmsg.CreateACLsRequest:
		for range q.Creations {
			r.(*kmsg.CreateACLsResponse).Results = append(r.(*kmsg.CreateACLsResponse).Results,
				kmsg.CreateACLsResponseResult{ErrorCode: code, ErrorMessage: &text})
		}
	case *kmsg.DeleteACLsRequest:
		for range q.Filters {
			r.(*kmsg.DeleteACLsResponse).Results = append(r.(*kmsg.DeleteACLsResponse).Results,
				kmsg.DeleteACLsResponseResult{ErrorCode: code, ErrorMessage: &text})
		}
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		a := r.(*kmsg.AlterUserSCRAMCredentialsResponse)
		add := func(user string) {
			a.Results = append(a.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: user,
				ErrorCode: code, ErrorMessage: &text})
		}
		for i := range q.Deletions {
			add(q.Deletions[i].Name)
		}
		for i := range q.Upsertions {
			add(q.Upsertions[i].Name)
		}
	case *kmsg.OffsetCommitRequest:
		r.(*kmsg.OffsetCommitResponse).Topics = refuseCommits(q.Topics, code)
	case *kmsg.OffsetFetchRequest:
		return refuseFetch(q, code)
	case *kmsg.ElectLeadersRequest:
		return refuseElections(q, code)
	case *kmsg.AlterClientQuotasRequest:
		a := r.(*kmsg.AlterClientQuotasResponse)
		for i := range q.Entries {
			e := kmsg.AlterClientQuotasResponseEntry{ErrorCode: code, ErrorMessage: &text}
			for _, x := range q.Entries[i].Entity {
				e.Entity = append(e.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: x.Type, Name: x.Name})
			}
			a.Entries = append(a.Entries, e)
		}
	case *kmsg.AlterReplicaLogDirsRequest:
		a := r.(*kmsg.AlterReplicaLogDirsResponse)
		for i := range q.Dirs {
			for _, t := range q.Dirs[i].Topics {
				x := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
				for _, n := range t.Partitions {
					x.Partitions = append(x.Partitions,
						kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: n, ErrorCode: code})
				}
				a.Topics = append(a.Topics, x)
			}
		}
	default: // all others have one code for the whole
		v := reflect.ValueOf(r).Elem()
		v.FieldByName("ErrorCode").SetInt(int64(code))
		if m := v.FieldByName("ErrorMessage"); m.IsValid() {
			m.Set(reflect.ValueOf(&text))
		}
	}
	return r
}

// refuseElections also puts the code in each partition, because version 0 has no code for the whole response.
func refuseElections(q *kmsg.ElectLeadersRequest, code int16) kmsg.Response {
	r := q.ResponseKind().(*kmsg.ElectLeadersResponse)
	r.ErrorCode = code
	for _, t := range q.Topics {
		refused := kmsg.ElectLeadersResponseTopic{Topic: t.Topic}
		for _, n := range t.Partitions {
			refused.Partitions = append(refused.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: n, ErrorCode: code})
		}
		r.Topics = append(r.Topics, refused)
	}
	return r
}

// take parts items into those that may be, which stay, and the others.
func take[T any](items *[]T, may func(*T) bool) (denied []T) {
	n := 0
	for i := range *items {
		if x := &(*items)[i]; !may(x) {
			denied = append(denied, *x)
		} else {
			(*items)[n] = *x
			n++
		}
	}
	*items = (*items)[:n]
	return denied
}

// operations gives what the asker may do with a resource, as a set of bits.
func (a *Asker) operations(t auth.Type, name string) int32 {
	bits := int32(0)
	for _, op := range operationsOf[t] {
		if a.May(ops[op], t, name) {
			bits |= 1 << op
		}
	}
	return bits
}

var operationsOf = map[auth.Type][]kmsg.ACLOperation{
	auth.Queue: {kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate,
		kmsg.ACLOperationDescribe, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs},
	auth.Group: {kmsg.ACLOperationRead, kmsg.ACLOperationDescribe, kmsg.ACLOperationDelete,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs},
	auth.Cluster: {kmsg.ACLOperationCreate, kmsg.ACLOperationClusterAction,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite,
		kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe},
}
