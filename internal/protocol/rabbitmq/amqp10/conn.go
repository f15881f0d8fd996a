package amqp10

import (
	"bytes"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/amqp10/wire"
	"trine/internal/protocol/rabbitmq/encoding"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/model"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
)

type connState uint8

const (
	awaitingSASLHeader connState = iota
	awaitingSASLInit
	awaitingAMQPHeader
	awaitingOpen
	opened
	finishing // the client has sent close, and its sessions finish their work
	closing   // the server has sent close, and waits for the client's
	ended     // input is ignored
)

const (
	// closeTimeout limits the time from the first close frame to the end of the connection.
	closeTimeout = 10 * core.Second
	// partialBytesMax limits the bytes of incomplete messages on all links of a connection.
	partialBytesMax = 64 << 20
)

// conn is a client's connection. It implements socket.Conn.
type conn struct {
	*model.Client
	wire  socket.Wire
	state connState
	now   core.Now // when the frames that are being processed were read

	input        []byte // received bytes that were not processed yet
	frameMax     int    // of received frames
	peerFrameMax int
	channelMax   uint16
	sessions     map[uint16]*session
	blocked      bool // by a memory or disk alarm

	idleTimeout  core.Time // after which a silent client is disconnected, or 0
	keepAlive    core.Time // the longest time without output, or 0
	lastReceived core.Time
	lastSent     core.Time
	deadline     core.Time // when the socket is closed with failure, or 0
	failure      error
	timeoutsDue  core.Time // of the next check for consumer timeouts, or 0

	backlogBytes  int // in the backlogs of all sessions
	attachBytes   int // see attachBytesMax
	partialBytes  int // of incomplete incoming messages
	held          heldMessages
	windowCheckAt core.Time       // of the next checkClosedWindows, or 0
	scheduled     []*outgoingLink // links that have something to send, or whose credit has changed

	// These are reused for each message.
	incoming message.Incoming
	publish  model.Message
	encoder  message.Encoder
	scratch  []byte
}

// IsHeader reports whether the first wire.HeaderSize bytes of a connection are a protocol header of AMQP 1.0.
func IsHeader(header []byte) bool {
	return bytes.HasPrefix(header, []byte("AMQP")) && string(header[5:]) == wire.AMQPHeader[5:]
}

// Open returns the server's side of a new connection.
func Open(b *model.Broker, w socket.Wire) socket.Conn {
	c := &conn{wire: w, frameMax: handshakeFrameMax(b), sessions: map[uint16]*session{}}
	c.encoder.ReceivedTime = b.SetsTimestamps()
	c.Client = b.Connect(w, model.AMQP10, c)
	return c
}

// Feed implements socket.Conn.
func (c *conn) Feed(now core.Now, b []byte) error {
	c.now, c.lastReceived = now, now.Mono
	c.SetEventTime(now.Mono)
	c.process(b)
	c.finishTurn()
	return nil
}

// process handles the complete frames in c.input followed by b, and keeps the remaining bytes.
func (c *conn) process(b []byte) {
	if len(c.input) > 0 {
		c.input = append(c.input, b...)
		b = c.input
	}
	rest := b
	for c.state != ended && (c.state >= opened || !c.Auth.Waiting()) {
		n := c.next(rest)
		if n == 0 {
			break
		}
		rest = rest[n:]
	}
	switch {
	case c.state == ended || len(rest) == 0 && cap(c.input) > retainedBytesMax:
		c.input = nil
	case len(rest) < len(b) || len(c.input) == 0:
		c.input = append(c.input[:0], rest...)
	}
	if c.state < opened && c.Auth.Waiting() && len(c.input) > c.frameMax {
		c.Flow.HoldInput(true) // until resumeHandshake
	}
}

// retainedBytesMax is the size of the largest buffer that an idle connection keeps.
const retainedBytesMax = 8 << 10

