package conn

import (
	"fmt"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/acl"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
	"trine/internal/util/memory"
)

// Port specifies what a listener's port reveals about the broker that a client wants.
type Port uint8

// The kinds of ports.
const (
	NoPort     Port = iota // a caller inside the node, or the NameServer's port
	BrokerPort             // this node's own broker, unless the address is shared
	FixedPort              // the same broker on every node
)

// Server is the state that a node's connections share. It is safe for concurrent use.
type Server struct {
	Node   *env.Node
	Routes *nameserver.Groups
	ACL    *acl.Server
	Gate   *auth.Gate // nil if clients need not authenticate

	resolved atomic.Pointer[resolvedHost] // nil unless the node advertises a host name
}

// Conn is one client's connection.
type Conn struct {
	remoting.Conn
	ID     uint64 // higher for newer connections
	Broker string // the broker for requests that specify none

	uncount func() // set once the connection counts toward the limit of its user

	server   *Server
	handler  remoting.Server
	port     Port
	guard    acl.Guard
	owned    map[*memory.Reservation]struct{}
	shutdown shutdown
}

// Init makes c the connection of w, whose requests go to handler. An empty broker name means this node's own.
func (s *Server) Init(c *Conn, w socket.Wire, broker string, port Port, handler remoting.Server) {
	if broker == "" {
		broker = topology.HomeGroup(s.Node.ID())
	}
	c.ID, c.Broker, c.server, c.handler, c.port = w.Info().ID, broker, s, handler, port
	c.Begin(w, handler, s.Node.Cluster().Sync)
	c.Answered, c.Local = s.countResponse, s.storeHost(c)
	if s.Gate != nil {
		_, err := s.Gate.Anonymous(w.Info())
		c.requireLogin(core.KindOf(err) == core.Denied)
	}
}

// countResponse counts a response. One that only reports an empty queue is not a failure.
func (s *Server) countResponse(code int, took core.Time) {
	switch code {
	case wire.Success, wire.PullNotFound, wire.PullRetryNow, wire.PullOffsetMoved, wire.PollingFull, wire.PollingTimeout:
		s.Node.Traffic.Answered(took, false)
	default:
		s.Node.Traffic.Answered(took, true)
	}
}

// requireLogin sets whether the client has yet to authenticate. Until then, it gets little memory.
func (c *Conn) requireLogin(required bool) {
	c.Stranger = required
	if t, ok := c.W.(socket.Thrifty); ok {
		t.Stranger(required)
	}
}

// Feed handles the requests in b. After an error, the connection must be closed.
func (c *Conn) Feed(now core.Now, b []byte) error {
	err := c.Conn.Feed(now, b)
	if err != nil {
		c.server.Node.Log.Warn("closing connection after invalid request", "front", "rocket", "client", c.W.Info().Remote, "err", err)
		socket.Refuse(c.W, events.Refusal{Asked: "connection", Text: err.Error()})
	}
	return err
}

// Admit authenticates and authorizes the current request, starts its audit record, and reports whether its handler may
// run. Otherwise, Admit has responded, or the request will be served again with newer metadata.
func (c *Conn) Admit(permission request.Permission, rule *remoting.AuditRule, runIfAbandoned bool) bool {
	if !c.May && !c.server.ACL.Admit(&c.guard, &c.Conn, permission, rule) {
		return false
	}
	if err := c.countConnection(); err != nil {
		socket.Refuse(c.W, events.Refusal{Asked: "connection", Text: err.Error()})
		c.Fail(wire.ServiceNotAvailable, err.Error())
		c.W.End(nil)
		return false
	}
	c.May = true
	if c.Stranger {
		c.requireLogin(false)
	}
	if rule != nil {
		c.Audit(rule, c.User())
	}
	// rocketmq-client-go sends these two requests one-way when it shuts down, but does not set the flag.
	oneWay := c.Cmd.IsOneway() || c.Cmd.Code == wire.UpdateConsumerOffset || c.Cmd.Code == wire.UnlockQueues
	if !runIfAbandoned && socket.Abandoned(c.W, oneWay) {
		c.Fail(wire.SystemError, socket.ErrAbandoned.Error())
		return false
	}
	return true
}

// countConnection applies the connection limit of the first user that sends a request.
func (c *Conn) countConnection() (err error) {
	if _, hasSocket := c.W.(socket.Thrifty); c.uncount == nil && hasSocket && c.User() != "" {
		c.uncount, err = c.server.Node.Limits.Connect(c.User())
	}
	return err
}

// User returns the authenticated sender of the last request, or "" if it had no username.
func (c *Conn) User() string { return c.guard.User() }

// Authorizer returns a function that checks a permission of the last request's sender. Use it if the topic becomes known
// only after a read. The function needs no lock.
func (c *Conn) Authorizer() func(topic string, op auth.Op) *auth.Denial {
	return c.server.ACL.Later(&c.guard)
}

// Flush submits what the sessions have batched. That happens automatically after handlers and timers, but not after other
// callbacks.
func (c *Conn) Flush(now core.Now) { c.handler.EndTurn(now) }

// Own keeps a reservation until it is passed to Release, or the connection closes.
func (c *Conn) Own(reserved memory.Reservation) *memory.Reservation {
	if c.owned == nil {
		c.owned = map[*memory.Reservation]struct{}{}
	}
	c.owned[&reserved] = struct{}{}
	return &reserved
}

// Release releases a reservation that Own has returned.
func (c *Conn) Release(reserved *memory.Reservation) {
	reserved.Release()
	delete(c.owned, reserved)
}

