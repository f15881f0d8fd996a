package model

import (
	"bytes"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/events"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/acl"
	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/panics"
)

// conn is a connection with a text protocol: see exec. It is also its own socket.Wire, and checks that the model
// flushes, wakes the socket and resumes the channel after each of its callbacks.
type conn struct {
	*Client
	f  *fixture
	ch *Channel
	p  *Publisher
	cs *Consumer // the latest

	mu       sync.Mutex
	socket   socket.Info
	out      socket.Output
	notes    []string // what the peer would have received
	refusals []string
	bodies   []string // of the published messages, by their tag
	tickAt   core.Time

	owed, tracked, unacknowledged           int
	operations                              atomic.Int64 // an event loop ends them without the lock
	unwoken, busy, held, ready, ended, gone bool
}

func (f *fixture) newConn(space uint64) *conn {
	n, ip := len(f.conns), net.IPv4(127, 0, 0, 1)
	c := &conn{f: f, socket: socket.Info{ID: uint64(n) | space, Local: &net.TCPAddr{IP: ip, Port: 5672},
		Remote: &net.TCPAddr{IP: ip, Port: 4000 + n}}}
	f.conns = append(f.conns, c)
	return c
}

// dial returns a connection at the start of its handshake.
func (f *fixture) dial(p Protocol) *conn {
	c := f.newConn(0)
	c.Client = f.b.Connect(c, p, c)
	return c
}

// connect returns a connection with channel 1 in the default virtual host.
func (f *fixture) connect(p Protocol, user string) *conn {
	f.t.Helper()
	c := f.dial(p)
	c.Auth.LoginTrusted("PLAIN", user)
	c.do("open /", "ok")
	c.openChannel(1)
	return c
}

// openChannel opens the channel and the publisher that the following commands use.
func (c *conn) openChannel(number uint16) {
	c.event(func() {
		var err error
		if c.ch, err = c.OpenChannel(number, channelHandler{c}); err != nil {
			c.f.t.Fatal(err)
		}
		c.p = c.ch.NewPublisher(c.publisherOptions())
	})
	c.f.settle()
}

func (c *conn) publisherOptions() PublisherOptions {
	return PublisherOptions{
		OnOutcomes: func(outcomes []Outcome) {
			for _, o := range outcomes {
				text := c.bodies[o.Tag] + [...]string{" accepted", " unroutable", " full", " unavailable"}[o.Status]
				if o.Queue != nil {
					text += " " + o.Queue.Name
				}
				c.note(text)
			}
		},
		OnError:  func(_ uint64, err error) { c.done(err) },
		OnReturn: func(m *Message) { c.note(c.bodies[m.Tag], "returned from", string(m.Key)) },
		OnCancel: func(err error) { c.note("publisher canceled:", err) },
	}
}

func (c *conn) disconnect() {
	if !c.gone {
		c.gone = true
		c.event(func() { c.Closed(c.Now(), nil) })
		c.f.settle()
		c.f.equal("owed bytes, operations, channels, consumers, readers and appends of a closed connection",
			[]int{c.owed, int(c.operations.Load()), len(c.channels), len(c.consumers), len(c.readers.all), c.batch.Len()}, "[0 0 0 0 0 0]")
	}
}

func (c *conn) Lock() { c.mu.Lock() }

func (c *conn) Unlock() {
	if panics.Contained() && recover() != nil {
		c.ended = true
	}
	if c.unwoken || len(c.batch.Open()) > 0 || c.batch.Settling() {
		c.f.t.Errorf("the connection was not flushed and woken after %q", c.notes)
	}
	c.mu.Unlock()
}

func (c *conn) TickAt(t core.Time) {
	if t != 0 && (c.tickAt == 0 || t < c.tickAt) {
		c.tickAt = t
	}
}

func (c *conn) TrackOperation() func() {
	c.tracked++
	c.operations.Add(1)
	return func() { c.operations.Add(-1) }
}

