package model

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

// Auditor adds the changes of one user in one virtual host to the audit log. It needs no lock. The connections that
// carry out requests to the HTTP API report their records to the audit.Effects of the request.
type Auditor struct {
	broker               *Broker
	wire                 socket.Wire
	user, backend, vhost string
}

// Auditor returns the auditor for the connection's current user.
func (c *Client) Auditor() Auditor {
	return Auditor{c.broker, c.wire, c.User(), c.Auth.Principal().AuditBackend(), c.vhost}
}

func (a Auditor) newRecord(operation, name string, details ...string) audit.Record {
	r := audit.Change(operation, name, details...).In(a.vhost)
	r.User, r.Backend = a.user, a.backend
	return r
}

// bindingRecord omits the values of the arguments, which are compared with the headers of messages.
func (a Auditor) bindingRecord(operation string, b Binding) audit.Record {
	r := a.newRecord(operation, b.Source, "destination", b.Destination, "destination_type", destinationKind(b.ToQueue),
		"arguments", audit.List(slices.Collect(maps.Keys(b.Arguments.Any()))))
	r.Details["routing_key"], r.Routine = b.Key, b.ToQueue && a.isExclusive(b.Destination)
	return r
}

func (a Auditor) isExclusive(queue string) bool {
	q := a.broker.view.Queue(a.vhost, queue)
	return q != nil && q.Exclusive
}

func (a Auditor) record(r audit.Record, err error) {
	if r.Outcome = audit.OutcomeOf(err); err != nil {
		r.Reason = err.Error()
	}
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.AccessRefused {
		r.Outcome = audit.Denied
	}
	socket.Audit(a.wire, r)
}

// Record records a change such as "queue.delete" that does not reach the model's operation, for example because the
// protocol has refused it.
func (a Auditor) Record(operation, name string, err error) {
	a.record(a.newRecord(operation, name), err)
}

// RecordBinding is like Record, for "binding.create" and "binding.delete".
func (a Auditor) RecordBinding(operation string, b Binding, err error) {
	a.record(a.bindingRecord(operation, b), err)
}

// Prepare is for a protocol that changes the metadata itself. Call it before changes are applied, and pass their
// result to record. It records deleted queues, or else created and deleted bindings.
func (a Auditor) Prepare(changes []core.Change) (record func(error)) {
	if !socket.Auditing(a.wire) {
		return func(error) {}
	}
	var queues, bindings []audit.Record
	for _, e := range a.broker.view.Effects(changes, a.broker.core.Cluster().Get) {
		b := Binding{Source: e.Binding.Source, Destination: e.Binding.Destination, ToQueue: e.Binding.ToQueue, Key: e.Binding.Key}
		switch {
		case e.Kind == topology.QueueObject:
			queues = append(queues, a.newRecord("queue.delete", e.Name))
		case e.Kind == topology.BindingObject && e.Deleted:
			bindings = append(bindings, a.bindingRecord("binding.delete", b))
		case e.Kind == topology.BindingObject:
			bindings = append(bindings, a.bindingRecord("binding.create", b))
		}
	}
	if len(queues) > 0 { // their bindings are part of that change
		bindings = nil
	}
	return func(err error) {
		for _, r := range append(queues, bindings...) {
			a.record(r, err)
		}
	}
}

// recordVHostRefusal records that a client with valid credentials could not open a virtual host.
func (a Auditor) recordVHostRefusal(vhost string, err error) {
	r := a.newRecord("vhost.open", vhost)
	r.Object.VHost, r.Outcome, r.Reason = "", audit.Denied, err.Error()
	socket.Audit(a.wire, r)
}

// beginAudit returns the function that ends an operation's record. It omits the record if the operation has succeeded
// without changing anything.
func (ch *Channel) beginAudit(r *audit.Record) func(changed bool, err error) {
	ch.unaudited = append(ch.unaudited, r)
	return func(changed bool, err error) {
		if i := slices.Index(ch.unaudited, r); i >= 0 {
			if ch.unaudited = slices.Delete(ch.unaudited, i, i+1); changed || err != nil {
				ch.client.Auditor().record(*r, err)
			}
		}
	}
}

