//go:build full

package api

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	mqtt "trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rocketmq/wire"
	"trine/tests/support/nodes"
	"trine/tests/support/rocketmqtest"
)

// testPublishRate checks that a tenant is slowed to its rate and named by the status, and that no message fails.
func testPublishRate(t *testing.T, c cluster, protocol string) {
	const rate, messages = 10 * messageBytes, 40
	tenant := "fast-" + protocol
	c.run(t, fmt.Sprintf(`trine vhost create %[1]s; trine queue create orders --vhost %[1]s
		trine limit set --vhost %[1]s max-publish-rate=%[2]d; trine limit set --topic '%[1]s*' max-publish-rate=%[2]d`, tenant, rate))
	defer c.run(t, fmt.Sprintf("trine limit delete --vhost %[1]s max-publish-rate; trine limit delete --topic '%[1]s*' max-publish-rate", tenant))
	send := rateSenders[protocol](t, c, tenant)
	poll.Eventually(t, func() error {
		for range 20 {
			check(t, send())
		}
		if status := c.run(t, "trine status || true"); !strings.Contains(status, `"`+tenant) {
			return fmt.Errorf("the status does not name the tenant: %s", status)
		}
		return nil
	})
	start := time.Now()
	for range messages {
		check(t, send())
	}
	// One second's worth can be sent at once, and a connection pauses only after its message.
	if took, least := time.Since(start), 2500*time.Millisecond; took < least {
		t.Errorf("sending the messages of 4 seconds took %v, want at least %v", took, least)
	}
}

// testRateOfCommands checks that trine produce is slowed instead of failing, and that a move does not use up the rate.
func testRateOfCommands(t *testing.T, c cluster) {
	c.run(t, `trine vhost create tools; trine queue create from --vhost tools; trine queue create to --vhost tools
		trine topic create tools --protocol rocketmq --queues 1
		trine limit set --vhost tools max-publish-rate=500kB; trine limit set --topic 'tools*' max-publish-rate=500kB`)
	defer c.run(t, "trine vhost delete tools --yes; trine limit delete --topic 'tools*' max-publish-rate")
	file := t.TempDir() + "/lines"
	check(t, os.WriteFile(file, []byte(strings.Repeat(messageBody+"\n", 40)), 0o600))
	time.Sleep(3 * time.Second) // until every node has the limits
	for _, target := range []string{"tools --protocol rocketmq", "from --vhost tools"} {
		start := time.Now()
		c.run(t, "trine produce "+target+" < "+file+" && echo last | trine produce "+target)
		if took, least := time.Since(start), 2500*time.Millisecond; took < least {
			t.Errorf("producing the messages of 4 seconds to %s took %v, want at least %v", target, took, least)
		}
	}

	c.run(t, "trine limit set --vhost tools max-publish-rate=10kB")
	time.Sleep(3 * time.Second)
	c.run(t, "trine queue move from to --vhost tools")
	start := time.Now()
	c.run(t, "echo next | trine produce from --vhost tools")
	if took := time.Since(start); took > 9*time.Second {
		t.Errorf("producing a small message after a move took %v, want no pause", took)
	}
}

// testUnacknowledgedWrites checks that a producer that cannot learn of a refusal is slowed at max-bytes.
func testUnacknowledgedWrites(t *testing.T, c cluster) {
	c.run(t, `trine topic create blind-log --partitions 1; trine topic create blind-sms --protocol rocketmq --queues 1
		trine limit set --topic 'blind-*' max-bytes=1MB`)
	defer c.run(t, "trine limit delete --topic 'blind-*' max-bytes")
	rocketMQ := c.rocketMQ(t)
	rocketmqtest.WantCode(t, rocketMQ.Produce("blind-sms", 0, "", strings.Repeat("x", 1_100_000)), wire.Success)
	c.awaitOutput(t, "trine status", `max-bytes of topics "blind-*" is reached`)
	time.Sleep(2 * time.Second) // until every node has measured

	kafka := c.kafka(t, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))
	start := time.Now()
	for _, text := range []string{"first", "second"} {
		check(t, kafka.ProduceSync(t.Context(), &kgo.Record{Topic: "blind-log", Value: []byte(text)}).FirstErr())
		rocketMQ.Send(wire.SendMessage, wire.FlagOneway, rocketmqtest.Fields{"topic": "blind-sms", "queueId": "0"}, text)
		for _, topic := range []string{"blind-log", "blind-sms --protocol rocketmq"} {
			c.awaitOutput(t, "trine consume "+topic+" | cut -c1-10", text)
			if took := time.Since(start); text == "second" && took < 9*time.Second {
				t.Errorf("%s has its second message after %v, want a pause of 10s", topic, took)
			}
		}
	}
}

