package operations

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
	"trine/internal/util/background"
)

// declarers is the most methods that are sent at a time. Concurrent declarations share flushes and messages between nodes.
const declarers = 256

// method is an AMQP method that has been checked. Nothing is sent if wire is nil.
type method struct {
	wire    wire.Method
	changes []operation.Change // none if it only confirms the current state
	entry   Entry
	ignored string // how the entry differs from the existing object, which an import keeps
}

func changing(m wire.Method, changes ...operation.Change) method {
	return method{wire: m, changes: changes}
}

// send returns an action that checks each entry, and later sends the resulting methods concurrently. check may return an
// AMQP error.
func send[E Entry](ctx context.Context, s *Session, entries []E, check func(E, *acl.Rights) (method, error)) (*Op, error) {
	var methods []method
	var changes []operation.Change
	op := new(Op)
	for _, e := range entries {
		m, err := s.checkMethod(ctx, e.Subject().VHost, func(rights *acl.Rights) (method, error) { return check(e, rights) })
		if err != nil {
			return nil, s.failed(e, s.brokerError(err))
		}
		if m.ignored != "" {
			op.Warn("%s exists with other properties, so its entry is ignored: %s", EntryName(e), m.ignored)
		}
		if m.entry = e; m.wire != nil {
			methods, changes = append(methods, m), append(changes, m.changes...)
		}
	}
	op.Result = len(changes) > 0 && changes[0].Action == operation.Create
	if len(methods) > 0 {
		op.Add(func(ctx context.Context) error { return s.sendAll(ctx, methods) }, changes...)
	}
	return op, nil
}

// checkMethod calls check with the caller's rights, and again when an authorization backend has decided.
func (s *Session) checkMethod(ctx context.Context, vhost string, check func(*acl.Rights) (method, error)) (method, error) {
	if _, exists := s.vhost(vhost); !exists {
		return method{}, s.noVHost(vhost)
	}
	rights := &acl.Rights{Principal: s.principal(), Gate: s.Front.Gate(), VHost: vhost}
	if rights.User == "" {
		rights.Gate = acl.Guest{}
	}
	for {
		m, err := check(rights)
		if auth.PendingIn(err) == nil {
			return m, err
		}
		if err := acl.AwaitDecision(ctx, err); err != nil {
			return m, err
		}
	}
}

// principal returns the user whose permissions apply to queues and exchanges. The zero value has all.
func (s *Session) principal() auth.Principal {
	if s.Origin == Request {
		return s.Caller
	}
	return auth.Principal{}
}

// brokerError converts an AMQP error as RabbitMQ does for the origin.
func (s *Session) brokerError(err error) error {
	e, ok := errors.AsType[*wire.Error](err)
	if !ok || s.Origin == Request {
		return apijson.FromBroker(err)
	}
	name, _, _ := strings.Cut(e.ReplyText(), " - ")
	refusal := apijson.Bad(strings.ToLower(name) + ": " + e.Text)
	if e.Code == wire.NotFound || e.Code == wire.InternalError || e.Code == wire.ResourceError {
		return refusal.Explain(core.Unavailable, "%s", e.Text) // a node failure or a concurrent import can cause it
	}
	return refusal.Explain(core.Invalid, "%s", declare.PlainText(e.Text))
}

// sendAll sends methods concurrently, and stops at the first error.
func (s *Session) sendAll(parent context.Context, methods []method) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	window, sent := background.NewWindow(s.Activity), make([]bool, len(methods))
	work := func(from, to int) {
		var conn *amqp091.LocalConn
		for i, vhost := from, ""; i < to && ctx.Err() == nil; i++ {
			m := &methods[i]
			if next := m.entry.Subject().VHost; next != vhost {
				closeConn(conn)
				vhost, conn = next, amqp091.OpenLocal(s.Front, s.principal(), next, s.Client)
			}
			err := window.Do(func() error {
				ctx, cancel := context.WithTimeout(ctx, Timeout)
				defer cancel()
				_, err := conn.Call(ctx, m.wire)
				return err
			})
			if sent[i] = err == nil; err != nil {
				cancel(s.failed(m.entry, s.brokerError(err)))
			}
		}
		closeConn(conn)
	}
	var running sync.WaitGroup
	share := (len(methods) + declarers - 1) / declarers
	for from := 0; from < len(methods); from += share {
		running.Go(func() { work(from, min(from+share, len(methods))) })
	}
	running.Wait()
	if !slices.Contains(sent, false) {
		if s.Origin == Request || s.Origin == Migration {
			return nil
		}
		return s.Sync(parent)
	}
	var done []operation.Change
	for i, m := range methods {
		if sent[i] {
			done = append(done, m.changes...)
		}
	}
	return operation.Partial(done, context.Cause(ctx))
}

func closeConn(conn *amqp091.LocalConn) {
	if conn != nil {
		conn.Close()
	}
}

// ArgumentsKey returns a text that is equal for two tables if JSON cannot tell them apart. The order of their fields and
// the width of their integers do not matter.
func ArgumentsKey(t wire.Table) string {
	if len(t) == 0 {
		return "{}"
	}
	return string(encode(t.Any()))
}

// difference describes how an existing queue or exchange differs from its entry, or returns "". inequivalent is the result
// of AMQP's comparison, which ignores some arguments.
func difference(inequivalent error, current, wanted wire.Table) string {
	switch {
	case inequivalent != nil:
		return declare.PlainText(apijson.Reason(inequivalent))
	case ArgumentsKey(current) != ArgumentsKey(wanted):
		return fmt.Sprintf("its arguments are %s instead of %s", ArgumentsKey(current), ArgumentsKey(wanted))
	}
	return ""
}

// checkUnchanged returns the error of the origin Apply for the result of difference, or nil if that is empty.
func checkUnchanged(difference string) error {
	if difference == "" {
		return nil
	}
	return apijson.Bad(difference).Explain(core.Conflict,
		"it exists with other properties, which cannot be changed (%s); correct the entry, or delete the object first", difference)
}