// next handles the protocol header or frame at the start of b. It returns its size, or 0 if it is incomplete.
func (c *conn) next(b []byte) int {
	if len(b) < wire.HeaderSize {
		return 0
	}
	if c.state == awaitingSASLHeader || c.state == awaitingAMQPHeader {
		c.onHeader(b[:wire.HeaderSize])
		return wire.HeaderSize
	}
	f, size, err := wire.Cut(b, c.frameMax)
	if err != nil {
		c.fail(err)
		c.disconnect(err) // the next frame cannot be found
		return 0
	}
	if size > len(b) {
		return 0
	}
	if err := c.onFrame(&f, b[:size]); err != nil {
		c.fail(err)
	}
	return size
}

// onFrame handles a frame whose encoding is raw. An error closes the connection.
func (c *conn) onFrame(f *wire.Frame, raw []byte) *wire.Error {
	if sasl := c.state == awaitingSASLInit; f.Type > wire.FrameSASL || (f.Type == wire.FrameSASL) != sasl {
		return wire.Errorf(wire.FramingError, "unexpected frame type %d", f.Type)
	}
	if len(f.Body) == 0 {
		return nil
	}
	fields, payload, err := f.Performative()
	if err != nil {
		return err
	}
	switch kind := fields.Descriptor(); {
	case c.state < opened:
		return c.onHandshake(fields)
	case kind == encoding.Close:
		c.onClose()
		return nil
	case c.state != opened:
		return nil
	case f.Channel > c.channelMax:
		return wire.Errorf(wire.FramingError, "channel number (%d) exceeds maximum channel number (%d)", f.Channel, c.channelMax)
	case kind < encoding.Begin || kind > encoding.End:
		return wire.Errorf(wire.IllegalState, "unexpected performative 0x%x on an open connection", uint64(kind))
	}
	return c.dispatch(f.Channel, fields, payload, raw)
}

// dispatch passes a frame to its session.
func (c *conn) dispatch(channel uint16, fields encoding.Value, payload, raw []byte) *wire.Error {
	switch s := c.sessions[channel]; {
	case s == nil && fields.Descriptor() == encoding.Begin:
		return c.onBegin(channel, fields)
	case s == nil: // the server has ended the session, and the client has not noticed yet
		return nil
	case s.busy() || len(s.backlog) > 0:
		s.postpone(raw)
		return nil
	default:
		return s.onFrame(fields, payload)
	}
}

// finishTurn submits what the frames of one read have published and settled. It then serves the scheduled links, so
// that a queue sees a released message before the credit that followed it.
func (c *conn) finishTurn() {
	c.Flush()
	if len(c.scheduled) > 0 {
		c.serveScheduled()
		c.Flush()
	}
	expected := c.partialBytes
	if expected > 1<<20 { // a transfer does not announce the size of its message
		expected = min(c.partialBytes+c.Limits.MessageMax, partialBytesMax)
	}
	c.wire.Gathered(c.partialBytes, expected)
	c.closeWhenFinished()
}

func (c *conn) send(channel uint16, p wire.Performative) {
	out := c.wire.Out()
	out.B = wire.AppendFrame(out.B, wire.FrameAMQP, channel, p)
}

func (c *conn) sortedSessions() []*session {
	return slices.SortedFunc(maps.Values(c.sessions), func(a, b *session) int { return int(a.channel) - int(b.channel) })
}

// Tick implements socket.Conn.
func (c *conn) Tick(now core.Now) core.Time {
	c.now = now
	next := c.Client.Tick(now)
	if c.deadline != 0 && now.Mono >= c.deadline {
		c.disconnect(c.failure)
		return 0
	}
	if c.backlogBytes > 0 {
		for _, s := range c.sortedSessions() {
			s.processBacklog()
		}
	}
	next = model.Earlier(next, c.checkConsumerTimeouts(now.Mono))
	next = model.Earlier(next, c.checkHeldMessages(now.Mono))
	next = model.Earlier(next, c.checkClosedWindows(now.Mono))
	next = model.Earlier(next, c.checkHeartbeats(now.Mono))
	c.finishTurn()
	return model.Earlier(next, c.deadline)
}

