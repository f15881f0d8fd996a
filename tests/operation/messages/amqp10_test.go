//go:build full

package messages

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/twmb/franz-go/pkg/kgo"
)

// amqp10Client publishes and receives with AMQP 1.0, in the virtual host "/".
type amqp10Client struct {
	*testing.T
	ctx     context.Context
	session *amqp10.Session
}

func newAMQP10Client(t *testing.T) amqp10Client {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	conn, err := amqp10.Dial(ctx, "amqp://guest:guest@"+cluster.Hosts[1]+":5672", nil)
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	session, err := conn.NewSession(ctx, nil)
	check(t, err)
	return amqp10Client{t, ctx, session}
}

func (c amqp10Client) api(method, path, body string) {
	c.Helper()
	check(c.T, cluster.API(method, "guest:guest", path, body, nil))
}

// query sends a POST request to the HTTP API, and returns the response.
func (c amqp10Client) query(path, body string) string {
	c.Helper()
	var response json.RawMessage
	check(c.T, cluster.API("POST", "guest:guest", path, body, &response))
	return string(response)
}

func (c amqp10Client) declare(queue, arguments string) {
	c.Helper()
	c.api("PUT", "queues/%2F/"+queue, `{"durable":true,"arguments":{`+arguments+`}}`)
}

func (c amqp10Client) send(address string, m *amqp10.Message) {
	c.Helper()
	sender, err := c.session.NewSender(c.ctx, address, nil)
	check(c.T, err)
	check(c.T, sender.Send(c.ctx, m, nil))
}

func (c amqp10Client) receive(queue string, filters ...amqp10.LinkFilter) *amqp10.Message {
	c.Helper()
	receiver, err := c.session.NewReceiver(c.ctx, "/queues/"+queue, &amqp10.ReceiverOptions{Filters: filters})
	check(c.T, err)
	m, err := receiver.Receive(c.ctx, nil)
	check(c.T, err)
	return m
}

// expectIntact checks that the next message of a queue has the bare message and footer of unconvertible().
func (c amqp10Client) expectIntact(queue string) {
	c.Helper()
	m := c.receive(queue)
	got, err := (&amqp10.Message{Properties: m.Properties, ApplicationProperties: m.ApplicationProperties, Data: m.Data,
		Value: m.Value, Footer: m.Footer}).MarshalBinary()
	check(c.T, err)
	if want, _ := unconvertible().MarshalBinary(); !bytes.Equal(got, want) {
		c.Errorf("queue %s:\n got %q\nwant %q", queue, got, want)
	}
}

// unconvertible returns a message in which a conversion to AMQP 0-9-1 would change every section.
func unconvertible() *amqp10.Message {
	return &amqp10.Message{Properties: &amqp10.MessageProperties{MessageID: uint64(7), Subject: new("greeting")},
		ApplicationProperties: map[string]any{"id": amqp10.UUID{15: 1}}, Data: [][]byte{[]byte("hel"), []byte("lo")},
		Footer: amqp10.Annotations{"x-sum": true}}
}

func TestAMQP10MessagesStayIntactInsideTheCluster(t *testing.T) {
	t.Parallel()
	for name, route := range map[string]func(c amqp10Client, from, to string){
		"dead-letter": func(c amqp10Client, from, to string) {
			c.declare(from, `"x-message-ttl":0,"x-dead-letter-exchange":"","x-dead-letter-routing-key":"`+to+`"`)
			c.send("/queues/"+from, unconvertible())
		},
		"delay": func(c amqp10Client, from, to string) {
			c.api("PUT", "exchanges/%2F/"+from, `{"type":"x-delayed-message","arguments":{"x-delayed-type":"headers"}}`)
			c.api("POST", "bindings/%2F/e/"+from+"/q/"+to, `{"arguments":{"id":"00000000-0000-0000-0000-000000000001"}}`)
			m := unconvertible()
			m.Annotations = amqp10.Annotations{"x-delay": 1}
			c.send("/exchanges/"+from, m)
		},
		"history": func(c amqp10Client, from, to string) {
			c.api("PUT", "exchanges/%2F/"+from, `{"type":"x-recent-history"}`)
			c.declare(from, "")
			c.api("POST", "bindings/%2F/e/"+from+"/q/"+from, `{}`)
			c.send("/exchanges/"+from, unconvertible())
			c.api("POST", "bindings/%2F/e/"+from+"/q/"+to, `{}`)
		},
		"move": func(c amqp10Client, from, to string) {
			c.declare(from, "")
			m := unconvertible()
			m.Properties.UserID = []byte("guest")
			c.send("/queues/"+from, m)
			c.api("POST", "trine/v1/move-messages", fmt.Sprintf(`{"vhost":"/","from":%q,"to":%q}`, from, to))
		},
		"shovel": func(c amqp10Client, from, to string) {
			c.declare(from, `"x-queue-type":"stream"`)
			c.send("/queues/"+from, unconvertible())
			c.api("PUT", "parameters/shovel/%2F/"+from, fmt.Sprintf(`{"value":{"src-uri":"amqp://","src-queue":%q,`+
				`"src-consumer-args":{"x-stream-offset":"first"},"src-delete-after":1,"dest-uri":"amqp://","dest-queue":%q}}`, from, to))
		},
		"backup": func(c amqp10Client, from, to string) {
			c.send("/queues/"+to, unconvertible())
			dir := c.TempDir()
			run(c.T, "", "backup create "+dir+"/ --queue "+to)
			c.api("DELETE", "queues/%2F/"+to, "")
			run(c.T, "", "backup restore "+dir+"/ --queue "+to)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newAMQP10Client(t)
			from, to := "intact-"+name+"-source", "intact-"+name
			c.declare(to, "")
			route(c, from, to)
			c.expectIntact(to)
		})
	}
}

