package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"trine/internal/admin"
	"trine/internal/front/events"
)

// events asks a node for what it remembers of one kind.
func (w web) events(kind string) []events.Event {
	w.t.Helper()
	var all admin.Events
	if err := json.Unmarshal([]byte(w.ask("guest", "GET", "/api/trine/v1/events?kind="+kind, "", 200)), &all); err != nil {
		w.t.Fatal(err)
	}
	return all.Items
}

// TestEventsListWhatEachProtocolRefuses: with the reason that the client is not told.
func TestEventsListWhatEachProtocolRefuses(t *testing.T) {
	p := startOn(t, "127.0.90.1", "--anonymous-from", "none")
	w := web{t, p.at["http"]}
	ctx, cancel := context.WithTimeout(t.Context(), scriptMax)
	defer cancel()

	if _, err := amqp091.Dial("amqp://eve:no@" + p.at["amqp"]); err == nil {
		t.Error("eve got in")
	}
	c, err := amqp091.Dial("amqp://guest:guest@" + p.at["amqp"])
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclarePassive("none", false, false, false, false, nil); err == nil {
		t.Error("there is a queue")
	}
	if ch, err = c.Channel(); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("q", true, false, false, false, amqp091.Table{"x-max-length": "many"}); err == nil {
		t.Error("a queue with many messages")
	}
	kafka := func(user, password string) *kadm.Client {
		c, err := kgo.NewClient(kgo.SeedBrokers(p.at["kafka"]), kgo.RetryTimeout(time.Second),
			kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return kadm.NewClient(c)
	}
	if _, err := kafka("eve", "no").ListTopics(ctx); err == nil {
		t.Error("eve got into Kafka")
	}
	w.ask("guest", "PUT", "/api/users/ann", `{"password":"ann","tags":"management"}`, 201)
	if r, err := kafka("ann", "ann").CreateTopic(ctx, 1, 1, nil, "orders"); err == nil {
		t.Error("ann made a topic", r)
	}
	sendRocket(t, p.at["broker"], `{"code":17,"opaque":1,"flag":0,"language":"JAVA","version":479,`+
		`"extFields":{"AccessKey":"eve","Signature":"AAAA","topic":"t"}}`)
	w.ask("eve", "GET", "/api/trine/v1/nodes", "", 401)
	w.ask("ann", "GET", "/api/trine/v1/nodes", "", 403)
	w.ask("ann", "PUT", "/api/users/eve", `{"password":"eve","tags":""}`, 401)
	sendTLS(t, p.at["kafka"])

	got := w.events("refused")
	for _, want := range []events.Event{
		{Protocol: "amqp", User: "eve", Asked: "login", Text: "invalid username or password"},
		{Protocol: "amqp", User: "guest", Asked: "queue.declare", Text: "x-max-length"},
		{Protocol: "kafka", User: "eve", Asked: "login", Text: "invalid username or password"},
		{Protocol: "kafka", User: "ann", Asked: "CreateTopics orders", Text: `TOPIC_AUTHORIZATION_FAILED: user "ann" may not create topic "orders"`},
		{Protocol: "kafka", Asked: "TLS", Text: "client sent a TLS handshake to a plaintext port"},
		{Protocol: "rocketmq", User: "eve", Asked: "UPDATE_AND_CREATE_TOPIC", Text: "check signature failed"},
		{Protocol: "http", User: "eve", Asked: "GET /api/trine/v1/nodes", Text: "invalid username or password"},
		{Protocol: "http", User: "ann", Asked: "GET /api/trine/v1/nodes", Text: "requires the monitoring or administrator tag"},
		{Protocol: "http", User: "ann", Asked: "PUT /api/users/eve", Text: "requires the administrator tag"},
	} {
		found := 0
		for _, e := range got {
			if e.Protocol == want.Protocol && e.User == want.User && e.Asked == want.Asked && strings.Contains(e.Text, want.Text) &&
				e.Node == 5 && e.At > 0 && e.Times > 0 && strings.HasPrefix(e.Client, "127.") {
				found++
			}
		}
		if found != 1 {
			t.Errorf("%d events are %+v", found, want)
		}
	}
	if len(got) != 9 {
		t.Errorf("%d events: %+v", len(got), got)
	}
	w.ask("ann", "GET", "/api/trine/v1/events", "", 403)
}

// sendRocket sends one request of the remoting protocol, and waits for its answer.
func sendRocket(t *testing.T, at, header string) {
	t.Helper()
	c := dial(t, at)
	frame := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)))
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(header)))
	if _, err := c.Write(append(frame, header...)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(c, frame); err != nil {
		t.Fatal(err)
	}
}

// sendTLS greets a port as clients of TLS do, and waits for the end.
func sendTLS(t *testing.T, at string) {
	t.Helper()
	c := dial(t, at)
	if _, err := c.Write([]byte("\x16\x03\x01\x00\x05\x01\x00\x00\x01\x00")); err != nil {
		t.Fatal(err)
	}
	_, _ = io.ReadAll(c)
}

func dial(t *testing.T, at string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(scriptMax))
	return c
}
