package mqtt

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	amqp "trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

var protocols = map[wire.Version]model.Protocol{wire.V31: model.MQTT310, wire.V311: model.MQTT311, wire.V5: model.MQTT50}

// handshake is a CONNECT in progress.
type handshake struct {
	request session.Request
	connack wire.Connack
}

func (c *conn) handleConnect(body []byte, pipelined bool) error {
	var p wire.Connect
	err := p.Decode(body)
	if c.version, c.bridge = p.Version, p.Bridge; err != nil {
		return err
	}
	// A late CONNECT would take over or discard a session that the client has since begun on another node. A client that
	// sends further packets does not wait for CONNACK, so the end of its input does not mean that it has given up.
	if socket.Abandoned(c.wire, pipelined) {
		return violation(wire.ServerUnavailable, "%v", socket.ErrAbandoned)
	}
	h, err := c.negotiate(&p)
	if err != nil {
		return err
	}
	cr, err := c.credentials(&p)
	if err != nil {
		socket.AuditLogin(c.wire, p.Username.Value, errors.New(textOf(err)))
		return err
	}
	c.SetProtocol(protocols[c.version])
	c.Properties = amqp.Table(nil).PutString("client_id", c.clientID)
	c.login(cr, func() {
		c.Rights().ClientID = c.clientID
		h.request.Key, h.request.User = c.key(), c.Auth.Principal().QualifiedName()
		c.stage = connecting
		c.start(&c.operation, func(ctx context.Context) error {
			return c.server.withTimeout(ctx, func(ctx context.Context) error { return c.connect(ctx, h) })
		})
	})
	return nil
}

// negotiate validates a CONNECT packet, and applies the client's and the server's limits.
func (c *conn) negotiate(p *wire.Connect) (*handshake, error) {
	config, properties := &c.server.settings, &p.Properties
	c.clientID, c.keepAlive, c.discardWill = p.ClientID, core.Time(p.KeepAlive)*core.Second, true
	c.packetMax = properties.MaximumPacketSize.Or(0)
	c.window = min(properties.ReceiveMaximum.Or(math.MaxUint16), uint16(config.Prefetch))
	c.outbound.aliasMax = min(properties.TopicAliasMaximum.Or(0), config.TopicAliasMax)
	h := &handshake{request: session.Request{Op: session.Connect, CleanStart: p.CleanStart}}
	reply := &h.connack.Properties
	reply.MaximumPacketSize, reply.TopicAliasMaximum = wire.Some(uint32(c.packetSizeMax())), wire.Some(config.TopicAliasMax)

	switch {
	case properties.AuthMethod.Present:
		return nil, violation(wire.BadAuthenticationMethod, "enhanced authentication is not supported; send a password, "+
			"a token as the password, or a certificate")
	case p.ClientID == "" && (c.version == wire.V31 || c.version == wire.V311 && !p.CleanStart):
		return nil, violation(wire.ClientIDNotValid, "a client ID is required")
	case len(p.ClientID) > clientIDMax || strings.ContainsAny(p.ClientID, "\r\n"):
		return nil, violation(wire.ClientIDNotValid, "a client ID must be one line of at most %d bytes", clientIDMax)
	case p.ClientID == "":
		c.clientID = c.Broker().GenerateName("")
		reply.AssignedClientID = wire.Some(c.clientID)
	}

	expiry := properties.SessionExpiry.Or(0)
	if c.version != wire.V5 && !p.CleanStart {
		expiry = session.NeverExpires
	}
	c.state.requestedExpiry = expiry != 0
	c.state.Expiry, c.state.ExpiryChosen = min(expiry, config.MaxSessionExpiry), true
	if c.state.Durable = c.state.Expiry > 0; c.state.Expiry != expiry {
		reply.SessionExpiry = wire.Some(c.state.Expiry)
	}
	h.request.State = c.state.State

	if w := p.Will; w != nil {
		will := wire.Publish{Topic: w.Topic, Payload: w.Payload, QoS: w.QoS, Retain: w.Retain, Properties: w.Properties}
		if err := c.checkLimits(&will); err != nil {
			return nil, err
		}
		// The will is stored before the client subscribes, so it is marked if No Local could apply to it later.
		noLocal := c.state.Durable && (c.version == wire.V5 || c.bridge)
		h.request.Will = &session.Message{ID: randomID(), Packet: mapping.Pack(will), Will: true, Topic: w.Topic,
			Delay: w.Properties.WillDelay.Or(0), NoLocal: noLocal}
	}
	return h, nil
}

