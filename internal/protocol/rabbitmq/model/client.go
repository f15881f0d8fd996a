package model

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model/batch"
	"trine/internal/protocol/rabbitmq/model/flow"
	"trine/internal/protocol/rabbitmq/model/login"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
)

// ClientHandler is the protocol's side of a Client. Its methods are called with the lock held.
type ClientHandler interface {
	// ForceClose tells the peer that the broker closes the connection, and calls Client.Close.
	ForceClose(e *wire.Error)
	// Blocked reports that a memory or disk alarm blocks publishing. The reason is empty when the alarm ends.
	Blocked(reason string)
	// Describe sets the negotiated values: ChannelMax, FrameMax and HeartbeatS.
	Describe(info *ConnectionInfo)
}

type clientState uint8

const (
	handshaking clientState = iota
	open
	draining // the peer has asked to close, and pending operations may finish
	closed
)

// Client is one connection. A protocol's socket.Conn should embed it, which implements socket.Teller, Dismissed,
// Holder and Redirectable, and the methods Drained, Shut and Closed. Its own Feed must end with Flush, its own Tick
// must call the Client's, and its SetPace must call that of Flow.
type Client struct {
	// MovesMessages is set for a connection that the broker has opened for itself. See core.OriginMoved.
	MovesMessages bool

	// Properties and ContainerID describe the peer. The protocol sets them before it calls OpenVHost.
	Properties  wire.Table
	ContainerID string
	// Limits are the limits at the time of Connect.
	Limits *Limits
	// Slab provides the memory of published records.
	Slab message.Slab
	// Auth logs the client in, and knows who it is.
	Auth login.Session
	// Flow decides when published messages wait, and when the socket is read.
	Flow flow.Conn

	broker   *Broker
	wire     socket.Wire
	protocol Protocol
	handler  ClientHandler
	state    clientState
	orphaned bool        // see Orphaned
	departed atomic.Bool // Close was called; readable without the lock

	vhost     string
	rights    acl.Rights
	counted   bool // in the broker's usageTracker
	since     core.Stamp
	openedAt  core.Time
	eventTime core.Time

	channels      map[uint16]*Channel
	consumers     consumerSet
	readers       streamReaders
	deliveries    deliveryTracker
	bufferCheckAt core.Time // or 0
	batch         batch.Batch
	pipeline      pipeline
	tracing       tracing
	remote        remoteTarget
}

// Connect registers a new connection. The Client stays registered until its Closed method is called.
func (b *Broker) Connect(w socket.Wire, p Protocol, h ClientHandler) *Client {
	c := b.newClient(w, p, h)
	b.registry.add(c)
	return c
}

// LocalSpace separates the IDs of local connections from those of sockets.
const LocalSpace = 1 << 63

// ConnectLocal returns an open Client for a principal that was already admitted to the virtual host. It is neither
// listed nor counted. A principal without a name has every permission. The ID of w must contain LocalSpace.
func (b *Broker) ConnectLocal(w socket.Wire, h ClientHandler, p auth.Principal, vhost string) *Client {
	c := b.newClient(w, AMQP091, h)
	c.Auth.Adopt(p)
	c.MovesMessages = true
	c.enter(vhost)
	if p.User == "" {
		c.rights.Gate = acl.Guest{}
	}
	return c
}

func (b *Broker) newClient(w socket.Wire, p Protocol, h ClientHandler) *Client {
	c := &Client{broker: b, wire: w, handler: h, Limits: b.limits.Load(), Auth: b.login.NewSession(w)}
	c.SetProtocol(p)
	c.Flow = b.flow.NewConn(w, &c.batch, (*flowClient)(c))
	return c
}

func (c *Client) local() bool { return c.wire.Info().ID&LocalSpace != 0 }

// Broker returns the client's broker.
func (c *Client) Broker() *Broker { return c.broker }

// User returns the name of the user who is logged in.
func (c *Client) User() string { return c.Auth.User() }

// VHost returns the virtual host, or "" before OpenVHost.
func (c *Client) VHost() string { return c.vhost }

// Rights returns the user's permissions in the virtual host.
func (c *Client) Rights() *acl.Rights { return &c.rights }

// Name returns the connection's name in the management API.
func (c *Client) Name() string {
	info := c.wire.Info()
	return fmt.Sprintf("%s -> %s", info.Remote, info.Local)
}

// EventTime returns the time of the current event, which is cheaper than reading the clock for each message.
func (c *Client) EventTime() core.Time { return c.eventTime }

// SetEventTime sets the result of EventTime. The model does so for all events except Feed.
func (c *Client) SetEventTime(t core.Time) { c.eventTime = t }

// active reports whether the peer may still receive results.
func (c *Client) active() bool { return c.state == open || c.state == draining }

// Tick does the work that is due, and returns when to call it again, or 0.
func (c *Client) Tick(now core.Now) core.Time {
	c.eventTime = now.Mono
	c.Auth.Tick()
	c.deliveries.refundIdle(now.Mono)
	c.readers.retryReads(now.Mono)
	next := c.closeIfExpired(now.Mono)
	c.Flow.Tick(now.Mono)
	next = Earlier(next, c.checkBuffers(now.Mono))
	c.Flush()
	next = Earlier(next, c.Flow.NextTick())
	return Earlier(next, Earlier(c.deliveries.idleCheckAt, c.readers.rereadAt))
}

