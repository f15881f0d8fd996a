package rocketmqtest

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
)

// AsAdmin sends a request as the administrator, and expects success.
func (r *Client) AsAdmin(code int, fs Fields, body string) wire.Command {
	r.T.Helper()
	c := r.Ask(code, Signed("rocketmq", "12345678", fs, body), body)
	WantCode(r.T, c, wire.Success)
	return c
}

// AsAnn sends a request as the user ann, and checks whether that is allowed.
func (r *Client) AsAnn(may bool, code int, fs Fields, body string) {
	r.T.Helper()
	c := r.Ask(code, Signed("ann", "ann's own", fs, body), body)
	if (c.Code != wire.NoPermission) != may {
		r.T.Errorf("code %d %v: %d %s", code, fs, c.Code, c.Remark)
	}
}

// Signed returns the fields of a request with a user's access key and signature.
func Signed(user, password string, fs Fields, body string) Fields {
	all := Fields{"AccessKey": user}
	maps.Copy(all, fs)
	h := hmac.New(sha1.New, []byte(password))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprint(h, all[name])
	}
	h.Write([]byte(body))
	all["Signature"] = base64.StdEncoding.EncodeToString(h.Sum(nil))
	return all
}

// DeafWire is a socket.Wire that discards its output.
type DeafWire struct {
	sync.Mutex
	out    socket.Output
	Owed   int
	Broker *fronttest.Broker
}

func (d *DeafWire) Out() *socket.Output { return &d.out }

func (d *DeafWire) Wake() { d.out.Take(nil, nil) }

func (d *DeafWire) TickAt(core.Time) {}

func (d *DeafWire) Owe(n int) { d.Owed += n }

func (d *DeafWire) Gathered(int, int) {}

func (d *DeafWire) Hold(bool) {}

func (d *DeafWire) Ready() {}

func (d *DeafWire) End(error) {}

func (d *DeafWire) Now() core.Now { return d.Broker.Now() }

func (d *DeafWire) Info() socket.Info {
	at := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 10911}
	return socket.Info{ID: 1, Local: at, Remote: at}
}

// WantPulled checks how many messages a pull from the first queue of the topic t returns.
func (r *Client) WantPulled(from, count int) {
	r.T.Helper()
	if c, ms := r.Pull("t", 0, from, nil); len(ms) != count {
		r.T.Fatalf("pull from %d: got %d messages (code %d, %s), want %d", from, len(ms), c.Code, c.Remark, count)
	}
}

// Beat sends a heartbeat, and checks whether the broker has processed it, or has recognized it as a repetition.
func (r *Client) Beat(body string, processed bool) {
	r.T.Helper()
	c := r.Ask(wire.HeartBeat, nil, body)
	Equal(r.T, "response to the heartbeat", []any{c.Code, c.Str("IS_SUPPORT_HEART_BEAT_V2"), c.Str("IS_SUB_CHANGE")},
		[]any{wire.Success, "true", fmt.Sprint(processed)})
}

// Fill sends n messages to a topic's queues in turn, alternating the tags a and b.
func (r *Client) Fill(topic string, queues, n int) {
	r.T.Helper()
	for i := range n {
		if c := r.Produce(topic, i%queues, "TAGS\x01"+[]string{"a", "b"}[i%2]+"\x02", fmt.Sprint("m", i)); c.Code != 0 {
			r.T.Fatalf("put: %d %s", c.Code, c.Remark)
		}
	}
}

// Client sends single requests, exactly as a test specifies them.
type Client struct {
	T      *testing.T
	Server *Server
	Conn   net.Conn
	Form   wire.Form
	Opaque int32
	In     []byte
	Pushed []wire.Command // requests of the broker
}

