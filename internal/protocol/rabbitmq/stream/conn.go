package stream

import (
	"bytes"
	"fmt"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/stream/wire"
	amqpwire "trine/internal/protocol/rabbitmq/wire"
)

// stage is the state of a connection.
type stage uint8

const (
	authenticating stage = iota
	tuning
	opening
	running
	closing // the broker waits for the response to its Close, or for the last confirmations
	ended
)

const (
	// closeWait is how long the broker stays in the stage closing.
	closeWait = 5 * core.Second
	// queriesMax limits the queries of a connection that wait for their result.
	queriesMax = 64
	// unsentBytesMax is the output above which no further request is handled, because a response can be large.
	unsentBytesMax = 4 << 20
	// inputKeepMax is the largest input buffer that an idle connection keeps.
	inputKeepMax = 128 << 10
)

// conn is one connection. The Wire's lock guards all of it.
type conn struct {
	*model.Client
	server  *Server
	w       socket.Wire
	channel *model.Channel // set when the connection is open

	stage          stage
	mechanism      string
	frameMax       int // in force
	tunedFrameMax  int // once the connection is open
	deliverVersion uint16
	heartbeat      core.Time // 0: none
	heardAt        core.Time
	sentAt         core.Time
	correlation    uint32 // of the broker's last request

	in       []byte   // input that was not processed yet
	held     int      // how much of it waits for an earlier command, and counts toward the memory budget
	blocking int      // pending commands that later ones must wait for
	queries  int      // other pending commands
	deferred []func() // run by the next Tick
	timer    timer

	publishers    map[uint8]*publisher
	subscriptions map[uint8]*subscription
	ingest        ingest
	outflow       outflow
}

// timer is a function that Tick calls at a given time.
type timer struct {
	at core.Time // 0: not set
	fn func()
}

func (s *Server) open(w socket.Wire) socket.Conn {
	c := &conn{server: s, w: w, frameMax: s.handshakeFrameMax(), deliverVersion: 1,
		publishers: map[uint8]*publisher{}, subscriptions: map[uint8]*subscription{}}
	c.Client = s.broker.Connect(w, model.Stream, c)
	return c
}

// Feed implements socket.Conn.
func (c *conn) Feed(now core.Now, b []byte) error {
	c.heardAt = now.Mono
	c.SetEventTime(now.Mono)
	if len(c.in) > 0 {
		c.in = socket.AppendInput(c.in, b)
		b = c.in
	}
	c.process(b)
	if c.stage < running && len(c.in) > 2*c.frameMax {
		c.fail("connection", wire.Errorf(wire.FrameTooLarge, "too many requests before the connection is open"))
	}
	return nil
}

// ReceiveBuffer implements socket.Receiver.
func (c *conn) ReceiveBuffer() (spare []byte) {
	if c.stage == running && c.held == 0 {
		size, _ := wire.Size(c.in, c.frameMax)
		c.in, spare = socket.GrowInput(c.w, c.in, size)
	}
	return spare
}

// process handles the frames in b until one has to wait, and keeps the rest in c.in.
func (c *conn) process(b []byte) {
	c.ingest.unpacked = 0
	for c.stage != ended && !c.waiting() {
		if c.ingest.publisher != nil {
			c.continuePublish()
			continue
		}
		frame, rest, err := wire.Cut(b, c.frameMax)
		if err != nil {
			c.fail("connection", err)
			c.end(err) // the next frame cannot be found
		}
		if frame == nil {
			break
		}
		b = rest
		c.ingest.ownsFrame = len(c.in) > inputKeepMax && len(c.in) == wire.SizeBytes+len(frame) // keep drops that buffer
		if command, err := wire.Decode(frame); err != nil {
			c.fail(command.Key.String(), err)
		} else if err := c.dispatch(&command); err != nil {
			c.fail(command.Key.String(), err)
		}
	}
	c.keep(b)
	c.flushPublishers()
	c.Flush()
}

// waiting reports whether the next frame has to wait for earlier ones.
func (c *conn) waiting() bool {
	return c.stage < closing && (c.blocking > 0 || c.queries >= queriesMax || c.ingest.paused() ||
		c.w.Out().Len() >= unsentBytesMax)
}