// Earlier returns the earlier of two times, where 0 means never.
func Earlier(a, b core.Time) core.Time {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// Drained implements socket.Conn. It lets consumers continue after the output was written to the socket.
func (c *Client) Drained(now core.Now) {
	c.eventTime = now.Mono
	c.deliveries.completeWritten(c.wire, false)
	c.deliveries.refund(false)
	c.readers.notify()
	c.Flush()
}

// Shut implements socket.Conn. It closes the connection because the node is shutting down.
func (c *Client) Shut(core.Now) {
	if c.state == handshaking {
		c.End(nil)
		return
	}
	c.forceClose("node is shutting down", "broker forced connection closure with reason 'shutdown'")
}

// Dismiss implements socket.Dismissed.
func (c *Client) Dismiss(reason string) { c.forceClose("closed by an operator", reason) }

// forceClose logs reason, and closes the connection with text.
func (c *Client) forceClose(reason, text string) {
	if c.state == closed {
		return
	}
	c.broker.log.Info("connection closed by broker", "front", "amqp", "reason", reason,
		"client", c.wire.Info().Remote, "user", c.User(), "text", text)
	c.handler.ForceClose(wire.Errorf(wire.ConnectionForced, "%s", text))
}

// BeginClose removes the connection from listings, but lets pending operations finish before Close.
func (c *Client) BeginClose() {
	if c.state == handshaking { // a renewal still finishes, because earlier frames may wait for it
		c.Auth.Abandon()
	}
	if c.state != closed {
		c.state = draining
	}
}

// Close closes all channels, which requeues unacknowledged messages, and deletes the exclusive queues. It then calls
// done, which may be nil. The socket stays open until End.
func (c *Client) Close(done func()) {
	c.state = closed
	c.Auth.Abandon()
	pending := newCountdown(done)
	if !c.departed.Swap(true) && c.vhost != "" {
		c.Flush()
		if stalled := c.Flow.Leave(); stalled != nil {
			stalled.Then(pending.add())
		}
		c.releaseUsage()
		for _, ch := range c.sortedChannels() {
			ch.temporary = nil // they are deleted below
			ch.Close(pending.add())
			ch.Release()
		}
		for _, q := range c.broker.view.Owned(c.vhost, c.owner()) {
			c.deleteOwned(q, pending.add())
		}
	}
	pending.done()
}

// End closes the socket after the pending output. No further results are delivered.
func (c *Client) End(err error) {
	c.state = closed
	c.Auth.Abandon()
	c.wire.End(err)
}

// Closed implements socket.Conn. It calls Close if necessary, and unregisters the connection.
func (c *Client) Closed(_ core.Now, err error) {
	if c.state == open && err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		c.broker.log.Info("connection lost", "front", "amqp", "client", c.wire.Info().Remote, "user", c.User(), "err", err)
	}
	if c.vhost != "" && !c.local() {
		c.broker.churn.ConnectionsClosed.Add(1)
	}
	c.OutputClosed()
	c.Close(nil)
	c.Flow.SocketClosed()
	if c.vhost != "" && c.publishesEvents() {
		c.broker.events.publishConnection("connection.closed", c.info(), c.Properties)
	}
	c.broker.registry.remove(c)
}

// RecordRefusal adds a failed request to the node's list of refusals, with the remedy for a missing permission.
func (c *Client) RecordRefusal(request string, err error) {
	refusal := events.Refusal{User: c.User(), Asked: cmp.Or(request, "connection"), Text: err.Error()}
	if d := auth.DenialIn(err); d != nil {
		if refusal.Remedy = d.Remedy(); refusal.Remedy.Command == "" {
			refusal.Text += "; " + d.Reason() // it names the missing scope of a token
		}
	}
	socket.Refuse(c.wire, refusal)
}

func (c *Client) sortedChannels() []*Channel {
	return slices.SortedFunc(maps.Values(c.channels), func(a, b *Channel) int { return cmp.Compare(a.number, b.number) })
}

// countdown calls a function after several steps have finished. Its creator counts as one of them.
type countdown struct {
	left int
	then func()
}

func newCountdown(then func()) *countdown { return &countdown{left: 1, then: then} }

// add registers a step, and returns the function that finishes it.
func (n *countdown) add() func() {
	n.left++
	return n.done
}

func (n *countdown) done() {
	if n.left--; n.left == 0 && n.then != nil {
		n.then()
	}
}

// locked returns a function that runs fn with the lock held, and then flushes and wakes the socket.
func (c *Client) locked(fn func()) func() {
	return func() {
		c.wire.Lock()
		defer c.wire.Unlock()
		fn()
		c.Flush()
		c.wire.Wake()
	}
}

// flowClient implements flow.Client.
type flowClient Client

func (c *flowClient) HasConsumers() bool      { return len(c.consumers) > 0 }
func (c *flowClient) IsClosed() bool          { return c.state == closed }
func (c *flowClient) Locked(fn func()) func() { return (*Client)(c).locked(fn) }

func (c *flowClient) ReportBlocked(reason string) bool {
	if c.state != open {
		return false
	}
	c.handler.Blocked(reason)
	return true
}

func (c *flowClient) Abort(e *wire.Error) {
	if client := (*Client)(c); client.active() {
		client.RecordRefusal("", e)
		c.handler.ForceClose(e)
	}
}
