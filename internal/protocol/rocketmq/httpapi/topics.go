package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/admin"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/httpjson"
	"trine/internal/service/impact"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// Layout is a topic's requested configuration at a broker. An omitted field keeps its value, or has mqadmin's default.
type Layout struct {
	Queues      *int   `json:"queues,omitempty" minimum:"1" maximum:"1024" doc:"read and write queues per broker; read queues with unread messages remain"`
	ReadQueues  *int   `json:"read_queues,omitempty" minimum:"1" maximum:"1024" doc:"queues per broker that consumers read"`
	WriteQueues *int   `json:"write_queues,omitempty" minimum:"1" maximum:"1024" doc:"queues per broker that producers write to"`
	Permission  string `json:"permission,omitempty" enum:"rw,r,w,none"`
}

// Properties are what a request can specify for a topic.
type Properties struct {
	MessageType string `json:"message_type,omitempty" doc:"normal, fifo, delay, transaction, lite, priority or mixed"`
	Layout
	Brokers  []string           `json:"brokers,omitempty" doc:"the brokers to configure, which get the topic if they lack it (default: all)"`
	Settings map[string]*string `json:"settings,omitempty" doc:"the topic's attributes; null restores the default"`

	overrides map[string]Layout // by broker; only definitions have these two
	ordered   *bool
}

// NewTopic is the request to create a topic.
type NewTopic struct {
	Name string `json:"name" required:"true"`
	Properties
}

func (t NewTopic) name() string { return t.Name }

// TopicChange is the request to change a topic.
type TopicChange struct {
	Name string `json:"name,omitempty" doc:"the current name; a topic cannot be renamed"`
	Properties
}

// TopicDescription is a topic's configuration.
type TopicDescription struct {
	Name        string            `json:"name"`
	MessageType string            `json:"message_type"`
	Brokers     []TopicBroker     `json:"brokers"`
	Settings    []monitor.Setting `json:"settings"`
}

// TopicBroker is a topic's configuration at one broker.
type TopicBroker struct {
	Name        string `json:"name"`
	ReadQueues  int    `json:"read_queues"`
	WriteQueues int    `json:"write_queues"`
	Permission  string `json:"permission"`
}

// MessageTypes are the values of Properties.MessageType. The first is the default.
var MessageTypes = []string{"normal", "fifo", "delay", "transaction", "lite", "priority", "mixed"}

const (
	messageTypeAttribute = "message.type"
	readWrite            = wire.PermRead | wire.PermWrite
)

var permissions = map[string]int{"rw": readWrite, "r": wire.PermRead, "w": wire.PermWrite, "none": 0}

// topicSettings are the attributes that have an effect, except for the message type.
var topicSettings = []monitor.Setting{
	{Name: topology.AttributeCleanup, Default: "DELETE",
		Description: "DELETE removes old messages. COMPACTION keeps the last message of each key."},
	{Name: topology.LiteExpiration, Default: "-1",
		Description: "Minutes that a lite topic is kept after its last message. -1 keeps it until its messages expire."},
	{Name: topology.AttributeLocalBytes, Default: "-1",
		Description: "Size of a queue above which uploaded messages are removed from the disks. -1 means no limit."},
	{Name: topology.AttributeLocalMs, Default: "-1",
		Description: "Age at which uploaded messages are removed from the disks. -1 means no limit."},
	{Name: topology.AttributeRemote, Default: "false", Description: "true uploads messages to the bucket (tiered storage). " +
		"false stops the uploads. delete also deletes the messages that exist only in the bucket."},
	{Name: topology.AttributeReserve, Description: "Retention in hours. The default is the broker's fileReservedTime, " +
		"or no limit for dead letters."},
}

// DescribeTopic returns a topic's configuration.
func (o *Operations) DescribeTopic(_ context.Context, name string) (*TopicDescription, error) {
	t, err := o.findTopic(name)
	if err != nil {
		return nil, err
	}
	return o.topicDescription(t), nil
}

