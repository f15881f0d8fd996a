package topology

import (
	"strings"

	"trine/internal/core"
)

// The names of the queues of MQTT sessions and shared subscriptions begin with these prefixes.
const (
	MQTTSessionPrefix = "mqtt-subscription-"
	MQTTSharedPrefix  = "mqtt-shared-"
)

// MQTTQueueLength is the x-max-length with which those queues are declared before core.SafeDefaultsVersion. From that
// version on, it has no effect.
const MQTTQueueLength = 1_000_000

// IsMQTTQueue reports whether a queue belongs to MQTT subscriptions.
func IsMQTTQueue(name string) bool {
	return strings.HasPrefix(name, MQTTSessionPrefix) || strings.HasPrefix(name, MQTTSharedPrefix)
}

// maxLength returns a queue's length limit, or -1. The lower of the argument and the policy applies, except that no
// client has chosen the argument of an MQTT queue. It is therefore ignored, or in older clusters replaced by a policy.
func (e *Effective) maxLength(l Label) int64 {
	declared := l.Arguments.Int("x-max-length", -1)
	builtIn := e.mqtt && declared == MQTTQueueLength
	if builtIn && e.version >= core.SafeDefaultsVersion {
		return least(-1, e.MaxLength)
	}
	if builtIn && e.user != nil && e.user.Definition.MaxLength != nil {
		return *e.MaxLength
	}
	return least(declared, e.MaxLength)
}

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