// testDelayedBytes checks that messages count against max-bytes before they are due.
func testDelayedBytes(t *testing.T, c cluster) {
	c.run(t, `trine vhost create later; trine limit set --vhost later max-bytes=200kB
		trine topic create timer --protocol rocketmq --queues 1; trine limit set --topic 'timer*' max-bytes=200kB
		trine topic create level --protocol rocketmq --queues 1; trine limit set --topic 'level*' max-bytes=200kB`)
	defer c.run(t, "trine vhost delete later --yes; trine limit delete --topic 'timer*' max-bytes; trine limit delete --topic 'level*' max-bytes")
	channel, rocketMQ := c.amqpChannel(t, "later"), c.rocketMQ(t)
	check(t, channel.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	poll.Eventually(t, func() error {
		if err := publishConfirmed(channel, "later", "", amqp.Table{"x-delay": 3_600_000}); !errors.Is(err, errNacked) {
			return fmt.Errorf("publish to a delaying exchange: got %v, want a nack", err)
		}
		return nil
	})
	for topic, delay := range map[string]string{"timer": "TIMER_DELAY_SEC\x013600\x02", "level": "DELAY\x0118\x02"} {
		poll.Eventually(t, func() error {
			if response := rocketMQ.Produce(topic, 0, delay, messageBody); !strings.Contains(string(response.Remark), "max-bytes") {
				return fmt.Errorf("send to %s: got the code %d and %q, want a refusal", topic, response.Code, response.Remark)
			}
			return nil
		})
	}
}

// testRefusedDelayedBytes checks that a delayed message does not count unless it is stored.
func testRefusedDelayedBytes(t *testing.T, c cluster) {
	c.run(t, "trine topic create refused --protocol rocketmq --queues 1; trine limit set --topic 'refused*' max-bytes=200kB")
	defer c.run(t, "trine limit delete --topic 'refused*' max-bytes")
	rocketMQ := c.rocketMQ(t)
	// These properties are within their limit only until the broker adds those of the delay.
	properties := "DELAY\x0118\x02long\x01" + strings.Repeat("x", 32_740) + "\x02"
	for range 12 { // nodes measure once per second
		rocketmqtest.WantCode(t, rocketMQ.Produce("refused", 0, properties, strings.Repeat(messageBody, 5)), wire.MessageIllegal)
		time.Sleep(500 * time.Millisecond)
	}
	rocketmqtest.WantCode(t, rocketMQ.Produce("refused", 0, "", "accepted"), wire.Success)
}

// testPartitionsOfDefinitions checks that a file is refused whole if its topics exceed a limit only together.
func testPartitionsOfDefinitions(t *testing.T, c cluster) {
	c.run(t, "trine limit set --topic 'file-*' max-partitions=8")
	defer c.run(t, "trine limit delete --topic 'file-*' max-partitions")
	file := t.TempDir() + "/topics.yaml"
	check(t, os.WriteFile(file, []byte(`kafka_topics: [{name: file-a, partitions: 3}, {name: file-b, partitions: 3}]
rocketmq_topics: [{name: file-c, queues: 1}]`), 0o600))
	c.awaitOutput(t, "trine definitions apply --dry-run "+file, "9 more would exceed their limit of 8")
}

// testPausedMQTTClient checks that a client whose pings wait behind its messages still learns that the node is alive.
func testPausedMQTTClient(t *testing.T, c cluster) {
	c.run(t, "trine vhost create sensors; trine queue create orders --vhost sensors; trine limit set --vhost sensors max-publish-rate=50kB")
	defer c.run(t, "trine vhost delete sensors --yes")
	check(t, c.amqpChannel(t, "sensors").QueueBind("orders", "orders", "amq.topic", false, nil))
	conn := nodes.Must(net.Dial("tcp", c.Address(2, "mqtt")))(t)
	defer conn.Close()
	connect := mqtt.Connect{Version: mqtt.V311, CleanStart: true, KeepAlive: 10, ClientID: "sensor",
		Username: mqtt.Some("sensors:guest"), Password: mqtt.Some([]byte("guest"))}
	publish := (&mqtt.Publish{Topic: "orders", Payload: []byte(messageBody)}).Append(mqtt.V311, nil)
	go func() {
		for _, err := conn.Write(connect.Append(nil)); err == nil; _, err = conn.Write(publish) {
			time.Sleep(50 * time.Millisecond)
		}
	}()
	check(t, conn.SetReadDeadline(time.Now().Add(time.Minute)))
	const connackBytes = 4
	want := mqtt.AppendPingresp(nil)
	got := make([]byte, connackBytes+len(want))
	if _, err := io.ReadFull(conn, got); err != nil || !bytes.HasSuffix(got, want) {
		t.Errorf("got %x and %v, want CONNACK and PINGRESP", got, err)
	}
}
