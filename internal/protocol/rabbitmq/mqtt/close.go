package mqtt

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/ctxtime"
	"trine/internal/util/stack"
)

// drainTimeout is how long a closing connection waits until the messages that it has received are stored.
const drainTimeout = 3 * time.Second

// delayedRefusal is the CONNACK for a failed login.
type delayedRefusal struct {
	wire.Connack
	due core.Time
}

func (c *conn) handleDisconnect(body []byte) error {
	var p wire.Disconnect
	if err := p.Decode(c.version, body); err != nil {
		return err
	}
	if expiry := p.Properties.SessionExpiry; expiry.Present {
		if expiry.Value != 0 && !c.state.requestedExpiry {
			return violation(wire.ProtocolError, "DISCONNECT sets a session expiry interval, but it was 0 in CONNECT")
		}
		c.state.Expiry = min(expiry.Value, c.server.settings.MaxSessionExpiry)
	}
	c.discardWill = p.Reason == wire.Success
	c.end()
	return nil
}

// textOf returns the text of an error for a client.
func textOf(err error) string {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Text
	} else if e, ok := errors.AsType[*amqp.Error](err); ok {
		return e.Text
	} else if errors.Is(err, context.DeadlineExceeded) {
		return "timed out waiting for other nodes"
	}
	return err.Error()
}

// reasonFor returns the reason code for an error of this package, the model or the broker API.
func reasonFor(err error) wire.Reason {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Reason
	}
	e, isReply := errors.AsType[*amqp.Error](err)
	switch {
	case acl.IsDenial(err):
		return wire.NotAuthorized
	case errors.Is(err, model.ErrQueueLimit):
		return wire.QuotaExceeded
	case isReply && e.Code != amqp.InternalError && !errors.Is(err, model.ErrQueueUnavailable):
		return wire.ImplementationSpecificError
	}
	return wire.ServerBusy
}

// fail closes the connection because of an error.
func (c *conn) fail(err error) {
	if c.stage == closing {
		return
	}
	if _, isViolation := errors.AsType[*wire.Error](err); isViolation || !errors.As(err, new(*amqp.Error)) {
		socket.Refuse(c.wire, events.Refusal{User: c.User(), Asked: "MQTT connection", Text: textOf(err)})
	} else {
		c.RecordRefusal("MQTT connection", err)
	}
	c.close(reasonFor(err), textOf(err))
}

// close tells the client why the server closes the connection, as far as its version can, and does so.
func (c *conn) close(reason wire.Reason, text string) {
	if c.stage == closing {
		return
	}
	if c.VHost() != "" && c.reason == 0 {
		c.server.log.Info("connection closed by broker", "client", c.wire.Info().Remote, "client_id", c.clientID,
			"user", c.User(), "reason", reason.String(), "text", text)
	}
	why := wire.Properties{ReasonString: wire.Some(strings.ReplaceAll(strings.ToValidUTF8(text, "?"), "\x00", "?"))}
	if c.stage != connected {
		c.sendRefusal(&wire.Connack{Reason: reason, Properties: why})
	} else if c.version == wire.V5 {
		if !reason.ValidIn(wire.TypeDisconnect) {
			reason = wire.UnspecifiedError
		}
		_ = c.send(&wire.Disconnect{Reason: reason, Properties: why}) || c.send(&wire.Disconnect{Reason: reason})
	}
	if c.operation != nil {
		c.operation.cancel()
	}
	c.end()
}

func (c *conn) sendRefusal(p *wire.Connack) {
	if p.Reason == wire.ServerBusy || !p.Reason.ValidIn(wire.TypeConnack) {
		p.Reason = wire.ServerUnavailable
	}
	if _, ok := p.Reason.ConnackCode(); c.version == wire.V5 || c.version != 0 && ok {
		_ = c.send(p) || c.send(&wire.Connack{Reason: p.Reason})
	}
}

// closeAfterDelay is close for a failed login. The delay slows down the guessing of passwords.
func (c *conn) closeAfterDelay(reason wire.Reason, text string) {
	c.stage = closing
	c.refusal = &delayedRefusal{wire.Connack{Reason: reason, Properties: wire.Properties{ReasonString: wire.Some(text)}},
		c.wire.Now().Mono + login.Delay}
	c.wire.TickAt(c.refusal.due)
}

// refuseIfDue finishes closeAfterDelay, and returns when to call it again, or 0.
func (c *conn) refuseIfDue(now core.Time) core.Time {
	if c.refusal == nil {
		return 0
	} else if now < c.refusal.due {
		return c.refusal.due
	}
	c.stage = loggingIn
	c.sendRefusal(&c.refusal.Connack)
	c.end()
	return 0
}

// end closes the socket without a further packet, and starts to release the session.
func (c *conn) end() {
	if c.stage == closing && c.refusal == nil {
		return
	}
	started := c.stage == connecting || c.stage == connected
	c.stage, c.refusal, c.input = closing, nil, nil
	if c.held {
		c.Flow.HoldInput(false)
	}
	if !started {
		c.End(nil)
		c.Client.Closed(c.wire.Now(), nil)
		return
	}
	c.BeginClose()
	c.wire.End(nil)
	operation := c.operation
	c.server.tasks.start(func() { c.release(operation) })
}