// keep stores unprocessed input, and counts it toward the memory budget.
func (c *conn) keep(rest []byte) {
	budget := c.server.opts.Budget
	switch {
	case c.stage == ended, len(rest) == 0 && cap(c.in) > inputKeepMax:
		c.in = nil
	case cap(c.in) > inputKeepMax && len(rest) < len(c.in)/2 && budget.Level() >= budget.Max()/4:
		c.in = bytes.Clone(rest) // the connection may have to wait for memory, and spare capacity is not counted
	case len(rest) != len(c.in) || len(rest) > 0 && &rest[0] != &c.in[0]:
		c.in = append(c.in[:0], rest...)
	}
	held, partial := 0, len(c.in)
	if c.waiting() {
		c.in = socket.TrimInput(c.in)
		held, partial = len(c.in)+len(c.ingest.entries.Rest()), 0
	}
	if held != c.held {
		c.w.Owe(held - c.held)
		c.held = held
	}
	size, _ := wire.Size(c.in[:partial], c.frameMax)
	c.w.Gathered(socket.InputMemory(c.in[:partial], size), size)
}

// resume makes the next Tick continue with the input that has waited, which keeps that work off the event loop.
func (c *conn) resume() {
	if c.held > 0 || c.ingest.publisher != nil {
		c.w.TickAt(c.w.Now().Mono)
	}
}

// dispatch handles a command. An error closes the connection.
func (c *conn) dispatch(m *wire.Command) error {
	switch {
	case m.Key == wire.Heartbeat:
	case m.Key == wire.Close:
		c.closeRequested(m)
	case c.stage == closing:
		if m.Key == wire.Close|wire.Response {
			c.end(nil)
		}
	case c.stage < running:
		return c.handshake(m)
	case m.Key == wire.Publish:
		return c.publish(m)
	case m.Key == wire.Credit:
		c.credit(m.ID, m.Credit)
	default:
		handle := handlers[m.Key]
		if handle.run == nil {
			return unexpected(m)
		}
		if handle.late || !socket.Abandoned(c.w, m.Key == wire.StoreOffset) {
			handle.run(c.newRequest(m, handle.query))
		}
	}
	return nil
}

func unexpected(m *wire.Command) error {
	return wire.Errorf(wire.UnknownFrame, "unexpected %s frame", m.Key)
}

// begin starts a frame in the output. Pass the result to send.
func (c *conn) begin(key wire.Key) wire.Writer { return wire.Begin(c.w.Out().B, key) }

func (c *conn) send(w wire.Writer) { c.w.Out().B = w.End() }

// beginRequest starts a request to the client, with a new correlation ID.
func (c *conn) beginRequest(key wire.Key) wire.Writer {
	c.correlation++
	return c.begin(key).Uint32(c.correlation)
}

// locked runs fn with the lock held, for a callback from another goroutine.
func (c *conn) locked(fn func()) {
	c.w.Lock()
	defer c.w.Unlock()
	fn()
	c.Flush()
	c.w.Wake()
}

// later runs fn in the next Tick.
func (c *conn) later(fn func()) {
	c.deferred = append(c.deferred, fn)
	c.w.TickAt(c.w.Now().Mono)
}

// after runs fn after a delay. It replaces a function that was scheduled before.
func (c *conn) after(delay core.Time, fn func()) {
	c.timer = timer{c.w.Now().Mono + delay, fn}
	c.w.TickAt(c.timer.at)
}

// Tick implements socket.Conn.
func (c *conn) Tick(now core.Now) core.Time {
	next := c.Client.Tick(now)
	next = model.Earlier(next, c.checkQueries(now.Mono))
	for len(c.deferred) > 0 {
		fn := c.deferred[0]
		c.deferred = c.deferred[1:]
		fn()
	}
	if t := c.timer; t.at != 0 && now.Mono >= t.at {
		c.timer = timer{}
		t.fn()
	}
	c.process(c.in)
	c.resumeMembers()
	next = model.Earlier(next, model.Earlier(c.checkConsumerUpdates(now.Mono), c.checkHeartbeats(now.Mono)))
	return model.Earlier(next, c.timer.at)
}

// checkHeartbeats sends a heartbeat if one is due, and ends a silent connection. It returns when to call it again.
func (c *conn) checkHeartbeats(now core.Time) core.Time {
	if c.heartbeat == 0 || c.stage != running {
		return 0
	}
	if c.Flow.Throttled() {
		c.heardAt = now
	}
	if now-c.heardAt > 2*c.heartbeat {
		c.end(fmt.Errorf("missed heartbeats from client, timeout: %ds", c.heartbeat/core.Second))
		return 0
	}
	if c.w.Out().Len() == 0 && now-c.sentAt >= c.heartbeat/4 {
		c.send(c.begin(wire.Heartbeat))
	}
	return now + c.heartbeat/2
}

