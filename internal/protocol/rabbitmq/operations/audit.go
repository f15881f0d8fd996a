package operations

import (
	"bytes"
	"context"
	"encoding/json"
	"strconv"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
)

// beginAudit reports changes of the metadata to the request's audit record. Pass their result to end. Queues, exchanges
// and bindings are reported by the connection that declares them.
func (s *Session) beginAudit(ctx context.Context, changes []core.Change) (end func(error)) {
	effects := audit.EffectsOf(ctx)
	if effects == nil {
		return func(error) {}
	}
	var records []audit.Record
	get := s.Cluster().Get
	for i, change := range changes {
		old, _ := get(change.Key)
		if s.Origin != Request && bytes.Equal(old.Value, change.Value) { // tools import the same file repeatedly
			continue
		}
		for _, e := range s.Front.View().Effects(changes[i:i+1], get) {
			records = append(records, definitionRecords(&e, old.Value)...)
		}
	}
	return effects.Begin(append(records, s.Users().AuditRecords(changes)...)...)
}

// definitionRecords describes the change of a document whose previous value is old. The record of a deletion describes
// what was deleted.
func definitionRecords(e *topology.Effect, old []byte) []audit.Record {
	verb, value := ".set", decodeDocument(e.Value)
	if e.Deleted {
		verb, value = ".delete", decodeDocument(old)
	}
	var r audit.Record
	switch {
	case e.Kind == topology.VHostObject:
		protected := audit.Flag(e.Host.Protected)
		if !e.Host.Protected && apijson.Flag(decodeDocument(old), ProtectedKey) {
			protected = "false"
		}
		r = audit.Change("vhost"+verb, e.Name, "created", audit.Flag(!e.Existed), "tags", audit.List(e.Host.Tags),
			"default_queue_type", e.Host.QueueType, "tracing", audit.Flag(e.Host.Tracing), ProtectedKey, protected)
	case e.Kind == topology.VHostLimitsObject:
		return hostLimitRecords(e.VHost, decodeDocument(old), decodeDocument(e.Value))
	case e.Kind == topology.PolicyObject:
		r = policyRecord("policy"+verb, e.Name, value)
	case e.Kind == topology.OperatorPolicyObject:
		r = policyRecord("operator-policy"+verb, e.Name, value)
	case e.Kind == topology.ParameterObject && e.VHost == "":
		r = audit.Change("global-parameter"+verb, e.Name)
	case e.Kind == topology.ParameterObject:
		r = audit.Change("parameter"+verb, e.Name, audit.ParameterDetails(e.Component, value)...)
	default:
		return nil
	}
	if e.Kind != topology.VHostObject {
		r = r.In(e.VHost)
	}
	return []audit.Record{r}
}

// decodeDocument returns nil unless value is a JSON object.
func decodeDocument(value []byte) (o object) {
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	_ = d.Decode(&o)
	return o
}

func policyRecord(operation, name string, policy object) audit.Record {
	priority, _ := apijson.Number(policy, "priority")
	definition, _ := policy["definition"].(object)
	return audit.Change(operation, name, "pattern", apijson.Text(policy, "pattern"), "apply-to", apijson.Text(policy, "apply-to"),
		"priority", strconv.Itoa(priority), "definition", audit.Arguments(definition))
}

func hostLimitRecords(vhost string, before, after object) (all []audit.Record) {
	for _, name := range VHostLimits {
		if value, set := apijson.Number(after, name); set && after[name] != before[name] {
			all = append(all, audit.Change("vhost-limit.set", name, "value", strconv.Itoa(value)).In(vhost))
		} else if !set && before[name] != nil {
			all = append(all, audit.Change("vhost-limit.delete", name).In(vhost))
		}
	}
	return all
}
