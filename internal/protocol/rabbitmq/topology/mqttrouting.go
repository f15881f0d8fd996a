package topology

import (
	"slices"
	"strings"

	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/wire"
)

// MQTTOptionsArgument is the binding argument that has the options of a subscription.
const MQTTOptionsArgument = "x-mqtt-subscription-opts"

// MQTTOptions returns the subscription options in a binding, or nil.
func (b *BindingDoc) MQTTOptions() wire.Table {
	v, _ := b.Arguments.Get(MQTTOptionsArgument)
	if options, ok := v.Table(); ok {
		return options
	}
	return nil
}

// MQTTFilter returns the filter of a session's subscription. It returns "" if RabbitMQ or an operator has created the
// binding, whose key then does not tell which of its dots were slashes.
func (b *BindingDoc) MQTTFilter() string {
	options := b.MQTTOptions()
	if filter := options.Text("filter"); filter != "" {
		return filter
	}
	// Trine writes the QoS with 32 bits, whereas an import of definitions writes all integers with 64.
	if qos, _ := options.Get("qos"); qos.Type != wire.TypeInt32 {
		return ""
	}
	return topickey.Filter(b.Key)
}

// exactFilter returns the filter of a binding that is a session's or a shared subscription, or "" if it is unknown.
func (b *BindingDoc) exactFilter() string {
	if !b.ToQueue || !IsMQTTQueue(b.Destination) {
		return ""
	}
	if strings.HasPrefix(b.Destination, MQTTSessionPrefix) {
		return b.MQTTFilter()
	}
	_, filter, _ := strings.Cut(b.Destination, "/") // it follows the group's name
	if key, _ := topickey.Binding(filter); key != b.Key {
		return ""
	}
	return filter
}

// matchesLevels reports whether the words of a linked binding's key can be MQTT levels, which may contain dots. That
// includes the bindings of a federation link, because there may be subscribers downstream.
func (b *Binding) matchesLevels() bool {
	if topickey.IsEscaped(b.Key) {
		return true
	}
	if b.ToQueue {
		return b.queue.Relay || IsMQTTQueue(b.Destination)
	}
	return b.exchange.Kind == route.FederationUpstream
}

// mqttRouting is the state of a message that has reached MQTT's exchange.
type mqttRouting struct {
	exchange *Exchange
	message  route.Message // without aliases
	escaped  [][]byte
}

// enter records that m has reached MQTT's exchange x. It returns a message that also has the other routing keys of its
// topics, and does not change m.
func (r *mqttRouting) enter(x *Exchange, m *route.Message) *route.Message {
	var aliases topickey.Aliases
	aliases.Add(m.Key, m.Headers())
	for _, key := range m.More {
		aliases.Add(key, nil)
	}
	*r = mqttRouting{x, *m, aliases.Escaped}
	if len(aliases.Routing) == 0 {
		return m
	}
	extended := *m
	extended.More = slices.Concat(m.More, aliases.Routing)
	return &extended
}

// refine takes the bindings of x that match the message's routing keys. It adds those that match the levels of its
// topics, and removes the subscriptions that would discard it, because it would count toward their queues' limits.
func (r *mqttRouting) refine(x *Exchange, scratch *route.Scratch, found []*Binding) []*Binding {
	if len(r.escaped) > 0 && (x.Kind == route.TopicKind || x.Kind == route.Direct) {
		n := len(found)
		found = x.out.Match(&route.Message{Key: r.escaped[0], More: r.escaped[1:]}, scratch, found)
		added := slices.DeleteFunc(found[n:], func(b *Binding) bool { return !b.matchesLevels() })
		found = found[:n+len(added)]
	}
	if x != r.exchange || !slices.ContainsFunc(found, func(b *Binding) bool { return b.filter != "" }) {
		return found
	}
	topics := topickey.AppendTopics(make([]string, 0, 2), r.message.Key, r.message.Headers())
	for _, key := range r.message.More {
		topics = topickey.AppendTopics(topics, key, nil)
	}
	return slices.DeleteFunc(found, func(b *Binding) bool {
		return b.filter != "" && !slices.ContainsFunc(topics, func(topic string) bool { return mqtttopic.Match(b.filter, topic) })
	})
}
