package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/service/definitions"
	"trine/internal/service/impact"
	"trine/internal/service/limits"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// The sections of the definitions.
const (
	topicSection = "rocketmq_topics"
	groupSection = "rocketmq_groups"
)

type topicEntry struct {
	Name        string `json:"name" required:"true"`
	MessageType string `json:"message_type,omitempty"`
	Layout
	Ordered   *bool                `json:"ordered,omitempty"` // as in mqadmin updateTopic -o
	Brokers   []string             `json:"brokers,omitempty"`
	Overrides map[string]Layout    `json:"broker_overrides,omitempty"`
	Settings  definitions.Settings `json:"settings,omitempty"`
}

type groupEntry struct {
	Name      string               `json:"name" required:"true"`
	Settings  definitions.Settings `json:"settings,omitempty"`
	Forbidden []string             `json:"forbidden_topics,omitempty" empty:"ok"`
}

// Definitions implements definitions.Provider.
type Definitions struct{ *Operations }

// Sections implements definitions.Provider.
func (d Definitions) Sections() []string { return []string{topicSection, groupSection} }

// definedTopics omits the topics that brokers create for themselves, unless they are dead letters with their own settings.
func (d Definitions) definedTopics() (all []*topology.Topic) {
	for _, name := range d.Admin.View().Topics() {
		t, _ := d.findTopic(name)
		if t == nil || checkModifiable(t) != nil || slices.Contains(topology.SystemTopics, name) || strings.HasPrefix(name, topology.RetryPrefix) {
			continue
		}
		if !interop.HoldsDeadLetters(name) || len(t.Doc.Attributes) > 0 {
			all = append(all, t)
		}
	}
	return all
}

func (d Definitions) definedGroups() []string {
	store := d.Admin.GroupSettings()
	names := slices.AppendSeq(store.Names(), maps.Keys(store.ForbiddenTable()))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return topology.WrongName(topology.RetryPrefix+name) != "" })
}

// Export omits the brokers of a topic that is on all of them, so that it suits clusters of any size.
func (d Definitions) Export(context.Context, definitions.Request) (map[string]any, error) {
	sections, brokers := map[string]any{}, d.brokers()
	var topics []topicEntry
	for _, t := range d.definedTopics() {
		description := d.topicDescription(t)
		entry := topicEntry{Name: t.Name, Settings: overridden(description.Settings), Overrides: map[string]Layout{}}
		parts := slices.DeleteFunc(description.Brokers, func(b TopicBroker) bool { return b.Name == topology.SharedGroup })
		for i, b := range parts {
			if entry.Brokers = append(entry.Brokers, b.Name); i == 0 {
				entry.Layout = b.layout()
			} else if b != (TopicBroker{b.Name, parts[0].ReadQueues, parts[0].WriteQueues, parts[0].Permission}) {
				entry.Overrides[b.Name] = b.layout()
			}
		}
		if slices.EqualFunc(entry.Brokers, brokers, func(name string, g *topology.Group) bool { return name == g.Name }) {
			entry.Brokers = nil
		}
		if strings.EqualFold(t.MessageType(), description.MessageType) { // without a type, it accepts all messages
			entry.MessageType = description.MessageType
		}
		if t.Doc.Order {
			entry.Ordered = new(true)
		}
		topics = append(topics, entry)
		sections[topicSection] = topics
	}
	var groups []groupEntry
	store := d.Admin.GroupSettings()
	for _, name := range d.definedGroups() {
		groups = append(groups, groupEntry{name, groupOverrides(store.Of(name)), store.Forbidden(name)})
		sections[groupSection] = groups
	}
	return sections, nil
}

func (b TopicBroker) layout() Layout {
	if b.ReadQueues == b.WriteQueues {
		return Layout{Queues: &b.ReadQueues, Permission: b.Permission}
	}
	return Layout{ReadQueues: &b.ReadQueues, WriteQueues: &b.WriteQueues, Permission: b.Permission}
}