// Dial connects a client.
func (s *Server) Dial(t *testing.T) *Client {
	t.Helper()
	if s.Sim != nil {
		return &Client{T: t, Server: s, Conn: s.newPipe()}
	}
	c, err := net.Dial("tcp", s.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &Client{T: t, Server: s, Conn: c}
}

// Fields are the header fields of a request.
type Fields map[string]any

// Send sends a request without waiting for its response.
func (r *Client) Send(code int, flag int32, fs Fields, body string) {
	r.T.Helper()
	r.Opaque++
	w := wire.Writer{}
	w.Begin(r.Form, code, r.Opaque, flag, "")
	for k, v := range fs {
		w.Str(k, fmt.Sprint(v))
	}
	w.Body()
	w.B = append(w.B, body...)
	w.End()
	if _, err := r.Conn.Write(w.B); err != nil {
		r.T.Fatal(err)
	}
}

// Next reads the next frame.
func (r *Client) Next() wire.Command {
	r.T.Helper()
	_ = r.Conn.SetReadDeadline(time.Now().Add(30 * time.Second))
	for {
		n, err := wire.FrameSize(r.In)
		if err != nil {
			r.T.Fatal(err)
		}
		if n > 0 && n <= len(r.In) {
			var c wire.Command
			if err := c.Parse(bytes.Clone(r.In[:n])); err != nil {
				r.T.Fatal(err)
			}
			r.In = r.In[n:]
			return c
		}
		b := make([]byte, 64<<10)
		m, err := r.Conn.Read(b)
		if err != nil {
			r.T.Fatalf("read: %v", err)
		}
		r.In = append(r.In, b[:m]...)
	}
}

// Ask sends a request and returns its response. It adds the broker's own requests to Pushed.
func (r *Client) Ask(code int, fs Fields, body string) wire.Command {
	r.T.Helper()
	r.Send(code, 0, fs, body)
	for {
		c := r.Next()
		if !c.IsAnswer() {
			r.Pushed = append(r.Pushed, c)
			continue
		}
		if c.Opaque != r.Opaque {
			r.T.Fatalf("answer to %d, not to %d", c.Opaque, r.Opaque)
		}
		return c
	}
}

// Produce sends a message, and returns the response.
func (r *Client) Produce(topic string, queue int, props, body string) wire.Command {
	r.T.Helper()
	return r.Ask(wire.SendMessageV2, Fields{"a": "pg", "b": topic, "c": "TBW102", "d": 4, "e": queue,
		"f": 0,
		"g": 1700000000000, "h": 0, "i": props}, body)
}

// Pull pulls as the group cg, and returns the response with its messages.
func (r *Client) Pull(topic string, queue, at int, more Fields) (wire.Command, []wire.Message) {
	r.T.Helper()
	fs := Fields{"consumerGroup": "cg", "topic": topic, "queueId": queue, "queueOffset": at,
		"maxMsgNums": 32,
		"sysFlag":    wire.PullSubscription, "commitOffset": 0, "suspendTimeoutMillis": 0,
		"subscription": "*",
		"subVersion":   1}
	for k, v := range more {
		fs[k] = v
	}
	c := r.Ask(wire.PullMessage, fs, "")
	var ms []wire.Message
	for b := c.Body; len(b) > 0; {
		m, n, err := wire.ParseMessage(b)
		if err != nil {
			r.T.Fatal(err)
		}
		ms, b = append(ms, m), b[n:]
	}
	return c, ms
}

// WantCode fails the test unless a response has a code.
func WantCode(t *testing.T, c wire.Command, code int) {
	t.Helper()
	if c.Code != code {
		t.Fatalf("code %d (%s), want %d", c.Code, c.Remark, code)
	}
}

// Heartbeat returns the body of a heartbeat for a consumer, which is also in the producer group pg.
func Heartbeat(client, group, topic string) string {
	return fmt.Sprintf(`{"clientID":%q,"consumerDataSet":[{"consumeFromWhere":"CONSUME_FROM_LAST_OFFSET",`+
		`"consumeType":"CONSUME_PASSIVELY","groupName":%q,"messageModel":"CLUSTERING","subscriptionDataSet":[`+
		`{"classFilterMode":false,"codeSet":[],"expressionType":"TAG","subString":"*","subVersion":1,`+
		`"tagsSet":[],"topic":%q}],"unitMode":false}],"producerDataSet":[{"groupName":"pg"}]}`, client,
		group, topic)
}

// HasSetting reports whether the broker's configuration has a line.
func (r *Client) HasSetting(line string) bool {
	r.T.Helper()
	return strings.Contains("\n"+string(r.Ask(wire.GetBrokerConfig, nil, "").Body), "\n"+line+"\n")
}

// CommittedOffset returns the offset of the group cg in the first queue of the topic "topic", or -1.
func (r *Client) CommittedOffset() int64 {
	c := r.Ask(wire.QueryConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "setZeroIfNotFound": false}, "")
	return c.Int("offset", -1)
}

// CommitOffset commits the offset that CommittedOffset returns.
func (r *Client) CommitOffset(at int) {
	WantCode(r.T, r.Ask(wire.UpdateConsumerOffset, Fields{"consumerGroup": "cg", "topic": "topic", "queueId": 0, "commitOffset": at}, ""), wire.Success)
}