func (c *conn) Out() *socket.Output            { return &c.out }
func (c *conn) Wake()                          { c.unwoken = false }
func (c *conn) Owe(n int)                      { c.owed += n }
func (c *conn) Gathered(int, int)              {}
func (c *conn) Hold(on bool)                   { c.held = on }
func (c *conn) Ready()                         { c.ready = true }
func (c *conn) End(error)                      { c.ended = true }
func (c *conn) Now() core.Now                  { return c.f.node.Now() }
func (c *conn) Info() socket.Info              { return c.socket }
func (c *conn) Traffic() socket.Traffic        { return socket.Traffic{Sent: 9} }
func (c *conn) AuditLog() (*audit.Log, string) { return &c.f.audit, "amqp" }
func (c *conn) Refused(r events.Refusal)       { c.refusals = append(c.refusals, nonzero(r)) }
func (c *conn) Blocked(reason string)          { c.note("blocked:" + reason) }
func (c *conn) Describe(info *ConnectionInfo)  { info.HeartbeatS = 60 }

func (c *conn) ForceClose(e *wire.Error) {
	c.note(e)
	c.Close(nil)
}

type channelHandler struct{ c *conn }

func (h channelHandler) Resume()                    { h.c.busy = h.c.ch.Busy() }
func (h channelHandler) Describe(info *ChannelInfo) { info.Unacked += h.c.unacknowledged }

func (c *conn) note(words ...any) {
	c.notes, c.unwoken = append(c.notes, strings.TrimSpace(fmt.Sprintln(words...))), true
}

func (c *conn) done(err error) { result[string](c)("ok", err) }

func (c *conn) finished() { c.note("finished") }

// result returns a done function that notes the value or the error.
func result[T any](c *conn) func(T, error) {
	return func(v T, err error) {
		if err != nil {
			c.note(err)
		} else {
			c.note(v)
		}
	}
}

// event runs fn with the lock held, as the socket does. fn must flush.
func (c *conn) event(fn func()) {
	c.Lock()
	defer c.Unlock()
	fn()
	c.busy = c.ch != nil && c.ch.Busy()
	c.Wake()
}

// call runs fn as a protocol's Feed does, and then calls expect.
func (c *conn) call(fn func(), want ...string) {
	c.f.t.Helper()
	c.event(func() {
		fn()
		c.Flush()
	})
	c.expect(want...)
}

// do is call for commands that are separated by semicolons.
func (c *conn) do(commands string, want ...string) {
	c.f.t.Helper()
	c.send(commands)
	c.f.expect(commands, c.take(), want...)
}

func (c *conn) send(commands string) {
	c.event(func() {
		c.start(commands)
		c.Flush()
	})
}

// start is for use with the lock held.
func (c *conn) start(commands string) {
	for line := range strings.SplitSeq(commands, ";") {
		c.exec(parseCommand(line))
	}
}

// must runs commands one after the other, and ignores their results unless they are errors.
func (c *conn) must(commands string) {
	c.f.t.Helper()
	for line := range strings.SplitSeq(commands, ";") {
		if c.send(line); slices.ContainsFunc(c.peek(), func(note string) bool { return strings.Contains(note, " - ") }) {
			c.f.t.Fatalf("%s: %q", line, c.notes)
		}
		c.take()
	}
}

// expect checks what the peer has received since the last check.
func (c *conn) expect(want ...string) {
	c.f.t.Helper()
	c.f.expect("output", c.take(), want...)
}

func (c *conn) peek() []string {
	if c.f.settle(); c.ch != nil && c.ch.Active() && c.busy != c.ch.Busy() {
		c.f.t.Errorf("the channel was not resumed after %q", c.notes)
	}
	return c.notes
}

func (c *conn) take() (notes []string) {
	notes, c.notes = c.peek(), nil
	return notes
}

// command has words, in which - is the empty text, and arguments of the form name=value. A comma makes a value a list.
type command struct {
	words []string
	args  wire.Table
}