func (o *Operations) findTopic(name string) (*topology.Topic, error) {
	if t := o.Admin.View().Topic([]byte(name)); t != nil {
		return t, nil
	}
	return nil, &core.Error{Op: "find RocketMQ topic", Name: name, Kind: core.NotExist}
}

// CreateTopic plans the creation of a topic.
func (o *Operations) CreateTopic(ctx context.Context, request NewTopic) (*operation.Op[*TopicDescription], error) {
	if t, _ := o.findTopic(request.Name); t != nil {
		return nil, &core.Error{Op: "create topic", Name: request.Name, Kind: core.Exist}
	}
	plan := topicPlan{Operations: o}
	if err := plan.add(ctx, &topology.Topic{Name: request.Name}, request.Properties); err != nil {
		return nil, err
	}
	creation := &operation.Op[*TopicDescription]{Steps: plan.finish(ctx)}
	creation.Add(func(ctx context.Context) (err error) {
		creation.Result, err = o.DescribeTopic(ctx, request.Name)
		return err
	})
	return creation, nil
}

// AlterTopic plans the change of a topic.
func (o *Operations) AlterTopic(ctx context.Context, name string, request TopicChange) (*op, error) {
	if cmp.Or(request.Name, name) != name {
		return nil, invalid("a topic cannot be renamed")
	}
	plan := topicPlan{Operations: o}
	t, err := o.findTopic(name)
	if err == nil {
		err = plan.add(ctx, t, request.Properties)
	}
	if err != nil {
		return nil, err
	}
	return &op{Steps: plan.finish(ctx)}, nil
}

// DeleteTopic plans the deletion of a topic from all brokers.
func (o *Operations) DeleteTopic(ctx context.Context, name string, _ none) (*op, error) {
	t, err := o.findTopic(name)
	if err == nil {
		err = cmp.Or(checkModifiable(t), t.RefuseReadOnly("delete topic"))
	}
	if err != nil {
		return nil, err
	}
	item := newItem(operation.Delete, "topic", name)
	for _, p := range t.Parts {
		for _, q := range p.Queues {
			item.Puts = append(item.Puts, core.Change{Stream: q.Name})
		}
	}
	impact.Assess(ctx, o.Core, item)
	deletion := new(op)
	deletion.Add(func(ctx context.Context) error {
		return front.AwaitDone(ctx, func(done func(error)) { o.Admin.RemoveTopic(name, brokersOf(&t.Doc), done) })
	}, impact.Deletion(item.Change, o.Admin.View().Shares)...)
	return deletion, nil
}

func brokersOf(d *topology.TopicDoc) (names []string) {
	for _, p := range d.Parts {
		names = append(names, p.Group)
	}
	return names
}

// checkModifiable rejects topics that belong to the broker or to another protocol.
func checkModifiable(t *topology.Topic) error {
	switch {
	case t.Shared != nil:
		return &core.Error{Op: "change topic", Name: t.Name, Kind: core.Conflict, Detail: t.Shared.Refusal()}
	case topology.Internal(t.Name):
		return invalid("topic %q is an internal topic", t.Name)
	}
	return nil
}

// topicPlan collects the changes of different topics.
type topicPlan struct {
	*Operations
	steps   operation.Steps
	items   []*impact.Item
	changes []*topology.Change // one for each item
}

// add plans a request for a topic, which has no parts if it is new.
func (plan *topicPlan) add(ctx context.Context, t *topology.Topic, request Properties) error {
	attributes, err := request.attributes()
	if err = cmp.Or(checkModifiable(t), err); err != nil {
		return err
	}
	item, before := newItem(operation.Create, "topic", t.Name), map[string]string(nil)
	if len(t.Parts) > 0 {
		item.Action, before = operation.Update, topicFields(&t.Doc)
	}
	wishes, err := plan.wishes(ctx, t, &request, item)
	if err != nil {
		return err
	}
	change, record, err := plan.Admin.TopicChange(t, wishes, attributes, request.ordered)
	if err != nil {
		return err
	}
	after, puts, err := plan.Admin.View().PreviewTopic(change)
	if after != nil {
		item.Puts, item.Record = puts, record
		item.SetAll(before, topicFields(after))
		plan.items, plan.changes = append(plan.items, item), append(plan.changes, change)
	}
	return err
}

