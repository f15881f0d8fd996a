package topickey

import (
	"strings"

	"trine/internal/protocol/rabbitmq/mqtttopic"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

// Binding returns a binding key that matches at least the topics of a filter. It matches more if the filter is too
// long for a key, and then widened is true. A dot or an asterisk within a level is escaped.
func Binding(filter string) (key string, widened bool) {
	if key = escaped.Replace(filter); len(key) <= amqp.ShortMax {
		return key, false
	}
	return key[:strings.LastIndexByte(key[:amqp.ShortMax-1], '.')+1] + "#", true
}

// Filter returns the filter in which each word of a binding key is a level. It is not valid if the key has # before its
// last word.
func Filter(key string) string { return slashed.Replace(key) }

// ImportedFilter returns the most likely filter of a binding that RabbitMQ has created. Its key does not tell which of
// its dots were slashes, so use MatchImported for it.
func ImportedFilter(key string) string { return withNamespace(key, Filter(key)) }

// MatchImported reports whether RabbitMQ would deliver a topic to a subscription with this binding key.
func MatchImported(key, topic string) bool {
	filter := Filter(key)
	matches := func(sparkplug bool) bool {
		return mqtttopic.Match(filter, strings.ReplaceAll(Routing(topic, sparkplug), ".", "/"))
	}
	return matches(false) || matches(true)
}

// IsImportedKey reports whether RabbitMQ can have created a binding with this key for the filter.
func IsImportedKey(key, filter string) bool {
	return key == Routing(filter, false) || key == Routing(filter, true)
}

// UpstreamBindings returns further keys that a federation link must bind, so that a RabbitMQ upstream forwards the
// messages for a result of Binding. That is only possible for Sparkplug, because RabbitMQ forgets other dots.
func UpstreamBindings(key string) []string {
	plain, ok := respell(key, bindingDot, '.', ".")
	if !ok {
		return nil
	}
	renamed, _ := respell(key, bindingDot, '.', sparkplugDot)
	return []string{plain, renamed}
}
