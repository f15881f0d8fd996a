package amqp091

import (
	"errors"

	"trine/internal/core"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/auth"
	"trine/internal/service/auth/oauth"
)

// stage is how far a connection has come.
type stage uint8

const (
	awaitsHeader stage = iota
	awaitsStartOk
	awaitsTuneOk
	awaitsOpen
	running
	leaving // the client closes: its channels are being put in order
	closing // connection.close was sent, close-ok is awaited
	over    // nothing is read any more
)

// String gives a stage as RabbitMQ's replies name it.
func (s stage) String() string {
	switch s {
	case awaitsHeader, awaitsStartOk:
		return "starting"
	case awaitsTuneOk:
		return "tuning"
	case awaitsOpen:
		return "opening"
	case running:
		return "running"
	}
	return "closing"
}

// frameMaxFirst is the largest frame before connection.tune, unless OAuth is enabled.
const frameMaxFirst = 8192

// closeWaitMax is how long close-ok is awaited.
const closeWaitMax = 10 * core.Second

// partialBytesMax bounds the bytes of messages that have not arrived whole, over
// all channels of a connection.
const partialBytesMax = 64 << 20

// conn is one connection. The Wire's lock guards all of it.
type conn struct {
	*model.Client
	f *Front
	w socket.Wire

	stage     stage
	in        []byte // the beginning of a frame whose end has not arrived
	splitLeft int    // payload bytes that precede the frame in in; see input.go
	reads     uint64 // number of calls of Feed
	frameMax  int
	chanMax   int
	heartbeat core.Time // 0: none
	heard     core.Time // when bytes last came
	said      core.Time // when bytes last left
	deadline  core.Time // 0, or when the connection is cut
	failure   error     // what it is cut with then
	denial    error     // the permission that was last missing, for LocalConn

	clientCloses bool // capability authentication_failure_close
	clientCancel bool // capability consumer_cancel_notify
	clientBlock  bool // capability connection.blocked
	migrating    bool // see InProcessAddr.Migrating
	envelopes    bool // see InProcessAddr.Envelopes
	local        bool // the connection is a LocalConn
	moving       bool // see LocalConn.Move
	getBatch     int  // if not 0, basic.get returns up to this many messages, followed by basic.get-empty

	secrets []string // of the connection.update-secret methods without a response; the first one is being checked

	origins []Origin // of the next messages; see LocalConn.PublishAll

	channels map[uint16]*channel
	recent   *channel            // of the last frame, which saves a lookup in channels
	refused  map[uint16]struct{} // channels closed for an error: what a thread of the client still sent is dropped
	left     bool                // its channels are being put in order, or are
	due      []*channel          // answers came: their backlog is to be worked off
	partial  int                 // bytes of unfinished messages
	coming   int                 // that they lack
	spare    int                 // the sum of content.spare
	ackAt    core.Time           // 0, or when a message may be with the client for too long
}

// newConn returns a connection whose Client the caller must set.
func newConn(f *Front, w socket.Wire) *conn {
	c := &conn{f: f, w: w, frameMax: frameMaxFirst, channels: map[uint16]*channel{}, refused: map[uint16]struct{}{}}
	if f.Gate().OAuth() != nil { // connection.start-ok may contain a token
		c.frameMax += oauth.TokenBytesMax
	}
	return c
}

// Feed takes what arrived.
func (c *conn) Feed(now core.Now, b []byte) error {
	c.heard = now.Mono
	c.reads++
	c.SetEventTime(now.Mono)
	err := c.input(now, b)
	c.endTurn()
	return err
}

// endTurn submits the collected publishes and settlements, and reports the memory of incomplete messages.
func (c *conn) endTurn() {
	allocated := min(c.partial+c.spare, partialBytesMax)
	expected := allocated
	if !c.Flow.AwaitsTransactionMemory() {
		expected = c.partial + c.coming
	}
	c.w.Gathered(allocated, min(expected, partialBytesMax))
	c.Flush()
}

var errProtocol = errors.New("client sent an unsupported protocol header")

// frames works off whole frames and gives what is left.
func (c *conn) frames(now core.Now, b []byte) (rest []byte, err error) {
	if c.stage == awaitsHeader {
		if len(b) < wire.ProtocolHeaderSize {
			return b, nil
		}
		if !wire.SpokenHeader(b) {
			c.w.Out().B = append(c.w.Out().B, wire.ProtocolHeader[:]...)
			socket.Refuse(c.w, events.Refusal{Asked: "connection", Text: "unsupported protocol header; expected AMQP 0-9-1 or 1.0"})
			return nil, errProtocol
		}
		b = b[wire.ProtocolHeaderSize:]
		c.start()
	}
	for c.stage != over {
		f, n, err := wire.Cut(b, c.frameMax)
		if err != nil {
			c.broken(model.AsReply(err))
			return nil, nil
		}
		if n == 0 {
			return b, nil
		}
		b = b[n:]
		if err := c.frame(now, f); err != nil {
			c.broken(model.AsReply(err))
		}
	}
	return nil, nil
}

