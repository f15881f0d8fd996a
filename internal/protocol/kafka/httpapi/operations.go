package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/impact"
	"trine/internal/service/operation"
)

// Properties are what a request can specify for a topic. An omitted one keeps its value, or has the broker's default.
type Properties struct {
	Partitions *int               `json:"partitions,omitempty" minimum:"1" maximum:"10000" doc:"the number of partitions, which cannot be lowered"`
	Copies     *int               `json:"copies,omitempty" minimum:"1" doc:"the replication factor, at most 7; changing it requires an administrator"`
	Settings   map[string]*string `json:"settings,omitempty" doc:"settings by Kafka's names; null restores the default"`
}

// NewTopic is the request to create a topic.
type NewTopic struct {
	Name string `json:"name" required:"true"`
	Properties
}

// TopicChange is the request to change a topic.
type TopicChange struct {
	Name string `json:"name,omitempty" doc:"the current name; a topic cannot be renamed"`
	Properties
}

// Created describes a new topic.
type Created struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions"`
	Copies     int    `json:"copies" doc:"the replication factor"`
}

// Operations plans the changes of topics. Its callers check the permissions.
type Operations struct {
	Node          *env.Node
	Topics        *topics.Manager
	Shares        *sharing.Book
	Quotas        *quota.Book
	GroupSettings *settings.GroupStore
	GroupDefaults map[string]string
}

func (o *Operations) find(name string) (*topics.Topic, error) {
	if t := o.Topics.Get(name); t != nil {
		return t, nil
	}
	return nil, &core.Error{Op: "find Kafka topic", Name: name, Kind: core.NotExist}
}

// newItem returns the change of a Kafka object. The errors of plan are converted to those of Trine's API.
func newItem(action operation.Action, kind, name string, plan func(*front.Tx) error) *impact.Item {
	verb := map[operation.Action]string{operation.Create: "create", operation.Update: "alter", operation.Delete: "delete"}[action]
	item := &impact.Item{Change: operation.Change{Action: action, Kind: kind, Protocol: string(interop.Name), Name: name},
		Record: audit.Change(kind+"."+verb, name, "protocol", string(interop.Name))}
	item.Plan = func(tx *front.Tx) error {
		err := plan(tx)
		refusal, ok := errors.AsType[*errcode.Error](err)
		if !ok {
			return err
		}
		converted := &core.Error{Op: verb + " " + kind, Name: name, Kind: core.Invalid}
		switch refusal.Code {
		case errcode.TopicAlreadyExists:
			converted.Kind = core.Exist
		case errcode.UnknownTopicOrPartition:
			converted.Kind = core.NotExist
		default:
			converted.Detail = refusal.Message
		}
		return converted
	}
	return item
}

// recordSettings adds the settings that a described item changes to its audit record.
func recordSettings(item *impact.Item, from, to map[string]string) {
	first := len(item.Fields)
	item.SetAll(from, to)
	changed := map[string]*string{}
	for _, f := range item.Fields[first:] {
		if changed[f.Name] = nil; f.To != "" {
			changed[f.Name] = new(to[f.Name])
		}
	}
	if len(changed) > 0 {
		item.Record.Details["settings"] = audit.Settings(changed)
	}
}

// edit applies the requested settings to the current ones.
func (p *Properties) edit(current map[string]string) (map[string]string, error) {
	if current == nil {
		current = map[string]string{}
	}
	for name, value := range p.Settings {
		switch _, set := current[name]; {
		case value != nil:
			current[name] = *value
		case !set && settings.FindTopic(name) == nil:
			return nil, errcode.Errorf(errcode.InvalidConfig, "Unknown topic config name: %s", name)
		default:
			delete(current, name)
		}
	}
	return current, nil
}

