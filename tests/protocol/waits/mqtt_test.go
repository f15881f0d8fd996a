//go:build full

package waits

import (
	"net"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"trine/tests/support/nodes"
)

// mqttClient connects a persistent session that receives one message at a time, and acknowledges it only when told.
func (c *cluster) mqttClient(t *testing.T, node int, id string) (*paho.Client, <-chan *paho.Publish) {
	received := make(chan *paho.Publish, backlog)
	client := paho.NewClient(paho.ClientConfig{Conn: nodes.Must(net.Dial("tcp", c.Address(node, "mqtt")))(t),
		PacketTimeout: timeout, EnableManualAcknowledgment: true, SendAcksInterval: time.Millisecond,
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(p paho.PublishReceived) (bool, error) {
			received <- p.Packet
			return true, nil
		}}})
	nodes.Must(client.Connect(t.Context(), &paho.Connect{ClientID: id, Username: "guest", UsernameFlag: true, Password: []byte("guest"),
		PasswordFlag: true, Properties: &paho.ConnectProperties{SessionExpiryInterval: new(uint32(3600)), ReceiveMaximum: new(uint16(1))}}))(t)
	t.Cleanup(func() { _ = client.Disconnect(&paho.Disconnect{}) })
	return client, received
}

// mqttSession creates a session on the leader that subscribes to the topic with its name, and returns that name.
func (c *cluster) mqttSession(t *testing.T) string {
	name := c.name()
	client, _ := c.mqttClient(t, c.leader, name)
	nodes.Must(client.Subscribe(t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: name, QoS: 1}}}))(t)
	nodes.Check(t, client.Disconnect(&paho.Disconnect{}))
	return name
}

func (c *cluster) mqttPublisher(t *testing.T, topic string) func() error {
	client, _ := c.mqttClient(t, c.client, c.name())
	return func() error {
		_, err := client.Publish(t.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: []byte("job")})
		return err
	}
}

func publishMQTT(t *testing.T, c *cluster) func() error {
	publish := c.mqttPublisher(t, c.mqttSession(t))
	nodes.Check(t, publish())
	return publish
}

func receiveMQTT(t *testing.T, c *cluster) func() error {
	name := c.mqttSession(t)
	publish := c.mqttPublisher(t, name)
	for range repetitions + 1 {
		nodes.Check(t, publish())
	}
	client, received := c.mqttClient(t, c.client, name)
	held := <-received
	return func() error {
		err := client.Ack(held)
		if err == nil {
			held = <-received
		}
		return err
	}
}
