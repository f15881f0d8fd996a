// Package registry has the idioms of all protocols that the broker speaks.
package registry

import (
	"slices"
	"strings"

	"trine/internal/front/interop"
	amqp "trine/internal/protocol/amqp/interop"
	kafka "trine/internal/protocol/kafka/interop"
	rocket "trine/internal/protocol/rocketmq/interop"
)

// known are those that every program and test has, since these protocols read each other's messages.
// The program adds those of the other protocols that it serves.
var known = []*interop.Idiom{&amqp.AMQP, &kafka.Kafka, &rocket.RocketMQ}

// Add makes a protocol known, unless it is. It is called before anything else of this package is used.
func Add(i *interop.Idiom) {
	if Find(i.Protocol) == nil {
		known = append(slices.Clip(known), i)
	}
}

// All returns the idioms of all protocols, always in the same order.
func All() []*interop.Idiom { return known }

// Find returns the idiom of a protocol, or nil.
func Find(p interop.Protocol) *interop.Idiom {
	for _, i := range known {
		if i.Protocol == p {
			return i
		}
	}
	return nil
}

// Writer returns the idiom of the protocol whose messages have a header of this name, or nil.
func Writer(header string) *interop.Idiom {
	for _, i := range known {
		if i.Header == header && header != "" {
			return i
		}
	}
	return nil
}

// Names returns the names of all protocols.
func Names() []string { return names(func(*interop.Idiom) bool { return true }) }

// WithTopics returns the names of those whose clients have topics with parts, and groups that read them.
func WithTopics() []string { return names(func(i *interop.Idiom) bool { return !i.Single }) }

func names(which func(i *interop.Idiom) bool) (all []string) {
	for _, i := range known {
		if which(i) {
			all = append(all, string(i.Protocol))
		}
	}
	return all
}

// Words lists names in words: "amqp, kafka and rocketmq", where and is the last word.
func Words(names []string, last string) string {
	n := len(names) - 1
	if n < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:n], ", ") + " " + last + " " + names[n]
}
