package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// Group is the request to create or change a consumer group. Settings have RocketMQ's names.
type Group struct {
	Name     string             `json:"name,omitempty"`
	Settings map[string]*string `json:"settings,omitempty"` // null restores the default
}

// GroupDescription is a consumer group's configuration.
type GroupDescription struct {
	Name     string            `json:"name"`
	Settings []monitor.Setting `json:"settings"`
}

// groupField is a setting that is stored in a field of admin.Group.
type groupField struct {
	name, description string
	field             func(*admin.Group) any // returns a pointer to it
}

var groupFields = []groupField{
	{"consumeBroadcastEnable", "Whether push consumers may use broadcast mode.",
		func(g *admin.Group) any { return &g.Broadcast }},
	{"consumeEnable", "Whether the group may consume.",
		func(g *admin.Group) any { return &g.Consume }},
	{"consumeMessageOrderly", "Whether gRPC consumers receive each queue in order.",
		func(g *admin.Group) any { return &g.Orderly }},
	{"groupRetryPolicy", "Delays between the retries of gRPC push consumers, such as 10s,1m,5m, or a policy in " +
		"mqadmin's JSON format. The default is the broker's delay levels.",
		func(g *admin.Group) any { return &g.RetryPolicy }},
	{"notifyConsumerIdsChangedEnable", "Whether members are notified when a member joins or leaves.",
		func(g *admin.Group) any { return &g.Notify }},
	{"retryMaxTimes", "Number of retries before a message moves to the dead-letter topic.",
		func(g *admin.Group) any { return &g.RetryMax }},
	{"retryQueueNums", "With 0, a message that a consumer sends back moves to the dead-letter topic without retries.",
		func(g *admin.Group) any { return &g.RetryQueues }},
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

func (s *server) describeGroup(r *httpjson.Request) (any, error) {
	g, err := s.findGroup(r, auth.Describe)
	if err != nil {
		return nil, err
	}
	return groupDescription(&g), nil
}

func (s *server) createGroup(r *httpjson.Request) (any, error) {
	var ask Group
	if err := httpjson.Decode(r.Body, &ask); err != nil {
		return nil, err
	}
	if err := s.authorize(r, auth.Group, ask.Name, auth.Create); err != nil {
		return nil, err
	}
	if topology.WrongName(topology.RetryPrefix+ask.Name) != "" {
		return nil, invalid("group name %q must consist of at most %d letters, digits and the characters %%|_-", ask.Name, wire.TopicBytesMax)
	}
	err := s.admin.ChangeGroup(r.Context(), ask.Name, func(g *admin.Group, configured bool) error {
		if configured {
			return &core.Error{Op: "create group", Name: ask.Name, Kind: core.Exist}
		}
		return applyGroupSettings(g, ask.Settings)
	})
	if err != nil {
		return nil, err
	}
	g, _ := s.admin.Group(ask.Name)
	return groupDescription(&g), nil
}

func (s *server) alterGroup(r *httpjson.Request) (any, error) {
	g, err := s.findGroup(r, auth.Create) // as for mqadmin updateSubGroup
	if err != nil {
		return nil, err
	}
	var ask Group
	if err := httpjson.Decode(r.Body, &ask); err != nil {
		return nil, err
	}
	if ask.Name != "" && ask.Name != g.Name {
		return nil, invalid("a group cannot be renamed")
	}
	return nil, s.admin.ChangeGroup(r.Context(), g.Name, func(current *admin.Group, _ bool) error {
		return applyGroupSettings(current, ask.Settings)
	})
}

// findGroup returns the settings of the group in the request's query, if the caller may perform op on it.
func (s *server) findGroup(r *httpjson.Request, op auth.Op) (admin.Group, error) {
	name := r.URL.Query().Get("name")
	if err := s.authorize(r, auth.Group, name, op); err != nil {
		return admin.Group{}, err
	}
	exists, err := s.admin.GroupExists(r.Context(), name)
	if err == nil && !exists {
		err = &core.Error{Op: "find RocketMQ group", Name: name, Kind: core.NotExist}
	}
	g, _ := s.admin.Group(name)
	return g, err
}

// applyGroupSettings changes the given settings of g.
func applyGroupSettings(g *admin.Group, settings map[string]*string) error {
	defaults := admin.DefaultGroup()
	for name, value := range settings {
		i := slices.IndexFunc(groupFields, func(f groupField) bool { return f.name == name })
		switch {
		case i >= 0:
			text := formatField(groupFields[i].field(&defaults))
			if value != nil {
				text = *value
			}
			if err := parseField(groupFields[i].field(g), text); err != nil {
				return invalid("%s=%s: %v", name, text, err)
			}
		case slices.Contains(namesOf(groupAttributes), name):
			setAttribute(g.Attributes, name, value)
		default:
			return unknownSetting(name, namesOf(groupDescription(&defaults).Settings))
		}
	}
	return nil
}

func groupDescription(g *admin.Group) *GroupDescription {
	d, defaults := &GroupDescription{Name: g.Name}, admin.DefaultGroup()
	for _, f := range groupFields {
		value, byDefault := formatField(f.field(g)), formatField(f.field(&defaults))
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
	p, isPolicy := field.(*admin.RetryPolicy)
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
	case *admin.RetryPolicy:
		*field, err = parseRetryPolicy(text)
	}
	return err
}

// retriesMax keeps the number of attempts, which is one more, within the 32 bits that clients use for it.
const retriesMax = 1<<31 - 2

// parseRetryPolicy accepts a comma-separated list of delays, or the JSON of mqadmin updateSubGroup -p.
func parseRetryPolicy(text string) (admin.RetryPolicy, error) {
	policy := admin.DefaultGroup().RetryPolicy
	if strings.HasPrefix(text, "{") {
		err := json.Unmarshal([]byte(text), &policy)
		return policy, err
	}
	if text == "" {
		return policy, nil
	}
	policy.Customized = &admin.CustomizedRetry{}
	for word := range strings.SplitSeq(text, ",") {
		delay, err := time.ParseDuration(strings.TrimSpace(word))
		if err != nil {
			return policy, fmt.Errorf("invalid delay %q (use a list such as 10s,1m,2h)", word)
		}
		policy.Customized.Next = append(policy.Customized.Next, delay.Milliseconds())
	}
	return policy, nil
}
