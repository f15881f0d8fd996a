package amqp10

import (
	"slices"
	"unicode/utf8"

	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/topology"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// The capabilities with which a client requests a dynamic queue.
const (
	temporaryQueue = "temporary-queue"
	volatileQueue  = "rabbitmq:volatile-queue" // direct reply-to
)

const expireOnDetach = "link-detach"

var dynamicNodeProperties = wire.Fields(
	"lifetime-policy", encoding.Described{Descriptor: encoding.Symbol("amqp:delete-on-close:list"), Value: []any{}},
	"supported-dist-modes", []encoding.Symbol{"move"})

// declareDynamic creates the queue of a dynamic terminus, which is deleted with the link, and rewrites t to
// describe it.
func (e *endpoint) declareDynamic(t *wire.Terminus, then func(*model.Queue)) {
	c, a := e.session.conn, e.request
	capability := temporaryQueue
	done := func(q *model.Queue, err error) {
		if e.failed(err) {
			return
		}
		e.temporary = q
		*t = wire.Terminus{Address: queueAddress(q.Name), ExpiryPolicy: expireOnDetach, Dynamic: true,
			NodeProperties: dynamicNodeProperties, Capabilities: []string{capability}, Outcomes: t.Outcomes}
		then(q)
	}
	switch {
	case t.Address == nil && a.Role == wire.Receiver && a.SenderSettleMode == wire.Settled && t.Durable == 0 &&
		t.ExpiryPolicy == expireOnDetach && t.Timeout == 0 && slices.Contains(t.Capabilities, volatileQueue):
		capability = volatileQueue
		e.session.ch.DeclareReplyQueue(done)
	case t.Address == nil && slices.Contains(t.Capabilities, temporaryQueue):
		prefix := "amq.dyn.gen-"
		if label := declare.Name(c.ContainerID + "-" + e.name); len(label) <= 150 && utf8.ValidString(label) {
			prefix = "amq.dyn-" + label + "-"
		}
		e.session.ch.DeclareTemporaryQueue(c.Broker().GenerateName(prefix), done)
	case a.Role == wire.Receiver:
		e.fail(notImplemented("Dynamic source not supported: it needs no address and the capability " + temporaryQueue +
			", or the capability " + volatileQueue + " with expiry-policy link-detach and snd-settle-mode settled"))
	default:
		e.fail(notImplemented("Dynamic target not supported: it needs no address and the capability " + temporaryQueue))
	}
}

// declareQueue creates a classic queue for an address of version 1. It uses an existing queue whatever its type and
// arguments are, and generates a name if there is none.
func (e *endpoint) declareQueue(name string, t *wire.Terminus, then func(*model.Queue)) {
	c := e.session.conn
	existing := func() *model.Queue { return c.Broker().View().Queue(c.VHost(), name) }
	if q := existing(); q != nil {
		if err := c.Rights().May(acl.Configure, auth.Queue, name); err != nil {
			e.session.ch.RetryOrFail(err, func() { e.declareQueue(name, t, then) }, func(err error) { e.failed(err) })
		} else if !e.failed(nil) {
			then(q)
		}
		return
	}
	request := &amqpwire.QueueDeclare{Queue: name, Durable: t.Durable != 0, NoWait: true,
		Arguments: amqpwire.Table(nil).PutString("x-queue-type", topology.Classic)}
	e.session.ch.DeclareQueue(request, func(status model.QueueStatus, err error) {
		q := status.Queue
		if q == nil && !isDenial(err) && !acl.IsUndecided(err) {
			q = existing() // another client has just declared it with other arguments
		}
		switch {
		case q != nil:
			then(q)
		case err != nil:
			e.fail(err)
		default:
			e.fail(wire.Errorf(wire.InvalidField, "Attach refused: %q is not a queue", name))
		}
	})
}

// subscribe creates a queue that is bound to an exchange, for a source address of version 1.
func (e *endpoint) subscribe(a address, t *wire.Terminus, then func(*model.Queue)) {
	ch := e.session.ch
	e.declareQueue("", t, func(q *model.Queue) {
		ch.Bind(model.Binding{Source: string(a.exchange), Destination: q.Name, ToQueue: true, Key: string(a.key)}, func(err error) {
			if err != nil {
				ch.DeleteTemporaryQueue(q, nil)
			}
			if !e.failed(err) {
				then(q)
			}
		})
	})
}