// remember has the node remember why a channel or the connection is closed. That something is not there
// which a client asked for (a passive declaration) is an answer.
func (c *conn) remember(e *wire.Error) {
	if e.Code == wire.NotFound && (e.ID == wire.IDQueueDeclare || e.ID == wire.IDExchangeDeclare) {
		return
	}
	if d := auth.DenialIn(e); d != nil {
		c.denial = d
	}
	c.RecordRefusal(e.ID.Name(), e)
}

// frame takes one frame. Its error ends the connection.
func (c *conn) frame(now core.Now, f wire.Frame) error {
	if c.stage == closing {
		return c.whileClosing(f)
	}
	if c.stage == leaving {
		return nil
	}
	if err := f.Check(); err != nil {
		return err
	}
	if f.Channel == 0 {
		switch f.Type {
		case wire.FrameHeartbeat:
			return nil
		case wire.FrameHeader, wire.FrameBody:
			return f.Unexpected()
		}
		m, err := wire.ParseMethod(f.Payload)
		if err != nil {
			return err
		}
		return c.method(now, m)
	}
	if c.stage != running || f.Type == wire.FrameHeartbeat {
		return f.Unexpected()
	}
	return c.channelFrame(now, f)
}

// whileClosing waits for the client's close-ok, or for its own close.
func (c *conn) whileClosing(f wire.Frame) error {
	if f.Type != wire.FrameMethod || f.Channel != 0 {
		return nil
	}
	switch wire.PeekID(f.Payload) {
	case wire.IDConnectionCloseOk:
		c.end(nil)
	case wire.IDConnectionClose:
		c.send(0, &wire.ConnectionCloseOk{})
		c.end(nil)
	}
	return nil
}

// method takes a method of channel 0.
func (c *conn) method(now core.Now, m wire.Method) error {
	switch m := m.(type) {
	case *wire.ConnectionClose:
		return c.clientLeaves()
	case *wire.ConnectionStartOk:
		if c.stage == awaitsStartOk && !c.Auth.Waiting() {
			c.startOk(m)
			return nil
		}
	case *wire.ConnectionTuneOk:
		if c.stage == awaitsTuneOk {
			return c.tuneOk(now, m)
		}
	case *wire.ConnectionOpen:
		if c.stage == awaitsOpen && !c.Auth.Waiting() {
			c.open(m)
			return nil
		}
	case *wire.ConnectionUpdateSecret:
		if c.stage == running {
			return c.updateSecret(m)
		}
	}
	return &wire.Error{Code: wire.ChannelError, ID: m.ID(),
		Text: "unexpected method in connection state " + c.stage.String()}
}

// send appends a method.
func (c *conn) send(channel uint16, m wire.Method) {
	o := c.w.Out()
	o.B = wire.AppendMethod(o.B, channel, m)
}

// broken ends the connection by an error: all its channels are put in order, and
// the client is told.
func (c *conn) broken(e *wire.Error) {
	if c.stage >= closing {
		return
	}
	if c.stage < running {
		c.refuse(e)
		return
	}
	c.f.Log().Info("connection closed due to client error", "front", "amqp",
		"client", c.w.Info().Remote, "user", c.User(), "reply", e.Code, "text", e.Text)
	c.remember(e)
	c.ForceClose(e)
}

// ForceClose implements model.ClientHandler. It sends connection.close and closes all channels.
func (c *conn) ForceClose(e *wire.Error) {
	c.send(0, &wire.ConnectionClose{Code: e.Code, Text: e.ReplyText(), Class: e.ID.Class(),
		Method: e.ID.Method()})
	c.stage = closing
	c.failure = e
	c.cutAt(c.w.Now().Mono + closeWaitMax)
	c.leaveAll(nil)
}

// cutAt ends the connection at t whatever happens.
func (c *conn) cutAt(t core.Time) {
	c.deadline = t
	c.w.TickAt(t)
}

func (c *conn) end(err error) {
	c.stage = over
	c.End(err)
}