// Plan implements definitions.Provider.
func (d Definitions) Plan(ctx context.Context, r definitions.Request) (steps operation.Steps, _ error) {
	plan := topicPlan{Operations: d.Operations}
	topics, err := definitions.EachNamed(r, topicSection, func(e *topicEntry) string { return e.Name },
		func(e *topicEntry) error { return d.planTopic(ctx, &plan, e) })
	if err == nil {
		err = limits.CheckDefinitions(r, d.Core, plan.items)
	}
	if err != nil {
		return steps, err
	}
	var items []*impact.Item
	groups, err := definitions.EachNamed(r, groupSection, func(e *groupEntry) string { return e.Name }, func(e *groupEntry) error {
		item, err := d.planGroup(e)
		items = append(items, item)
		return err
	})
	if err != nil {
		return steps, err
	}
	steps = plan.finish(ctx)
	steps.Include(impact.Steps(ctx, d.Core, items...))
	for _, t := range d.definedTopics() {
		if r.Prunes(topicSection) && !topics[t.Name] {
			steps.Warn("RocketMQ topic %q is not in the definitions, but is kept because it can store messages", t.Name)
		}
	}
	for _, name := range d.definedGroups() {
		if r.Prunes(groupSection) && !groups[name] {
			steps.Warn("RocketMQ group %q is not in the definitions, but is kept because it can have offsets", name)
		}
	}
	return steps, nil
}

// replacing returns the request that sets the wanted settings, and restores the defaults of the other overridden ones.
func replacing(current []monitor.Setting, wanted definitions.Settings) map[string]*string {
	request := map[string]*string{}
	for name := range overridden(current) {
		request[name] = nil
	}
	for name, value := range wanted {
		request[name] = &value
	}
	return request
}

func (d Definitions) planTopic(ctx context.Context, plan *topicPlan, e *topicEntry) error {
	request := Properties{MessageType: e.MessageType, Layout: e.Layout, Brokers: e.Brokers, Settings: replacing(nil, e.Settings),
		overrides: e.Overrides, ordered: e.Ordered}
	t, _ := d.findTopic(e.Name)
	if t == nil {
		return plan.add(ctx, &topology.Topic{Name: e.Name}, request)
	}
	current := d.topicDescription(t)
	refuse := func(format string, args ...any) error {
		return &core.Error{Op: "change topic", Name: e.Name, Kind: core.Invalid, Detail: fmt.Sprintf(format, args...)}
	}
	if !strings.EqualFold(cmp.Or(e.MessageType, current.MessageType), current.MessageType) {
		return refuse("its message type is %s, not %s; if its producers are ready for the change, run trine topic alter --type",
			current.MessageType, e.MessageType)
	}
	for _, b := range current.Brokers {
		if e.Brokers != nil && b.Name != topology.SharedGroup && !slices.Contains(e.Brokers, b.Name) {
			return refuse("removing it from %s would delete messages; add that broker to the list", b.Name)
		}
	}
	request.MessageType, request.Settings = "", replacing(current.Settings, e.Settings)
	if e.Brokers == nil { // the queue for the retries of shared topics keeps its layout
		request.Brokers = slices.DeleteFunc(brokersOf(&t.Doc), func(name string) bool { return name == topology.SharedGroup })
	}
	return plan.add(ctx, t, request)
}

func (d Definitions) planGroup(e *groupEntry) (*impact.Item, error) {
	store, action := d.Admin.GroupSettings(), operation.Update
	forbidden := store.Forbidden(e.Name)
	if !store.Configured(e.Name) && len(forbidden) == 0 {
		action = operation.Create
	}
	item, _, err := d.groupItem(action, e.Name, replacing(groupDescription(store.Of(e.Name)).Settings, e.Settings))
	wanted := slices.Compact(slices.Sorted(slices.Values(e.Forbidden)))
	if err != nil || e.Forbidden == nil || slices.Equal(wanted, forbidden) {
		return item, err
	}
	var changes []core.Change
	for _, topic := range wanted {
		if why := topology.WrongName(topic); why != "" {
			return nil, invalid("forbidden topic %q: %s", topic, why)
		}
		changes = append(changes, groupconfig.Forbid(e.Name, topic, true))
	}
	for _, topic := range forbidden {
		if !slices.Contains(wanted, topic) {
			changes = append(changes, groupconfig.Forbid(e.Name, topic, false))
			item.Widens = append(item.Widens, fmt.Sprintf("the group may read topic %q again", topic))
		}
	}
	item.Set("forbidden_topics", strings.Join(forbidden, ", "), strings.Join(wanted, ", "))
	item.Record.Details["forbidden_topics"] = cmp.Or(strings.Join(wanted, ", "), "none")
	planSettings := item.Plan
	item.Puts, item.Plan = append(item.Puts, changes...), func(tx *front.Tx) error {
		tx.Overwrite(changes...)
		return planSettings(tx)
	}
	return item, nil
}
