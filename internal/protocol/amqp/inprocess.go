package amqp

import (
	"trine/internal/core"
	"trine/internal/protocol/amqp/acl"
	"trine/internal/protocol/amqp/declare"
	"trine/internal/protocol/amqp/message"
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
	Migrating bool
}

// Network implements net.Addr.
func (*InProcessAddr) Network() string { return "in-process" }

func (a *InProcessAddr) String() string { return a.Name }

// presetLogin returns the user of an in-process connection that needs no login.
func (c *conn) presetLogin() (user string, ok bool) {
	if a, is := c.w.Info().Local.(*InProcessAddr); is && a.LoggedIn {
		return a.User, true
	}
	return "", false
}

// unrestricted reports whether the connection is exempt from permission checks.
func (c *conn) unrestricted() bool {
	user, ok := c.presetLogin()
	return ok && user == ""
}

// gate returns what decides the connection's permissions.
func (c *conn) gate() acl.Gate {
	if c.unrestricted() {
		return acl.Guest{}
	}
	return c.f.o.Gate
}

// enqueueMigrated stores the message that has arrived on a migrating connection.
func (ch *channel) enqueueMigrated(now core.Now) error {
	c, t := ch.c, &ch.content
	q := c.f.view.Queue(c.vhost, ch.lastQueue)
	if q == nil {
		return declare.NoQueue(ch.lastQueue, c.vhost)
	}
	if err := c.mayUse(q); err != nil {
		return err
	}
	p := publication{now: now, exchange: t.exchange, key: t.key, props: t.props, fields: &t.fields, body: t.body}
	t.body, t.props = nil, nil
	if ch.mode == confirming {
		p.seq = ch.confirms.Next()
		ch.confirms.Routed(p.seq, 1, false)
	}
	c.heedFullDisks(now.Mono)
	r := ch.record(&p)
	r.Headers[0].Value[0] = message.Forwarded // dead-lettering continues the source's x-death counts
	ch.append(&p, q, r)
	if p.seq != 0 && ch.confirms.Unasked(p.seq) {
		ch.tellConfirms()
	}
	return nil
}