// wishes returns the configuration at each selected broker. It adds the consequences for the clients to item.
func (plan *topicPlan) wishes(ctx context.Context, t *topology.Topic, request *Properties, item *impact.Item) (wishes []topology.Wish, _ error) {
	brokers, err := plan.selectBrokers(t, request)
	if err != nil {
		return nil, err
	}
	for _, broker := range brokers {
		w, p := topology.Wish{Group: broker, Read: topology.QueuesTemplate, Write: topology.QueuesTemplate, Perm: readWrite}, t.Part(broker)
		if len(t.Parts) > 0 { // a broker that is added starts like the topic's first one
			like := cmp.Or(p, t.Parts[0])
			w.Read, w.Write, w.Perm = like.Read, like.Write, like.Perm
		}
		override := request.overrides[broker]
		if err := cmp.Or(request.Layout.apply(&w), override.apply(&w)); err != nil {
			return nil, err
		}
		if p != nil {
			if gained := w.Perm &^ p.Perm & readWrite; gained != 0 {
				item.Widens = append(item.Widens, fmt.Sprintf("clients gain the permission %s at %s", admin.PermissionNames[gained], broker))
			}
			switch unread, needed, err := plan.Admin.UnreadBeyond(ctx, p, w.Read); {
			case request.ReadQueues != nil || override.ReadQueues != nil:
				item.Skipped, item.Uncounted = item.Skipped+unread, item.Uncounted || err != nil
			case err != nil:
				return nil, err
			case needed > w.Read:
				w.Read = needed
				plan.steps.Warn("%s keeps %d read queues of topic %q, because they have unread messages; repeat the change when they are consumed",
					broker, needed, t.Name)
			}
		}
		wishes = append(wishes, w)
	}
	return wishes, nil
}

// selectBrokers returns the requested brokers. The default is those of an existing topic, or else all that accept writes.
func (plan *topicPlan) selectBrokers(t *topology.Topic, request *Properties) ([]string, error) {
	brokers := request.Brokers
	for _, broker := range brokers {
		if _, err := plan.findBroker(broker); err != nil && t.Part(broker) == nil {
			return nil, invalid("%s", httpjson.Message(err))
		}
	}
	if len(brokers) == 0 {
		brokers = brokersOf(&t.Doc)
	}
	if len(brokers) == 0 {
		for _, w := range plan.Admin.View().Everywhere(0, 0, 0) {
			brokers = append(brokers, w.Group)
		}
	}
	if len(brokers) == 0 {
		return nil, &core.Error{Op: "create topic", Name: t.Name, Kind: core.Unavailable,
			Detail: "no RocketMQ broker accepts writes; start a node with --broker"}
	}
	for broker := range request.overrides {
		if !slices.Contains(brokers, broker) {
			return nil, invalid("topic %q has an override for %q, but its brokers are %s", t.Name, broker, strings.Join(brokers, ", "))
		}
	}
	return brokers, nil
}

// finish returns the steps that apply all changes.
func (plan *topicPlan) finish(ctx context.Context) operation.Steps {
	plan.steps.Include(impact.Batches(ctx, plan.Core, plan.items, func(ctx context.Context, first, end int) error {
		finished := impact.Audit(ctx, plan.items[first:end])
		if first == end {
			return nil
		}
		return front.AwaitDone(ctx, func(done func(error)) {
			plan.Admin.PutTopics(plan.changes[first:end], func(err error) {
				finished(err)
				done(err)
			})
		})
	}))
	return plan.steps
}

