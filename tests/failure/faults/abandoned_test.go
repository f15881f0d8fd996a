package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

func TestResumedNodeSkipsOnlyTheRequestsThatClientsHaveAbandoned(t *testing.T) {
	c := devWithDefaultTimeout(t, 3)
	var sockets []net.Conn
	dial := func(node int, protocol string) net.Conn {
		socket := nodes.Must(net.Dial("tcp", c.Address(node, protocol)))(t)
		t.Cleanup(func() { socket.Close() })
		if node == 3 {
			sockets = append(sockets, socket)
		}
		return socket
	}
	channel := func(node int) *amqp.Channel {
		config := amqp.Config{Vhost: "/", SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}}
		return nodes.Must(nodes.Must(amqp.Open(dial(node, "amqp"), config))(t).Channel())(t)
	}
	healthy := channel(1)
	for _, queue := range []string{"purged", "deleted", "no-wait", "bound"} {
		nodes.Must(healthy.QueueDeclare(queue, true, false, false, false, nil))(t)
		nodes.Publish(t, channel(1), queue, lines(0, 1))
	}
	nodes.Check(t, errors.Join(healthy.ExchangeDeclare("events", "fanout", true, false, false, false, nil),
		healthy.QueueBind("bound", "", "events", false, nil)))
	admin := kadm.NewClient(kafka(t, c.Address(1, "kafka")))
	nodes.Must(admin.CreateTopic(t.Context(), 1, 3, nil, "topic"))(t)
	c.RocketTopic(t, "rocket", 1, 3)

	purging, deleting, unbinding, deletingExchange, noWait := channel(3), channel(3), channel(3), channel(3), channel(3)
	kafkaSocket := dial(3, "kafka")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	rocket := nodes.Must(rocketclient.Dial(ctx, c.Hosts[2]+":10911", 1))(t)
	rocketEnd := rocketclient.Fields{"topic": "rocket", "queueId": "0"}
	nodes.Must(rocket.Callers[0].Call(rocketclient.GetMaxOffset, rocketEnd, nil))(t)
	c.Until(t, 1, c.Whole)

	c.Do(t, "pause", 3)
	go purging.QueuePurge("purged", false)
	go deleting.QueueDelete("deleted", false, false, false)
	go unbinding.QueueUnbind("bound", "", "events", nil)
	go deletingExchange.ExchangeDelete("events", false, false)
	go rocket.Callers[0].Call(wire.DeleteTopic, rocketclient.Fields{"topic": "rocket"}, nil)
	nodes.Must(noWait.QueuePurge("no-wait", true))(t)
	nodes.Must(kafkaSocket.Write(kmsg.NewRequestFormatter().AppendRequest(nil,
		&kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"topic"}, TimeoutMillis: 30_000}, 1)))(t)
	time.Sleep(3 * time.Second)
	nodes.Check(t, purging.Publish("", "purged", false, false, amqp.Publishing{Body: []byte("after the purge")}))
	rocket.Close()
	for _, socket := range sockets {
		socket.Close()
	}
	c.Do(t, "resume", 3)
	c.Until(t, 1, c.Whole)

	awaitLength := func(queue string, want int) {
		await(t, "the length of "+queue, func() error {
			q := nodes.Must(healthy.QueueDeclarePassive(queue, true, false, false, false, nil))(t)
			if q.Messages != want {
				return fmt.Errorf("got %d messages, want %d", q.Messages, want)
			}
			return nil
		})
	}
	awaitLength("purged", 2)
	time.Sleep(time.Second) // for the deletions, if they were applied
	awaitLength("no-wait", 1)
	awaitLength("deleted", 1)
	nodes.Check(t, healthy.Publish("events", "", false, false, amqp.Publishing{}))
	awaitLength("bound", 2)
	admin = kadm.NewClient(kafka(t, c.Address(1, "kafka"))) // the first one has cached the topic
	if topics := nodes.Must(admin.ListTopics(t.Context()))(t); !topics.Has("topic") {
		t.Error("the Kafka topic was deleted")
	}
	if _, err := rocketclient.LookUpBrokers(t.Context(), c.Hosts[0]+":9876", "rocket"); err != nil {
		t.Errorf("the RocketMQ topic was deleted: %v", err)
	}
}

func TestAbandonedMQTTConnectLeavesTheNewerSessionIntact(t *testing.T) {
	c := devWithDefaultTimeout(t, 3)
	nodes.Must(nodes.Trine("cluster", "replicas", "3", "--yes", "--http", c.Addresses("15672", 0)))(t)
	received := make(chan string, 5)
	wait := func(token paho.Token) {
		if t.Helper(); !token.WaitTimeout(30*time.Second) || token.Error() != nil {
			t.Fatalf("MQTT request failed: %v", token.Error())
		}
	}
	connect := func(node int, id string) paho.Client {
		client := paho.NewClient(paho.NewClientOptions().AddBroker(c.Address(node, "mqtt")).SetClientID(id).SetCleanSession(false).
			SetDefaultPublishHandler(func(_ paho.Client, m paho.Message) { received <- string(m.Payload()) }))
		wait(client.Connect())
		t.Cleanup(func() { client.Disconnect(0) })
		return client
	}
	publisher := connect(1, "backend")
	c.Until(t, 1, c.Whole)

	c.Do(t, "pause", 3)
	abandoned := nodes.Must(net.Dial("tcp", c.Address(3, "mqtt")))(t)
	packet := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	packet.ProtocolName, packet.ProtocolVersion, packet.ClientIdentifier, packet.CleanSession = "MQTT", 4, "valve", true
	nodes.Check(t, packet.Write(abandoned))
	time.Sleep(3 * time.Second)
	abandoned.Close()
	device := connect(2, "valve")
	wait(device.Subscribe("commands", 1, nil))
	device.Disconnect(1000)
	wait(publisher.Publish("commands", 1, false, "open"))
	c.Do(t, "resume", 3)
	c.Until(t, 1, c.Whole)
	time.Sleep(2 * time.Second) // for the CONNECT, if it is applied

	connect(2, "valve")
	select {
	case <-received:
	case <-time.After(20 * time.Second):
		t.Error("the session has lost its acknowledged message")
	}
}
