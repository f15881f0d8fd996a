package mqtt

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/util/stack"
)

// stage is how far a connection has come.
type stage uint8

const (
	awaitingConnect stage = iota
	loggingIn             // the model checks the credentials and the virtual host
	connecting            // an operation takes over the session
	connected             // CONNACK was sent
	closing               // no further packet is read or sent
)

const (
	// backlogMax is how much input may wait for an operation before the socket is no longer read.
	backlogMax = 64 << 10
	// stallMax is how long input may wait. The client then cannot be told from one that has gone.
	stallMax = 90 * core.Second
	// If the keep-alive is checked more than lateTickMin too late, this node was paused. The client then has
	// lateTickGrace, which is longer than a node holds back input while it updates its metadata.
	lateTickMin   = 100 * core.Millisecond
	lateTickGrace = 3 * core.Second
)

// conn is one connection. The lock of its wire guards all fields, unless their comments say otherwise.
type conn struct {
	*model.Client
	server *Server
	wire   socket.Wire

	// These fields do not change after CONNECT was accepted.
	version   wire.Version
	bridge    bool   // see wire.Connect.Bridge
	window    uint16 // how many deliveries may be unacknowledged
	packetMax uint32 // that the client accepts
	keepAlive core.Time
	clientID  string
	owner     session.Owner // zero unless the connection may own its session

	stage       stage
	processing  bool // process is running
	held        bool // the socket is not read
	inputEnded  bool // the client has closed its side, but input may still wait
	discardWill bool
	reason      wire.Reason // for the next ForceClose, or 0
	input       []byte      // received and not processed; never overwritten, because records may refer to it
	heardAt     core.Time
	stalledAt   core.Time // since when input waits, or 0
	graceUntil  core.Time // see lateTickGrace
	reassureAt  core.Time // see reassure

	operation *task // or nil
	refusal   *delayedRefusal
	evictions []func() // called when the connection has released its session

	channel  *model.Channel // nil until it is needed
	queue    *model.Queue   // of the session, or nil
	subs     subscriptions
	rightsAt uint64 // the revision of the permissions with which subs were checked

	state    sessionState
	inbound  *inbound // nil until the client publishes
	outbound outbound

	relayBatch []int32 // guarded by the agent's lock
}

func (c *conn) key() session.Key { return session.KeyOf(c.VHost(), c.clientID) }

// locked runs do with the lock held, and then everything that was waiting for its result.
func (c *conn) locked(do func()) {
	c.wire.Lock()
	defer c.wire.Unlock()
	do()
	c.process()
	c.Flush()
	c.wire.Wake()
}

// Feed implements socket.Conn.
func (c *conn) Feed(now core.Now, b []byte) error {
	c.heardAt = now.Mono
	c.SetEventTime(now.Mono)
	if len(c.input) > 0 {
		b = c.completePacket(b)
	}
	if len(c.input) > 0 {
		c.appendInput(b)
		c.process()
	} else if rest := c.handlePackets(now, b); len(rest) > 0 {
		c.input = append([]byte(nil), rest...)
		c.reportBacklog(now.Mono)
	}
	c.Flush()
	return nil
}

// completePacket handles the packet in c.input if b has its end and more. It returns the rest of b, which then needs no copy.
func (c *conn) completePacket(b []byte) []byte {
	missing := c.expectedInput() - len(c.input)
	if missing == 0 || missing >= len(b) {
		return b
	}
	c.appendInput(b[:missing])
	c.process()
	return b[missing:]
}

// appendInput adds b to c.input. The buffer of a large packet grows in a few steps, which leaves little garbage.
func (c *conn) appendInput(b []byte) {
	if size := len(c.input) + len(b); size > cap(c.input) && size > backlogMax {
		h, err := wire.ParseHeader(c.version, c.input)
		if err == nil && h.PacketSize() > size && c.stage == connected {
			capacity := min(2*size, h.PacketSize()+backlogMax) // the last read can include the start of the next packet
			c.input = record.AppendBytes(record.UnclearedBuffer(capacity), c.input)
		}
	}
	c.input = socket.AppendInput(c.input, b)
}

