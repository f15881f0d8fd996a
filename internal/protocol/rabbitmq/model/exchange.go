package model

import (
	"cmp"

	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// DeclareExchange creates an exchange, or checks that the existing one is equivalent. With m.Passive, it only checks
// that the exchange exists. The model keeps m until done is called.
func (ch *Channel) DeclareExchange(m *wire.ExchangeDeclare, done func(error)) {
	op := operation{ch, ch.auditExchangeDeclaration(m, done)}
	op.check(op.declareExchange(m))
}

func (op operation) declareExchange(m *wire.ExchangeDeclare) error {
	c, view, name := op.client, op.client.broker.view, declare.Name(m.Exchange)
	if err := declare.NotDefault(name); err != nil {
		return err
	}
	if m.Passive {
		if err := c.rights.MayKnow(auth.Exchange, name); err != nil {
			return op.retryOrFail(err, func() error { return op.declareExchange(m) })
		}
		return op.lookupExchange(name, func(x *Exchange) error { return op.afterConfirmation(x.Revision, op.succeed) })
	}
	if err := c.rights.May(acl.Configure, auth.Exchange, name); err != nil {
		return op.retryOrFail(err, func() error { return op.declareExchange(m) })
	}
	if err := declare.Exchange(m.Type, m.Arguments); err != nil {
		return err
	}
	if x := view.Exchange(c.vhost, name); x != nil {
		if err := declare.SameExchange(x, m, c.vhost); err != nil {
			return err
		}
		return op.afterConfirmation(x.Revision, op.succeed)
	}
	if err := declare.Reserved("exchange", name); err != nil {
		return err
	}
	if err := c.rights.MayForward(c.broker.view, auth.Exchange, name, m.Arguments, "alternate-exchange"); err != nil {
		return op.retryOrFail(err, func() error { return op.declareExchange(m) })
	}
	if err := declare.Alternate(m.Arguments, declare.Subject{Kind: "exchange", Name: name, VHost: c.vhost}); err != nil {
		return err
	}
	return op.create(func(tx *front.Tx) error {
		if view.Exchange(c.vhost, name) != nil {
			return nil
		}
		changes, err := view.DeclareExchange(c.vhost, name, topology.ExchangeDoc{Type: m.Type,
			Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal, Arguments: m.Arguments})
		tx.Apply(changes...)
		return cmp.Or(err, readVHost(tx, c.vhost))
	}, func(created bool) error {
		if !created { // it was declared concurrently
			return op.declareExchange(m)
		}
		return op.succeed()
	})
}

// lookupExchange passes an exchange to step. It synchronizes the metadata before it reports that there is none.
func (op operation) lookupExchange(name string, step func(*Exchange) error) error {
	view, vhost := op.client.broker.view, op.client.vhost
	if x := view.Exchange(vhost, name); x != nil {
		return step(x)
	}
	return op.afterSync(func() error {
		if x := view.Exchange(vhost, name); x != nil {
			return step(x)
		}
		return declare.NoExchange(name, vhost)
	})
}

// FindTargetExchange returns an exchange that the client may publish to.
func (ch *Channel) FindTargetExchange(name string, done func(*Exchange, error)) {
	op, ok := newOperation(ch, done)
	if err := ch.writes.May(&ch.client.rights, []byte(name)); err != nil {
		ch.RetryOrFail(err, func() { ch.FindTargetExchange(name, done) }, op.fail)
		return
	}
	op.check(op.lookupExchange(name, func(x *Exchange) error {
		if x.Internal {
			return internalExchangeError(x, ch.client.vhost)
		}
		return ok(x)
	}))
}

func internalExchangeError(x *Exchange, vhost string) error {
	return wire.Errorf(wire.AccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'", x.Name, vhost)
}

// DeleteExchange deletes an exchange with its bindings. It succeeds if the exchange does not exist.
func (ch *Channel) DeleteExchange(name string, ifUnused bool, done func(error)) {
	op := operation{ch, ch.auditExchangeDeletion(name, done)}
	op.check(op.deleteExchange(declare.Name(name), ifUnused))
}

func (op operation) deleteExchange(name string, ifUnused bool) error {
	c, view := op.client, op.client.broker.view
	if err := declare.NotDefault(name); err != nil {
		return err
	}
	if err := c.rights.May(acl.Configure, auth.Exchange, name); err != nil {
		return op.retryOrFail(err, func() error { return op.deleteExchange(name, ifUnused) })
	}
	x := view.Exchange(c.vhost, name)
	if x == nil {
		return op.afterSync(func() error {
			if view.Exchange(c.vhost, name) != nil {
				return op.deleteExchange(name, ifUnused)
			}
			return op.afterConfirmation(anyChange, op.succeed)
		})
	}
	return op.update(func(tx *front.Tx) error {
		if current := view.Exchange(c.vhost, name); current == nil || current.Revision != x.Revision {
			return nil
		}
		if err := c.broker.CheckExchangeDeletion(c.vhost, x, ifUnused); err != nil {
			return err
		} else if ifUnused {
			topology.ReadBindings(tx, c.vhost, x)
		}
		tx.Apply(view.RemoveExchange(tx, c.vhost, x)...)
		return nil
	}, func(changed bool) error {
		if !changed { // it was deleted or replaced concurrently
			return op.deleteExchange(name, ifUnused)
		}
		return op.succeed()
	})
}

// CheckExchangeDeletion returns an error if an exchange cannot be deleted.
func (b *Broker) CheckExchangeDeletion(vhost string, x *Exchange, ifUnused bool) error {
	switch {
	case x.Shared != nil:
		return wire.Errorf(wire.AccessRefused, "exchange %s", x.Shared.Refusal())
	case x.Revision == 0:
		return wire.Errorf(wire.AccessRefused, "deletion of system exchange '%s' in vhost '%s' not allowed", x.Name, vhost)
	case ifUnused && b.view.Used(x):
		return wire.Errorf(wire.PreconditionFailed, "exchange '%s' in vhost '%s' in use", x.Name, vhost)
	}
	return nil
}