// Create plans the creation of a topic.
func (o *Operations) Create(ctx context.Context, t NewTopic) (*operation.Op[*Created], error) {
	item, created, err := o.creation(t.Name, t.Partitions, t.Copies, t.edit)
	if err != nil {
		return nil, err
	}
	op := &operation.Op[*Created]{Steps: impact.Steps(ctx, o.Node.Core, item), Result: created}
	if t.Copies != nil && *t.Copies != created.Copies {
		op.Warn("the replication factor is %d instead of %d, because of --kafka-min-replicas", created.Copies, *t.Copies)
	}
	return op, nil
}

func (o *Operations) creation(name string, partitions, replicas *int, edit topics.Edit) (*impact.Item, *Created, error) {
	request := topics.NewTopic{Name: name, ByOperator: true,
		Partitions: *cmp.Or(partitions, new(topics.UseDefault)), Replicas: *cmp.Or(replicas, new(topics.UseDefault))}
	created := &Created{Name: name}
	item := newItem(operation.Create, "topic", name, func(tx *front.Tx) (err error) {
		if request.Configs, err = edit(nil); err != nil {
			return err
		}
		valid, err := o.Topics.PlanCreation(tx, request)
		if err == nil {
			created.Partitions, created.Copies = valid.Partitions, valid.Replicas
		}
		return err
	})
	if err := item.Preview(o.Node.Cluster()); err != nil {
		return nil, nil, err
	}
	item.Set("partitions", "", strconv.Itoa(created.Partitions))
	item.Set("replicas", "", strconv.Itoa(created.Copies))
	item.Record.Details["partitions"], item.Record.Details["replication_factor"] = fmt.Sprint(request.Partitions), fmt.Sprint(request.Replicas)
	recordSettings(item, nil, request.Configs)
	return item, created, nil
}

// Alter plans the change of a topic, which is one transaction.
func (o *Operations) Alter(ctx context.Context, name string, p Properties) (*op, error) {
	t, err := o.find(name)
	if err != nil {
		return nil, err
	}
	item, err := o.alteration(t, p.Partitions, p.Copies, p.edit)
	if err != nil {
		return nil, err
	}
	return &op{Steps: impact.Steps(ctx, o.Node.Core, item)}, nil
}

func (o *Operations) alteration(t *topics.Topic, partitions, replicas *int, edit topics.Edit) (*impact.Item, error) {
	request := topics.Alteration{Name: t.Name, Edit: edit, Partitions: *cmp.Or(partitions, new(0)), Replicas: *cmp.Or(replicas, new(0))}
	var configs map[string]string
	item := newItem(operation.Update, "topic", t.Name, func(tx *front.Tx) (err error) {
		configs, err = o.Topics.PlanAlteration(tx, request)
		return err
	})
	if err := item.Preview(o.Node.Cluster()); err != nil {
		return nil, err
	}
	if current := len(t.Partitions); partitions != nil && *partitions != current {
		item.Set("partitions", strconv.Itoa(current), strconv.Itoa(*partitions))
		item.Record.Details["partitions"] = strconv.Itoa(*partitions)
	}
	if current, explicit := t.ReplicationFactor(); replicas != nil && (*replicas != current || !explicit) {
		from := strconv.Itoa(current)
		if current == 0 {
			from = "mixed"
		} else if !explicit {
			from += " (the default)"
		}
		item.Set("replicas", from, strconv.Itoa(*replicas))
		item.Record.Details["replication_factor"] = strconv.Itoa(*replicas)
	}
	recordSettings(item, t.Settings.Written, configs)
	return item, nil
}

// Delete plans the deletion of a topic.
func (o *Operations) Delete(ctx context.Context, name string) (*op, error) {
	t, err := o.find(name)
	if err != nil {
		return nil, err
	}
	item := newItem(operation.Delete, "topic", name, func(tx *front.Tx) error { return o.Topics.PlanDeletion(tx, t) })
	if err := item.Preview(o.Node.Cluster()); err != nil {
		return nil, err
	}
	impact.Assess(ctx, o.Node.Core, item)
	deletion := new(op)
	deletion.Add(func(ctx context.Context) error { return impact.Commit(ctx, o.Node.Cluster(), item) }, impact.Deletion(item.Change, o.Shares)...)
	return deletion, nil
}
