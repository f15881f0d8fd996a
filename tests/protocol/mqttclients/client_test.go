package mqttclients

import (
	"crypto/tls"
	"errors"
	"net"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	paho3 "github.com/eclipse/paho.mqtt.golang"

	"trine/tests/support/nodes"
)

// reason is a reason code of MQTT 5.0. It is unsigned so that failures show it in hexadecimal.
type reason uint

const (
	success             reason = 0x00
	noSubscribers       reason = 0x10
	implementationError reason = 0x83
	invalidClientID     reason = 0x85
	badCredentials      reason = 0x86
	notAuthorized       reason = 0x87
	sessionTakenOver    reason = 0x8E
	quotaExceeded       reason = 0x97
	administrative      reason = 0x98
	maxConnectTime      reason = 0xA0
	socketClosed        reason = 0xFFF // the server closed the connection instead of sending a reason code
)

// ports maps the transports, named by their URL schemes, to the standard ports.
var ports = map[string]string{"tcp": "1883", "ssl": "8883", "ws": "15675", "wss": "15676"}

// connectOptions describes a connection of Paho's client for MQTT 5.0.
type connectOptions struct {
	paho.Connect
	transport  string
	tls        *tls.Config
	manualAcks bool
}

type option func(*connectOptions)

func over(transport string) option { return func(o *connectOptions) { o.transport = transport } }

// persistent resumes the session, and keeps it for an hour after the connection has ended.
func persistent(o *connectOptions) {
	o.CleanStart, o.Properties.SessionExpiryInterval = false, new(uint32(3600))
}

func manualAcks(o *connectOptions) { o.manualAcks = true }

func withWill(topic, payload string) option {
	return func(o *connectOptions) {
		o.WillMessage = &paho.WillMessage{Topic: topic, Payload: []byte(payload), QoS: 1}
	}
}

// client is a connection of Paho's client for MQTT 5.0.
type client struct {
	*paho.Client
	t       *testing.T
	socket  net.Conn
	connack *paho.Connack
	inbox   chan *paho.Publish
	closed  chan reason
}

func dial(host string, o *connectOptions) (net.Conn, error) {
	address := net.JoinHostPort(host, ports[o.transport])
	switch o.transport {
	case "tcp":
		return net.Dial("tcp", address)
	case "ssl":
		return tls.Dial("tcp", address, o.tls)
	}
	return paho3.NewWebsocket(o.transport+"://"+address+"/ws", o.tls, timeout, nil, nil)
}

// tryConnect connects to the next node, by default as guest and with a clean session.
func (v *vhost) tryConnect(t *testing.T, clientID string, options ...option) (*client, reason) {
	t.Helper()
	o := &connectOptions{transport: "tcp", tls: v.tlsConfig(), Connect: paho.Connect{ClientID: clientID, CleanStart: true,
		Username: v.name + ":guest", Password: []byte("guest"), Properties: &paho.ConnectProperties{RequestProblemInfo: true}}}
	for _, apply := range options {
		apply(o)
	}
	o.UsernameFlag, o.PasswordFlag = o.Username != "", len(o.Password) > 0

	c := &client{t: t, socket: nodes.Must(dial(v.nextHost(), o))(t), inbox: make(chan *paho.Publish, 1000), closed: make(chan reason, 10)}
	t.Cleanup(c.crash)
	c.Client = paho.NewClient(paho.ClientConfig{
		Conn:                       packets.NewThreadSafeConn(c.socket),
		PacketTimeout:              timeout,
		EnableManualAcknowledgment: o.manualAcks,
		OnServerDisconnect:         func(d *paho.Disconnect) { c.closed <- reason(d.ReasonCode) },
		OnClientError:              func(error) { c.closed <- socketClosed },
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(r paho.PublishReceived) (bool, error) {
			c.inbox <- r.Packet
			return true, nil
		}},
	})
	var err error
	if c.connack, err = c.Connect(bounded(t), &o.Connect); c.connack == nil {
		return c, c.lost(err)
	}
	return c, reason(c.connack.ReasonCode)
}

func (v *vhost) connect(t *testing.T, clientID string, options ...option) *client {
	t.Helper()
	c, code := v.tryConnect(t, clientID, options...)
	if code != success {
		t.Fatalf("connect as client %q: got reason code %#x", clientID, code)
	}
	return c
}

// lost returns socketClosed for the error of a request that got no response, unless the connection is still open.
func (c *client) lost(err error) reason {
	c.t.Helper()
	if timedOut, ok := errors.AsType[net.Error](err); ok && timedOut.Timeout() || errors.Is(err, paho.ErrInvalidArguments) {
		c.t.Fatal(err)
	}
	return socketClosed
}

// crash closes the socket without a DISCONNECT packet.
func (c *client) crash() { _ = c.socket.Close() }

// disconnect sends DISCONNECT. Paho can report a write error if the server closes the socket quickly, which is harmless.
func (c *client) disconnect() { _ = c.Disconnect(&paho.Disconnect{}) }

// trySubscribe returns the granted QoS, or the reason for the refusal.
func (c *client) trySubscribe(options paho.SubscribeOptions) reason {
	c.t.Helper()
	suback, err := c.Subscribe(bounded(c.t), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{options}})
	if suback == nil {
		return c.lost(err)
	}
	return reason(suback.Reasons[0])
}

func (c *client) subscribe(qos byte, filters ...string) *client {
	c.t.Helper()
	for _, filter := range filters {
		if code := c.trySubscribe(paho.SubscribeOptions{Topic: filter, QoS: qos}); code != reason(qos) {
			c.t.Fatalf("subscribe to %q with QoS %d: got reason code %#x", filter, qos, code)
		}
	}
	return c
}

func (c *client) tryPublish(message *paho.Publish) reason {
	c.t.Helper()
	response, err := c.Publish(bounded(c.t), message)
	if response == nil {
		return c.lost(err)
	}
	return reason(response.ReasonCode)
}

func (c *client) send(message *paho.Publish) {
	c.t.Helper()
	if code := c.tryPublish(message); code != success && code != noSubscribers {
		c.t.Fatalf("publish to %q: got reason code %#x", message.Topic, code)
	}
}

func (c *client) publish(qos byte, topic string, payloads ...string) {
	c.t.Helper()
	for _, payload := range payloads {
		c.send(&paho.Publish{Topic: topic, QoS: qos, Payload: []byte(payload)})
	}
}

func (c *client) retain(topic, payload string) {
	c.t.Helper()
	c.send(&paho.Publish{Topic: topic, QoS: 1, Retain: true, Payload: []byte(payload)})
}

func (c *client) receive() *paho.Publish {
	c.t.Helper()
	return take(c.t, c.inbox)
}

// expect checks the payloads of the next messages, and returns the last message.
func (c *client) expect(payloads ...string) (last *paho.Publish) {
	c.t.Helper()
	for _, want := range payloads {
		if last = c.receive(); string(last.Payload) != want {
			c.t.Fatalf("got message %.80q on topic %q, want %.80q", last.Payload, last.Topic, want)
		}
	}
	return last
}

func (c *client) expectClosed(want reason) {
	c.t.Helper()
	equal(c.t, "reason for closing", take(c.t, c.closed), want)
}

// message returns a message with QoS 1 whose payload is its topic.
func message(topic string) *paho.Publish {
	return &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(topic)}
}