// ReceiveBuffer implements socket.Receiver.
func (c *conn) ReceiveBuffer() (spare []byte) {
	if len(c.input) > 0 && c.stage == connected {
		c.input, spare = socket.GrowInput(c.wire, c.input, c.expectedInput())
	}
	return spare
}

// expectedInput returns the size that c.input must reach before it can be processed.
func (c *conn) expectedInput() int {
	h, err := wire.ParseHeader(c.version, c.input)
	if err != nil || c.blocked() {
		return len(c.input)
	}
	return max(h.PacketSize(), len(c.input))
}

// process handles the input that has waited.
func (c *conn) process() {
	if c.processing || len(c.input) == 0 && !c.inputEnded {
		return
	}
	now := c.wire.Now()
	before := len(c.input)
	c.input = c.handlePackets(now, c.input)
	if len(c.input) == 0 {
		c.input = nil
	} else if before > backlogMax && len(c.input) < before/2 { // a short remainder must not keep a large buffer
		c.input = bytes.Clone(c.input)
	}
	c.reportBacklog(now.Mono)
	if c.inputEnded && !c.blocked() {
		c.end()
	}
}

// blocked reports whether packets must wait.
func (c *conn) blocked() bool {
	return c.stage == loggingIn || c.operation != nil || c.inbound.full() || c.state.full()
}

// reportBacklog tells the socket how much input is kept.
func (c *conn) reportBacklog(now core.Time) {
	blocked, expected := len(c.input) > 0 && c.blocked(), c.expectedInput()
	if blocked {
		c.input = socket.TrimInput(c.input)
	}
	c.wire.Gathered(socket.InputMemory(c.input, expected), expected)
	if hold := blocked && len(c.input) >= backlogMax; hold != c.held {
		c.held = hold
		c.Flow.HoldInput(hold)
	}
	if blocked && c.stalledAt == 0 {
		c.stalledAt = now
		c.wire.TickAt(now + stallMax)
	} else if !blocked && c.stalledAt != 0 {
		c.stalledAt, c.heardAt = 0, now
	}
}

// handlePackets handles complete packets until the connection is blocked, and returns the remaining bytes.
func (c *conn) handlePackets(now core.Now, b []byte) []byte {
	c.processing = true
	defer func() { c.processing = false }()
	for len(b) > 0 && c.stage != closing && !c.blocked() {
		h, err := wire.ParseHeader(c.version, b)
		if err == nil {
			err = c.checkHeader(h, b)
		}
		if err == wire.ErrIncomplete || err == nil && h.PacketSize() > len(b) {
			break
		}
		if err == nil {
			c.stalledAt = 0
			err, b = c.handlePacket(now, h, b[h.Size:h.PacketSize()], len(b) > h.PacketSize()), b[h.PacketSize():]
		}
		if err != nil {
			c.fail(err)
		}
	}
	if c.stage == closing {
		return nil
	}
	return b
}

func violation(reason wire.Reason, format string, args ...any) error {
	return &wire.Error{Reason: reason, Text: fmt.Sprintf(format, args...)}
}

// packetSizeMax returns the size of the largest packet that a client may send after CONNECT.
func (c *conn) packetSizeMax() int { return c.server.settings.MaxPacketAuthenticated }

// checkHeader refuses a packet before its body has arrived. b starts with the header.
func (c *conn) checkHeader(h wire.Header, b []byte) error {
	switch limit := c.server.settings.MaxPacketUnauthenticated; {
	case c.stage != awaitingConnect && h.PacketSize() > c.packetSizeMax():
		return violation(wire.PacketTooLarge, "packet of %d bytes exceeds mqtt.max_packet_size_authenticated (%d)",
			h.PacketSize(), c.packetSizeMax())
	case c.stage != awaitingConnect:
	case h.Type != wire.TypeConnect:
		return violation(wire.ProtocolError, "the first packet is %s instead of CONNECT", h.Type)
	case h.PacketSize() > limit:
		const versionEnd = len("\x00\x06MQIsdp\x03") // enough to answer in the client's version
		if h.BodySize >= versionEnd && len(b) < h.Size+versionEnd {
			return wire.ErrIncomplete
		}
		var p wire.Connect
		_ = p.Decode(b[h.Size:min(len(b), h.Size+versionEnd)])
		c.version = p.Version
		return violation(wire.PacketTooLarge, "CONNECT of %d bytes exceeds mqtt.max_packet_size_unauthenticated (%d)",
			h.PacketSize(), limit)
	}
	return nil
}

