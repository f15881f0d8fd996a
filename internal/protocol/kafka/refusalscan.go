package kafka

import (
	"reflect"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// A refusal is an error in a response that retrying cannot fix: the request is not authorized, exceeds a limit or
// is invalid. Errors for missing or moved resources are not refusals.

// refusalName returns Kafka's name for code if it is a refusal, and "" otherwise.
func refusalName(code int16) string {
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

// Refusal is what an answer refuses first.
type Refusal struct {
	Of   string // the topic, group or other thing; "": of the request as a whole
	Text string // why

	code       int16
	missing    auth.Need         // the permission that the client lacks, if that is the cause
	nested     bool              // the error is about a part of the response
	setMessage func(text string) // adds to the error message in the response; nil if it has none
}

// refusalsIn looks for a refusal in an answer.
func refusalsIn(r kmsg.Response) (Refusal, bool) {
	if m, is := r.(*kmsg.MetadataResponse); is { // often asked for, and may be long
		for i := range m.Topics {
			if t := &m.Topics[i]; refusalName(t.ErrorCode) != "" {
				return Refusal{Of: refusalText(reflect.ValueOf(t.Topic)), Text: refusalName(t.ErrorCode), code: t.ErrorCode}, true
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
		if code := int16(v.Field(s.code).Int()); refusalName(code) != "" {
			r := Refusal{Of: of, Text: refusalName(code), code: code}
			if s.message >= 0 {
				message := v.Field(s.message)
				if why := refusalText(message); why != "" {
					r.Text += ": " + why
				}
				r.setMessage = func(text string) { appendMessage(message, text) }
			}
			return r, true
		}
	}
	for _, i := range s.parts {
		list := v.Field(i)
		for k := range list.Len() {
			if r, found := find(list.Index(k), of); found {
				r.nested = true
				return r, true
			}
		}
	}
	return Refusal{}, false
}

// appendMessage adds a sentence to an ErrorMessage field. Kafka's own text stays in front, where clients expect it.
func appendMessage(field reflect.Value, text string) {
	if text = strings.TrimSpace(refusalText(field) + " " + text); field.Kind() == reflect.Pointer {
		field.Set(reflect.ValueOf(&text))
	} else {
		field.SetString(text)
	}
}

// refusalText returns the value of a string or of a pointer to a string.
func refusalText(v reflect.Value) string {
	if v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	if v.Kind() != reflect.String {
		return ""
	}
	return v.String()
}
