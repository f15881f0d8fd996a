package kafka

import (
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A refusal is an error in a response that retrying cannot fix: the request is not authorized, exceeds a limit or
// is invalid. Errors for missing or moved resources are not refusals.

// names are the codes that refuse, by Kafka's names for them.
var names = map[int16]string{2: "CORRUPT_MESSAGE", 10: "MESSAGE_TOO_LARGE", 12: "OFFSET_METADATA_TOO_LARGE",
	17: "INVALID_TOPIC_EXCEPTION", 18: "RECORD_LIST_TOO_LARGE", 21: "INVALID_REQUIRED_ACKS",
	23: "INCONSISTENT_GROUP_PROTOCOL", 24: "INVALID_GROUP_ID", 26: "INVALID_SESSION_TIMEOUT",
	28: "INVALID_COMMIT_OFFSET_SIZE", 29: "TOPIC_AUTHORIZATION_FAILED", 30: "GROUP_AUTHORIZATION_FAILED",
	31: "CLUSTER_AUTHORIZATION_FAILED", 32: "INVALID_TIMESTAMP", 35: "UNSUPPORTED_VERSION",
	37: "INVALID_PARTITIONS", 38: "INVALID_REPLICATION_FACTOR", 39: "INVALID_REPLICA_ASSIGNMENT",
	40: "INVALID_CONFIG", 42: "INVALID_REQUEST", 44: "POLICY_VIOLATION",
	53: "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", 54: "SECURITY_DISABLED", 68: "NON_EMPTY_GROUP",
	76: "UNSUPPORTED_COMPRESSION_TYPE", 81: "GROUP_MAX_SIZE_REACHED", 87: "INVALID_RECORD",
	89: "THROTTLING_QUOTA_EXCEEDED"}

// Name gives Kafka's name of a code that refuses, or "".
func refusalName(code int16) string { return names[code] }

// Refusal is what an answer refuses first.
type Refusal struct {
	Of   string // the topic, group or other thing; "": of the request as a whole
	Text string // why
}

// In looks for a refusal in an answer.
func refusalsIn(r kmsg.Response) (Refusal, bool) {
	if m, is := r.(*kmsg.MetadataResponse); is { // often asked for, and may be long
		for i := range m.Topics {
			if t := &m.Topics[i]; names[t.ErrorCode] != "" {
				return Refusal{refusalText(reflect.ValueOf(t.Topic)), names[t.ErrorCode]}, true
			}
		}
		return Refusal{}, false
	}
	return find(reflect.ValueOf(r).Elem(), "")
}

// shape says where in a type of an answer's parts something of interest stands; -1: nowhere.
type shape struct {
	code, message, name int
	parts               []int // fields that are lists of such parts
}

var shapes sync.Map // of *shape, by reflect.Type

func shapeOf(t reflect.Type) *shape {
	if s, known := shapes.Load(t); known {
		return s.(*shape)
	}
	s := &shape{-1, -1, -1, nil}
	for i := range t.NumField() {
		f := t.Field(i)
		switch {
		case f.Name == "ErrorCode" && f.Type.Kind() == reflect.Int16:
			s.code = i
		case f.Name == "ErrorMessage":
			s.message = i
		case f.Name == "Topic" || f.Name == "Group" || f.Name == "ResourceName" || f.Name == "Key" || f.Name == "User":
			s.name = i
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			s.parts = append(s.parts, i)
		}
	}
	shapes.Store(t, s)
	return s
}

func find(v reflect.Value, of string) (Refusal, bool) {
	s := shapeOf(v.Type())
	if s.name >= 0 {
		if name := refusalText(v.Field(s.name)); name != "" {
			of = name
		}
	}
	if s.code >= 0 {
		if name := names[int16(v.Field(s.code).Int())]; name != "" {
			if s.message >= 0 {
				if why := refusalText(v.Field(s.message)); why != "" {
					name += ": " + why
				}
			}
			return Refusal{of, name}, true
		}
	}
	for _, i := range s.parts {
		list := v.Field(i)
		for k := range list.Len() {
			if r, found := find(list.Index(k), of); found {
				return r, true
			}
		}
	}
	return Refusal{}, false
}

// text gives a string, or what a pointer to one has.
func refusalText(v reflect.Value) string {
	if v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	if v.Kind() != reflect.String {
		return ""
	}
	return v.String()
}