// release lets the connection's work finish, detaches it from its queues, and updates its session.
func (c *conn) release(operation *task) {
	defer socket.CloseOnPanic(c.wire)
	socket.AdmitTeardown(c.wire)
	stack.Grow()
	c.wire.Lock()
	defer socket.TrackOperation(c.wire)()
	c.wire.Unlock()
	s := c.server
	ctx, cancel := context.WithTimeout(s.ctx, drainTimeout)
	defer cancel()
	operation.wait(ctx)
	c.drain(ctx)
	c.cancelTasks(ctx, &c.state.watcher)
	s.localQueues.remove(c)

	var request *session.Request
	ctx, cancel = context.WithTimeout(s.ctx, drainTimeout)
	defer cancel()
	_ = front.AwaitDone(ctx, func(done func(error)) { // the next connection waits until the consumers are detached
		c.locked(func() {
			request = c.stateRequest(session.Disconnect)
			c.dropSubscriptions()
			c.Close(func() { done(nil) })
		})
	})
	// A session that still appears connected would never publish its will or expire.
	for request.Owner != (session.Owner{}) && s.nodeAlive(request.Owner.Node) {
		if _, err := s.askRegistry(s.ctx, request); ignoreNotExist(err) == nil || ctxtime.Sleep(s.ctx, time.Second) != nil {
			break
		}
	}

	s.mu.Lock()
	delete(s.conns, request.Owner.Conn)
	s.mu.Unlock()
	c.locked(func() {
		c.Client.Closed(c.wire.Now(), nil)
		for _, done := range c.evictions {
			done()
		}
		c.owner, c.evictions = session.Owner{}, nil
	})
}

// cancelTasks ends the tasks in some slots, which may be empty.
func (c *conn) cancelTasks(ctx context.Context, slots ...**task) {
	for _, slot := range slots {
		var t *task
		if c.locked(func() { t = *slot }); t != nil {
			t.cancel()
			t.wait(ctx)
		}
	}
}

// drain waits until the received messages are stored, so that the will follows them, or until ctx ends.
func (c *conn) drain(ctx context.Context) {
	c.cancelTasks(ctx, &c.outbound.resuming, &c.outbound.replaying, &c.outbound.paged.task)
	for idle := false; !idle; {
		var worker *task
		c.locked(func() {
			worker = c.state.worker
			idle = worker == nil && (c.inbound.empty() || ctx.Err() != nil)
		})
		if worker.wait(ctx); worker == nil && !idle {
			_ = ctxtime.Sleep(ctx, retryPauseMin)
		}
	}
}

// evict closes the connection for another one or for an operator. It calls done, on any goroutine, once the session
// was updated.
func (c *conn) evict(reason wire.Reason, done func()) {
	if !c.inputEnded { // otherwise, its DISCONNECT may still be waiting
		c.close(reason, reason.String())
	}
	if c.owner == (session.Owner{}) {
		done()
	} else {
		c.evictions = append(c.evictions, done)
	}
}

// DefersTeardown implements socket.TeardownDeferrer. A client that reconnects takes over its session in any case, but a
// member of a shared subscription would keep taking the messages of the other members.
func (c *conn) DefersTeardown() bool { return c.subs.shared == 0 }

// Closed implements socket.Conn. The packets that have arrived are still handled.
func (c *conn) Closed(_ core.Now, err error) {
	if c.stage == connected && err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		c.server.log.Info("connection lost", "client", c.wire.Info().Remote, "client_id", c.clientID, "user", c.User(), "err", err)
	}
	c.inputEnded = true
	c.OutputClosed()
	if c.stage != connecting && c.stage != connected || c.stage == connected && len(c.input) == 0 && !c.inbound.awaitsDecision() {
		c.end()
		return
	}
	c.discardWill = c.discardWill || c.endsNormally(c.input)
	c.outbound.wakeReplay()
	c.server.later(c.wire.Now().Mono+core.Time(drainTimeout), func() { c.locked(func() { c.end() }) })
	c.process()
}

// endsNormally reports whether some input contains a normal DISCONNECT, which may never get its turn.
func (c *conn) endsNormally(b []byte) bool {
	for {
		h, err := wire.ParseHeader(c.version, b)
		if err != nil || h.PacketSize() > len(b) {
			return false
		}
		if h.Type == wire.TypeDisconnect {
			var p wire.Disconnect
			return p.Decode(c.version, b[h.Size:h.PacketSize()]) == nil && p.Reason == wire.Success
		}
		b = b[h.PacketSize():]
	}
}

// ForceClose implements model.ClientHandler.
func (c *conn) ForceClose(e *amqp.Error) {
	if c.reason == 0 {
		if c.reason = wire.AdministrativeAction; e.Text == model.CredentialExpired {
			c.reason = wire.MaximumConnectTime
		}
	}
	c.close(c.reason, e.Text)
}

// Shut implements socket.Conn.
func (c *conn) Shut(now core.Now) {
	c.reason = wire.ServerShuttingDown
	c.Client.Shut(now)
}

// Stranded implements socket.Redirectable. An isolated node can neither update sessions nor learn new bindings.
func (c *conn) Stranded(now core.Now, r *front.Reach) bool {
	return (c.stage == connecting || c.stage == connected) && (r.Isolated || c.Client.Stranded(now, r))
}

// Redirect implements socket.Redirectable.
func (c *conn) Redirect(now core.Now, r *front.Reach) {
	c.reason = wire.UseAnotherServer
	c.Client.Redirect(now, r)
}
