package declare

import (
	"strconv"
	"strings"

	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// NoExchange is the reply to the name of an exchange that is not there.
func NoExchange(name, vhost string) error {
	return wire.Errorf(wire.NotFound, "no exchange '%s' in vhost '%s'", name, vhost)
}

// NoQueue is the reply to the name of a queue that is not there.
func NoQueue(name, vhost string) error {
	return wire.Errorf(wire.NotFound, "no queue '%s' in vhost '%s'", name, vhost)
}

// Locked is the reply where a queue is another connection's alone.
func Locked(name, vhost string) error {
	return wire.Errorf(wire.ResourceLocked, "cannot obtain exclusive access to locked queue '%s' in "+
		"vhost '%s'. It could be originally declared on another connection or the exclusive property "+
		"value does not match that of the original declaration.", name, vhost)
}

// HomeDown is the reply where a queue's only copy is out of reach.
func HomeDown(q *topology.Queue) error {
	durable := "durable"
	if !q.Durable {
		durable = "non-durable"
	}
	home := q.Node
	if len(q.Stream.Members) > 0 {
		home = q.Stream.Members[0].Node
	}
	return wire.Errorf(wire.NotFound, "home node '%s' of %s queue '%s' in vhost '%s' is down or "+
		"inaccessible", topology.NodeName(home), durable, q.Name, q.VHost)
}

// InExclusiveUse is the reply where one consumer has a queue for itself.
func InExclusiveUse(q *topology.Queue) error {
	return wire.Errorf(wire.AccessRefused, "queue '%s' in vhost '%s' in exclusive use", q.Name, q.VHost)
}

// NotOfStreams is the reply to a method that streams have not.
func NotOfStreams(method string, q *topology.Queue) error {
	return wire.Errorf(wire.NotImplemented, "%s not supported by stream queues %s", method, OfQueue(q))
}

// Reserved refuses names that the server alone may give.
func Reserved(kind, name string) error {
	if !strings.HasPrefix(name, "amq.") {
		return nil
	}
	return wire.Errorf(wire.AccessRefused, "%s name '%s' contains reserved prefix 'amq.*'", kind, name)
}

// NotDefault refuses to do anything with the default exchange.
func NotDefault(name string) error {
	if name == "" {
		return wire.Errorf(wire.AccessRefused, "operation not permitted on the default exchange")
	}
	return nil
}

// Name gives a name as RabbitMQ takes it: without line ends.
func Name(s string) string {
	if strings.ContainsAny(s, "\r\n") {
		return strings.NewReplacer("\r", "", "\n", "").Replace(s)
	}
	return s
}

func invalidArg(arg string, of Subject, why string) error {
	return wire.Errorf(wire.PreconditionFailed, "invalid arg '%s' for %s: %s", arg, of, why)
}

// Subject is what a reply speaks of: queue 'q' in vhost '/'.
type Subject struct{ Kind, Name, VHost string }

// OfQueue is a queue as replies speak of it.
func OfQueue(q *topology.Queue) Subject { return Subject{"queue", q.Name, q.VHost} }

func (s Subject) String() string { return s.Kind + " '" + s.Name + "' in vhost '" + s.VHost + "'" }

// noName is the reply to an argument that names an exchange and is no string.
func noName(arg string, v wire.Value, of Subject) error {
	return wire.Errorf(wire.PreconditionFailed, "invalid type '%s' for arg '%s' in %s", v.TypeName(), arg, of)
}

// inequivalent is the reply to another value than the one declared first.
func inequivalent(arg string, of Subject, received, current string) error {
	return wire.Errorf(wire.PreconditionFailed,
		"inequivalent arg '%s' for %s: received %s but current is %s", arg, of, received, current)
}

func quoted(s string) string { return "'" + s + "'" }

func truth(b bool) string { return quoted(strconv.FormatBool(b)) }
