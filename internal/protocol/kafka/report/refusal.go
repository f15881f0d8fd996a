package report

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/acl"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// RefusalName returns Kafka's name for a code if it is a refusal, and "" otherwise.
func RefusalName(code int16) string {
	switch code {
	case errcode.CorruptMessage, errcode.MessageTooLarge, errcode.OffsetMetadataTooLarge, errcode.InvalidTopicException,
		errcode.RecordListTooLarge, errcode.InvalidRequiredAcks, errcode.InconsistentGroupProtocol,
		errcode.InvalidGroupID, errcode.InvalidSessionTimeout, errcode.InvalidCommitOffsetSize,
		errcode.TopicAuthorizationFailed, errcode.GroupAuthorizationFailed, errcode.ClusterAuthorizationFailed,
		errcode.InvalidTimestamp, errcode.UnsupportedVersion, errcode.InvalidPartitions,
		errcode.InvalidReplicationFactor, errcode.InvalidReplicaAssignment, errcode.InvalidConfig,
		errcode.InvalidRequest, errcode.PolicyViolation, errcode.TransactionalIDAuthorizationFailed,
		errcode.SecurityDisabled, errcode.NonEmptyGroup, errcode.UnsupportedCompressionType,
		errcode.GroupMaxSizeReached, errcode.InvalidRecord, errcode.ThrottlingQuotaExceeded:
		return kerr.TypedErrorForCode(code).Message
	}
	return ""
}

func isDenial(code int16) bool {
	return slices.Contains(slices.Collect(maps.Values(acl.DeniedCodes)), code)
}

// Refusal is an error in a response that retrying cannot fix: the request is not authorized, exceeds a limit or is
// invalid. Errors for missing or moved resources are not refusals. The zero value means that there is none.
type Refusal struct {
	Resource string // such as a topic or a group; empty if the whole request was refused
	Reason   string
	Code     int16

	Missing    auth.Need         // the permission that the client lacks, if that is the cause
	AddMessage func(text string) // adds to the error message in the response; nil if it has none

	nested bool // the error is about a part of the response
}

// TopicDenied returns the refusal of an operation on a topic.
func TopicDenied(op auth.Op, topic string) Refusal {
	const code = errcode.TopicAuthorizationFailed
	return Refusal{Resource: topic, Reason: RefusalName(code), Code: code, Missing: Need(op, auth.Queue, topic)}
}

// Need returns the permission for an operation on a resource.
func Need(op auth.Op, kind auth.Type, name string) auth.Need {
	return auth.Need{Resource: auth.Resource{Type: kind, Name: name}, Op: op}
}

// FirstRefusal returns the first refusal in a response. denied has the permissions that the client has lacked during
// the request.
func FirstRefusal(response kmsg.Response, denied []auth.Need) (r Refusal) {
	if m, ok := response.(*kmsg.MetadataResponse); ok { // it is too frequent and too large for reflection
		if i := slices.IndexFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool { return RefusalName(t.ErrorCode) != "" }); i >= 0 {
			t := &m.Topics[i]
			r = Refusal{Resource: textOr(t.Topic, ""), Reason: RefusalName(t.ErrorCode), Code: t.ErrorCode}
		}
	} else {
		r = findRefusal(reflect.ValueOf(response).Elem(), "")
	}
	r.attribute(denied)
	return r
}

func findRefusal(v reflect.Value, resource string) Refusal {
	layout := layoutOf(v.Type())
	if layout.name >= 0 {
		resource = cmp.Or(stringOf(v.Field(layout.name)), resource)
	}
	if layout.code >= 0 {
		if code := int16(v.Field(layout.code).Int()); RefusalName(code) != "" {
			r := Refusal{Resource: resource, Reason: RefusalName(code), Code: code}
			if layout.message >= 0 {
				message := v.Field(layout.message)
				if text := stringOf(message); text != "" {
					r.Reason += ": " + text
				}
				r.AddMessage = func(text string) { appendMessage(message, text) }
			}
			return r
		}
	}
	for _, i := range layout.parts {
		list := v.Field(i)
		for k := range list.Len() {
			if r := findRefusal(list.Index(k), resource); r.Code != errcode.None {
				r.nested = true
				return r
			}
		}
	}
	return Refusal{}
}

// attribute finds the permission that caused the refusal among those that were denied during the request.
func (r *Refusal) attribute(denied []auth.Need) {
	ofType := func(n auth.Need) bool { return r.Code != errcode.None && acl.DeniedCodes[n.Resource.Type] == r.Code }
	i := slices.IndexFunc(denied, func(n auth.Need) bool { return ofType(n) && n.Resource.Name == r.Resource })
	if i < 0 {
		if i = slices.IndexFunc(denied, ofType); i < 0 {
			return
		}
		if r.nested && r.Code == errcode.TopicAuthorizationFailed {
			r.AddMessage = nil // the client has not named the topic, and may not know it
		}
	}
	r.Missing = denied[i]
}