func (l *Layout) apply(w *topology.Wish) error {
	w.Read = *cmp.Or(l.ReadQueues, l.Queues, &w.Read)
	w.Write = *cmp.Or(l.WriteQueues, l.Queues, &w.Write)
	if l.Permission != "" {
		perm, known := permissions[l.Permission]
		if !known {
			return invalid("unknown permission %q (use rw, r, w or none)", l.Permission)
		}
		w.Perm = w.Perm&^readWrite | perm
	}
	return nil
}

// topicFields returns what a plan shows of a topic. A field has a value for each broker if they differ.
func topicFields(d *topology.TopicDoc) map[string]string {
	fields := map[string]string{"brokers": strings.Join(brokersOf(d), ", ")}
	var read, write, permission []string
	for _, p := range d.Parts {
		read, write = append(read, strconv.Itoa(p.Read)), append(write, strconv.Itoa(p.Write))
		permission = append(permission, admin.PermissionNames[p.Perm&readWrite])
	}
	for name, values := range map[string][]string{"read_queues": read, "write_queues": write, "permission": permission} {
		if fields[name] = strings.Join(values, ", "); len(slices.Compact(values)) == 1 {
			fields[name] = values[0]
		}
	}
	maps.Copy(fields, d.Attributes)
	if messageType, ok := fields[messageTypeAttribute]; ok {
		fields["message_type"] = strings.ToLower(messageType)
		delete(fields, messageTypeAttribute)
	}
	if d.Order {
		fields["ordered"] = "true"
	}
	return fields
}

// attributes returns the requested change of the topic's attributes.
func (ask *Properties) attributes() (map[string]string, error) {
	changes := map[string]string{}
	for name, value := range ask.Settings {
		if name == messageTypeAttribute {
			return nil, invalid("%s is not a setting here; use message_type (--type on the command line)", name)
		}
		if known := namesOf(topicSettings); !slices.Contains(known, name) {
			return nil, unknownSetting(name, known)
		}
		setAttribute(changes, name, value)
	}
	if ask.MessageType != "" {
		if !slices.Contains(MessageTypes, strings.ToLower(ask.MessageType)) {
			return nil, invalid("unknown message type %q (use %s)", ask.MessageType, strings.Join(MessageTypes, ", "))
		}
		changes["+"+messageTypeAttribute] = strings.ToUpper(ask.MessageType)
	}
	return changes, nil
}

func (o *Operations) topicDescription(t *topology.Topic) *TopicDescription {
	d := &TopicDescription{Name: t.Name, MessageType: strings.ToLower(t.MessageType()), Brokers: []TopicBroker{}}
	if !slices.Contains(MessageTypes, d.MessageType) {
		d.MessageType = MessageTypes[0]
	}
	for _, p := range t.Parts {
		d.Brokers = append(d.Brokers, TopicBroker{p.Group, p.Read, p.Write, admin.PermissionNames[p.Perm&readWrite]})
	}
	for _, setting := range topicSettings {
		if setting.Name == topology.AttributeReserve && len(t.Parts) > 0 && !interop.HoldsDeadLetters(t.Name) {
			setting.Default = strconv.FormatInt(o.Admin.View().Group(t.Parts[0].Group).Settings.KeepHours, 10)
		}
		d.Settings = append(d.Settings, withAttribute(setting, t.Doc.Attributes))
	}
	return d
}

// withAttribute fills in a setting's value from the attributes of a topic or group.
func withAttribute(s monitor.Setting, attributes map[string]string) monitor.Setting {
	if s.Value, s.Overridden = attributes[s.Name]; !s.Overridden {
		s.Value = s.Default
	}
	return s
}

func namesOf(settings []monitor.Setting) []string {
	names := make([]string, len(settings))
	for i, s := range settings {
		names[i] = s.Name
	}
	return names
}

// TopicSettingNames returns the names of a topic's settings.
func TopicSettingNames() []string { return namesOf(topicSettings) }
