package bulkapi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/interop/convert"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/bulk"
)

// property maps one of bulk.RocketMQProperties to a system property.
type property struct {
	name, wire  string
	messageType string // of the messages that have it
	numeric     bool
}

var properties = []property{
	{name: "message_id", wire: wire.PropUniqueKey},
	{name: "tag", wire: wire.PropTags},
	{name: "message_group", wire: wire.PropShardingKey, messageType: "FIFO"},
	{name: "delay_ms", wire: wire.PropDelayMs, messageType: "DELAY", numeric: true},
	{name: "deliver_at", wire: wire.PropDeliverMs, messageType: "DELAY", numeric: true},
	{name: "priority", wire: wire.PropPriority, messageType: "PRIORITY", numeric: true},
	{name: "lite_topic", wire: wire.PropLiteTopic, messageType: topology.TypeLite},
}

// typeRequirements explains what makes a message of each type.
var typeRequirements = map[string]string{
	"NORMAL":          "must not have a message group, delay, priority or lite topic; to change the type, use trine topic alter --type",
	"FIFO":            "require a message group (trine produce --message-group)",
	"DELAY":           "require a delay (trine produce --delay)",
	"PRIORITY":        "require the property priority",
	topology.TypeLite: "require the property lite_topic",
	"TRANSACTION":     "require a client with a transaction checker",
}

// Present shows a record as RocketMQ's consumers receive it.
func (*Protocol) Present(_ *bulk.Target, h *record.Header, r *core.Record, m *bulk.Message, a *bulk.Attributes) {
	plain := *r
	if convert.Gathered(h) {
		plain = convert.Of(r)
	}
	m.Time, m.Key, m.Body = plain.Stamp, plain.Key, plain.Value
	if a == nil {
		return
	}
	var own []core.Header
	for _, header := range plain.Headers {
		switch i := slices.IndexFunc(properties, func(p property) bool { return p.wire == header.Key }); {
		case i >= 0:
			value := bulk.HeaderValue(header.Value)
			if n, ok := wire.ParseInt(header.Value); ok && properties[i].numeric {
				value = n
			}
			bulk.Set(&a.Properties, properties[i].name, value)
		case interop.SystemProperties[header.Key]:
			bulk.Set(&a.System, header.Key, string(header.Value))
		default:
			own = append(own, header)
		}
	}
	a.Headers = bulk.HeaderMap(own)
}

// Reschedule implements bulk.Rescheduler. It replaces a relative delay or a delay level with the time of delivery.
func (p *Protocol) Reschedule(stream *core.Stream, r *core.Record, _ core.Stamp, a *bulk.Attributes) {
	at, timed := wire.ParseInt([]byte(a.System[wire.PropTimerOut]))
	if queue, found := strings.CutPrefix(stream.Name, topology.Prefix+topology.ScheduleTopic+"/"); found {
		broker, id, _ := strings.Cut(queue, "/")
		level, _ := strconv.Atoi(id) // the broker has generated the name
		at, timed = int64(r.Stamp)+p.Gateway.BrokerSettings(broker).Delay(level, r.Stamp), true
	}
	if timed {
		delete(a.Properties, "delay_ms")
		bulk.Set(&a.Properties, "deliver_at", any(at))
	}
}

// metadata is the parsed attributes of a message.
type metadata struct {
	props       []byte
	group       string // the message group or lite topic, which selects the queue
	messageType string

	// These describe a message that a broker has stored before.
	delayedFor    string // its topic, if it was delayed
	transactional bool
}

// storedIn reports whether a topic has accepted the message before, although it now lacks what the topic's type requires.
func (m *metadata) storedIn(t *topology.Topic) bool {
	return m.delayedFor == t.Name || m.transactional && t.MessageType() == "TRANSACTION"
}

func parseMetadata(attributes []byte) (m metadata, err error) {
	a, err := bulk.ParseAttributes(attributes, bulk.RocketMQProperties)
	if err != nil {
		return m, err
	}
	for _, p := range properties {
		value, isProperty := a.Properties[p.name]
		header, isHeader := a.Headers[p.wire] // as clients of other protocols see it
		delete(a.Headers, p.wire)
		if !isProperty && !isHeader {
			continue
		}
		if !isProperty {
			value = header
		}
		if err := m.add(p, string(bulk.ValueBytes(value))); err != nil {
			return m, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(a.Headers)) {
		value := bulk.ValueBytes(a.Headers[name])
		if interop.SystemProperties[name] {
			return m, fmt.Errorf("the header name %q is reserved by RocketMQ", name)
		}
		if name == "" || !wire.PropSafe([]byte(name)) || !wire.PropSafe(value) {
			return m, fmt.Errorf("invalid header %q: RocketMQ requires a name, and text without the bytes 0x01 and 0x02", name)
		}
		m.props = wire.AppendProp(m.props, name, value)
	}
	m.messageType = cmp.Or(m.messageType, "NORMAL")
	m.delayedFor, m.transactional = a.System[wire.PropRealTopic], a.System[wire.PropTranMsg] == "true"
	return m, nil
}

func (m *metadata) add(p property, value string) error {
	if n, err := strconv.ParseInt(value, 10, 64); p.numeric && (err != nil || n < 0) {
		return fmt.Errorf("invalid property %s %q (expected a non-negative integer)", p.name, value)
	}
	if strings.TrimSpace(value) == "" || !wire.PropSafe([]byte(value)) || p.wire == wire.PropTags && strings.Contains(value, "|") {
		return fmt.Errorf("invalid property %s %q: it is blank or contains a character that RocketMQ reserves", p.name, value)
	}
	if p.messageType != "" && m.messageType != "" && p.messageType != m.messageType {
		return fmt.Errorf("a message cannot have both the type %s and the type %s", m.messageType, p.messageType)
	}
	if p.messageType != "" && !p.numeric {
		m.group = value
	}
	m.props, m.messageType = wire.AppendProp(m.props, p.wire, value), cmp.Or(p.messageType, m.messageType)
	return nil
}

// checkMessage returns an error if a message does not suit its topic.
func checkMessage(t *topology.Topic, m *bulk.Message, meta *metadata) error {
	messageType := meta.messageType
	switch wanted := cmp.Or(t.MessageType(), "NORMAL"); {
	case m.Body == nil:
		return errors.New("RocketMQ does not support tombstones")
	case len(m.Body) == 0:
		return errors.New("RocketMQ does not accept an empty message body; use --skip-empty to ignore empty lines")
	case !wire.PropSafe(m.Key):
		return fmt.Errorf("invalid key %q: RocketMQ requires text without the bytes 0x01 and 0x02", m.Key)
	case len(m.Key) == 0 && t.Doc.Compacted():
		return errors.New("a message key is required because the topic is compacted")
	case t.Shared != nil && messageType != "NORMAL" && messageType != "FIFO":
		return fmt.Errorf("a shared topic does not accept %s messages", messageType)
	case t.Shared == nil && typeRequirements[wanted] != "" && wanted != messageType && !meta.storedIn(t):
		return fmt.Errorf("topic %q accepts only %s messages, which %s", t.Name, wanted, typeRequirements[wanted])
	}
	return nil
}
