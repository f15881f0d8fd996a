package stream

import (
	"strconv"
	"strings"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/internal/protocol/rabbitmq/topology"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// nameMax is the length of the longest name or binding key, as in AMQP 0-9-1.
const nameMax = 255

// checkName validates the name of a new stream or super stream.
func checkName(name string) error {
	switch name = declare.Name(name); {
	case name == "" || len(name) > nameMax:
		return wire.Errorf(wire.PreconditionFailed, "invalid name: must have 1 to %d bytes, not %d", nameMax, len(name))
	case strings.HasPrefix(name, "amq."):
		return wire.Errorf(wire.PreconditionFailed, "invalid name %q: the prefix amq. is reserved", name)
	}
	return nil
}

// queueArguments converts the arguments of Create. Like RabbitMQ, it ignores unknown ones.
func queueArguments(properties wire.Properties) (amqpwire.Table, error) {
	t := amqpwire.Table(nil).PutString("x-queue-type", topology.Stream)
	for _, key := range []string{"max-age", "queue-leader-locator"} {
		if value := properties.Get(key); value != "" {
			t = t.PutString("x-"+key, value)
		}
	}
	for _, key := range []string{"max-length-bytes", "stream-max-segment-size-bytes", "initial-cluster-size",
		"stream-filter-size-bytes"} {
		if value := properties.Get(key); value != "" {
			n, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				return nil, wire.Errorf(wire.PreconditionFailed, "invalid %s %q: expected an integer", key, value)
			}
			t = t.PutInt("x-"+key, n)
		}
	}
	return t, nil
}

func (r *request) createStream() {
	arguments, err := queueArguments(r.Properties)
	if err != nil {
		r.reply(err)
		return
	}
	declareStream(r.conn.channel, r.Name, arguments, r.reply)
}

// declareStream creates a stream. It fails with wire.StreamExists if an equivalent one exists.
func declareStream(ch *model.Channel, name string, arguments amqpwire.Table, done func(error)) {
	if err := checkName(name); err != nil {
		done(err)
		return
	}
	m := &amqpwire.QueueDeclare{Queue: name, Durable: true, NoWait: true, Arguments: arguments}
	declareQueue := func(error) {
		ch.DeclareQueue(m, func(status model.QueueStatus, err error) {
			if err == nil && !status.Created {
				err = wire.Errorf(wire.StreamExists, "stream %q already exists", name)
			}
			done(err)
		})
	}
	if c := ch.Client(); c.Broker().View().Queue(c.VHost(), declare.Name(name)) != nil {
		ch.Sync(declareQueue) // it may just have been deleted through another node
	} else {
		declareQueue(nil)
	}
}

// auditRefusal returns the function that ends the request with an error, and records it as a refused operation.
func (r *request) auditRefusal(operation string) func(error) {
	return func(err error) {
		r.conn.Auditor().Record(operation, r.Name, err)
		r.reply(err)
	}
}

func (r *request) deleteStream() {
	c := r.conn
	if err := c.Rights().May(acl.Configure, auth.Queue, r.Name); err != nil {
		c.channel.RetryOrFail(err, r.deleteStream, r.auditRefusal("queue.delete"))
		return
	}
	r.withStream(acl.Configure, func(q *model.Queue) {
		c.channel.DeleteQueue(model.QueueDeletion{Name: q.Name}, func(_ int64, err error) {
			if r.reply(err); err == nil {
				c.endStream(q.Name)
			}
		})
	})
}
