package pop

import (
	"bytes"
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/wire"
)

// client is a connection to one service, by the port of the broker b1.
type client struct {
	c         *cluster
	s         *Service
	conn      remoting.Conn
	wire      owingWire
	responses []*response // by their opaque numbers
}

type owingWire struct {
	*socket.Socketless
	owed int
}

func (w *owingWire) Owe(n int) { w.owed += n }

type response struct {
	wire.Command
	from             *client
	answered, oneway bool
	messages         []wire.Message
}

func (c *cluster) connect(s *Service) *client {
	client := &client{c: c, s: s, wire: owingWire{Socketless: socket.NewSocketless(socket.Info{}, c.Now)}}
	client.conn.Begin(&client.wire, client, c.Cluster().Sync)
	c.clients = append(c.clients, client)
	return client
}

func (c *client) Serve(now core.Now) {
	for _, r := range Requests {
		if r.Code == c.conn.Cmd.Code {
			r.Handler(c.s, &c.conn, "b1", now)
		}
	}
}

func (c *client) EndTurn(core.Now) {}

func (c *client) disconnect() {
	c.conn.Locked(func(core.Now) {
		c.conn.Over()
		c.s.Closed(&c.conn)
	})
	c.c.settle()
}

// poll runs the connection's timers, and reads its responses.
func (c *client) poll() {
	c.conn.Locked(func(now core.Now) {
		if !strings.Contains(c.c.paused, "connection") {
			c.conn.Tick(now)
		}
	})
	parts, _ := c.wire.Out().Take(nil, nil)
	for b := bytes.Join(parts, nil); len(b) > 0; {
		var cmd wire.Command
		n, _ := wire.AnswerSize(b)
		if err := cmd.Parse(b[:n]); err != nil || c.responses[cmd.Opaque].answered || c.responses[cmd.Opaque].oneway {
			c.c.t.Fatalf("unexpected response %q: %v", b[:n], err)
		}
		r := c.responses[cmd.Opaque]
		r.Command, r.answered, b = cmd, true, b[n:]
		for body := r.Body; ; {
			m, size, err := wire.ParseMessage(body)
			if err != nil {
				break
			}
			r.messages, body = append(r.messages, m), body[size:]
		}
	}
}

// pairs parses KEY=VALUE pairs, in whose values an underscore stands for a space. The last pair of a key counts.
func pairs(text string) map[string]string {
	all := map[string]string{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = strings.ReplaceAll(value, "_", " ")
	}
	return all
}

// submit sends a request without running any event. The field oneway sets that flag.
func (c *client) submit(code int, fields, body string) *response {
	r, flag := &response{from: c, oneway: strings.Contains(fields, "oneway")}, int32(0)
	if r.oneway {
		flag = wire.FlagOneway
	}
	var w wire.Writer
	w.Begin(wire.JSON, code, int32(len(c.responses)), flag, "")
	for key, value := range pairs("consumerGroup=g topic=t queueId=-1 invisibleTime=1000 " + fields) {
		w.Str(key, value)
	}
	w.Body()
	w.B = append(w.B, body...)
	w.End()
	c.responses = append(c.responses, r)
	c.conn.Locked(func(now core.Now) { c.c.equal("error of the frame", c.conn.Feed(now, w.B), nil) })
	return r
}

func (c *client) ask(code int, fields, body string) *response {
	defer c.c.settle()
	return c.submit(code, fields, body)
}

func (c *client) pop(fields string) *response { return c.ask(wire.PopMessage, fields, "") }

// wait sends a pop request that waits for ten seconds.
func (c *client) wait(fields string) *response { return c.pop("pollTime=10000 " + fields) }

// receipt returns the fields that refer to one message of a response.
func (r *response) receipt(i int) string {
	m := r.messages[i]
	return fmt.Sprintf("queueId=%d offset=%d extraInfo=0_%s_1000_%s_0_%s_%[1]d ", m.Queue, m.QueueOffset, r.Str("popTime"), r.Str("reviveQid"), m.Topic)
}

func (r *response) ack(i int) *response { return r.from.ask(wire.AckMessage, r.receipt(i), "") }

func (r *response) change(i int, fields string) *response {
	return r.from.ask(wire.ChangeInvisible, r.receipt(i)+fields, "")
}

var codeNames = map[int]string{wire.Success: "ok", wire.PollingTimeout: "none", wire.PollingFull: "full", wire.PullNotFound: "not found",
	wire.TopicNotExist: "no topic", wire.GroupNotExist: "no group", wire.InvalidParameter: "invalid", wire.NoPermission: "denied",
	wire.ServiceNotAvailable: "unavailable", wire.SubscriptionParse: "bad filter", wire.SystemError: "error", wire.MessageIllegal: "illegal",
	wire.NoMessage: "no message"}

func (r *response) String() string {
	var names []string
	for i := range r.messages {
		names = append(names, nameOf(&r.messages[i]))
	}
	switch {
	case !r.answered:
		return "pending"
	case len(names) > 0:
		return strings.Join(names, " ")
	}
	return codeNames[r.Code]
}

// is checks the messages of a response, or else the name of its code.
func (r *response) is(want string) *response {
	r.from.c.t.Helper()
	r.from.c.equal("response", r.String(), want)
	return r
}

// has checks fields of the header. An empty value stands for a missing field.
func (r *response) has(format string, args ...any) *response {
	r.from.c.t.Helper()
	for key, want := range pairs(fmt.Sprintf(format, args...)) {
		r.from.c.equal(key, r.Str(key), want)
	}
	return r
}
