//go:build full

package churn

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"trine/tests/support/nodes"
)

func init() {
	register(
		kind{name: "mqtt-sessions", prepare: mqttSessions},
		kind{name: "mqtt-wills-and-retained-messages", prepare: mqttWillsAndRetainedMessages},
	)
}

// mqttSessions abandons sessions with a queue and a shared subscription. Every other one outlives its connection.
func mqttSessions(_ *testing.T, c *nodes.Cluster) cycle {
	return func(i int) error {
		name := nameOf(i)
		client := dialMQTT(c, mqttLogin("guest", name, uint32(i%2)))
		client.subscribe(1, name, "$share/"+name+"/jobs")
		client.publish(name, payload, false)
		return client.close()
	}
}

// mqttWillsAndRetainedMessages deletes one retained message, lets another one expire, and leaves a will.
func mqttWillsAndRetainedMessages(_ *testing.T, c *nodes.Cluster) cycle {
	return func(i int) error {
		name := nameOf(i)
		login := mqttLogin("guest", name, 0)
		login.WillFlag, login.WillTopic, login.WillMessage = true, name+"/status", []byte("offline")
		login.WillProperties = &packets.Properties{WillDelayInterval: new(uint32(1))}
		client := dialMQTT(c, login)
		client.subscribe(0, "commands")
		client.publish(name+"/value", []byte("1"), true)
		client.publish(name+"/value", nil, true)
		client.call(&packets.Publish{PacketID: 1, QoS: 1, Topic: name, Payload: []byte("1"), Retain: true,
			Properties: &packets.Properties{MessageExpiry: new(uint32(1))}})
		return client.close()
	}
}

func mqttLogin(user, clientID string, expirySeconds uint32) *packets.Connect {
	return &packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: clientID, UsernameFlag: true, Username: user,
		PasswordFlag: true, Password: []byte("guest"), Properties: &packets.Properties{SessionExpiryInterval: &expirySeconds}}
}

// mqttClient acknowledges no message. It does nothing after its first error, which close returns.
type mqttClient struct {
	socket net.Conn
	in     *bufio.Reader
	err    error
}

func dialMQTT(c *nodes.Cluster, login *packets.Connect) *mqttClient {
	socket, err := net.Dial("tcp", c.Address(1, "mqtt"))
	client := &mqttClient{socket, bufio.NewReader(socket), err}
	client.call(login)
	return client
}

func (c *mqttClient) subscribe(qos byte, filters ...string) {
	request := &packets.Subscribe{PacketID: 1}
	for _, filter := range filters {
		request.Subscriptions = append(request.Subscriptions, packets.SubOptions{Topic: filter, QoS: qos})
	}
	c.call(request)
}

func (c *mqttClient) publish(topic string, body []byte, retain bool) {
	c.call(&packets.Publish{PacketID: 1, QoS: 1, Topic: topic, Payload: body, Retain: retain})
}

func (c *mqttClient) call(request packets.Packet) {
	if c.err == nil {
		c.socket.SetDeadline(time.Now().Add(requestTimeout))
		_, c.err = request.WriteTo(c.socket)
	}
	if c.err == nil {
		c.err = c.awaitAcknowledgment()
	}
}

func (c *mqttClient) awaitAcknowledgment() error {
	const failure = 0x80
	response, err := packets.ReadPacket(c.in)
	if err != nil {
		return err
	}
	reason := byte(failure)
	switch p := response.Content.(type) {
	case *packets.Publish:
		return c.awaitAcknowledgment()
	case *packets.Connack:
		reason = p.ReasonCode
	case *packets.Suback:
		reason = slices.Max(p.Reasons)
	case *packets.Puback:
		reason = p.ReasonCode
	}
	if reason >= failure {
		return fmt.Errorf("unexpected %v", response)
	}
	return nil
}

// close drops the connection without DISCONNECT.
func (c *mqttClient) close() error {
	if c.socket != nil {
		c.socket.Close()
	}
	return c.err
}