func parseCommand(line string) (cmd command) {
	for _, word := range strings.Fields(line) {
		name, value, isArgument := strings.Cut(word, "=")
		n, err := strconv.ParseInt(value, 10, 64)
		switch {
		case !isArgument:
			cmd.words = append(cmd.words, word)
		case err == nil:
			cmd.args = cmd.args.PutInt(name, n)
		case value == "true":
			cmd.args = cmd.args.PutBool(name, true)
		case strings.Contains(value, ","):
			cmd.args = cmd.args.PutArray(name, stringArray(strings.Split(strings.TrimSuffix(value, ","), ",")))
		default:
			cmd.args = cmd.args.PutString(name, value)
		}
	}
	return cmd
}

func argumentsOf(text string) wire.Table { return parseCommand(text).args }

func (cmd command) word(i int) string {
	if i >= len(cmd.words) || cmd.words[i] == "-" {
		return ""
	}
	return cmd.words[i]
}

func (cmd command) has(flag string) bool { return slices.Contains(cmd.words[1:], flag) }

var outcomeNames = []string{core.Accept: "ack", core.Return: "return", core.Release: "release", core.Reject: "reject",
	core.Requeue: "requeue", core.Unsent: "unsent"}

// exec starts a command. Its first word selects the operation, and flags can follow the operands.
func (c *conn) exec(cmd command) {
	ch, name := c.ch, cmd.word(1)
	binding := Binding{Source: name, Destination: cmd.word(2), Key: cmd.word(3), ToQueue: !cmd.has("to-exchange"), Arguments: cmd.args}
	status := func(s QueueStatus, err error) {
		text := fmt.Sprintf("%s: %d ready, %d consumers", s.Name, s.Messages, s.Consumers)
		if s.Created {
			text = "created " + s.Name
		}
		result[string](c)(text, err)
	}
	found := func(q *Queue, err error) {
		if err != nil {
			c.note(err)
		} else {
			c.note(q.Name)
		}
	}
	switch cmd.word(0) {
	case "login": // USER PASSWORD
		c.Auth.Login("PLAIN", []byte("\x00"+name+"\x00"+cmd.word(2)), c.done)
	case "open":
		c.OpenVHost(name, c.done)
	case "update-secret":
		c.UpdateSecret(name, c.done)
	case "reauthenticate":
		c.Reauthenticate(name, c.done)
	case "queue":
		ch.DeclareQueue(&wire.QueueDeclare{Queue: name, Durable: cmd.has("durable") || cmd.args.Text("x-queue-type") != "",
			Exclusive: cmd.has("exclusive"), AutoDelete: cmd.has("auto-delete"), NoWait: cmd.has("no-counts"), Arguments: cmd.args}, status)
	case "temporary":
		ch.DeclareTemporaryQueue(name, found)
	case "reply-queue":
		ch.DeclareReplyQueue(found)
	case "inspect":
		ch.InspectQueue(name, cmd.has("no-counts"), status)
	case "describe":
		ch.DescribeQueue(name, status)
	case "find":
		ch.FindQueue(name, acl.Read, found)
	case "target-queue":
		ch.FindTargetQueue(name, found)
	case "purge":
		ch.PurgeQueue(name, result[int64](c))
	case "requeue-set-aside":
		ch.RequeueSetAside(name, result[int64](c))
	case "delete":
		ch.DeleteQueue(QueueDeletion{Name: name, IfUnused: cmd.has("if-unused"), IfEmpty: cmd.has("if-empty")}, result[int64](c))
	case "exchange": // NAME TYPE
		ch.DeclareExchange(&wire.ExchangeDeclare{Exchange: name, Type: cmd.word(2), Passive: cmd.has("passive"),
			AutoDelete: cmd.has("auto-delete"), Internal: cmd.has("internal"), Arguments: cmd.args}, c.done)
	case "target-exchange":
		ch.FindTargetExchange(name, func(_ *Exchange, err error) { c.done(err) })
	case "delete-exchange":
		ch.DeleteExchange(name, cmd.has("if-unused"), c.done)
	case "bind": // SOURCE DESTINATION KEY
		ch.Bind(binding, c.done)
	case "unbind":
		ch.Unbind(binding, c.done)
	case "bindings":
		ch.FindBindings(binding, func(all []Binding, err error) { result[string](c)(fmt.Sprint(len(all), " bindings"), err) })
	case "sync":
		ch.Sync(c.done)
	case "barrier":
		ch.Barrier(c.finished)
	case "close-channel":
		ch.Close(c.finished)
	case "publish": // EXCHANGE KEY BODY
		m := c.message(cmd)
		c.p.Publish(m)
		for _, reused := range append(m.ExtraKeys, m.Exchange, m.Key) { // the model must not keep them
			clear(reused)
		}
		if m.Fields != nil {
			*m.Fields = wire.Fields{}
		}
	case "consume":
		c.cs = ch.Consume(c.f.queue(name), c.consumerOptions(cmd), c.done)
		clear(cmd.args)
	case "subscribe":
		c.cs = ch.Subscribe(c.f.queue(name), c.consumerOptions(cmd))
	case "detach":
		c.cs.Detach(c.finished)
	default: // OUTCOME OFFSET...
		for _, word := range cmd.words[1:] {
			offset, _ := strconv.Atoi(word)
			c.cs.Settle(core.Offset(offset), core.Outcome(slices.Index(outcomeNames, cmd.word(0))))
		}
	}
}