// checkHeartbeats sends an empty frame or closes a silent connection. It returns when to call it again, or 0.
func (c *conn) checkHeartbeats(now core.Time) (next core.Time) {
	if c.state != opened {
		return 0
	}
	if c.idleTimeout != 0 {
		if c.Flow.Throttled() {
			c.lastReceived = now
		}
		if next = c.lastReceived + c.idleTimeout; now >= next {
			err := wire.Errorf(wire.ResourceLimitExceeded, "no frame received from client within idle timeout threshold")
			c.fail(err)
			c.disconnect(err)
			return 0
		}
	}
	if c.keepAlive == 0 {
		return next
	}
	if now >= c.lastSent+c.keepAlive {
		if out := c.wire.Out(); out.Len() == 0 {
			out.B = wire.AppendHeartbeat(out.B)
		}
		c.lastSent = now
	}
	return model.Earlier(next, c.lastSent+c.keepAlive)
}

// SetPace implements socket.Paced.
func (c *conn) SetPace(now core.Now, p socket.Pace) {
	c.lastReceived = now.Mono
	c.Flow.SetPace(now, p)
}

// Drained implements socket.Conn.
func (c *conn) Drained(now core.Now) {
	c.lastSent = now.Mono
	c.Client.Drained(now)
	if len(c.scheduled) > 0 {
		c.finishTurn()
	}
}

// Blocked implements model.ClientHandler. It closes or reopens the incoming windows, which stops publishers while
// acknowledgments continue.
func (c *conn) Blocked(reason string) {
	c.blocked = reason != ""
	for _, s := range c.sortedSessions() {
		if !s.ended {
			s.announceWindow()
		}
	}
}

// ForceClose implements model.ClientHandler.
func (c *conn) ForceClose(e *amqpwire.Error) {
	if e.Text == "credential expired" {
		c.close(wire.Errorf(wire.UnauthorizedAccess, "%s", e.Text))
		return
	}
	c.close(wire.Errorf(wire.InternalError, "Connection forced: \"%s\"", e.Text))
}

// fail closes the connection because of the client's error.
func (c *conn) fail(err *wire.Error) {
	if c.state >= closing {
		return
	}
	c.Broker().Log().Info("connection closed due to client error", "front", "amqp", "client", c.wire.Info().Remote,
		"user", c.User(), "condition", err.Condition, "text", err.Description)
	c.RecordRefusal("", err)
	c.close(err)
}

// close closes the connection on the server's initiative.
func (c *conn) close(err *wire.Error) {
	switch {
	case c.state >= closing:
	case c.state < opened:
		c.refuse(err, 0)
	case c.state == finishing:
		c.send(0, &wire.Close{Error: err})
		c.release(nil)
		c.disconnect(err)
	default:
		c.send(0, &wire.Close{Error: err})
		c.state = closing
		c.disconnectAfter(closeTimeout, err)
		c.release(nil)
	}
}

// onClose handles the client's close. The reply waits until the client's earlier frames have taken effect.
func (c *conn) onClose() {
	switch c.state {
	case closing:
		c.disconnect(nil)
	case opened:
		c.state = finishing
		c.BeginClose()
		c.disconnectAfter(closeTimeout, nil)
	}
}

// closeWhenFinished answers the client's close once no session has work left.
func (c *conn) closeWhenFinished() {
	if c.state != finishing {
		return
	}
	for _, s := range c.sessions {
		if !s.ended && !s.busy() && len(s.backlog) == 0 {
			s.ch.Barrier(func() {})
		}
		if s.busy() || len(s.backlog) > 0 {
			return
		}
	}
	c.state = ended
	c.release(func() {
		c.send(0, &wire.Close{})
		c.End(nil)
	})
}

// release ends all sessions without a frame, and calls done, which may be nil, when the broker has cleaned up.
func (c *conn) release(done func()) {
	for _, s := range c.sortedSessions() {
		s.abandon()
		s.dropBacklog()
	}
	clear(c.sessions)
	c.Close(done)
}

func (c *conn) disconnectAfter(delay core.Time, err error) {
	c.deadline, c.failure = c.wire.Now().Mono+delay, err
	c.wire.TickAt(c.deadline)
}

// disconnect closes the socket after the pending output.
func (c *conn) disconnect(err error) {
	c.state = ended
	c.End(err)
}

// Closed implements socket.Conn.
func (c *conn) Closed(now core.Now, err error) {
	c.state = ended
	for _, s := range c.sortedSessions() {
		s.abandon()
		s.dropBacklog()
	}
	c.Client.Closed(now, err)
}
