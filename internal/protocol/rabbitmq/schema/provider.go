package schema

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/operations"
	"trine/internal/protocol/rabbitmq/shovel"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/auth"
	"trine/internal/service/definitions"
	"trine/internal/service/httpjson"
	"trine/internal/service/operation"
)

// Provider implements definitions.Provider for RabbitMQ's sections.
type Provider struct{ *operations.Service }

// The keys of RabbitMQ's exports that are no lists of entries.
var (
	informationalKeys = strings.Fields(`rabbit_version rabbitmq_version product_name product_version rabbitmq_definition_format
		original_cluster_name original_vhost_name explanation`)
	singleVHostKeys = []string{"metadata", "description", "default_queue_type", "limits"}
)

// Sections implements definitions.Provider.
func (Provider) Sections() []string {
	return slices.Concat(Sections, informationalKeys, singleVHostKeys)
}

// Export implements definitions.Provider. Unlike RabbitMQ's export, it has the keys of each user.
func (p Provider) Export(context.Context, definitions.Request) (map[string]any, error) {
	all := map[string]any{}
	for section, list := range p.export() {
		if len(list) > 0 {
			all[section] = list
		}
	}
	return all, nil
}

func (p Provider) export() sections {
	all, view, known := exportCluster(p.Service), p.Front.View(), p.Users()
	for _, u := range all["users"] {
		a, _ := known.Account(apijson.Text(u, "name"))
		if keys := known.Keys(a.Name); keys != (auth.Keys{}) {
			u["keys"] = keys
		}
		for field, set := range map[string]bool{"disabled": a.Disabled, "super": a.Super} {
			if set {
				u[field] = true
			}
		}
	}
	for _, e := range all["vhosts"] {
		h, _ := view.Host(apijson.Text(e, "name"))
		e["tracing"], e[operations.ProtectedKey] = h.Tracing, h.Protected
		if delete(e, "metadata"); h.QueueType == "" {
			delete(e, "default_queue_type")
		}
	}
	all["global_parameters"] = slices.DeleteFunc(all["global_parameters"], func(e object) bool {
		_, isDefault := e["value"].([]any)
		return isDefault || e["name"] == "internal_cluster_id"
	})
	omitClientObjects(all, view)
	for _, section := range []string{"parameters", "policies"} {
		slices.SortFunc(all[section], func(a, b object) int {
			by := func(key string) int { return cmp.Compare(apijson.Text(a, key), apijson.Text(b, key)) }
			return cmp.Or(by("vhost"), by("component"), by("name"))
		})
	}
	return all
}

// omitClientObjects removes the queues and exchanges that MQTT sessions, shovels and federation links create for
// themselves, and the bindings of everything that is not exported.
func omitClientObjects(all sections, view *topology.View) {
	omitted := map[[3]any]bool{}
	for section, kind := range map[string]string{"queues": "queue", "exchanges": "exchange"} {
		all[section] = slices.DeleteFunc(all[section], func(e object) bool {
			name := apijson.Text(e, "name")
			arguments, _ := e["arguments"].(object)
			owned := systemName(name) || arguments[topology.PurposeArgument] != nil || kind == "queue" &&
				(topology.IsMQTTQueue(name) || strings.HasPrefix(name, shovel.BufferPrefix))
			if owned {
				omitted[[3]any{e["vhost"], kind, name}] = true
			}
			return owned
		})
	}
	shared := func(b object, end string) bool {
		x := view.Exchange(apijson.Text(b, "vhost"), apijson.Text(b, end))
		return x == nil || x.Revision == 0 && !x.Predefined()
	}
	all["bindings"] = slices.DeleteFunc(all["bindings"], func(b object) bool {
		return omitted[[3]any{b["vhost"], "exchange", b["source"]}] || omitted[[3]any{b["vhost"], b["destination_type"], b["destination"]}] ||
			shared(b, "source") || b["destination_type"] == "exchange" && shared(b, "destination")
	})
}

