package stomp

import (
	"bytes"
	"errors"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stomp/wire"
	amqp "trine/internal/protocol/rabbitmq/wire"
)

// Server serves STOMP on one node.
type Server struct {
	broker   *model.Broker
	settings Settings
}

// New returns a Server for the node's broker.
func New(b *model.Broker, s Settings) *Server { return &Server{b, s} }

// Open implements socket.Options.Open.
func (s *Server) Open(w socket.Wire) socket.Conn {
	c := &conn{settings: &s.settings, w: w, deadline: w.Now().Mono + core.Time(s.settings.LoginTimeout),
		deadlineErr: errLoginTimeout}
	c.decoder.FrameMax = min(s.settings.FrameMax, s.settings.FrameMaxUnauthenticated)
	c.Client = s.broker.Connect(w, model.STOMP12, c)
	return c
}

var errLoginTimeout = errors.New("timed out waiting for the client to log in")

type stage uint8

const (
	connecting stage = iota
	connected
	leaving // the last reply is queued, and further input is discarded
	closed  // nothing more is sent, except the receipt for DISCONNECT
)

// conn is one connection. The Wire's lock guards all of it.
type conn struct {
	*model.Client
	settings *Settings
	w        socket.Wire
	channel  *model.Channel // nil until the login has succeeded
	stage    stage
	session  string

	decoder wire.Decoder
	in      []byte // input that was not handled yet
	command string // of the current frame
	then    func() // continues the current frame when the channel is no longer busy
	replies replies

	// A message that arrived before the last synchronization of the metadata began does not need another one.
	syncedBytes int  // the length of such input at the front of in
	synced      bool // the current frame is part of it

	deadline    core.Time // when the connection ends with deadlineErr, or 0
	deadlineErr error
	heartbeats  heartbeats

	publisher     *model.Publisher // nil until the first SEND
	declared      map[string]bool  // the /queue destinations that it has declared
	transactions  map[string]*transaction
	reservedInput int // see reserveInput

	subscriptions map[string]*subscription // by tag
	prefetch      int                      // of later subscriptions; 0 for no limit
	unacked       map[uint64]*delivery     // by delivery tag
	lastTag       uint64
	ackCheckAt    core.Time // when a delivery may time out, or 0
}

// Feed implements socket.Conn.
func (c *conn) Feed(now core.Now, b []byte) error {
	c.heartbeats.receivedAt = now.Mono
	c.in = socket.AppendInput(c.in, b)
	c.process()
	return nil
}

// ReceiveBuffer implements socket.Receiver.
func (c *conn) ReceiveBuffer() (spare []byte) {
	if c.receivesDirectly() {
		c.in, spare = socket.GrowInput(c.w, c.in, c.decoder.Expected())
	}
	return spare
}

// receivesDirectly reports whether c.in is the start of a frame of known size, whose memory may be allocated in
// advance. A transaction reserves memory only for the bytes that have arrived.
func (c *conn) receivesDirectly() bool {
	return c.stage != connecting && !c.busy() && len(c.transactions) == 0 && c.decoder.Expected() < c.decoder.FrameMax
}

// suspended reports whether the current frame waits for an operation. An alarm does not interrupt a frame.
func (c *conn) suspended() bool { return c.Auth.Waiting() || c.channel != nil && c.channel.Busy() }

// busy reports whether the next frame must wait.
func (c *conn) busy() bool { return c.suspended() || c.Flow.Parked() }

// process handles the frames in c.in until one has to wait or is incomplete.
func (c *conn) process() {
	before := len(c.in)
	for c.stage < leaving && !c.suspended() {
		if then := c.then; then != nil {
			c.then = nil
			then()
			continue
		}
		c.completeFrame()
		if c.Flow.Parked() || !c.nextFrame() {
			break
		}
	}
	if c.stage >= leaving || len(c.in) == 0 {
		c.in = nil
	} else if len(c.in) < before/2 { // a short remainder must not keep a large buffer
		c.in = bytes.Clone(c.in)
	}
	c.fail(c.reserveInput())
	c.awaitSettlements()
	c.Flush()
	// Not reading bounds the buffer. It also hides the end of the input until the frames before it were handled.
	c.Flow.HoldInput(c.stage < closed && c.busy())
	kept, expected := len(c.in), 0
	if c.Flow.AwaitsTransactionMemory() {
		kept -= c.reservedInput
	} else if kept > 0 && !c.busy() {
		expected = c.decoder.Expected()
	}
	if c.receivesDirectly() {
		kept = socket.InputMemory(c.in, expected)
	} else if c.busy() {
		c.in = socket.TrimInput(c.in)
	}
	c.w.Gathered(kept, expected)
}

