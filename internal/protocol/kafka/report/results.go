package report

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/front/audit"
	"trine/internal/protocol/kafka/errcode"
)

// Results returns the audit records for a request's changes. response points to a kmsg response, or is nil if the
// connection was closed first.
func Results(changes []Change, response any) []audit.Record {
	results := map[string]changeResult{}
	for _, change := range changes {
		results[change.resultKey] = changeResult{}
	}
	if response != nil {
		findResults(reflect.ValueOf(response).Elem(), results)
	}
	records := make([]audit.Record, len(changes))
	for i, change := range changes {
		r := &records[i]
		*r = change.Record
		r.Outcome, r.Reason = audit.Failure, audit.UnknownResult
		if response != nil {
			r.Outcome, r.Reason = cmp.Or(results[wholeRequest], results[change.resultKey]).outcome()
		}
	}
	return records
}

// Outcome returns the outcome and the reason of an audit record for an error code.
func Outcome(code int16) (audit.Outcome, string) { return changeResult{code: code}.outcome() }

// changeResult is the first error for one object of a response. The zero value means success.
type changeResult struct {
	code      int16
	partition string // empty if the error is about the whole object
}

// outcome omits the response's error message, which can quote the value of a setting.
func (r changeResult) outcome() (audit.Outcome, string) {
	if r.code == errcode.None {
		return audit.Success, ""
	}
	reason := kerr.TypedErrorForCode(r.code).Message
	if r.partition != "" {
		reason += " for partition " + r.partition
	}
	if isDenial(r.code) {
		return audit.Denied, reason
	}
	return audit.Failure, reason
}

// A change finds its result under one of these keys, depending on how the response identifies objects.
const (
	wholeRequest = "request"
	anyObject    = "any"
)

func byName(name string) string    { return "name " + name }
func byPosition(i int) string      { return "position " + strconv.Itoa(i) }
func byTopicID(id [16]byte) string { return "id " + string(id[:]) }

func byResource(t kmsg.ConfigResourceType, name string) string {
	return fmt.Sprint("resource ", int(t), " ", name)
}

// findResults stores the errors of a response under wholeRequest, and under the keys that results already has.
func findResults(response reflect.Value, results map[string]changeResult) {
	layout := layoutOf(response.Type())
	if layout.code >= 0 {
		results[wholeRequest] = changeResult{code: int16(response.Field(layout.code).Int())}
	}
	for _, field := range layout.parts {
		list := response.Field(field)
		for i := range list.Len() {
			object := list.Index(i)
			result := firstError(object)
			if result.code == errcode.None {
				continue
			}
			for _, key := range append(resultKeys(object), byPosition(i), anyObject) {
				if earlier, wanted := results[key]; wanted {
					results[key] = cmp.Or(earlier, result)
				}
			}
		}
	}
}

func resultKeys(object reflect.Value) (keys []string) {
	name := ""
	if field := layoutOf(object.Type()).name; field >= 0 {
		name = stringOf(object.Field(field))
	} else if feature := object.FieldByName("Feature"); feature.IsValid() {
		name = feature.String()
	}
	if t := object.FieldByName("ResourceType"); t.IsValid() {
		keys = append(keys, byResource(kmsg.ConfigResourceType(t.Int()), name))
	}
	if id := object.FieldByName("TopicID"); id.IsValid() {
		keys = append(keys, byTopicID(id.Interface().([16]byte)))
	}
	return append(keys, byName(name))
}

func firstError(v reflect.Value) (result changeResult) {
	layout := layoutOf(v.Type())
	if layout.code >= 0 {
		if result.code = int16(v.Field(layout.code).Int()); result.code != errcode.None {
			if p := v.FieldByName("Partition"); p.IsValid() {
				result.partition = strconv.FormatInt(p.Int(), 10)
			}
			return result
		}
	}
	for _, field := range layout.parts {
		list := v.Field(field)
		for i := 0; i < list.Len() && result.code == errcode.None; i++ {
			result = firstError(list.Index(i))
		}
	}
	return result
}
