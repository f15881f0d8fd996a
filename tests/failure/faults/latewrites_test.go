package faults

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"

	"trine/internal/drill/streamclient"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/rocketclient"
	"trine/tests/support/nodes"
)

// lateWrite is a piece of state that a client writes at a paused node 3, and that is then replaced through node 1.
type lateWrite struct {
	abandon func() // sends the old value to node 3, and closes the connection
	replace func() // stores the new value
	check   func() error
}

func TestAbandonedWritesDoNotReplaceNewerOnes(t *testing.T) {
	c := devWithDefaultTimeout(t, 3)
	nodes.Must(nodes.Trine("cluster", "replicas", "3", "--yes", "--http", c.Addresses("15672", 0)))(t)
	writes := map[string]lateWrite{"HTTP": latePolicy(t, c), "MQTT": lateRetainedMessage(t, c),
		"stream": lateStreamOffset(t, c), "RocketMQ": lateRocketMQCommit(t, c)}
	c.Until(t, 1, c.Whole)

	c.Do(t, "pause", 3)
	for _, w := range writes {
		w.abandon()
	}
	time.Sleep(3 * time.Second)
	for _, w := range writes {
		w.replace()
	}
	c.Do(t, "resume", 3)
	c.Until(t, 1, c.Whole)
	time.Sleep(2 * time.Second) // for the old writes, if they are applied
	for protocol, w := range writes {
		if err := w.check(); err != nil {
			t.Errorf("%s: %v", protocol, err)
		}
	}
}

func differs[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

// latePolicy closes only the sending side of its connection, so that it can see why its request has failed. Without the
// check, the result would depend on a race with net/http, which cancels the request after its body has been read.
func latePolicy(t *testing.T, c *nodes.Cluster) lateWrite {
	conn := nodes.Must(net.Dial("tcp", c.Address(3, "http")))(t).(*net.TCPConn)
	t.Cleanup(func() { conn.Close() })
	return lateWrite{
		abandon: func() {
			body := strings.NewReader(`{"pattern":"old","definition":{"max-length":1}}`)
			request := nodes.Must(http.NewRequest("PUT", "http://"+c.Address(3, "http")+"/api/policies/%2F/limit", body))(t)
			request.SetBasicAuth("guest", "guest")
			nodes.Check(t, errors.Join(request.Write(conn), conn.CloseWrite()))
		},
		replace: func() {},
		check: func() error {
			response := string(nodes.Must(io.ReadAll(conn))(t))
			if !strings.Contains(response, socket.ErrAbandoned.Error()) {
				return fmt.Errorf("the request was not skipped: %q", response)
			}
			return nil
		},
	}
}

func lateRetainedMessage(t *testing.T, c *nodes.Cluster) lateWrite {
	wait := func(token paho.Token) {
		if !token.WaitTimeout(30*time.Second) || token.Error() != nil {
			t.Fatalf("MQTT request failed: %v", token.Error())
		}
	}
	client := paho.NewClient(paho.NewClientOptions().AddBroker(c.Address(1, "mqtt")).SetClientID("backend"))
	wait(client.Connect())
	t.Cleanup(func() { client.Disconnect(0) })
	received := make(chan string, 10)
	subscribe := func() {
		wait(client.Subscribe("valve", 1, func(_ paho.Client, m paho.Message) { received <- string(m.Payload()) }))
	}
	next := func() string {
		select {
		case payload := <-received:
			return payload
		case <-time.After(30 * time.Second):
			return "nothing"
		}
	}
	subscribe()
	wait(client.Publish("other", 1, true, "creates the store"))

	conn := nodes.Must(net.Dial("tcp", c.Address(3, "mqtt")))(t)
	connect := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	connect.ProtocolName, connect.ProtocolVersion, connect.ClientIdentifier, connect.CleanSession = "MQTT", 4, "device", true
	nodes.Check(t, connect.Write(conn))
	nodes.Must(packets.ReadPacket(conn))(t)
	return lateWrite{
		abandon: func() {
			publish := packets.NewControlPacket(packets.Publish).(*packets.PublishPacket)
			publish.TopicName, publish.Payload, publish.Retain, publish.Qos, publish.MessageID = "valve", []byte("old"), true, 1, 1
			nodes.Check(t, publish.Write(conn))
			conn.Close()
		},
		replace: func() { wait(client.Publish("valve", 1, true, "new")) },
		check: func() error {
			delivered := [2]string{next(), next()}
			subscribe()
			retained := next()
			return errors.Join(differs(delivered, [2]string{"new", "old"}), differs(retained, "new"))
		},
	}
}

func lateStreamOffset(t *testing.T, c *nodes.Cluster) lateWrite {
	dial := func(node int) *streamclient.Conn {
		conn := nodes.Must(streamclient.Dial(c.Address(node, "stream"), streamclient.Options{Request: 30 * time.Second, Heartbeat: time.Minute}))(t)
		t.Cleanup(conn.Close)
		return conn
	}
	healthy, paused := dial(1), dial(3)
	nodes.Check(t, healthy.Create("events"))
	check := func() error {
		nodes.Check(t, healthy.QueryOffset("events", "reader"))
		return differs(*nodes.Must(healthy.Receive())(t).Stored, 20)
	}
	return lateWrite{
		abandon: func() {
			nodes.Check(t, paused.StoreOffset("events", "reader", 10))
			paused.Close()
		},
		replace: func() {
			nodes.Check(t, healthy.StoreOffset("events", "reader", 20))
			nodes.Check(t, check())
		},
		check: check,
	}
}

func lateRocketMQCommit(t *testing.T, c *nodes.Cluster) lateWrite {
	c.RocketTopic(t, "rocket", 1, 3)
	broker := c.Hosts[2] + ":10911"
	fields := func(offset string) rocketclient.Fields {
		return rocketclient.Fields{"consumerGroup": "readers", "topic": "rocket", "queueId": "0", "commitOffset": offset}
	}
	paused := nodes.Must(rocketclient.Dial(t.Context(), broker, 1))(t)
	nodes.Must(paused.Callers[0].Call(wire.UpdateConsumerOffset, fields("1"), nil))(t)
	return lateWrite{
		abandon: func() {
			go paused.Callers[0].Call(wire.UpdateConsumerOffset, fields("0"), nil)
			time.Sleep(500 * time.Millisecond)
			paused.Close()
		},
		replace: func() {}, // the broker is paused, so the earlier commit stands for the newer one
		check: func() error {
			conn := nodes.Must(rocketclient.Dial(t.Context(), broker, 1))(t)
			defer conn.Close()
			return differs(nodes.Must(conn.Callers[0].Call(wire.QueryConsumerOffset, fields(""), nil))(t).Int("offset"), 1)
		},
	}
}
