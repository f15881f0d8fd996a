package operations

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/operation"
	"trine/internal/util/pcre"
)

// Policy is a request to store or delete a policy or an operator policy.
type Policy struct {
	VHost, Name string
	Operator    bool
	Fields      object // pattern, apply-to, priority and definition; nil deletes the policy
}

// Subject implements Entry.
func (p Policy) Subject() operation.Change {
	if p.Operator {
		return operation.Change{Kind: "operator policy", VHost: p.VHost, Name: p.Name}
	}
	return operation.Change{Kind: "policy", VHost: p.VHost, Name: p.Name}
}

// Key returns the key of the document that stores p.
func (p Policy) Key() string {
	if p.Operator {
		return topology.OperatorKey(p.VHost, p.Name)
	}
	return topology.PolicyKey(p.VHost, p.Name)
}

// EncodePolicy returns a policy as RabbitMQ shows it.
func EncodePolicy(p *topology.Policy) object {
	return object{"vhost": p.VHost, "name": p.Name, "pattern": p.Pattern, "apply-to": cmp.Or(p.ApplyTo, "all"),
		"priority": p.Priority, "definition": p.Definition}
}

// Check returns an error if no cluster would accept the policy. RabbitMQ's text depends on the origin.
func (p Policy) Check(origin Origin) error {
	why := checkPolicy(p.Fields, p.Operator)
	reason := "Validation failed\n\n" + why + "\n"
	switch {
	case why == "":
		return nil
	case origin != Request:
		reason = fmt.Sprintf("<<%q>>", reason+" ("+p.VHost+"/"+p.Name+")")
	case !p.Operator: // RabbitMQ escapes only these
		reason = strings.NewReplacer("<", "&lt;", ">", "&gt;").Replace(reason)
	}
	_, message := apijson.Describe(apijson.Bad("Validation failed\n\n" + why))
	definition, _ := p.Fields["definition"].(object)
	if unknown := unknownSettings(definition, p.Operator); len(unknown) > 0 {
		message = fmt.Sprintf("%q is not a setting of %s %q", slices.Min(slices.Collect(maps.Keys(unknown))), p.Subject().Kind, p.Name)
	}
	if _, err := pcre.Compile(apijson.Text(p.Fields, "pattern")); err != nil {
		message = describeRegexpError(err)
	}
	return apijson.Bad(reason).Explain(core.Invalid, "%s", message)
}

// ChangePolicies stores or deletes policies. The plan names the queues and exchanges to which each will apply, and has a
// change for each queue that loses messages or replicas.
func ChangePolicies(ctx context.Context, s *Session, mode Mode, policies ...Policy) (*Op, error) {
	if len(policies) == 0 {
		return new(Op), nil
	}
	before := s.policies().Clone()
	op, err := transact(s, policies, settingBatch, func(t *txn, p Policy) error { return t.changePolicy(mode, p) })
	if err == nil && !s.SkipCounts && len(op.Plan().Changes) > 0 {
		s.describePolicyEffects(ctx, op, before)
	}
	return op, err
}

func (t *txn) changePolicy(mode Mode, p Policy) error {
	if !t.hasVHost(p.VHost) {
		return t.noVHost(p.VHost)
	}
	stored, exists := t.read(p.Key(), mode != Replace || p.Fields == nil)
	var value []byte
	switch {
	case p.Fields == nil && !exists:
		return Missing(p)
	case p.Fields == nil:
		t.describe(deletion(p))
		t.tx.Delete(p.Key())
	default:
		c, err := mode.begin(p, exists)
		if err != nil {
			return err
		}
		old := decodeDocument(stored)
		if mode == Alter {
			merged := decodeDocument(stored)
			maps.Copy(merged, p.Fields)
			p.Fields = merged
		}
		if value, err = t.encodePolicy(p); err != nil {
			return err
		}
		setAll(&c, "", flattenPolicy(old), flattenPolicy(decodeDocument(value)))
		if !t.describe(c) {
			return nil
		}
		t.tx.Overwrite(core.Change{Key: p.Key(), Value: value})
	}
	if t.preview {
		t.policies().Set(p.VHost, p.Name, p.Operator, value)
	}
	return nil
}

// read returns a document. Without depend, two clients that replace it at the same time do not conflict.
func (t *txn) read(key string, depend bool) (value []byte, exists bool) {
	get := t.Cluster().Get
	if depend {
		get = t.tx.Get
	}
	d, exists := get(key)
	return d.Value, exists
}

// flattenPolicy moves the settings of a policy's document to its top level.
func flattenPolicy(o object) object {
	definition, _ := o["definition"].(object)
	delete(o, "definition")
	maps.Copy(o, definition)
	return o
}

// encodePolicy validates a policy, and returns its document.
func (s *Session) encodePolicy(request Policy) ([]byte, error) {
	if err := request.Check(s.Origin); err != nil {
		return nil, err
	}
	o := request.Fields
	p := topology.Policy{VHost: request.VHost, Name: request.Name, Pattern: apijson.Text(o, "pattern"),
		ApplyTo: cmp.Or(apijson.Text(o, "apply-to"), "all")}
	p.Priority, _ = apijson.Number(o, "priority")
	if err := json.Unmarshal(encode(o["definition"]), &p.Definition); err != nil {
		return nil, apijson.Bad(err.Error())
	}
	if p.Definition.RemoteStorage == true && !s.HasBucket {
		return nil, apijson.Bad(fmt.Sprintf("policy %q sets remote-storage, but this node has no bucket; set --tier-url on every node", p.Name))
	}
	changes, err := front.Preview(s.Cluster(), func(tx *front.Tx) error {
		if request.Operator {
			return topology.SetOperatorPolicy(tx, p)
		}
		return topology.SetPolicy(s.Cluster(), tx, p)
	})
	if err != nil {
		return nil, invalid(err)
	}
	return changes[0].Value, nil
}
