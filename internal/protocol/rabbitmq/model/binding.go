package model

import (
	"bytes"
	"encoding/json"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// Binding connects an exchange to a queue or to another exchange.
type Binding struct {
	Source      string
	Destination string
	ToQueue     bool
	Key         string
	Arguments   wire.Table
}

func (b *Binding) documentKey(vhost string) string {
	return topology.BindingKey(vhost, b.Source, b.ToQueue, b.Destination, b.Key, b.Arguments)
}

// matchStoredOrder replaces b's arguments with those of an existing binding that differs only in their order. A
// document's key depends on that order, but many clients send a table in a different order each time.
func (c *Client) matchStoredOrder(b *Binding) {
	view := c.broker.view
	if b.Arguments.Count() < 2 || view.Bound(c.vhost, b.documentKey(c.vhost)) {
		return
	}
	values := map[string]wire.Value{}
	for name, v, rest, ok := b.Arguments.Next(); ok; name, v, rest, ok = rest.Next() {
		values[string(name)] = v
	}
	doc := topology.BindingDoc{Source: b.Source, Destination: b.Destination, ToQueue: b.ToQueue, Key: b.Key, Arguments: b.Arguments}
	for _, stored := range view.ReorderedArguments(c.vhost, doc) {
		if len(stored) == len(b.Arguments) && hasOnly(stored, values) {
			b.Arguments = stored
			return
		}
	}
}

// hasOnly reports whether each field of t is among values.
func hasOnly(t wire.Table, values map[string]wire.Value) bool {
	for name, v, rest, ok := t.Next(); ok; name, v, rest, ok = rest.Next() {
		if want := values[string(name)]; want.Type != v.Type || !bytes.Equal(want.Raw, v.Raw) {
			return false
		}
	}
	return true
}

// bindingEnds holds the source of a binding, and one of its two possible destinations.
type bindingEnds struct {
	source   *Exchange
	queue    *Queue
	exchange *Exchange
}

// findEnds makes tx, which may be nil, depend on both ends.
func (c *Client) findEnds(tx *front.Tx, b *Binding) (ends bindingEnds, err error) {
	view := c.broker.view
	if b.ToQueue {
		if ends.queue = view.ReadQueue(tx, c.vhost, b.Destination); ends.queue == nil {
			return ends, declare.NoQueue(b.Destination, c.vhost)
		}
	} else if ends.exchange = view.ReadExchange(tx, c.vhost, b.Destination); ends.exchange == nil {
		return ends, declare.NoExchange(b.Destination, c.vhost)
	}
	if ends.source = view.ReadExchange(tx, c.vhost, b.Source); ends.source == nil {
		return ends, declare.NoExchange(b.Source, c.vhost)
	}
	return ends, nil
}

// Bind adds a binding. It succeeds if the binding exists.
func (ch *Channel) Bind(b Binding, done func(error)) {
	operation{ch, ch.auditBind(b, done)}.startBind(b)
}

func (op operation) startBind(b Binding) {
	c := op.client
	err := c.checkBinding(&b)
	if err == nil && !b.ToQueue {
		err = c.rights.MayFeed(c.broker.view.Exchange(c.vhost, b.Destination), b.Destination, nil)
	}
	if err != nil {
		op.RetryOrFail(err, func() { op.startBind(b) }, op.fail)
	} else if ends, err := c.findEnds(nil, &b); err != nil || c.broker.mayBeOutdated(ends.queue) {
		op.check(op.afterSync(func() error { return op.bind(&b) }))
	} else {
		op.check(op.bind(&b))
	}
}

func (op operation) bind(b *Binding) error {
	c := op.client
	var ends bindingEnds
	return op.create(func(tx *front.Tx) (err error) {
		if ends, err = c.findEnds(tx, b); err != nil {
			return err
		}
		return op.planBinding(tx, b, ends)
	}, func(changed bool) error {
		if !changed {
			stored, _ := c.broker.core.Cluster().Get(b.documentKey(c.vhost))
			return op.afterConfirmation(stored.Revision, op.succeed)
		}
		if ends.source.Kind == route.RecentHistory {
			return op.replayHistory(ends)
		}
		return op.succeed()
	})
}

// planBinding stores a binding unless it exists.
func (op operation) planBinding(tx *front.Tx, b *Binding, ends bindingEnds) error {
	c := op.client
	if err := c.rights.MayBind(ends.source, b.Key); err != nil { // the exchange may have been recreated
		return err
	}
	doc := topology.BindingDoc{Source: b.Source, Destination: b.Destination, ToQueue: b.ToQueue, Key: b.Key,
		Arguments: b.Arguments, SourceRevision: ends.source.Revision}
	var owner core.Owner
	if q := ends.queue; q != nil {
		if err := c.CheckOwner(q); err != nil {
			return err
		}
		doc.Stream, owner = q.Stream.ID, q.Stream.Owner
	} else {
		doc.DestRevision = ends.exchange.Revision
	}
	if err := declare.Binding(ends.source, ends.queue, b.Key, b.Arguments); err != nil {
		return err
	}
	c.matchStoredOrder(b)
	key := b.documentKey(c.vhost)
	if c.broker.view.Bound(c.vhost, key) {
		return nil
	}
	value, err := json.Marshal(doc)
	if err != nil {
		return err
	}
	tx.Apply(core.Change{Key: key, Value: value, Owner: owner})
	return readVHost(tx, c.vhost)
}

// replayHistory sends an exchange's recent messages to its new binding, before Bind succeeds.
func (op operation) replayHistory(ends bindingEnds) error {
	c := op.client
	store := c.broker.view.Store(topology.History, c.vhost, ends.source.Name)
	if store == nil {
		return op.succeed()
	}
	resume := op.await()
	c.broker.forwarder.replayHistory(store, ends, func(err error) {
		resume(func() error {
			if err != nil {
				c.broker.log.Warn("failed to deliver recent history to new binding", "front", "amqp",
					"vhost", c.vhost, "exchange", ends.source.Name, "err", err)
			}
			return op.succeed()
		})
	})
	return nil
}

// Unbind removes a binding. It succeeds if the binding does not exist.
func (ch *Channel) Unbind(b Binding, done func(error)) {
	op := operation{ch, ch.auditUnbind(b, done)}
	op.check(op.unbind(&b, false))
}

func (op operation) unbind(b *Binding, synced bool) error {
	c, view := op.client, op.client.broker.view
	if err := c.checkBinding(b); err != nil {
		return op.retryOrFail(err, func() error { return op.unbind(b, synced) })
	}
	if q := view.Queue(c.vhost, b.Destination); b.ToQueue && q != nil {
		if err := c.CheckOwner(q); err != nil {
			return err
		}
	}
	return op.update(func(tx *front.Tx) error {
		c.matchStoredOrder(b)
		tx.Apply(view.RemoveBinding(tx, c.vhost, b.documentKey(c.vhost))...)
		return nil
	}, func(changed bool) error {
		switch {
		case changed:
			return op.succeed()
		case synced:
			return op.afterConfirmation(anyChange, op.succeed)
		}
		return op.afterSync(func() error { return op.unbind(b, true) })
	})
}

// FindBindings returns the bindings that have the ends and the key of b, with any arguments. It requires the same
// permissions as Bind.
func (ch *Channel) FindBindings(b Binding, done func([]Binding, error)) {
	op, ok := newOperation(ch, done)
	c := ch.client
	op.check(op.afterSync(func() error {
		if err := c.checkBinding(&b); err != nil {
			ch.RetryOrFail(err, func() { ch.FindBindings(b, done) }, op.fail)
			return nil
		}
		var found []Binding
		for _, b.Arguments = range c.broker.view.BindingArguments(c.vhost, b.Source, b.ToQueue, b.Destination, b.Key) {
			found = append(found, b)
		}
		return ok(found)
	}))
}

func (c *Client) checkBinding(b *Binding) error {
	return c.rights.MayChangeBinding(c.broker.view, b.Source, b.ToQueue, b.Destination, b.Key)
}