// appliesLate reports whether a packet is handled even if its client has abandoned it. See socket.Abandoned.
func appliesLate(t wire.Type) bool {
	switch t {
	case wire.TypePublish, wire.TypePuback, wire.TypePubrec, wire.TypePubrel, wire.TypePubcomp, wire.TypeDisconnect:
		return true
	}
	return false
}

// handlePacket handles one packet. pipelined reports whether more input follows it.
func (c *conn) handlePacket(now core.Now, h wire.Header, body []byte, pipelined bool) error {
	if c.stage != awaitingConnect && !appliesLate(h.Type) && socket.Abandoned(c.wire, socket.OneWay) {
		return nil
	}
	switch h.Type {
	case wire.TypePublish:
		return c.handlePublish(now, h.Flags, body)
	case wire.TypePuback, wire.TypePubrec, wire.TypePubrel, wire.TypePubcomp:
		var p wire.Ack
		if err := p.Decode(c.version, h.Type, body); err != nil {
			return err
		}
		c.handleAck(&p)
	case wire.TypePingreq:
		out := c.wire.Out()
		out.B = wire.AppendPingresp(out.B)
		out.EndMessage()
	case wire.TypeSubscribe:
		return c.handleSubscribe(body)
	case wire.TypeUnsubscribe:
		return c.handleUnsubscribe(body)
	case wire.TypeDisconnect:
		return c.handleDisconnect(body)
	default:
		if c.stage != awaitingConnect {
			return violation(wire.ProtocolError, "unexpected packet %s", h.Type)
		}
		return c.handleConnect(body, pipelined)
	}
	return nil
}

// packet is a packet that the server sends.
type packet interface {
	Append(wire.Version, []byte) []byte
}

// send writes a packet other than PUBLISH, unless the connection is closing. It reports whether the client accepts a
// packet of that size, and writes nothing if not.
func (c *conn) send(p packet) bool {
	out := c.wire.Out()
	b := p.Append(c.version, out.B)
	if c.packetMax != 0 && len(b)-len(out.B) > int(c.packetMax) {
		return false
	}
	if c.stage != closing {
		out.B = b
		out.EndMessage()
	}
	return true
}

// sendAck is send for an acknowledgment, without an allocation.
func (c *conn) sendAck(t wire.Type, packetID uint16, reason wire.Reason) {
	if out := c.wire.Out(); c.stage != closing {
		p := wire.Ack{Type: t, PacketID: packetID, Reason: reason}
		out.B = p.Append(c.version, out.B)
		out.EndMessage()
	}
}

// Tick implements socket.Conn.
func (c *conn) Tick(now core.Now) core.Time {
	next := c.reassure(now.Mono) // before Client.Tick ends the pause
	next = model.Earlier(next, model.Earlier(c.Client.Tick(now), c.commitIfDue(now.Mono)))
	next = model.Earlier(next, model.Earlier(c.commitProgressIfDue(now.Mono), c.expireDelivered(now)))
	c.process()
	next = model.Earlier(next, c.expireAwaitedID(now.Mono))
	c.Flush()
	if c.stage == closing {
		return model.Earlier(next, c.refuseIfDue(now.Mono))
	}
	if since := c.waitingSince(); since != 0 {
		if now.Mono >= since+stallMax {
			c.close(wire.ServerBusy, "a queue or the cluster has been unavailable for too long")
		}
		next = model.Earlier(next, since+stallMax)
	}
	if c.keepAlive == 0 {
		return next
	}
	if c.stage != connected || c.stalledAt != 0 || c.Flow.Throttled() {
		c.heardAt = now.Mono
	}
	deadline := c.heardAt + c.keepAlive*3/2
	if now.Mono-deadline > lateTickMin && c.graceUntil < deadline { // the client's packets may be waiting in the socket
		c.graceUntil = now.Mono + lateTickGrace
	}
	if deadline = max(deadline, c.graceUntil); now.Mono >= deadline {
		c.close(wire.KeepAliveTimeout, "no packet within 1.5 times the keep-alive interval")
	}
	return model.Earlier(next, max(deadline, now.Mono+1))
}