var errUnknownResult = errors.New(audit.UnknownResult)

// abandonAudits records the operations that are in progress when the channel is closed.
func (ch *Channel) abandonAudits() {
	for _, r := range ch.unaudited {
		ch.client.Auditor().record(*r, errUnknownResult)
	}
	ch.unaudited = nil
}

// The remaining functions wrap the done function of an operation, so that its result is recorded.

func (ch *Channel) audited(r audit.Record, changes bool, done func(error)) func(error) {
	finish := ch.beginAudit(&r)
	return func(err error) {
		finish(changes, err)
		done(err)
	}
}

func (ch *Channel) auditQueueDeclaration(name string, done func(QueueStatus, error)) func(QueueStatus, error) {
	if !socket.Auditing(ch.client.wire) || strings.HasPrefix(name, ReplyQueue) {
		return done
	}
	r := ch.client.Auditor().newRecord("queue.create", name)
	finish := ch.beginAudit(&r)
	return func(s QueueStatus, err error) {
		if s.Created { // the broker may have chosen the name
			r = ch.client.Auditor().queueCreation(s.Name, s.Queue)
		}
		finish(s.Created, err)
		done(s, err)
	}
}

func (a Auditor) queueCreation(name string, q *Queue) audit.Record {
	r := a.newRecord("queue.create", name, "type", q.Kind, "durable", strconv.FormatBool(q.Durable), "exclusive", audit.Flag(q.Exclusive),
		"auto_delete", audit.Flag(q.AutoDelete), "arguments", audit.Arguments(q.Arguments.Without("x-queue-type").Any()))
	r.Routine = q.Exclusive
	return r
}

func (ch *Channel) auditTemporaryQueue(name string, done func(*Queue, error)) func(*Queue, error) {
	finish := ch.auditQueueDeclaration(name, func(s QueueStatus, err error) { done(s.Queue, err) })
	return func(q *Queue, err error) { finish(QueueStatus{Name: name, Queue: q, Created: err == nil}, err) }
}

// auditQueueRemoval is for the operations that remove messages: "queue.delete" and "queue.purge".
func (ch *Channel) auditQueueRemoval(operation, name string, done func(int64, error)) func(int64, error) {
	if !socket.Auditing(ch.client.wire) {
		return done
	}
	r := ch.client.Auditor().newRecord(operation, name)
	r.Routine = ch.client.Auditor().isExclusive(name)
	finish := ch.beginAudit(&r)
	return func(messages int64, err error) {
		finish(true, err)
		done(messages, err)
	}
}

func (ch *Channel) auditExchangeDeclaration(m *wire.ExchangeDeclare, done func(error)) func(error) {
	c := ch.client
	if m.Passive || !socket.Auditing(c.wire) {
		return done
	}
	r := c.Auditor().newRecord("exchange.create", declare.Name(m.Exchange), "type", m.Type, "durable", strconv.FormatBool(m.Durable),
		"auto_delete", audit.Flag(m.AutoDelete), "internal", audit.Flag(m.Internal), "arguments", audit.Arguments(m.Arguments.Any()))
	return ch.audited(r, c.broker.view.Exchange(c.vhost, r.Object.Name) == nil, done)
}

func (ch *Channel) auditExchangeDeletion(name string, done func(error)) func(error) {
	if !socket.Auditing(ch.client.wire) {
		return done
	}
	return ch.audited(ch.client.Auditor().newRecord("exchange.delete", declare.Name(name)), true, done)
}

func (ch *Channel) auditBind(b Binding, done func(error)) func(error) {
	c := ch.client
	if !socket.Auditing(c.wire) {
		return done
	}
	c.matchStoredOrder(&b)
	return ch.audited(c.Auditor().bindingRecord("binding.create", b), !c.broker.view.Bound(c.vhost, b.documentKey(c.vhost)), done)
}

func (ch *Channel) auditUnbind(b Binding, done func(error)) func(error) {
	if !socket.Auditing(ch.client.wire) {
		return done
	}
	return ch.audited(ch.client.Auditor().bindingRecord("binding.delete", b), true, done)
}
