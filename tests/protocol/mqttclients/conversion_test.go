//go:build full

package mqttclients

import (
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.golang/paho"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// userProperties returns a message's user properties as sorted NAME=VALUE pairs, because AMQP's tables have no order.
func userProperties(m *paho.Publish) (pairs []string) {
	for _, property := range m.Properties.User {
		pairs = append(pairs, property.Key+"="+property.Value)
	}
	slices.Sort(pairs)
	return pairs
}

func withUserProperties(m *paho.Publish, pairs ...string) *paho.Publish {
	if m.Properties == nil {
		m.Properties = &paho.PublishProperties{}
	}
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		m.Properties.User.Add(name, value)
	}
	return m
}

// request has every property that AMQP can represent.
func request() *paho.Publish {
	return withUserProperties(&paho.Publish{Topic: "rooms/1/temperature", QoS: 1, Payload: []byte("21.5"),
		Properties: &paho.PublishProperties{ContentType: "text/plain", ResponseTopic: "replies/a b", CorrelationData: []byte("c1"),
			MessageExpiry: new(uint32(600))}}, "unit=celsius", "x-site=berlin")
}

func (v *vhost) session10(t *testing.T) *amqp10.Session {
	conn := nodes.Must(amqp10.Dial(bounded(t), "amqp://"+v.nextHost(), &amqp10.ConnOptions{HostName: "vhost:" + v.name,
		SASLType: amqp10.SASLTypePlain("guest", "guest")}))(t)
	t.Cleanup(func() { _ = conn.Close() })
	return nodes.Must(conn.NewSession(bounded(t), nil))(t)
}

