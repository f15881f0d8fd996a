package topickey

import (
	"bytes"
	"strings"
	"unicode/utf8"

	"trine/internal/protocol/rabbitmq/mqtttopic"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

// Header has the topic of a message whose routing key does not identify it.
const Header = "x-mqtt-topic"

// The spellings of a dot within a level.
const (
	bindingDot   = "%2E" // in the stored bindings of subscriptions
	sparkplugDot = "___" // RabbitMQ's, only in a Sparkplug namespace
	// Applications already use the other two as ordinary text, and the addresses of STOMP and AMQP 1.0 decode %2E.
	addressDot = "~dot~"
)

const bindingAsterisk = "%2A"

var (
	dotted    = strings.NewReplacer("/", ".", "+", "*")
	escaped   = strings.NewReplacer("/", ".", "+", "*", ".", bindingDot, "*", bindingAsterisk)
	addressed = strings.NewReplacer("/", ".", ".", addressDot)
	slashed   = strings.NewReplacer(".", "/", "*", "+")
	sanitized = strings.NewReplacer("+", "_", "#", "_", "\x00", "_")
)

// Routing returns RabbitMQ's routing key for a topic or filter, which can be too long for AMQP. Topic permissions apply
// to it. sparkplug is the setting mqtt.sparkplug.
func Routing(topic string, sparkplug bool) string {
	if sparkplug {
		topic, _ = respell(topic, ".", '/', sparkplugDot)
	}
	return dotted.Replace(topic)
}

// AppendRouting is like Routing for a topic, but appends the key to b.
func AppendRouting(b []byte, topic string, sparkplug bool) []byte {
	if sparkplug {
		topic, _ = respell(topic, ".", '/', sparkplugDot)
	}
	start := len(b)
	b = append(b, topic...)
	for i := start; i < len(b); i++ {
		if b[i] == '/' {
			b[i] = '.'
		}
	}
	return b
}

// NeedsHeader reports whether a message with this topic must have Header. key is the result of Routing.
func NeedsHeader(topic string, key []byte) bool {
	return len(key) > amqp.ShortMax || strings.IndexByte(topic, '.') >= 0 || hasDotInLevel(key)
}

// Address returns the routing key with which a publisher reaches a topic without setting Header.
func Address(topic string) string {
	if key := Routing(topic, false); Topic([]byte(key)) == topic {
		return key
	}
	return addressed.Replace(topic)
}

// Topic returns the topic of a message without Header.
func Topic(key []byte) string {
	if !hasDotInLevel(key) {
		return Literal(key)
	}
	return sanitize(strings.ReplaceAll(withNamespace(string(key), strings.ReplaceAll(string(key), ".", "/")), addressDot, "."))
}

// Literal returns the topic in which each dot of a key is a slash.
func Literal(key []byte) string {
	var buffer [amqp.ShortMax]byte
	topic, plain := append(buffer[:0], key...), 0 < len(key) && len(key) <= len(buffer)
	for i, c := range topic { // one pass, because every delivery needs it
		if c == '.' {
			topic[i] = '/'
		} else if c == '+' || c == '#' || c == 0 || c >= utf8.RuneSelf {
			plain = false
		}
	}
	if plain {
		return string(topic)
	}
	return sanitize(string(topic))
}

// sanitize replaces the characters that a topic must not contain.
func sanitize(topic string) string {
	switch {
	case topic == "":
		return "_"
	case mqtttopic.ValidTopic(topic):
		return topic
	}
	return sanitized.Replace(strings.ToValidUTF8(topic, "_"))
}

// hasDotInLevel reports whether Topic finds a dot in a key.
func hasDotInLevel(key []byte) bool {
	return namespaceDot(key, ".", '.') >= 0 || namespaceDot(key, sparkplugDot, '.') >= 0 ||
		bytes.IndexByte(key, addressDot[0]) >= 0 && bytes.Contains(key, []byte(addressDot))
}

// FromHeader returns the topic in a message's Header, and the routing key before it was cut. The header is ignored
// unless it agrees with the key, which is what the publisher was allowed to use.
func FromHeader(key []byte, headers amqp.Table) (topic, fullKey string, ok bool) {
	v, _ := headers.Get(Header)
	text, _ := v.Text()
	if topic = string(text); !mqtttopic.ValidTopic(topic) {
		return "", "", false
	}
	for _, sparkplug := range [...]bool{false, true} {
		fullKey = Routing(topic, sparkplug)
		if fullKey == string(key) || len(fullKey) > amqp.ShortMax && fullKey[:amqp.ShortMax] == string(key) {
			return topic, fullKey, true
		}
	}
	return "", "", false
}

// MayHaveHeader reports whether encoded headers or properties of any protocol can contain Header. It is much faster than
// decoding them.
func MayHaveHeader(encoded []byte) bool { return bytes.Contains(encoded, []byte(Header)) }

// Unescape returns the key to which topic permissions apply, if that is not the given one.
func Unescape(key []byte) (unescaped []byte, differs bool) {
	if !bytes.Contains(key, []byte(addressDot)) {
		return nil, false
	}
	return bytes.ReplaceAll(key, []byte(addressDot), []byte(".")), true
}

// Aliases are the other keys of a message's topics. Most topics have none.
type Aliases struct {
	Routing [][]byte // the routing keys that RabbitMQ can give the topics
	Escaped [][]byte // keys in the form of Binding, in which each level is one word
}

// Add adds the aliases of one routing key.
func (a *Aliases) Add(key []byte, headers amqp.Table) {
	topic, _, ok := FromHeader(key, headers)
	if !ok {
		if !hasDotInLevel(key) && bytes.IndexByte(key, '*') < 0 {
			return
		}
		topic = Topic(key)
	}
	plain, renamed, levels := Routing(topic, false), Routing(topic, true), escaped.Replace(topic)
	if plain != string(key) {
		a.Routing = append(a.Routing, []byte(plain))
	}
	if renamed != string(key) && renamed != plain {
		a.Routing = append(a.Routing, []byte(renamed))
	}
	if levels != plain {
		a.Escaped = append(a.Escaped, []byte(levels))
	}
}

// IsEscaped reports whether a binding key spells a dot or an asterisk as Binding does.
func IsEscaped(key string) bool {
	return strings.Contains(key, bindingDot) || strings.Contains(key, bindingAsterisk)
}

// AppendTopics appends the topics under which a subscriber can receive a message with this key.
func AppendTopics(topics []string, key []byte, headers amqp.Table) []string {
	if topic, _, ok := FromHeader(key, headers); ok {
		return append(topics, topic)
	}
	if hasDotInLevel(key) {
		topics = append(topics, Topic(key))
	}
	return append(topics, Literal(key))
}

// Routed returns a topic that a filter matches if its Binding matches the key or an alias. That differs from Topic for a
// key with a slash, which is part of a word, so that only a wildcard matches it.
func Routed(key []byte) string {
	if bytes.IndexByte(key, '/') < 0 || hasDotInLevel(key) || bytes.IndexByte(key, '*') >= 0 {
		return Topic(key)
	}
	return strings.ReplaceAll(strings.ReplaceAll(string(key), "/", "\x00"), ".", "/") // no filter contains a NUL
}