// nextFrame starts to handle the next frame, and reports whether the input had one, or a heartbeat.
func (c *conn) nextFrame() bool {
	f, n, err := c.decoder.Next(c.in)
	switch {
	case err != nil:
		c.command = ""
		c.fail(errorf("Bad frame", "%v", err).closing())
		return false
	case f != nil && c.stage == connecting && c.settings.ImplicitConnect && !isConnect(f):
		c.fail(c.connect(&wire.Frame{})) // f is decoded again after the login
		return true
	}
	c.in, c.synced, c.syncedBytes = c.in[n:], n <= c.syncedBytes, max(c.syncedBytes-n, 0)
	if f != nil {
		c.command = strings.Clone(amqp.Short(f.Command))
		c.fail(c.handle(&request{Frame: f}))
	}
	return n > 0
}

func (c *conn) handle(r *request) error {
	if isConnect(r.Frame) {
		return c.connect(r.Frame)
	}
	if c.stage == connecting {
		return errorf("Illegal command", "You must log in using CONNECT first")
	}
	c.replies.current.id, c.replies.current.wanted = r.Lookup("receipt")
	switch r.Command {
	case "SEND":
		return c.send(r)
	case "SUBSCRIBE":
		return c.subscribe(r)
	case "UNSUBSCRIBE":
		return c.unsubscribe(r)
	case "ACK", "NACK":
		return c.acknowledge(r)
	case "BEGIN", "COMMIT", "ABORT":
		return c.controlTransaction(r)
	case "DISCONNECT":
		c.replyAfterSettlements(reply{disconnect: true})
		c.stage = leaving
		return nil
	}
	// It may be an HTTP request that a web page has sent to localhost, with frames in its body.
	return errorf("Bad command", "Could not interpret command %.40q\n", r.Command).closing()
}

// step returns a done function for an operation of the model. It continues with next, or fails the current frame.
func step[T any](c *conn, next func(T) error) func(T, error) {
	return func(result T, err error) {
		if err == nil {
			err = next(result)
		}
		c.fail(err)
	}
}

// Tick implements socket.Conn.
func (c *conn) Tick(now core.Now) core.Time {
	next := c.Client.Tick(now)
	if c.deadline != 0 && now.Mono >= c.deadline {
		if c.stage == connecting {
			c.RecordRefusal("", c.deadlineErr)
		}
		c.end(c.deadlineErr)
		return 0
	}
	c.process()
	if c.stage == connected || c.stage == leaving {
		next = model.Earlier(next, model.Earlier(c.checkAckTimeouts(now.Mono), c.checkHeartbeats(now.Mono)))
	}
	return model.Earlier(next, c.deadline)
}

// closeWithin closes the model's side of the connection, and ends the socket after a delay at the latest.
func (c *conn) closeWithin(delay core.Time, err error, done func()) {
	c.stage, c.deadline, c.deadlineErr = closed, c.w.Now().Mono+delay, err
	c.w.TickAt(c.deadline)
	c.Close(done)
}

// end closes the connection after the pending output.
func (c *conn) end(err error) {
	c.stage = closed
	c.Close(nil)
	c.End(err)
}

// ForceClose implements model.ClientHandler.
func (c *conn) ForceClose(e *amqp.Error) {
	c.writeError(asErrorFrame(e), receipt{})
	c.end(e)
}

// Blocked implements model.ClientHandler. STOMP cannot tell a client about an alarm.
func (c *conn) Blocked(string) {}

// Describe implements model.ClientHandler.
func (c *conn) Describe(info *model.ConnectionInfo) {
	info.ChannelMax, info.FrameMax, info.HeartbeatS = 1, c.decoder.FrameMax, int(c.heartbeats.receive/core.Second)
}

// channelHandler implements model.ChannelHandler, whose Describe differs from the connection's.
type channelHandler struct{ *conn }

// Resume continues in the next Tick, so that the buffered frames do not delay an event loop.
func (h channelHandler) Resume() { h.w.TickAt(h.w.Now().Mono) }

func (h channelHandler) Describe(info *model.ChannelInfo) {
	info.Unacked, info.Prefetch = len(h.unacked), h.prefetch
}