// SetPace implements socket.Paced.
func (c *conn) SetPace(now core.Now, p socket.Pace) {
	c.heardAt = now.Mono
	c.Flow.SetPace(now, p)
}

// Drained implements socket.Conn.
func (c *conn) Drained(now core.Now) {
	if c.sentAt = now.Mono; !c.waiting() {
		c.resume()
	}
	c.serveSubscriptions()
	c.Client.Drained(now)
}

// closeRequested answers the client's Close, after its messages have been stored.
func (c *conn) closeRequested(m *wire.Command) {
	r := c.newRequest(m, false)
	c.afterConfirms(&c.ingest.unconfirmed, func() {
		c.release()
		c.send(r.response(wire.OK))
		c.end(nil)
	})
}

// fail closes the connection because of an error of the client.
func (c *conn) fail(request string, err error) {
	if c.stage < closing {
		c.report(request, err)
		c.closeWith(codeOf(err), err)
	}
}

// report logs the error of a client whose connection is being closed.
func (c *conn) report(request string, err error) {
	c.server.broker.Log().Info("connection closed due to client error", "front", "stream",
		"client", c.w.Info().Remote, "user", c.User(), "err", err)
	c.RecordRefusal(request, err)
}

// ForceClose implements model.ClientHandler. It sends no Close frame, because the Java client reconnects only if the
// socket closes without one. Messages that are being stored are confirmed first, so that the client need not resend them.
func (c *conn) ForceClose(*amqpwire.Error) {
	if c.stage >= closing {
		return
	}
	c.stage = closing
	end := func() {
		c.release()
		c.end(nil)
	}
	if c.blocking > 0 || c.ingest.publisher != nil || c.ingest.unpacking { // an unfinished command must not continue
		end()
		return
	}
	c.BeginClose()
	for _, s := range c.subscriptions {
		s.close()
	}
	c.after(closeWait, end)
	c.afterConfirms(&c.ingest.unconfirmed, end)
}

// closeWith sends Close, and ends the connection when the client has responded.
func (c *conn) closeWith(code wire.Code, reason error) {
	if c.stage >= closing {
		return
	}
	wasRunning := c.stage == running
	c.stage = closing
	c.release()
	c.send(c.beginRequest(wire.Close).Code(c.server.count(code, 1)).Text(reason.Error()))
	if !wasRunning {
		c.end(reason)
		return
	}
	c.after(closeWait, func() { c.end(reason) })
	c.resume()
}

func (c *conn) end(err error) {
	c.stage = ended
	c.w.End(err)
}

// release ends all publishers and subscriptions, and removes the connection from listings.
func (c *conn) release() {
	c.flushPublishers()
	for _, p := range c.publishers {
		p.close()
	}
	for _, s := range c.subscriptions {
		s.close()
	}
	c.Client.Close(nil)
}

// Closed implements socket.Conn.
func (c *conn) Closed(now core.Now, err error) {
	c.stage = ended
	c.flushPublishers()
	c.Client.Closed(now, err)
	c.release()
}

// endStream ends the connection's publishers and subscriptions of a stream, and tells the client, which then looks the
// stream up again. The protocol cannot end only one of them.
func (c *conn) endStream(name string) {
	used := false
	for _, p := range c.publishers {
		if p.queue.Name == name {
			used = true
			p.close()
		}
	}
	for _, s := range c.subscriptions {
		if s.consumer.Queue.Name == name {
			used = true
			s.close()
		}
	}
	if used {
		c.send(c.begin(wire.MetadataUpdate).Code(wire.StreamNotAvailable).Text(name))
		c.serveSubscriptions()
	}
}

// Blocked implements model.ClientHandler. The protocol has no way to report an alarm.
func (c *conn) Blocked(string) {}

// Describe implements model.ClientHandler.
func (c *conn) Describe(info *model.ConnectionInfo) {
	info.FrameMax, info.HeartbeatS = c.frameMax, int(c.heartbeat/core.Second)
}

// channelHandler implements model.ChannelHandler. Requests resume the connection themselves.
type channelHandler struct{}

func (channelHandler) Resume()                     {}
func (channelHandler) Describe(*model.ChannelInfo) {}
