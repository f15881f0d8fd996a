//go:build full

package console

import (
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// TestEveryDialogChangesOnlyWhatItStates has its own cluster, because it compares all definitions and removes a node.
func TestEveryDialogChangesOnlyWhatItStates(t *testing.T) {
	c := nodes.Must(nodes.DevAt("127.0.51.1", t.TempDir(), 3))(t)
	defer c.Stop()
	source := nodes.Must(nodes.DevAt("127.0.52.1", t.TempDir(), 1))(t)
	defer source.Stop()

	device := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + c.Address(1, "mqtt")).SetClientID("sensor").
		SetProtocolVersion(4).SetKeepAlive(0).SetCleanSession(false).SetAutoReconnect(false).SetConnectTimeout(time.Minute))
	awaitMQTT(t, device.Connect())
	defer device.Disconnect(0)
	awaitMQTT(t, device.Publish("doors/front", 1, true, "open"))

	go func() { // reconnects after each dialog that closes it, and ends with the cluster
		for {
			worker, err := amqp.DialConfig("amqp://"+c.Hosts[0], amqp.Config{Properties: amqp.Table{"connection_name": "worker"}})
			if err != nil {
				return
			}
			<-worker.NotifyClose(make(chan *amqp.Error, 1))
		}
	}()

	nodes.Check(t, c.API("POST", "guest:guest", "trine/v1/rocketmq/topics", `{"name":"refunds","message_type":"transaction","queues":1}`, nil))
	c.SendHalfMessage(t, "cashiers", "refunds", "x")
	runStories(t, c, "dialogs.mjs", "LINK_SOURCE=kafka://"+source.Hosts[0]+":9092")
}
