package topology

import (
	"slices"

	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topickey"
)

// SetMQTTExchange sets the name of the exchange whose routing keys are MQTT topics, in all virtual hosts.
func (v *View) SetMQTTExchange(name string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mqttExchange = name
	v.advance()
}

// MQTTExchange returns the name from SetMQTTExchange.
func (v *View) MQTTExchange() string {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.mqttExchange
}

// withAliases returns a message that also has the other routing keys of its MQTT topics. It does not change m.
func withAliases(m *route.Message) *route.Message {
	aliases := topickey.AppendAliases(nil, m.Key, m.Headers())
	for _, key := range m.More {
		aliases = topickey.AppendAliases(aliases, key, nil)
	}
	if len(aliases) == 0 {
		return m
	}
	extended := *m
	extended.More = slices.Concat(m.More, aliases)
	return &extended
}
