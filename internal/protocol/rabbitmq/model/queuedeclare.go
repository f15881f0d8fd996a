package model

import (
	"cmp"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// ErrQueueLimit is the cause of an error of DeclareQueue if the virtual host may have no more queues.
var ErrQueueLimit = errors.New("queue limit is reached")

// QueueLimitError returns the error for a queue that would exceed the limit of its virtual host.
func QueueLimitError(name, vhost string, limit int) error {
	e := wire.Errorf(wire.PreconditionFailed, "cannot declare queue '%s': queue limit in vhost '%s' (%d) is reached", name, vhost, limit)
	e.Cause = ErrQueueLimit
	return e
}

// DeclareQueue creates a queue, or checks that the existing one is equivalent. It generates a name if m.Queue is
// empty, omits the counts if m.NoWait is set, and ignores m.Passive. The model keeps m until done is called.
func (ch *Channel) DeclareQueue(m *wire.QueueDeclare, done func(QueueStatus, error)) {
	op, ok := newOperation(ch, ch.auditQueueDeclaration(declare.Name(m.Queue), done))
	d := &queueDeclaration{operation: op, request: m, name: declare.Name(m.Queue), ok: ok}
	if strings.HasPrefix(d.name, ReplyQueue) {
		op.check(op.inspectReplyQueue(d.name, ok))
		return
	}
	op.check(d.start())
}

// queueDeclaration is a DeclareQueue in progress.
type queueDeclaration struct {
	operation
	request   *wire.QueueDeclare
	name      string
	generated bool // the broker chose the name, which may therefore be a reserved one
	synced    bool // the metadata was synchronized because the node was cut off
	kind      string
	inherited map[string]topology.BindingDoc // the bindings of a queue that takeOver has replaced, by their keys
	ok        func(QueueStatus) error
}

func (d *queueDeclaration) start() (err error) {
	c, b, m := d.client, d.client.broker, d.request
	subject := declare.Subject{Kind: "queue", Name: d.name, VHost: c.vhost}
	m.Arguments = declare.WithKind(m, cmp.Or(b.view.QueueType(c.vhost), b.opts.QueueType))
	if d.kind, err = declare.KindOf(m.Arguments, subject); err != nil {
		return err
	}
	if err := declare.Queue(m, d.kind, subject); err != nil && !declare.Repeats(b.view.Queue(c.vhost, d.name), m, d.kind) {
		return err
	}
	if d.name == "" {
		d.name, d.generated = b.GenerateName("amq.gen-"), true
	}
	if !d.generated {
		if err := declare.Reserved("queue", d.name); err != nil {
			return err
		}
	}
	if err := c.rights.May(acl.Configure, auth.Queue, d.name); err != nil {
		return d.retryOrFail(err, d.start)
	}
	if q := b.view.Queue(c.vhost, d.name); !d.synced && b.mayBeOutdated(q) {
		d.synced = true
		return d.afterSync(d.start)
	} else if q != nil {
		return d.redeclare(q)
	}
	if err := c.rights.MayForward(c.broker.view, auth.Queue, d.name, m.Arguments, "x-dead-letter-exchange"); err != nil {
		return d.retryOrFail(err, d.start)
	}
	if limit := b.view.Limit(c.vhost, topology.QueuesMax); limit >= 0 && b.view.QueueCount(c.vhost) >= limit {
		return QueueLimitError(d.name, c.vhost, limit)
	}
	return d.create()
}

func (d *queueDeclaration) redeclare(q *Queue) error {
	c, b := d.client, d.client.broker
	if condition, suspended := b.claim(q); suspended {
		if !q.Exclusive {
			return d.takeOver(q, condition)
		}
		return d.replace(q, condition)
	}
	if q.Exclusive != d.request.Exclusive || c.CheckOwner(q) != nil {
		if q.Exclusive && b.departed(q.Stream.Owner) {
			return d.replace(q)
		}
		return declare.Locked(q.Name, q.VHost)
	}
	var err error
	switch {
	case q.Shared != nil && d.kind == topology.Stream: // the owner of a shared topic decides its retention
	case b.opts.RelaxedRedeclaration && q.Kind == topology.Quorum && d.kind == topology.Classic:
		err = declare.SameSharedArguments(q, d.request)
	default:
		err = declare.SameQueue(q, d.request, d.kind)
	}
	if err != nil {
		return err
	}
	if b.Down(q) {
		return nodeDownError(q)
	}
	if len(d.inherited) > 0 { // a concurrent declaration has created the successor
		return d.restoreBindings(q, func() error { return d.redeclare(q) })
	}
	b.churn.QueuesDeclared.Add(1)
	return d.afterConfirmation(q.Stream.Created, func() error { return d.reportStatus(q, d.request.NoWait, d.create, d.ok) })
}

// replace deletes the queue of a closed connection or a suspended node, and starts again. A client that reconnects
// immediately is then not locked out by its own queue.
func (d *queueDeclaration) replace(q *Queue, conditions ...core.Change) error {
	first := true // after a conflict, the owner may be back
	return d.update(func(tx *front.Tx) error {
		if first && d.client.broker.removeQueue(tx, q, true, false) {
			tx.Apply(conditions...)
		}
		first = false
		return nil
	}, func(bool) error { return d.afterSync(d.start) })
}

func (d *queueDeclaration) create() error {
	c, b, m := d.client, d.client.broker, d.request
	label := topology.Label{Durable: m.Durable, Exclusive: m.Exclusive, AutoDelete: m.AutoDelete,
		Arguments: m.Arguments, Kind: d.kind, Node: b.core.Self().Node, Creator: c.User()}
	if d.kind == topology.Quorum && b.core.Cluster().Version() >= core.SafeDefaultsVersion { // older nodes would undo it
		label.Size = b.opts.QuorumSize
	}
	label.Node = b.view.Locate(c.vhost, d.name, label, b.candidateNodes(), rand.IntN)
	definition, err := b.streamDefinition(c.vhost, d.name, label)
	if err != nil {
		return err
	}
	switch {
	case label.Exclusive:
		definition.Owner = c.owner()
	case !label.Durable && definition.Policy.Copies == 1:
		definition.Owner = c.owner()
		definition.Owner.Conn = core.AllConnections
	}
	applied := func(err error) { // also after a disconnect, and without the lock
		c.broker.events.publishQueueCreation(c.User(), c.vhost, d.name, c.wire.Info().ID, &label, err)
	}
	return d.define(definition, applied, func(q *Queue, created bool) error {
		if !created {
			return d.redeclare(q)
		}
		b.churn.QueuesDeclared.Add(1)
		b.churn.QueuesCreated.Add(1)
		return d.restoreBindings(q, func() error { return d.ok(QueueStatus{Name: d.name, Queue: q, Created: true}) })
	})
}

// streamDefinition returns the stream that stores a queue, according to its label and the current policies.
func (b *Broker) streamDefinition(vhost, name string, label topology.Label) (core.Definition, error) {
	labels, err := json.Marshal(label)
	if err != nil {
		return core.Definition{}, err
	}
	effective := b.view.Effective(vhost, name, label)
	d := core.Definition{Name: topology.StreamName(vhost, name), Labels: labels}
	effective.SetReplication(b.core.Cluster(), &d, label)
	if label.Kind == topology.Stream {
		d.Keep = effective.Keep(label)
		return d, nil
	}
	settings := effective.Settings(label)
	d.Queue = &settings
	return d, nil
}