// Close cancels the timers and releases the memory of a connection that has ended.
func (c *Conn) Close() {
	c.Over()
	if c.uncount != nil {
		c.uncount()
	}
	for reserved := range c.owned {
		c.Release(reserved)
	}
}

// BrokerName returns the broker name that a request specifies, or else that of the connection.
func (c *Conn) BrokerName(specified []byte) string {
	if len(specified) > 0 {
		return string(specified)
	}
	return c.Broker
}

// Part returns a topic's queues on the broker that a request is for, or nil. That is the specified broker, or else the
// connection's if it has queue id, or else the first one that has it.
func (c *Conn) Part(t *topology.Topic, specified []byte, id int) *topology.Part {
	if len(specified) > 0 {
		return t.Part(string(specified))
	}
	if p := t.Part(c.Broker); p != nil && id < len(p.Queues) {
		return p
	}
	for _, p := range t.Parts {
		if id < len(p.Queues) {
			return p
		}
	}
	return nil
}

// RequestedPart resolves the fields topic, bname and queueId of the current request. If there is no such queue, it fails
// the request and returns nil.
func (c *Conn) RequestedPart() (_ *topology.Part, id int) {
	t := c.server.Node.View.Topic(c.Cmd.Get("topic"))
	if t == nil {
		c.FailAfterSync(wire.TopicNotExist, "topic "+c.Cmd.Str("topic")+" does not exist")
		return nil, 0
	}
	id = int(c.Cmd.Int("queueId", -1))
	p := c.Part(t, c.Cmd.Get("bname"), id)
	if p == nil || id < 0 || id >= len(p.Queues) {
		c.failQueue(id)
		return nil, 0
	}
	return p, id
}

// RequestedQueue is like RequestedPart, but returns the queue, and also fails if this node does not know its stream.
func (c *Conn) RequestedQueue() *topology.Queue {
	p, id := c.RequestedPart()
	if p == nil {
		return nil
	}
	if p.Queues[id].Stream.Load() == nil {
		c.failQueue(id)
		return nil
	}
	return p.Queues[id]
}

func (c *Conn) failQueue(id int) {
	c.FailAfterSync(wire.SystemError, fmt.Sprintf("invalid queueId %d: topic %s has no such queue on broker %s", id,
		c.Cmd.Str("topic"), c.BrokerName(c.Cmd.Get("bname"))))
}

// PortIdentifiesBroker reports whether the client has certainly connected to reach the broker c.Broker.
func (c *Conn) PortIdentifiesBroker() bool {
	return c.port == FixedPort || c.port == BrokerPort && !c.server.Routes.BrokerPortIsAmbiguous()
}

// ReplyOffset responds with an offset.
func (c *Conn) ReplyOffset(a remoting.Ask, offset core.Offset) {
	if !a.Oneway {
		c.AnswerTo(a, wire.Success, "").Int("offset", int64(offset))
		c.End()
	}
}

// The protocol cannot announce a shutdown. Clients wait for a response until their timeout, even if the connection is
// closed, and drop the responses that they have not read when a request fails. A stopping node therefore does this:
//
//  1. It continues to serve requests, but refuses sends after acceptSendsFor.
//  2. When no request is pending, it sends a probe that every client answers. The answer proves that the client has
//     read all earlier responses. If the client has sent more messages meanwhile, this step repeats.
//  3. It resets the connection.
//
// A send that is refused or fails because of the reset was not stored, so the client can use another broker at once.
const (
	acceptSendsFor = 50 * core.Millisecond
	probeTimeout   = 500 * core.Millisecond // from the start of the shutdown
)

// shutdown is the progress of these steps.
type shutdown struct {
	started       bool
	refusesSends  bool
	sends         int // received on this connection
	confirmed     int // the sends whose responses the client has certainly read
	probing       bool
	probeTimedOut bool
}

// StartShutdown begins the steps above. After the timeout, the connection is closed even if requests are pending.
func (c *Conn) StartShutdown(now core.Now, timeout core.Time) {
	c.shutdown.started = true
	c.At(now.Mono+acceptSendsFor, func(core.Now) { c.shutdown.refusesSends = true })
	c.At(now.Mono+probeTimeout, func(core.Now) { c.shutdown.probeTimedOut = true })
	c.At(now.Mono+timeout, func(core.Now) { c.W.End(nil) })
}

// ShuttingDown reports whether StartShutdown has been called.
func (c *Conn) ShuttingDown() bool { return c.shutdown.started }

// CountSend counts a send request, and reports whether the connection still accepts those.
func (c *Conn) CountSend() (accepted bool) {
	c.shutdown.sends++
	return !c.shutdown.refusesSends
}

// HasSent reports whether the client has made a send request.
func (c *Conn) HasSent() bool { return c.shutdown.sends > 0 }

// FinishShutdown performs step 2 or 3. Call it during a shutdown whenever no request is pending.
func (c *Conn) FinishShutdown() {
	s := &c.shutdown
	switch w, canReset := c.W.(socket.Cutter); {
	case !canReset:
		c.W.End(nil)
	case s.confirmed == s.sends || s.probeTimedOut:
		w.Cut()
	case !s.probing:
		s.probing = true
		sends := s.sends
		c.Request(wire.ConsumerRunningInfo, func(w *wire.Writer) {
			w.Str("consumerGroup", "none")
			w.Str("clientId", "none")
		}, nil, func(*wire.Command) { s.probing, s.confirmed = false, sends })
	}
}
