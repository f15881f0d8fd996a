package interop

import (
	"slices"
	"strings"

	"trine/internal/core"
)

var registered []*Idiom

// Register makes protocols known to the rest of the broker. The program calls it through protocol.Register, during
// initialization. The order is used only for display: nothing is stored or sent to other nodes by position.
func Register(idioms ...*Idiom) {
	for _, i := range idioms {
		if slices.Contains(registered, i) {
			continue
		}
		core.Assert(i.Protocol != "" && i.Product != "" && i.Names != nil && i.Own != nil && strings.HasSuffix(i.Streams, "/"),
			"protocol %q needs a name, Product, Names, Own, and a Streams prefix that ends with a slash", i.Protocol)
		for _, o := range registered {
			core.Assert(o.Protocol != i.Protocol && o.Streams != i.Streams && (o.Header != i.Header || i.Header == ""),
				"protocols %q and %q have the same name, stream prefix or header", o.Protocol, i.Protocol)
		}
		registered = append(registered, i)
	}
}

// All returns the registered protocols. It panics if there are none, because callers would then silently treat every
// stream as internal and every message as plain.
func All() []*Idiom {
	if registered == nil {
		panic(`no protocol is registered; tests can import "trine/tests/support/protocols"`)
	}
	return registered
}

// Find returns the description of a protocol, or nil.
func Find(p Protocol) *Idiom {
	for _, i := range All() {
		if i.Protocol == p {
			return i
		}
	}
	return nil
}

// Writer returns the protocol whose messages carry a header of this name, or nil.
func Writer(header string) *Idiom {
	for _, i := range All() {
		if i.Header == header && header != "" {
			return i
		}
	}
	return nil
}

// HasVHosts reports whether the protocol's queues belong to virtual hosts.
func (p Protocol) HasVHosts() bool {
	i := Find(p)
	return i != nil && i.VHosts
}

// Names returns the names of all protocols.
func Names() []string { return names(func(*Idiom) bool { return true }) }

// WithTopics returns the names of the protocols that have partitioned topics and consumer groups.
func WithTopics() []string { return names(func(i *Idiom) bool { return !i.Single }) }

func names(include func(*Idiom) bool) (all []string) {
	for _, i := range All() {
		if include(i) {
			all = append(all, string(i.Protocol))
		}
	}
	return all
}

// Words joins names for a sentence: "amqp, kafka or rocketmq" if last is "or".
func Words(names []string, last string) string {
	n := len(names) - 1
	if n < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:n], ", ") + " " + last + " " + names[n]
}

// IsConsumerState reports whether a protocol lists a stream in Idiom.ConsumerState.
func IsConsumerState(stream string) bool {
	for _, i := range All() {
		for _, entry := range i.ConsumerState {
			if stream == entry || strings.HasSuffix(entry, "/") && strings.HasPrefix(stream, entry) {
				return true
			}
		}
	}
	return false
}