func TestShovelThatAddsHeadersConvertsAMQP10Messages(t *testing.T) {
	t.Parallel()
	c := newAMQP10Client(t)
	c.declare("converted-source", "")
	c.declare("converted", "")
	c.send("/queues/converted-source", unconvertible())
	c.api("PUT", "parameters/shovel/%2F/converted", `{"value":{"src-uri":"amqp://","src-queue":"converted-source",`+
		`"src-delete-after":1,"dest-uri":"amqp://","dest-queue":"converted","dest-add-forward-headers":true}}`)
	m := c.receive("converted")
	if string(m.GetData()) != "hello" || m.Properties.MessageID != "7" || m.Annotations["x-shovelled"] == nil {
		t.Errorf("got %+v with properties %+v", m, m.Properties)
	}
}

func TestToolsShowAMQP10Messages(t *testing.T) {
	t.Parallel()
	c := newAMQP10Client(t)
	c.declare("shown", "")
	c.send("/queues/shown", unconvertible())
	contains(t, c.query("trine/v1/messages/search", `{"protocol":"amqp","vhost":"/","name":"shown","text":"hello"}`),
		`"hello"`, `"subject"`, `"greeting"`)
	contains(t, c.query("queues/%2F/shown/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`),
		`"payload":"hello"`, `"message_id":"7"`)
	contains(t, run(t, "", "consume shown --ack --format json"), `"body":"hello"`, `"id":"00000000-0000-0000-0000-000000000001"`)
}

func TestKafkaAndAMQP10ShareATopic(t *testing.T) {
	t.Parallel()
	c := newAMQP10Client(t)
	run(t, "", "topic create mixed10 --partitions 1")
	run(t, "", "stream share kafka/mixed10 --with amqp=mixed10-stream")
	k := kafkaClient(t, "mixed10", kgo.ConsumeTopics("mixed10"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	check(t, k.ProduceSync(c.ctx, &kgo.Record{Key: []byte("k"), Value: []byte("from Kafka"),
		Headers: []kgo.RecordHeader{{Key: "region", Value: []byte("eu")}}}).FirstErr())
	m := c.receive("mixed10-stream", amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first"))
	if string(m.GetData()) != "from Kafka" || m.ApplicationProperties["region"] != "eu" || m.Annotations["x-trine-key"] != "k" {
		t.Errorf("got %+v", m)
	}

	c.send("/queues/mixed10-stream", &amqp10.Message{Annotations: amqp10.Annotations{"x-trine-key": "k2"}, Value: "text"})
	var records []*kgo.Record
	for len(records) < 2 {
		fetches := k.PollFetches(c.ctx)
		check(t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	if r := records[1]; string(r.Key) != "k2" || string(r.Value) != "text" || len(r.Headers) != 0 {
		t.Errorf("got %s=%s with headers %v", r.Key, r.Value, r.Headers)
	}
}

func TestMovedMessagesAreNotCopiedToTheirCCQueues(t *testing.T) {
	t.Parallel()
	c := newAMQP10Client(t)
	for _, queue := range []string{"cc-source", "cc-copy", "cc-target"} {
		c.declare(queue, "")
	}
	m := amqp10.NewMessage([]byte("1.0"))
	m.Annotations = amqp10.Annotations{"x-cc": []any{"cc-copy"}}
	c.send("/queues/cc-source", m)
	c.api("POST", "exchanges/%2F/amq.default/publish",
		`{"routing_key":"cc-source","properties":{"headers":{"CC":["cc-copy"]}},"payload":"0-9-1","payload_encoding":"string"}`)
	contains(t, c.query("trine/v1/move-messages", `{"vhost":"/","from":"cc-source","to":"cc-target"}`), `"moved": 2`)
	for _, queue := range []string{"cc-copy", "cc-target"} {
		got := c.query("queues/%2F/"+queue+"/get", `{"count":10,"ackmode":"ack_requeue_false","encoding":"auto"}`)
		if strings.Count(got, `"payload":`) != 2 || strings.Count(got, `"CC":`) != 2 {
			t.Errorf("queue %s has %s, want two messages with their CC headers", queue, got)
		}
	}
}