// Plan implements definitions.Provider.
func (p Provider) Plan(ctx context.Context, r definitions.Request) (operation.Steps, error) {
	op, err := p.plan(ctx, r)
	if op, err = apijson.PlainOp("apply definitions", op, err); err != nil {
		return operation.Steps{}, err
	}
	return op.Steps, nil
}

func (p Provider) plan(ctx context.Context, r definitions.Request) (*operations.Op, error) {
	o := object{}
	for _, key := range p.Sections() {
		if raw, ok := r.Sections[key]; ok {
			o[key] = (&topology.Parameter{Value: raw}).Decode()
		}
	}
	if err := expandSingleVHost(o, r.Prune); err != nil {
		return nil, err
	}
	f, err := decode(o, "", operations.Apply)
	if err != nil {
		return nil, err
	}
	s := &operations.Session{Service: p.Service, Caller: r.Caller, Client: r.Client, Administrator: true, Origin: operations.Apply}
	op, err := f.plan(ctx, s)
	if err != nil {
		return nil, err
	}
	p.warnAboutTags(f, op)
	if !r.Prune {
		return op, nil
	}
	return op, p.prune(ctx, s, r, f, op)
}

// warnAboutTags warns if a user gets a tag that has no effect, which is usually a typo.
func (p Provider) warnAboutTags(f *file, op *operations.Op) {
	known := p.Users()
	for _, u := range entriesOf[operations.User](f) {
		current, _ := known.Account(u.Name)
		for _, tag := range u.Tags {
			if !slices.Contains(auth.EffectiveTags, tag) && !slices.Contains(current.Tags, tag) {
				op.Warn("tag %q of user %q grants no access; the recognized tags are %s", tag, u.Name, strings.Join(auth.EffectiveTags, ", "))
			}
		}
	}
}

// expandSingleVHost converts RabbitMQ's export of one virtual host to the form that names it in each entry.
func expandSingleVHost(o object, prune bool) error {
	name, vhost := apijson.Text(o, "original_vhost_name"), object{}
	for _, key := range singleVHostKeys {
		if value, ok := o[key]; ok && name == "" {
			return apijson.Bad(fmt.Sprintf("the key %q is valid only in RabbitMQ's export of one virtual host, which has original_vhost_name", key))
		} else if ok && key != "limits" { // the section parameters repeats the limits
			vhost[key] = value
		}
	}
	if name == "" {
		return nil
	}
	if prune {
		return apijson.Bad("the export of one virtual host cannot be pruned, because it lacks the objects of all others")
	}
	for _, section := range Sections {
		list, _ := listOf(o, section) // decode reports errors
		for _, e := range list {
			if !slices.Contains(clusterSections, section) && e["vhost"] == nil {
				e["vhost"] = name
			}
		}
	}
	if vhost["name"] = name; o["vhosts"] == nil {
		o["vhosts"] = []any{vhost}
	}
	return nil
}

// fields lists the fields that the entries of each section may have, including all that RabbitMQ exports.
var fields = map[string][]string{
	"users":             {"name", "password", "password_hash", "hashing_algorithm", "tags", "limits", "keys", "disabled", "super"},
	"vhosts":            {"name", "description", "tags", "default_queue_type", "tracing", operations.ProtectedKey, "metadata", "limits"},
	"metadata":          {"description", "tags", "default_queue_type", operations.ProtectedKey},
	"permissions":       {"user", "vhost", "configure", "write", "read"},
	"topic_permissions": {"user", "vhost", "exchange", "write", "read"},
	"global_parameters": {"name", "value"},
	"parameters":        {"vhost", "component", "name", "value"},
	"policies":          {"vhost", "name", "pattern", "apply-to", "priority", "definition"},
	"queues":            {"vhost", "name", "durable", "auto_delete", "arguments", "type"},
	"exchanges":         {"vhost", "name", "type", "durable", "auto_delete", "internal", "arguments"},
	"bindings":          {"vhost", "source", "destination", "destination_type", "routing_key", "arguments"},
}

