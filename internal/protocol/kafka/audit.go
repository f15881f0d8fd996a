package kafka

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/service/auth"
)

// beginAudit notes the changes that an administrative request asks for. It must precede the permission check, which
// removes the denied parts from q.
func (r *request) beginAudit(q kmsg.Request) {
	if describe := r.api.changes; describe != nil && socket.Auditing(r.c.w) {
		r.c.unaudited, r.c.effects = describe(r.c.f, q), new(audit.Effects)
	}
}

// finishAudit records the changes of the request in progress. response is nil if the connection was closed first.
// There is at most one such request, because only Produce requests overlap.
func (c *Conn) finishAudit(response answer) {
	if c.unaudited == nil {
		return
	}
	results := map[string]changeResult{}
	for _, change := range c.unaudited {
		results[change.resultKey] = changeResult{}
	}
	if response != nil {
		findResults(reflect.ValueOf(response).Elem(), results)
	}
	records := make([]audit.Record, len(c.unaudited))
	for i, change := range c.unaudited {
		r := &records[i]
		*r = change.Record
		r.User, r.Backend = c.session.Who.User, c.session.Who.AuditBackend()
		r.Outcome, r.Reason = audit.Failure, audit.UnknownResult
		if response != nil {
			r.Outcome, r.Reason = cmp.Or(results[wholeRequest], results[change.resultKey]).outcome()
		}
	}
	effects := c.effects
	c.unaudited, c.effects = nil, nil
	for _, r := range effects.Resolve(audit.LimitFailures(records)...) {
		socket.Audit(c.w, r)
	}
}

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
	if _, denied := deniedTypes[r.code]; denied {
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
	shape := shapeOf(response.Type())
	if shape.code >= 0 {
		results[wholeRequest] = changeResult{code: int16(response.Field(shape.code).Int())}
	}
	for _, field := range shape.parts {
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
	if field := shapeOf(object.Type()).name; field >= 0 {
		name = refusalText(object.Field(field))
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
	shape := shapeOf(v.Type())
	if shape.code >= 0 {
		if result.code = int16(v.Field(shape.code).Int()); result.code != errcode.None {
			if p := v.FieldByName("Partition"); p.IsValid() {
				result.partition = strconv.FormatInt(p.Int(), 10)
			}
			return result
		}
	}
	for _, field := range shape.parts {
		list := v.Field(field)
		for i := 0; i < list.Len() && result.code == errcode.None; i++ {
			result = firstError(list.Index(i))
		}
	}
	return result
}

func (c *Conn) automaticCreation(topic string) audit.Record {
	r := newChange("topic.create", topic, "", "automatic", "true").Record
	r.User, r.Backend = c.session.Who.User, c.session.Who.AuditBackend()
	return r
}

// auditDeniedCreations records the topics that a Metadata request would have created with sufficient permissions.
func (r *request) auditDeniedCreations() {
	for _, need := range r.denied {
		if need.Op == auth.Create && need.Resource.Type == auth.Queue {
			record := r.c.automaticCreation(need.Resource.Name)
			record.Outcome, record.Reason = changeResult{code: errcode.TopicAuthorizationFailed}.outcome()
			socket.Audit(r.c.w, record)
		}
	}
}

// auditCreation returns the function that records the result of creating a topic automatically. That function needs
// no lock, so it also works after the client has disconnected.
func (c *Conn) auditCreation(topic string) func(error) {
	r := c.automaticCreation(topic)
	return func(err error) {
		if core.KindOf(err) == core.Exist { // another request has created it
			return
		}
		if r.Outcome = audit.OutcomeOf(err); err != nil {
			r.Reason = err.Error()
		}
		socket.Audit(c.w, r)
	}
}
