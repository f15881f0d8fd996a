//go:build full

package mqttclients

import (
	"fmt"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

const timestampSetting = "message_interceptors.incoming.set_header_timestamp.overwrite"

func TestTimestampInterceptorRecordsTheArrival(t *testing.T) {
	t.Parallel()
	for _, overwrite := range []bool{false, true} {
		b := newBroker(t, newHosts(1)...)
		start(t, b.prepareTrine(t, []string{fmt.Sprint(timestampSetting, "=", overwrite)}))
		b.run(t, timestampScenarios(overwrite))
	}
}

func TestTimestampInterceptorAgreesWithRabbitMQ(t *testing.T) {
	for _, overwrite := range []bool{false, true} {
		t.Run(fmt.Sprint("overwrite=", overwrite), func(t *testing.T) {
			startRabbitMQVersion(t, "4.2", "mqtt", "verify_none", fmt.Sprint(timestampSetting, " = ", overwrite)).
				run(t, timestampScenarios(overwrite))
		})
	}
}

// timestampScenarios describe each time in a message by its origin.
func timestampScenarios(overwrite bool) scenarios {
	const broker, publisher = "broker", "publisher"
	began, old := time.Now().Truncate(time.Second), time.Unix(1000, 0)
	origin := func(value any) string {
		if ms, ok := value.(int64); ok {
			value = time.UnixMilli(ms)
		}
		switch at, _ := value.(time.Time); {
		case at.Equal(old):
			return publisher
		case at.Before(began) || at.After(time.Now().Add(time.Second)):
			return fmt.Sprintf("%T %[1]v", value)
		}
		return broker
	}
	origins := func(timestamp time.Time, headers amqp.Table) [2]string {
		return [2]string{origin(timestamp), origin(headers["timestamp_in_ms"])}
	}
	kept := publisher
	if overwrite {
		kept = broker
	}
	send10 := func(t *testing.T, v *vhost, m *amqp10.Message) {
		m.Data = [][]byte{[]byte("1.0")}
		sender := nodes.Must(v.session10(t).NewSender(bounded(t), "/exchanges/amq.topic/k", nil))(t)
		check(t, sender.Send(bounded(t), m, nil))
	}
	return scenarios{
		"to-amqp091": func(t *testing.T, v *vhost) {
			deliveries, channel := v.consume(t, "amq.topic", "k"), v.channel(t)
			expect := func(what, timestamp, header string) {
				d := take(t, deliveries)
				equal(t, what, origins(d.Timestamp, d.Headers), [2]string{timestamp, header})
				equal(t, what+": number of headers", len(d.Headers), 1)
			}
			publishAMQP(t, channel, "amq.topic", "k", amqp.Publishing{})
			expect("AMQP 0-9-1", broker, broker)
			publishAMQP(t, channel, "amq.topic", "k", amqp.Publishing{Timestamp: old, Headers: amqp.Table{"BCC": []any{"other"}}})
			expect("AMQP 0-9-1 with a timestamp", kept, broker)
			publishAMQP(t, channel, "amq.topic", "k", amqp.Publishing{Headers: amqp.Table{"timestamp_in_ms": old.UnixMilli()}})
			expect("AMQP 0-9-1 with the header", broker, kept)
			send10(t, v, &amqp10.Message{})
			expect("AMQP 1.0", broker, broker)
			send10(t, v, &amqp10.Message{Properties: &amqp10.MessageProperties{CreationTime: &old},
				ApplicationProperties: map[string]any{"timestamp_in_ms": old.UnixMilli()}})
			expect("AMQP 1.0 with both", kept, broker)
			v.connect(t, "sensor").publish(1, "k", "mqtt")
			expect("MQTT", broker, broker)

			transaction := nodes.Must(nodes.Must(amqp.Dial(v.uri()))(t).Channel())(t)
			check(t, transaction.Tx())
			check(t, transaction.Publish("amq.topic", "k", false, false, amqp.Publishing{Timestamp: old}))
			check(t, transaction.TxCommit())
			expect("transaction", kept, broker)
		},
		"to-amqp10": func(t *testing.T, v *vhost) {
			channel := v.bindQueue(t, "q", "amq.topic", "k", nil)
			receiver := nodes.Must(v.session10(t).NewReceiver(bounded(t), "/queues/q", &amqp10.ReceiverOptions{Credit: 2}))(t)
			send10(t, v, &amqp10.Message{Properties: &amqp10.MessageProperties{CreationTime: &old}})
			m := nodes.Must(receiver.Receive(bounded(t), nil))(t)
			equal(t, "annotation of an AMQP 1.0 message", origin(m.Annotations["x-opt-rabbitmq-received-time"]), broker)
			equal(t, "its creation time", origin(*m.Properties.CreationTime), publisher)
			equal(t, "its application properties", len(m.ApplicationProperties), 0)
			publishAMQP(t, channel, "amq.topic", "k", amqp.Publishing{})
			m = nodes.Must(receiver.Receive(bounded(t), nil))(t)
			equal(t, "annotation of an AMQP 0-9-1 message", origin(m.Annotations["x-opt-rabbitmq-received-time"]), broker)
		},
		"returned": func(t *testing.T, v *vhost) {
			channel := v.bindQueue(t, "q", "amq.topic", "k", nil)
			check(t, channel.QueueBind("q", "", "amq.headers", false, amqp.Table{"timestamp_in_ms": nil})) // matches any value
			returns := channel.NotifyReturn(make(chan amqp.Return, 1))
			check(t, channel.Publish("amq.headers", "", true, false, amqp.Publishing{Timestamp: old}))
			r := take(t, returns)
			equal(t, "returned message", origins(r.Timestamp, r.Headers), [2]string{kept, broker})
		},
	}
}