// The fields whose values an import does not check. YAML makes a number of a routing key such as 1, for example.
var (
	textFields = []string{"description", "default_queue_type", "hashing_algorithm", "type", "source", "destination", "routing_key"}
	flagFields = []string{"tracing", operations.ProtectedKey, "disabled", "super"}
)

// checkFields returns an error if an entry has a field that would be ignored.
func checkFields(section string, e object) error {
	refuse := func(format string, args ...any) error { return apijson.Bad(fmt.Sprintf(format, args...)) }
	for key, value := range e {
		_, isText := value.(string)
		_, isFlag := value.(bool)
		_, isObject := value.(object)
		switch list, isList := value.([]any); {
		case section == "users" && !slices.Contains(fields[section], key):
			return refuse("unknown field %q (use %s, or password_file with trine definitions apply)", key, strings.Join(fields[section], ", "))
		case !slices.Contains(fields[section], key):
			return refuse("unknown field %q (use %s)", key, strings.Join(fields[section], ", "))
		case value == nil:
		case !isText && slices.Contains(textFields, key):
			return refuse("%s must be a string", key)
		case !isFlag && slices.Contains(flagFields, key):
			return refuse("%s must be true or false", key)
		case !isObject && (key == "metadata" || key == "limits" && section == "users") && (!isList || len(list) > 0):
			return refuse("%s must be an object", key)
		case isObject && key == "limits" && section == "vhosts" && len(value.(object)) > 0:
			return refuse("specify the limits as a parameter with the component %s", operations.LimitsComponent)
		}
	}
	metadata, _ := e["metadata"].(object)
	policy, _ := e["value"].(object)
	switch kind := e["destination_type"]; {
	case section == "bindings" && kind != "queue" && kind != "exchange":
		return refuse("destination_type must be queue or exchange")
	case section == "bindings" && e["source"] == nil:
		return refuse("source is required")
	case strings.HasSuffix(section, "parameters") && e["value"] == nil:
		return refuse("value is required")
	case section == "parameters" && apijson.Text(e, "component") == "":
		return refuse("component is required")
	case section == "parameters" && strings.HasSuffix(apijson.Text(e, "component"), "policy"):
		return checkFields("policies", policy)
	case metadata != nil:
		return checkFields("metadata", metadata)
	}
	return nil
}

// applyQueueType moves the field type, which some releases of RabbitMQ export, into the arguments of a queue.
func applyQueueType(e object) error {
	kind := strings.TrimSuffix(strings.TrimPrefix(apijson.Text(e, "type"), "rabbit_"), "_queue")
	arguments, isObject := e["arguments"].(object)
	switch declared := arguments["x-queue-type"]; {
	case kind == "" || declared == kind:
	case declared != nil:
		return apijson.Bad(fmt.Sprintf("type is %s, but x-queue-type is %v", kind, declared))
	case isObject:
		arguments["x-queue-type"] = kind
	case e["arguments"] == nil:
		e["arguments"] = object{"x-queue-type": kind}
	}
	return nil
}

// decodeUserExtensions reads the fields of a user that RabbitMQ does not have.
func decodeUserExtensions(u *operations.User, e object) error {
	for key, to := range map[string]**bool{"disabled": &u.Disabled, "super": &u.Super} {
		if set, ok := e[key].(bool); ok {
			*to = &set
		}
	}
	switch {
	case e["password"] == "":
		return apijson.Bad("password must not be empty; omit it to keep the current one")
	case e["keys"] == nil:
		return nil
	case u.Password != "":
		return apijson.Bad("specify password or keys, not both")
	}
	u.Hash, u.Keys = cmp.Or(u.Hash, new(auth.Hash)), new(auth.Keys)
	encoded, _ := json.Marshal(e["keys"]) // it was decoded from JSON
	if err := httpjson.Decode(bytes.NewReader(encoded), u.Keys); err != nil {
		return apijson.Bad("invalid keys: " + errors.Unwrap(err).Error())
	}
	return nil
}