var conversionScenarios = scenarios{
	"to-amqp091": func(t *testing.T, v *vhost) {
		deliveries, publisher := v.consume(t, "amq.topic", "rooms.*.temperature"), v.connect(t, "sensor")
		publisher.send(request())
		d := take(t, deliveries)
		equal(t, "exchange, routing key and body", []string{d.Exchange, d.RoutingKey, string(d.Body)},
			[]string{"amq.topic", "rooms.1.temperature", "21.5"})
		equal(t, "delivery mode", d.DeliveryMode, amqp.Persistent)
		equal(t, "content type, correlation ID, expiration and reply-to", []string{d.ContentType, d.CorrelationId, d.Expiration, d.ReplyTo},
			[]string{"text/plain", "c1", "600000", ""})
		equal(t, "headers", d.Headers, amqp.Table{"unit": "celsius", "x-site": "berlin", "x-reply-to-topic": "replies.a b"})

		publisher.publish(0, "rooms/2/temperature", "plain")
		d = take(t, deliveries)
		equal(t, "delivery mode for QoS 0", d.DeliveryMode, amqp.Transient)
		equal(t, "number of headers", len(d.Headers), 0)

		connect3(t, v.options3("tcp", "old")).publish(1, "rooms/3/temperature", "plain")
		d = take(t, deliveries)
		equal(t, "delivery mode for MQTT 3.1.1", d.DeliveryMode, amqp.Persistent)
		equal(t, "headers for MQTT 3.1.1", len(d.Headers), 0)
	},

	"to-amqp091-unrepresentable": func(t *testing.T, v *vhost) {
		deliveries, longName := v.consume(t, "amq.topic", "a"), strings.Repeat("n", 256)
		m := message("a")
		m.Properties = &paho.PublishProperties{CorrelationData: []byte{0, 0xFF}, ContentType: strings.Repeat("t", 256)}
		v.connect(t, "sensor").send(withUserProperties(m, "stop=first", "stop=second", longName+"=dropped"))
		d := take(t, deliveries)
		equal(t, "correlation ID and content type", d.CorrelationId+d.ContentType, "")
		equal(t, "x-correlation-id", d.Headers["x-correlation-id"], any("\x00\xFF"))
		equal(t, "repeated property", d.Headers["stop"], any("first"))
	},

	"from-amqp091": func(t *testing.T, v *vhost) {
		subscriber, channel := v.connect(t, "device").subscribe(1, "commands/+"), v.channel(t)
		publishAMQP(t, channel, "amq.topic", "commands.open", amqp.Publishing{Body: []byte("now"), DeliveryMode: amqp.Persistent,
			ContentType: "text/plain", CorrelationId: "c1", ReplyTo: "ignored", MessageId: "ignored", Expiration: "600000",
			Headers: amqp.Table{"x-reply-to-topic": "replies.a", "text": "é", "number": int32(-7), "yes": true, "null": nil,
				"time": time.Unix(1700000000, 0), "list": []any{"a"}, "table": amqp.Table{"a": "b"}, "bytes": []byte("a"), "invalid": "\xFF"}})
		m := subscriber.expect("now")
		equal(t, "topic, content type, response topic and correlation data",
			[]string{m.Topic, m.Properties.ContentType, m.Properties.ResponseTopic, string(m.Properties.CorrelationData)},
			[]string{"commands/open", "text/plain", "replies/a", "c1"})
		equal(t, "QoS", m.QoS, 1)
		equal(t, "user properties", userProperties(m), []string{"null=", "number=-7", "text=é", "time=1700000000", "yes=true"})
		equal(t, "has an expiry interval", m.Properties.MessageExpiry != nil, differs(v, true, false)) // RabbitMQ omits it.

		publishAMQP(t, channel, "amq.topic", "commands.close", amqp.Publishing{Body: []byte("transient"),
			Headers: amqp.Table{"x-correlation-id": "\x00\xFF"}})
		m = subscriber.expect("transient")
		equal(t, "QoS of a transient message", m.QoS, 0)
		equal(t, "correlation data", m.Properties.CorrelationData, []byte{0, 0xFF})
		equal(t, "user properties", userProperties(m), nil)
	},

	"from-amqp091-to-each-kind-of-session": func(t *testing.T, v *vhost) {
		subscribers := []*client{v.connect(t, "qos0").subscribe(0, "a/#"), v.connect(t, "qos1").subscribe(1, "a/#"),
			v.connect(t, "persistent", persistent).subscribe(1, "a/#")}
		publishAMQP(t, v.channel(t), "amq.topic", "a.b.c", persistentText("hello"))
		for _, subscriber := range subscribers {
			equal(t, "topic", subscriber.expect("hello").Topic, "a/b/c")
		}
	},

	"to-amqp10": func(t *testing.T, v *vhost) {
		v.bindQueue(t, "q", "amq.topic", "rooms.#", nil)
		receiver := nodes.Must(v.session10(t).NewReceiver(bounded(t), "/queues/q", nil))(t)
		v.connect(t, "sensor").send(request())
		m := nodes.Must(receiver.Receive(bounded(t), nil))(t)
		equal(t, "body", string(m.GetData()), "21.5")
		equal(t, "durable", m.Header.Durable, true)
		equal(t, "time to live", m.Header.TTL, differs(v, 10*time.Minute, 0)) // RabbitMQ drops the expiry interval.
		equal(t, "annotations", []any{m.Annotations["x-routing-key"], m.Annotations["x-site"]}, []any{"rooms.1.temperature", "berlin"})
		equal(t, "application properties", m.ApplicationProperties, map[string]any{"unit": "celsius"})
		equal(t, "content type", m.Properties.ContentType, new("text/plain"))
		equal(t, "correlation ID", m.Properties.CorrelationID, any([]byte("c1")))
		equal(t, "reply-to", m.Properties.ReplyTo, new("/exchanges/amq.topic/replies.a%20b"))
	},

	"from-amqp10": func(t *testing.T, v *vhost) {
		subscriber := v.connect(t, "device").subscribe(1, "commands/+")
		sender := nodes.Must(v.session10(t).NewSender(bounded(t), "/exchanges/amq.topic/commands.open", nil))(t)
		check(t, sender.Send(bounded(t), &amqp10.Message{Data: [][]byte{[]byte("no"), []byte("w")},
			Header: &amqp10.MessageHeader{Durable: true}, Annotations: amqp10.Annotations{"x-site": "berlin"},
			ApplicationProperties: map[string]any{"number": int64(7), "text": "a"},
			Properties: &amqp10.MessageProperties{ContentType: new("text/plain"), CorrelationID: []byte{0, 0xFF},
				ReplyTo: new("/exchanges/amq.topic/replies.a%20b")}}, nil))
		m := subscriber.expect("now")
		equal(t, "topic, content type, response topic and correlation data",
			[]string{m.Topic, m.Properties.ContentType, m.Properties.ResponseTopic, string(m.Properties.CorrelationData)},
			[]string{"commands/open", "text/plain", "replies/a b", "\x00\xFF"})
		equal(t, "QoS", m.QoS, 1)
		equal(t, "user properties", userProperties(m), []string{"number=7", "text=a", "x-site=berlin"})

		check(t, sender.Send(bounded(t), &amqp10.Message{Value: "hi", Header: &amqp10.MessageHeader{}}, nil))
		m = subscriber.expect("\x00\x53\x77\xA1\x02hi")
		equal(t, "content type of an amqp-value", m.Properties.ContentType, "message/vnd.rabbitmq.amqp")
		equal(t, "QoS of a message that is not durable", m.QoS, 0)
	},

	"request-to-amqp-service": func(t *testing.T, v *vhost) {
		requests, caller := v.consume(t, "amq.topic", "rooms.#"), v.connect(t, "caller").subscribe(1, "replies/+")
		caller.send(request())
		d := take(t, requests)
		replyTo, _ := d.Headers["x-reply-to-topic"].(string)
		publishAMQP(t, v.channel(t), "amq.topic", replyTo, amqp.Publishing{CorrelationId: d.CorrelationId, Body: []byte("ok")})
		equal(t, "correlation data", string(caller.expect("ok").Properties.CorrelationData), "c1")
	},

	"request-to-amqp10-service": func(t *testing.T, v *vhost) {
		v.bindQueue(t, "q", "amq.topic", "rooms.#", nil)
		session, caller, sent := v.session10(t), v.connect(t, "caller").subscribe(1, "replies/+"), request()
		sent.Properties.CorrelationData = []byte{0, 0xFF}
		caller.send(sent)
		p := nodes.Must(nodes.Must(session.NewReceiver(bounded(t), "/queues/q", nil))(t).Receive(bounded(t), nil))(t).Properties
		if p.ReplyTo == nil {
			t.Fatal("the request has no reply-to address")
		}
		response := &amqp10.Message{Data: [][]byte{[]byte("ok")}, Properties: &amqp10.MessageProperties{CorrelationID: p.CorrelationID}}
		check(t, nodes.Must(session.NewSender(bounded(t), *p.ReplyTo, nil))(t).Send(bounded(t), response, nil))
		equal(t, "correlation data", caller.expect("ok").Properties.CorrelationData, []byte{0, 0xFF})
	},

	// An AMQP application often copies the headers of a message to its result.
	"copied-headers": func(t *testing.T, v *vhost) {
		qos := differs[byte](v, 2, 1)
		deliveries, subscriber := v.consume(t, "amq.topic", "raw.#"), v.connect(t, "device", persistent).subscribe(qos, "#")
		v.connect(t, "sensor").send(&paho.Publish{Topic: "raw/1.0", QoS: qos, Payload: []byte("raw")})
		result := persistentText("result")
		result.Headers = take(t, deliveries).Headers
		publishAMQP(t, v.channel(t), "amq.topic", "results", result)
		equal(t, "topic", subscriber.expect("raw", "result").Topic, "results")
	},

	"headers-exchange": func(t *testing.T, v *vhost) {
		channel := v.channel(t)
		check(t, channel.ExchangeBind("amq.headers", "#", "amq.topic", false, nil))
		nodes.Must(channel.QueueDeclare("celsius", true, false, false, false, nil))(t)
		check(t, channel.QueueBind("celsius", "", "amq.headers", false, amqp.Table{"unit": "celsius"}))
		publisher := v.connect(t, "sensor")
		equal(t, "PUBACK with another value", publisher.tryPublish(withUserProperties(message("a"), "unit=kelvin")), noSubscribers)
		equal(t, "PUBACK with the bound value", publisher.tryPublish(withUserProperties(message("a"), "unit=celsius")), success)
	},

	"expiry": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(1, "a").disconnect()
		publisher := v.connect(t, "publisher")
		for _, seconds := range []uint32{1, 600} {
			publisher.send(&paho.Publish{Topic: "a", QoS: 1, Properties: &paho.PublishProperties{MessageExpiry: &seconds}})
		}
		publishAMQP(t, v.channel(t), "amq.topic", "a", amqp.Publishing{DeliveryMode: amqp.Persistent, Expiration: "1000", Body: []byte("expired")})
		publisher.publish(1, "a", "end")
		time.Sleep(2 * time.Second) // A longer pause has the same result.
		device := v.connect(t, "device", persistent)
		if left := device.expect("").Properties.MessageExpiry; left == nil || *left >= 600 || *left < 300 {
			t.Errorf("got the expiry interval %v, want a little less than 600 seconds", left)
		}
		device.expect("end")
	},
}