// authorizeWill checks the permissions for a will, which may be nil. They are not checked again, because a token may
// have expired by the time that the will is published.
func (c *conn) authorizeWill(rights *acl.Rights, w *session.Message) error {
	if w == nil {
		return nil
	}
	if err := checkReservedTopic(w.Topic); err != nil {
		return err
	}
	if p := c.Auth.Principal(); p.Local() {
		w.User, w.UserID = p.User, c.server.broker.Gate().RefTo(p.User).ID
	} else {
		w.Backend, w.BackendUser = p.AuditBackend(), p.User
	}
	var writes acl.Writes
	err := writes.May(rights, c.server.exchange)
	if x := c.server.view.Exchange(c.VHost(), c.server.settings.Exchange); err == nil && x != nil {
		err = writes.MayKey(rights, x, []byte(c.server.RoutingKey(w.Topic)), &amqp.Fields{})
	}
	return err
}

// authorizeSession checks that the user may discard or resume a stored session, which can be another user's.
func (c *conn) authorizeSession(rights *acl.Rights, r remains, discard bool) error {
	access, q := acl.Read, r.queue
	if discard {
		access = acl.Configure
	}
	if q != nil && q.Exclusive { // it ends with its connection
		q = nil
	}
	if q != nil {
		if err := rights.May(access, auth.Queue, q.Name); err != nil {
			return err
		}
	}
	if err := c.authorizeImported(rights, r.imported, access); err != nil {
		return err
	}
	for _, m := range r.shared {
		if err := rights.MayKnow(auth.Queue, sharedQueueName(m.Filter)); err != nil {
			return err
		}
	}
	if discard {
		return nil
	}
	for _, sub := range c.server.storedSubscriptions(c.key(), q) {
		if err := c.authorizeDelivery(rights, &sub); err != nil {
			return err
		}
	}
	return nil
}

// connect takes over the client's session, and sends CONNACK.
func (c *conn) connect(ctx context.Context, h *handshake) (err error) {
	// The rights do not change after the login. They are checked without the lock, because that may wait for a backend.
	s, r, rights := c.server, &h.request, c.Rights().Blocking(ctx)
	if err := c.authorizeWill(rights, r.Will); err != nil {
		return err
	}
	if err := s.awaitMajority(ctx); err != nil {
		return err
	}
	err = s.sync(ctx)
	before := s.remainsOf(r.Key)
	audit := sync.OnceFunc(func() { c.auditCleanStart(r.CleanStart, before.queue, err) })
	defer audit()
	if err == nil { // before the registry changes anything
		err = c.authorizeSession(rights, before, r.CleanStart)
	}
	if err != nil {
		return err
	}
	node, err := s.prepare(ctx, r.Key)
	if err != nil {
		return err
	}
	r.Owner = session.Owner{Node: node, Conn: c.wire.Info().ID}
	c.locked(func() {
		c.owner = r.Owner
		s.mu.Lock()
		defer s.mu.Unlock()
		s.conns[r.Owner.Conn] = c
	})
	answer, err := s.take(ctx, r, wire.SessionTakenOver, func(user string) error { return c.authorizeTakeover(rights, user) })
	if err != nil {
		return err
	}
	c.locked(func() { c.loadState(answer) })
	if answer.Present || !before.none() || r.Replace != (session.Owner{}) { // its queue may just have changed
		if err := s.sync(ctx); err != nil {
			return err
		}
	}
	if !s.nodeAlive(node) {
		return errUnavailable
	}
	q, present, err := c.recoverSession(ctx, r, answer)
	if err != nil {
		return err
	}
	var subs []subscription
	revision := c.Broker().Gate().Revision()
	if present {
		subs, err = s.storedSubscriptions(r.Key, q), c.authorizeSession(rights, s.remainsOf(r.Key), false)
	}
	audit() // before the client sees the result
	c.locked(func() {
		if c.rightsAt = revision; err == nil && c.stage == connecting {
			h.connack.SessionPresent = present
			c.accept(&h.connack, q, subs)
		}
	})
	if err == nil && (q != nil || len(subs) > 0) {
		c.locked(func() {
			c.start(&c.outbound.resuming, func(ctx context.Context) error { return c.resume(ctx, q, subs) })
		})
	}
	return err
}