// message returns a message whose headers are the arguments. The argument size replaces its body.
func (c *conn) message(cmd command) *Message {
	m := &Message{Exchange: []byte(cmd.word(1)), Key: []byte(cmd.word(2)), Mode: Confirmed, Tag: uint64(len(c.bodies)), Now: c.Now(),
		Mandatory: cmd.has("mandatory"), Synced: cmd.has("synced"), OnlyKey: cmd.has("only-key"), Fields: &wire.Fields{}}
	if c.bodies = append(c.bodies, cmd.word(3)); cmd.has("unconfirmed") {
		m.Mode = Unconfirmed
	} else if cmd.has("transactional") {
		m.Mode = Transactional
	}
	if headers := cmd.args.Without("size"); len(headers) > 0 {
		*m.Fields = wire.Fields{Flags: wire.HasHeaders, Headers: headers}
	}
	body := bytes.Repeat([]byte(cmd.word(3)), int(cmd.args.Int("size", 1)))
	m.Properties = m.Fields.Append(nil)
	m.Record = c.Slab.Record(m.Now.Wall, m.Exchange, m.Key, message.WithoutBCC(m.Properties, new(*m.Fields)), new(*m.Fields), body)
	if cmd.has("other-protocol") {
		m.ExtraKeys, _, _ = routingHeaders(bytes.Clone(cmd.args))
		m.Fields, m.Properties = nil, nil
	}
	return m
}

// consumerOptions returns the options of a consumer that delivers all it gets. A stream's consumer does so unless it is slow.
func (c *conn) consumerOptions(cmd command) ConsumerOptions {
	next := c.f.b.lastConsumerID.Load() + 1
	self := func() *Consumer { return c.consumers[core.ConsumerID(next<<4|consumerSpace)] }
	o := ConsumerOptions{NoAck: cmd.has("no-ack"), Arguments: cmd.args,
		CancelOnFailover: cmd.has("cancel-on-failover"), CancelOnLoss: cmd.has("cancel-on-loss"),
		Attach: core.Attach{Messages: int32(cmd.args.Int("credit", 100)), Bytes: cmd.args.Int("bytes", 0), Aside: cmd.has("get"),
			Exclusive: cmd.has("exclusive"), Tag: cmd.args.Text("tag")},
		OnMessage: func(l *core.Lend) {
			c.note(fmt.Sprintf("%.1s%s", l.Record.Value, strings.Repeat("+", int(l.Returned))))
			self().Delivered(l)
		},
		OnDrained: func(ready int64) { c.note("drained", ready) },
		OnCancel:  func(err error) { c.note("canceled:", err) },
		OnReadable: func() {
			if cs := self(); !cmd.has("slow") {
				for _, e := range cs.Entries() {
					c.note(fmt.Sprintf("%.1s", e.Record.Value))
				}
				cs.Advance(len(cs.Entries()))
				cs.Read()
			}
		},
	}
	if cmd.has("watch") {
		o.OnActive = func(active bool) { c.note("active", active) }
	}
	return o
}
