package httpapi

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
)

// Topic is the request to create or change a topic. An omitted field keeps its value, or has mqadmin's default.
type Topic struct {
	Name        string             `json:"name,omitempty"`
	Queues      *int               `json:"queues,omitempty"` // per broker; sets the next two, but keeps read queues that have unread messages
	ReadQueues  *int               `json:"read_queues,omitempty"`
	WriteQueues *int               `json:"write_queues,omitempty"`
	MessageType string             `json:"message_type,omitempty"`
	Permission  string             `json:"permission,omitempty"`
	Brokers     []string           `json:"brokers,omitempty"`
	Settings    map[string]*string `json:"settings,omitempty"` // attributes; null restores the default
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

// MessageTypes are the values of Topic.MessageType. The first is the default.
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

func (s *server) describeTopic(r *httpjson.Request) (any, error) {
	t, err := s.findTopic(r, auth.Describe)
	if err != nil {
		return nil, err
	}
	return s.topicDescription(t), nil
}

func (s *server) createTopic(r *httpjson.Request) (any, error) {
	var ask Topic
	if err := httpjson.Decode(r.Body, &ask); err != nil {
		return nil, err
	}
	if err := s.authorize(r, auth.Queue, ask.Name, auth.Create); err != nil {
		return nil, err
	}
	view := s.admin.View()
	if view.Topic([]byte(ask.Name)) != nil {
		return nil, &core.Error{Op: "create topic", Name: ask.Name, Kind: core.Exist}
	}
	if len(ask.Brokers) == 0 {
		for _, w := range view.Everywhere(0, 0, 0) {
			ask.Brokers = append(ask.Brokers, w.Group)
		}
	}
	if len(ask.Brokers) == 0 {
		return nil, &core.Error{Op: "create topic", Name: ask.Name, Kind: core.Unavailable,
			Detail: "no RocketMQ broker accepts writes; start a node with --broker"}
	}
	if err := s.putTopic(r, &topology.Topic{Name: ask.Name}, &ask); err != nil {
		return nil, err
	}
	if t := view.Topic([]byte(ask.Name)); t != nil {
		return s.topicDescription(t), nil
	}
	return nil, nil // it was deleted again
}

func (s *server) alterTopic(r *httpjson.Request) (any, error) {
	t, err := s.findTopic(r, auth.Create) // as for mqadmin updateTopic
	if err != nil {
		return nil, err
	}
	var ask Topic
	if err := httpjson.Decode(r.Body, &ask); err != nil {
		return nil, err
	}
	if ask.Name != "" && ask.Name != t.Name {
		return nil, invalid("a topic cannot be renamed")
	}
	if len(ask.Brokers) == 0 {
		for _, p := range t.Parts {
			ask.Brokers = append(ask.Brokers, p.Group)
		}
	}
	return nil, s.putTopic(r, t, &ask)
}

func (s *server) deleteTopic(r *httpjson.Request) (any, error) {
	t, err := s.findTopic(r, auth.Delete)
	if err == nil {
		err = checkModifiable(t)
	}
	if err != nil {
		return nil, err
	}
	for _, p := range t.Parts {
		if err := s.admin.RemoveTopic(r.Context(), t.Name, p.Group); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// findTopic returns the topic in the request's query, if the caller may perform op on it.
func (s *server) findTopic(r *httpjson.Request, op auth.Op) (*topology.Topic, error) {
	name := r.URL.Query().Get("name")
	if err := s.authorize(r, auth.Queue, name, op); err != nil {
		return nil, err
	}
	if t := s.admin.View().Topic([]byte(name)); t != nil {
		return t, nil
	}
	return nil, &core.Error{Op: "find RocketMQ topic", Name: name, Kind: core.NotExist}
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

// putTopic applies a request to a topic, which has no parts if it is new.
func (s *server) putTopic(r *httpjson.Request, t *topology.Topic, ask *Topic) error {
	if err := checkModifiable(t); err != nil {
		return err
	}
	attributes, err := ask.attributes()
	if err != nil {
		return err
	}
	var wishes []topology.Wish
	for _, broker := range ask.Brokers {
		if t.Part(broker) == nil {
			if _, err := s.findBroker(broker); err != nil {
				return invalid("%s", httpjson.Message(err))
			}
		}
		wish, err := ask.wish(t, broker)
		if p := t.Part(broker); err == nil && p != nil && ask.ReadQueues == nil {
			wish.Read, err = s.admin.ReadQueuesNeeded(r.Context(), p, wish.Read)
		}
		if err != nil {
			return err
		}
		wishes = append(wishes, wish)
	}
	return s.admin.PutTopic(r.Context(), t, wishes, attributes)
}

// wish returns the requested configuration at one broker. A broker that is added starts like the topic's first one.
func (ask *Topic) wish(t *topology.Topic, broker string) (topology.Wish, error) {
	w := topology.Wish{Group: broker, Read: topology.QueuesTemplate, Write: topology.QueuesTemplate, Perm: readWrite}
	if len(t.Parts) > 0 {
		p := cmp.Or(t.Part(broker), t.Parts[0])
		w.Read, w.Write, w.Perm = p.Read, p.Write, p.Perm
	}
	w.Read = *cmp.Or(ask.ReadQueues, ask.Queues, &w.Read)
	w.Write = *cmp.Or(ask.WriteQueues, ask.Queues, &w.Write)
	if ask.Permission != "" {
		perm, known := permissions[ask.Permission]
		if !known {
			return w, invalid("unknown permission %q (use rw, r, w or none)", ask.Permission)
		}
		w.Perm = w.Perm&^readWrite | perm
	}
	return w, nil
}

// attributes returns the requested change of the topic's attributes.
func (ask *Topic) attributes() (map[string]string, error) {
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

func (s *server) topicDescription(t *topology.Topic) *TopicDescription {
	d := &TopicDescription{Name: t.Name, MessageType: strings.ToLower(t.MessageType()), Brokers: []TopicBroker{}}
	if !slices.Contains(MessageTypes, d.MessageType) {
		d.MessageType = MessageTypes[0]
	}
	for _, p := range t.Parts {
		b := TopicBroker{Name: p.Group, ReadQueues: p.Read, WriteQueues: p.Write}
		for name, perm := range permissions {
			if p.Perm&readWrite == perm {
				b.Permission = name
			}
		}
		d.Brokers = append(d.Brokers, b)
	}
	for _, setting := range topicSettings {
		if setting.Name == topology.AttributeReserve && len(t.Parts) > 0 && !interop.HoldsDeadLetters(t.Name) {
			setting.Default = strconv.FormatInt(s.admin.View().Group(t.Parts[0].Group).Settings.KeepHours, 10)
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