// recoverSession compares the registry's answer with the metadata, and repairs any difference. It returns the session's
// queue, which may be nil, and whether the client resumes a session.
func (c *conn) recoverSession(ctx context.Context, r *session.Request, a *session.Answer) (q *model.Queue, present bool, err error) {
	found := c.server.remainsOf(r.Key)
	if found.queue != nil && !found.queue.Exclusive && !r.CleanStart { // it may also come from RabbitMQ's definitions
		q = found.queue
	}
	adopt := !r.CleanStart && c.server.needsAdoption(found, q, a)
	present = q != nil || adopt || a.Present && !a.State.HasQueue // otherwise, an operator has deleted the queue
	stale := found
	if present {
		if stale.shared, stale.imported = nil, nil; q != nil {
			stale.queue = nil
		}
	}
	var outdated bool
	rights := c.Rights().Blocking(ctx)
	if err = c.authorizeSession(rights, stale, true); err == nil {
		err = c.server.discard(ctx, r.Key, stale)
	}
	if err == nil && adopt {
		if err = c.authorizeImported(rights, found.imported, acl.Read); err == nil {
			q, err = c.adopt(ctx, found.imported, q)
		}
	}
	c.locked(func() {
		if !present {
			c.resetState()
		}
		c.state.HasQueue, c.state.Durable = q != nil, c.state.Durable || q != nil
		outdated = c.state.HasQueue != a.State.HasQueue || a.Present && !present
	})
	if err == nil && outdated {
		err = c.commit(ctx)
	}
	return q, present, err
}

// accept sends CONNACK, and repeats the releases that the client has not completed.
func (c *conn) accept(connack *wire.Connack, q *model.Queue, subs []subscription) {
	if !c.send(connack) {
		c.close(wire.PacketTooLarge, "CONNACK exceeds the client's Maximum Packet Size")
		return
	}
	c.stage, c.discardWill, c.queue, c.outbound.resumed = connected, false, q, connack.SessionPresent
	for _, sub := range subs {
		c.subs.put(sub)
	}
	for _, id := range c.outbound.released {
		c.sendAck(wire.TypePubrel, id, wire.Success)
	}
	if c.resumeReplay(); c.state.earlier != session.OutboxDone {
		c.start(&c.state.watcher, c.watchOutbox)
	}
	c.heardAt = c.wire.Now().Mono
	if c.keepAlive != 0 {
		c.wire.TickAt(c.heardAt + c.keepAlive*3/2)
	}
}

// resume starts the deliveries of a stored session. It runs after CONNACK, because a queue may be electing its leader.
func (c *conn) resume(ctx context.Context, q *model.Queue, subs []subscription) error {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	if q != nil {
		c.consumeImported(ctx)
		if _, err := c.consume(ctx, q, ""); err != nil {
			return err
		}
	}
	for _, sub := range subs {
		if isShared(sub.Filter) {
			if err := c.subscribeShared(ctx, sub); err != nil {
				return err
			}
		}
	}
	return nil
}
