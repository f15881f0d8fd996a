package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/definitions"
	"trine/internal/service/impact"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// NewGroup is the request to create a consumer group.
type NewGroup struct {
	Name     string             `json:"name" required:"true"`
	Settings map[string]*string `json:"settings,omitempty" doc:"settings by RocketMQ's names"`
}

func (g NewGroup) name() string { return g.Name }

// GroupChange is the request to change a consumer group.
type GroupChange struct {
	Name     string             `json:"name,omitempty" doc:"the current name; a group cannot be renamed"`
	Settings map[string]*string `json:"settings,omitempty" doc:"settings by RocketMQ's names; null restores the default"`
}

// GroupDescription is a consumer group's configuration.
type GroupDescription struct {
	Name     string            `json:"name"`
	Settings []monitor.Setting `json:"settings"`
}

// groupField is a setting that is stored in a field of groupconfig.Group.
type groupField struct {
	name, description string
	field             func(*groupconfig.Group) any // returns a pointer to it
}

var groupFields = []groupField{
	{"consumeBroadcastEnable", "Whether push consumers may use broadcast mode.",
		func(g *groupconfig.Group) any { return &g.Broadcast }},
	{"consumeEnable", "Whether the group may consume.",
		func(g *groupconfig.Group) any { return &g.Consume }},
	{"consumeMessageOrderly", "Whether gRPC consumers receive each queue in order.",
		func(g *groupconfig.Group) any { return &g.Orderly }},
	{"groupRetryPolicy", "Delays between the retries of gRPC push consumers, such as 10s,1m,5m, or a policy in " +
		"mqadmin's JSON format. The default is the broker's delay levels.",
		func(g *groupconfig.Group) any { return &g.RetryPolicy }},
	{"notifyConsumerIdsChangedEnable", "Whether members are notified when a member joins or leaves.",
		func(g *groupconfig.Group) any { return &g.Notify }},
	{"retryMaxTimes", "Number of retries before a message moves to the dead-letter topic.",
		func(g *groupconfig.Group) any { return &g.RetryMax }},
	{"retryQueueNums", "With 0, a message that a consumer sends back moves to the dead-letter topic without retries.",
		func(g *groupconfig.Group) any { return &g.RetryQueues }},
}

// groupAttributes are the attributes that have an effect.
var groupAttributes = []monitor.Setting{
	{Name: "lite.bind.topic", Description: "Parent topic whose lite topics the group consumes."},
	{Name: "lite.sub.client.quota", Default: "2000", Description: "Number of lite topics that one client may subscribe to."},
	{Name: "lite.sub.model", Default: "Shared", Description: "Shared, or Exclusive for one subscriber per lite topic."},
	{Name: "lite.sub.reset.offset.exclusive", Default: "false",
		Description: "Whether a lite topic's offset is reset when another client takes over an exclusive subscription."},
	{Name: "lite.sub.reset.offset.unsubscribe", Default: "false",
		Description: "Whether a lite topic's offset is reset when a client unsubscribes."},
	{Name: "lite.sub.wildcard", Description: "If set to any value, the group consumes all lite topics of its parent topic."},
	{Name: "priority.factor", Default: "100", Description: "Percentage of requests that are served in priority order."},
}

// DescribeGroup returns a consumer group's settings.
func (o *Operations) DescribeGroup(ctx context.Context, name string) (*GroupDescription, error) {
	exists, err := o.Admin.GroupExists(ctx, name)
	if err == nil && !exists {
		err = &core.Error{Op: "find RocketMQ group", Name: name, Kind: core.NotExist}
	}
	return groupDescription(o.Admin.GroupSettings().Of(name)), err
}

// CreateGroup plans the creation of a consumer group.
func (o *Operations) CreateGroup(ctx context.Context, request NewGroup) (*operation.Op[*GroupDescription], error) {
	item, after, err := o.groupItem(operation.Create, request.Name, request.Settings)
	if err != nil {
		return nil, err
	}
	return &operation.Op[*GroupDescription]{Steps: impact.Steps(ctx, o.Core, item), Result: groupDescription(after)}, nil
}

// AlterGroup plans the change of a consumer group's settings.
func (o *Operations) AlterGroup(ctx context.Context, name string, request GroupChange) (*op, error) {
	if cmp.Or(request.Name, name) != name {
		return nil, invalid("a group cannot be renamed")
	}
	if _, err := o.DescribeGroup(ctx, name); err != nil {
		return nil, err
	}
	item, _, err := o.groupItem(operation.Update, name, request.Settings)
	if err != nil {
		return nil, err
	}
	return &op{Steps: impact.Steps(ctx, o.Core, item)}, nil
}

