//go:build full

package mqttclients

import (
	"fmt"
	"testing"

	"github.com/eclipse/paho.golang/paho"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"trine/tests/support/nodes"
)

// This test checks the details of the example in docs/SHARING.md.
func TestDeviceMessagesReachKafkaConsumers(t *testing.T) {
	t.Parallel()
	b := startTrine(t, 3)
	for _, command := range [][]string{
		{"topic", "create", "telemetry", "--partitions", "3", "--replicas", "3"},
		{"topic", "create", "alerts", "--partitions", "1", "--replicas", "3"},
		{"stream", "share", "kafka/telemetry", "--with", "amqp"},
		{"stream", "share", "kafka/alerts", "--with", "amqp"},
		{"exchange", "bind", "amq.topic", "telemetry", "--to-exchange", "--key", "sensors.#"},
		{"exchange", "bind", "amq.topic", "alerts", "--key", "alerts.*"},
	} {
		nodes.Must(nodes.Trine(append(command, "--http", b.hosts[0])...))(t)
	}
	kafka := nodes.Must(kgo.NewClient(kgo.SeedBrokers(b.hosts[0]+":9092"), kgo.ConsumeTopics("telemetry", "alerts")))(t)
	defer kafka.Close()
	device, published := (&vhost{broker: b, name: "/"}).connect(t, "device"), int64(0)

	publish := func(m *paho.Publish) *kgo.Record {
		t.Helper()
		equal(t, "PUBACK for "+m.Topic, device.tryPublish(m), success)
		published++
		if m.QoS == 1 {
			committed := int64(0)
			nodes.Must(kadm.NewClient(kafka).ListEndOffsets(bounded(t), "telemetry", "alerts"))(t).Each(func(o kadm.ListedOffset) { committed += o.Offset })
			equal(t, "committed records after the PUBACK", committed, published)
		}
		for ctx := bounded(t); ; {
			fetches := kafka.PollRecords(ctx, 1)
			if check(t, fetches.Err()); fetches.NumRecords() > 0 {
				return fetches.Records()[0]
			}
		}
	}
	partitioner := kgo.StickyKeyPartitioner(nil).ForTopic("telemetry")

	for room := range 6 {
		m := message(fmt.Sprintf("sensors/%d/temperature", room))
		m.QoS = byte(room % 3)
		r := publish(m)
		equal(t, "topic, key and value", []string{r.Topic, string(r.Key), string(r.Value)},
			[]string{"telemetry", fmt.Sprintf("sensors.%d.temperature", room), m.Topic})
		equal(t, "partition", int(r.Partition), partitioner.Partition(r, 3))
	}

	r := publish(withUserProperties(&paho.Publish{Topic: "sensors/1", QoS: 1, Payload: []byte{0, 0xFF},
		Properties: &paho.PublishProperties{ContentType: "application/cbor", CorrelationData: []byte("c1"), ResponseTopic: "replies/1"}},
		"unit=celsius", "x-trine-key=device-7"))
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	equal(t, "key and value", []string{string(r.Key), string(r.Value)}, []string{"device-7", "\x00\xFF"})
	equal(t, "partition", int(r.Partition), partitioner.Partition(r, 3))
	equal(t, "headers", headers, map[string]string{"unit": "celsius", "content_type": "application/cbor", "correlation_id": "c1",
		"x-reply-to-topic": "replies.1", "amqp.exchange": "amq.topic", "amqp.routing_key": "sensors.1"})

	r = publish(message("alerts/fire"))
	equal(t, "topic and key", []string{r.Topic, string(r.Key)}, []string{"alerts", "alerts.fire"})
}
