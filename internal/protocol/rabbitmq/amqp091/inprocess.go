package amqp091

import (
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/message"
)

// InProcessAddr is the server's address of a connection that a shovel or federation link opened inside this process.
// No socket can have such an address.
type InProcessAddr struct {
	Name string

	// LoggedIn is set if the connection's credentials are not checked. It then belongs to User, or has every
	// permission if User is empty.
	LoggedIn bool
	User     string

	// Migrating is set, together with LoggedIn, for messages that another broker has already routed and authorized.
	// A channel stores them unchanged in the queue that it declared last, with their exchange and routing key.
	// Because nothing is routed, the flag mandatory instead marks a message that is to be delivered as redelivered.
	Migrating bool

	// Envelopes is set if every message that the connection receives is published, unmodified, on another connection
	// that has it set. AMQP 1.0 messages then travel in envelopes (see message.Envelop) instead of being converted.
	Envelopes bool

	// Refusing, if set, makes the connection retry messages for the queues that refuse them, and counts these queues.
	// See model.Publisher.RetryRefused.
	Refusing *atomic.Int64
}

// Network implements net.Addr.
func (*InProcessAddr) Network() string { return "in-process" }

func (a *InProcessAddr) String() string { return a.Name }

// enqueueMigrated stores the message that has arrived on a migrating connection.
func (ch *channel) enqueueMigrated(now core.Now) error {
	c := ch.c
	q := c.f.View().Queue(c.VHost(), ch.lastQueue)
	if q == nil {
		return declare.NoQueue(ch.lastQueue, c.VHost())
	}
	if err := c.CheckOwner(q); err != nil {
		return err
	}
	m := ch.buildMessage(&ch.content, now)
	m.Record.Headers[0].Value[0] = message.Forwarded // dead-lettering continues the source's x-death counts
	if m.Mandatory {
		message.MarkRedelivered(&m.Record)
	}
	m.Mandatory = false
	ch.publisher.Enqueue(m, q)
	return nil
}