// groupItem returns the creation or update of a group, and its resulting settings.
func (o *Operations) groupItem(action operation.Action, name string, settings map[string]*string) (*impact.Item, *groupconfig.Group, error) {
	if topology.WrongName(topology.RetryPrefix+name) != "" {
		return nil, nil, invalid("group name %q must consist of at most %d letters, digits and the characters %%|_-", name, wire.TopicBytesMax)
	}
	store, item := o.Admin.GroupSettings(), newItem(action, "group", name)
	var after *groupconfig.Group
	item.Plan = func(tx *front.Tx) error {
		after = store.Read(tx, name)
		if action == operation.Create && store.Configured(name) {
			return &core.Error{Op: "create group", Name: name, Kind: core.Exist}
		}
		if err := applyGroupSettings(after, settings); err != nil {
			return err
		}
		put, err := store.Put(after)
		if err != nil {
			return &core.Error{Op: "configure group", Name: name, Kind: core.Invalid, Detail: err.Error()}
		}
		if action == operation.Create || !maps.Equal(groupOverrides(store.Of(name)), groupOverrides(after)) {
			tx.Apply(put)
		}
		return nil
	}
	if err := item.Preview(o.Core.Cluster()); err != nil {
		return nil, nil, err
	}
	before := store.Of(name)
	item.SetAll(groupOverrides(before), groupOverrides(after))
	if after.Consume && !before.Consume {
		item.Widens = append(item.Widens, "the group may consume again")
	}
	item.Record = remoting.Change("group.alter", name)
	if records := store.AuditRecords(item.Puts...); len(records) > 0 {
		item.Record = records[0]
	}
	return item, after, nil
}

// groupOverrides returns the settings that a group does not take from the defaults.
func groupOverrides(g *groupconfig.Group) definitions.Settings {
	return overridden(groupDescription(g).Settings)
}

func overridden(settings []monitor.Setting) definitions.Settings {
	values := definitions.Settings{}
	for _, s := range settings {
		if s.Overridden {
			values[s.Name] = s.Value
		}
	}
	return values
}

// applyGroupSettings changes the given settings of g.
func applyGroupSettings(g *groupconfig.Group, settings map[string]*string) error {
	defaults := groupconfig.Default("")
	for name, value := range settings {
		i := slices.IndexFunc(groupFields, func(f groupField) bool { return f.name == name })
		switch {
		case i >= 0:
			text := formatField(groupFields[i].field(defaults))
			if value != nil {
				text = *value
			}
			if err := parseField(groupFields[i].field(g), text); err != nil {
				return invalid("%s=%s: %v", name, text, err)
			}
		case slices.Contains(namesOf(groupAttributes), name):
			setAttribute(g.Attributes, name, value)
		default:
			return unknownSetting(name, GroupSettingNames())
		}
	}
	return nil
}

// GroupSettingNames returns the names of a group's settings.
func GroupSettingNames() []string { return namesOf(groupDescription(groupconfig.Default("")).Settings) }

func groupDescription(g *groupconfig.Group) *GroupDescription {
	d, defaults := &GroupDescription{Name: g.Name}, groupconfig.Default("")
	for _, f := range groupFields {
		value, byDefault := formatField(f.field(g)), formatField(f.field(defaults))
		d.Settings = append(d.Settings, monitor.Setting{Name: f.name, Value: value, Default: byDefault,
			Overridden: value != byDefault, Description: f.description})
	}
	for _, setting := range groupAttributes {
		d.Settings = append(d.Settings, withAttribute(setting, g.Attributes))
	}
	slices.SortFunc(d.Settings, func(a, b monitor.Setting) int { return strings.Compare(a.Name, b.Name) })
	return d
}

// formatField returns a field's value in the form that parseField accepts.
func formatField(field any) string {
	p, isPolicy := field.(*groupconfig.RetryPolicy)
	if !isPolicy {
		return string(wire.Encode(field))
	}
	exponential, delays := p.Effective(nil)
	if exponential != nil {
		return string(wire.Encode(p))
	}
	texts := make([]string, len(delays))
	for i, ms := range delays {
		texts[i] = (time.Duration(ms) * time.Millisecond).String()
	}
	return strings.Join(texts, ",")
}

func parseField(field any, text string) (err error) {
	switch field := field.(type) {
	case *bool:
		if *field, err = strconv.ParseBool(text); err != nil {
			return errors.New("must be true or false")
		}
	case *int:
		if *field, err = strconv.Atoi(text); err != nil || *field < 0 || *field > retriesMax {
			return fmt.Errorf("must be an integer from 0 to %d", retriesMax)
		}
	case *groupconfig.RetryPolicy:
		*field, err = parseRetryPolicy(text)
	}
	return err
}

// retriesMax keeps the number of attempts, which is one more, within the 32 bits that clients use for it.
const retriesMax = 1<<31 - 2

// parseRetryPolicy accepts a comma-separated list of delays, or the JSON of mqadmin updateSubGroup -p.
func parseRetryPolicy(text string) (groupconfig.RetryPolicy, error) {
	policy := groupconfig.Default("").RetryPolicy
	if strings.HasPrefix(text, "{") {
		err := json.Unmarshal([]byte(text), &policy)
		return policy, err
	}
	if text == "" {
		return policy, nil
	}
	policy.Customized = &groupconfig.CustomizedRetry{}
	for word := range strings.SplitSeq(text, ",") {
		delay, err := time.ParseDuration(strings.TrimSpace(word))
		if err != nil {
			return policy, fmt.Errorf("invalid delay %q (use a list such as 10s,1m,2h)", word)
		}
		policy.Customized.Next = append(policy.Customized.Next, delay.Milliseconds())
	}
	return policy, nil
}