// reassure sends PINGRESP to a client that is paused for its publish rate. Its PINGREQ waits behind its messages, so it
// would otherwise disconnect, and lose those with QoS 0. It returns when to call it again, or 0.
func (c *conn) reassure(now core.Time) core.Time {
	if c.Flow.PausedUntil() == 0 || c.stage != connected || c.keepAlive == 0 {
		return 0
	}
	if now >= c.reassureAt {
		out := c.wire.Out()
		out.B = wire.AppendPingresp(out.B)
		out.EndMessage()
		c.wire.Wake()
		c.reassureAt = now + c.keepAlive/2
	}
	return c.reassureAt
}

// waitingSince returns since when input has waited in the buffer, or in the socket behind unstored publishes, or 0.
func (c *conn) waitingSince() core.Time {
	if c.inbound.empty() {
		return c.stalledAt
	}
	return model.Earlier(c.stalledAt, c.inbound.pausedAt)
}

// SetPace implements socket.Paced.
func (c *conn) SetPace(now core.Now, p socket.Pace) {
	c.heardAt = now.Mono
	c.Flow.SetPace(now, p)
	switch in := c.inbound; {
	case in == nil:
	case p == socket.Flowing:
		in.pausedAt = 0
	case in.pausedAt == 0:
		in.pausedAt = now.Mono
		c.wire.TickAt(now.Mono + stallMax)
	}
}

// Blocked implements model.ClientHandler. MQTT cannot tell a client about alarms.
func (c *conn) Blocked(string) {}

// Describe implements model.ClientHandler.
func (c *conn) Describe(info *model.ConnectionInfo) {
	info.Channels, info.HeartbeatS = 0, int(c.keepAlive/core.Second)
}

// Tell implements socket.Teller.
func (c *conn) Tell(info *socket.Client) {
	c.Client.Tell(info)
	info.Name = c.clientID
	for _, d := range c.outbound.pending[c.outbound.head:] { // their queue counts them as unacknowledged too
		if d.retained == nil {
			info.Unacked++
		}
	}
}

// channelHandler is the model.ChannelHandler of a connection or, without one, of an agent.
type channelHandler struct{ conn *conn }

func (channelHandler) Resume() {}

func (h channelHandler) Describe(info *model.ChannelInfo) {
	if h.conn != nil {
		info.Unacked, info.Prefetch = len(h.conn.outbound.inFlight), int(h.conn.window)
	}
}

func (c *conn) openChannel() *model.Channel {
	if c.channel == nil {
		c.channel, _ = c.OpenChannel(1, channelHandler{c}) // the limit does not apply to MQTT
	}
	return c.channel
}

// task is a goroutine that works for a connection.
type task struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// start runs work on a new goroutine, and closes the connection if it fails. *slot refers to the task until it ends.
func (c *conn) start(slot **task, work func(context.Context) error) {
	ctx, cancel := context.WithCancel(c.server.ctx)
	if slot == &c.operation && c.stage != connecting { // SUBSCRIBE or UNSUBSCRIBE
		ctx = context.WithValue(ctx, requesterKey{}, c.Client)
	}
	t := &task{cancel, make(chan struct{})}
	*slot = t
	untrack := func() {}
	if slot == &c.operation {
		untrack = socket.TrackOperation(c.wire)
	}
	c.server.tasks.start(func() {
		stack.Grow()
		err := errUnfinished
		defer untrack()
		defer close(t.done)
		defer cancel()
		defer func() {
			c.locked(func() {
				if *slot == t {
					*slot = nil
				}
				if err != nil {
					c.fail(err)
				}
			})
		}()
		defer socket.CloseOnPanic(c.wire)
		err = work(ctx)
	})
}

var errUnfinished = errors.New("internal error; see the node's log")

// wait returns when the task has ended. It cancels the task when ctx ends. t may be nil.
func (t *task) wait(ctx context.Context) {
	if t != nil {
		defer context.AfterFunc(ctx, t.cancel)()
		<-t.done
	}
}