// clientLeaves answers connection.close once everything of the connection is in
// order: what its consumers held is back, its exclusive queues are gone.
func (c *conn) clientLeaves() error {
	c.stage = leaving
	c.BeginClose()
	c.cutAt(c.w.Now().Mono + closeWaitMax)
	c.leaveWhenDone()
	return nil
}

// leaveWhenDone answers connection.close when no channel has anything left to do.
func (c *conn) leaveWhenDone() {
	if c.stage != leaving || c.left {
		return
	}
	for _, ch := range c.channels {
		if !ch.closing && (ch.Busy() || len(ch.backlog) > 0) {
			return
		}
	}
	c.leaveAll(func() {
		if c.stage == leaving {
			c.send(0, &wire.ConnectionCloseOk{})
			c.end(nil)
			c.w.Wake()
		}
	})
}

// leaveAll ends every channel and removes the exclusive queues, then calls done
// with the lock held.
func (c *conn) leaveAll(done func()) {
	c.left = true
	for _, ch := range c.channels {
		ch.discard()
		ch.dead = true
	}
	clear(c.channels)
	c.endTurn()
	c.Close(done)
}

// Tick sends and expects heartbeats, works off what waited for answers, and ends
// what took too long.
func (c *conn) Tick(now core.Now) core.Time {
	c.SetEventTime(now.Mono)
	c.workOff(now)
	next := c.Client.Tick(now)
	if c.deadline != 0 && now.Mono >= c.deadline {
		c.end(c.failure)
		return 0
	}
	next = model.Earlier(model.Earlier(next, c.deadline), c.overdue(now.Mono))
	if c.heartbeat != 0 && c.stage >= running && c.stage < over {
		if now.Mono-c.heard > 2*c.heartbeat && !c.Flow.Throttled() {
			c.end(wire.Errorf(wire.ConnectionForced, "missed heartbeats from client, timeout: %ds",
				c.heartbeat/core.Second))
			return 0
		}
		next = model.Earlier(next, c.sendHeartbeat(now.Mono))
	}
	return next
}

// heartbeatsPerTimeout is how many heartbeats an idle connection gets within the negotiated timeout. The strictest
// clients give up after 1.5 times the timeout, so with three they outlast a pause of the node that is as long as it.
const heartbeatsPerTimeout = 3

// sendHeartbeat sends a heartbeat if one is due, and returns when the next one may be.
func (c *conn) sendHeartbeat(now core.Time) core.Time {
	interval := c.heartbeat / heartbeatsPerTimeout
	if due := c.said + interval; now < due {
		return due
	}
	if c.w.Out().Len() == 0 {
		c.w.Out().B = wire.AppendHeartbeat(c.w.Out().B)
		c.said = now
	}
	return now + interval
}

// workOff goes on with channels whose answers came.
func (c *conn) workOff(now core.Now) {
	for len(c.due) > 0 && c.stage < closing {
		ch := c.due[0]
		c.due = c.due[1:]
		ch.queued = false
		if !ch.dead && !ch.Busy() {
			if err := ch.workOff(now); err != nil {
				c.broken(model.AsReply(err))
			}
		}
	}
	c.leaveWhenDone()
	if len(c.due) == 0 {
		c.due = nil
	}
	c.endTurn()
}

// Drained gives consumers back the credit of the bytes that have left.
func (c *conn) Drained(now core.Now) {
	c.said = now.Mono
	c.Client.Drained(now)
}

// SetPace implements socket.Paced. A client does not miss heartbeats while its socket is not read.
func (c *conn) SetPace(now core.Now, p socket.Pace) {
	c.heard = now.Mono
	c.Flow.SetPace(now, p)
}

// Blocked implements model.ClientHandler.
func (c *conn) Blocked(reason string) {
	switch {
	case !c.clientBlock:
	case reason == "":
		c.send(0, &wire.ConnectionUnblocked{})
	default:
		c.send(0, &wire.ConnectionBlocked{Reason: reason})
	}
}

// Describe implements model.ClientHandler.
func (c *conn) Describe(info *model.ConnectionInfo) {
	info.ChannelMax, info.FrameMax, info.HeartbeatS = c.chanMax, c.frameMax, int(c.heartbeat/core.Second)
}

// Shut implements socket.Conn.
func (c *conn) Shut(now core.Now) {
	if c.stage < running {
		c.stage = over
	}
	c.Client.Shut(now)
}

// Closed puts in order what an ended connection leaves.
func (c *conn) Closed(now core.Now, err error) {
	c.stage = over
	for _, ch := range c.channels {
		ch.finishCommit()
		ch.discard()
	}
	c.Client.Closed(now, err)
}
