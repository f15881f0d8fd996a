package mqttclients

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"testing"

	paho3 "github.com/eclipse/paho.mqtt.golang"
)

// client3 is a connection of Paho's client for MQTT 3.1 and 3.1.1.
type client3 struct {
	paho3.Client
	t       *testing.T
	connack *paho3.ConnectToken
	inbox   chan paho3.Message
	closed  chan error
}

// options3 returns the options for a clean MQTT 3.1.1 session on the next node.
func (v *vhost) options3(transport, clientID string) *paho3.ClientOptions {
	return paho3.NewClientOptions().AddBroker(transport + "://" + v.nextHost() + ":" + ports[transport] + "/ws").
		SetProtocolVersion(4).SetClientID(clientID).SetUsername(v.name + ":guest").SetPassword("guest").
		SetTLSConfig(v.tlsConfig()).SetAutoReconnect(false).SetConnectTimeout(timeout).SetKeepAlive(2 * timeout)
}

func tryConnect3(t *testing.T, options *paho3.ClientOptions) *client3 {
	t.Helper()
	c := &client3{t: t, inbox: make(chan paho3.Message, 1000), closed: make(chan error, 1)}
	c.Client = paho3.NewClient(options.
		SetDefaultPublishHandler(func(_ paho3.Client, m paho3.Message) { c.inbox <- m }).
		SetConnectionLostHandler(func(_ paho3.Client, err error) { c.closed <- err }))
	t.Cleanup(func() { c.Disconnect(0) })
	c.connack = c.Connect().(*paho3.ConnectToken)
	take(t, c.connack.Done())
	return c
}

func connect3(t *testing.T, options *paho3.ClientOptions) *client3 {
	t.Helper()
	c := tryConnect3(t, options)
	check(t, c.connack.Error())
	return c
}

func (c *client3) await(token paho3.Token) {
	c.t.Helper()
	take(c.t, token.Done())
	check(c.t, token.Error())
}

func (c *client3) disconnect() { c.Disconnect(uint(timeout.Milliseconds())) }

// subscribe returns the granted QoS, or 0x80 for a refusal.
func (c *client3) subscribe(qos byte, filter string) (granted byte) {
	c.t.Helper()
	token := c.Subscribe(filter, qos, nil)
	c.await(token)
	for _, granted = range token.(*paho3.SubscribeToken).Result() {
	}
	return granted
}

// publish sends all messages before it waits for their acknowledgments.
func (c *client3) publish(qos byte, topic string, payloads ...string) {
	c.t.Helper()
	var tokens []paho3.Token
	for _, payload := range payloads {
		tokens = append(tokens, c.Publish(topic, qos, false, payload))
	}
	for _, token := range tokens {
		c.await(token)
	}
}

// expect checks the payloads of the next messages, and returns the last message.
func (c *client3) expect(payloads ...string) (last paho3.Message) {
	c.t.Helper()
	for _, want := range payloads {
		if last = take(c.t, c.inbox); string(last.Payload()) != want {
			c.t.Fatalf("got message %q on topic %q, want %q", last.Payload(), last.Topic(), want)
		}
	}
	return last
}

var paho3Scenarios = scenarios{
	"v3-qos": func(t *testing.T, v *vhost) {
		publisher := connect3(t, v.options3("tcp", "publisher"))
		for qos := range byte(3) {
			granted := min(qos, differs[byte](v, 2, 1)) // RabbitMQ has no QoS 2.
			subscriber := connect3(t, v.options3("tcp", ""))
			// On RabbitMQ, the messages avoid the previous subscriber's queue, whose deletion may still be in progress.
			root := differs(v, "rooms", fmt.Sprint("rooms", qos))
			equal(t, "granted QoS", subscriber.subscribe(qos, root+"/#"), granted)
			publisher.publish(granted, root+"/1", numbers(50)...)
			equal(t, "QoS", subscriber.expect(numbers(50)...).Qos(), granted)
			subscriber.disconnect()
		}
	},

	"v3-transports": func(t *testing.T, v *vhost) {
		for transport := range ports {
			for version, name := range map[uint]string{3: "v310", 4: "v311"} {
				topic := transport + "/" + name
				c := connect3(t, v.options3(transport, transport+name).SetProtocolVersion(version))
				c.subscribe(1, topic)
				c.publish(1, topic, "hello")
				c.expect("hello")
			}
		}
	},

	"v3-persistent-session": func(t *testing.T, v *vhost) {
		qos := differs[byte](v, 2, 1)
		first := connect3(t, v.options3("tcp", "device").SetCleanSession(false))
		first.subscribe(qos, "commands")
		first.disconnect()
		connect3(t, v.options3("tcp", "publisher")).publish(qos, "commands", numbers(15)...)
		second := connect3(t, v.options3("tcp", "device").SetCleanSession(false))
		equal(t, "Session Present", second.connack.SessionPresent(), true)
		second.expect(numbers(15)...)

		equal(t, "Session Present of a clean session", connect3(t, v.options3("tcp", "device")).connack.SessionPresent(), false)
		take(t, second.closed)
	},

	"v3-retained-will": func(t *testing.T, v *vhost) {
		watcher := connect3(t, v.options3("tcp", "watcher"))
		watcher.subscribe(1, "status/device")
		var socket net.Conn
		connect3(t, v.options3("tcp", "device").SetWill("status/device", "offline", 1, true).
			SetCustomOpenConnectionFn(func(address *url.URL, _ paho3.ClientOptions) (_ net.Conn, err error) {
				socket, err = net.Dial("tcp", address.Host)
				return socket, err
			}))
		check(t, socket.Close())
		equal(t, "RETAIN flag of the live will", watcher.expect("offline").Retained(), false)

		// The will can reach subscribers before it is stored. Each SUBSCRIBE sends the retained message again.
		late := connect3(t, v.options3("tcp", "late"))
		poller.Until(t, "the will is retained", func() bool {
			late.subscribe(1, "status/device")
			return len(late.inbox) > 0 && late.expect("offline").Retained()
		})
	},

	"v3-shared-subscription": func(t *testing.T, v *vhost) {
		inbox := make(chan string, 100)
		for _, id := range []string{"first", "second"} {
			member := connect3(t, v.options3("tcp", id))
			member.await(member.Subscribe("$share/workers/jobs", 1, func(_ paho3.Client, m paho3.Message) { inbox <- string(m.Payload()) }))
		}
		if v.rabbitMQ { // RabbitMQ takes $share for an ordinary topic level.
			equal(t, "PUBACK", v.connect(t, "").tryPublish(message("jobs")), noSubscribers)
			return
		}
		connect3(t, v.options3("tcp", "publisher")).publish(1, "jobs", numbers(20)...)
		var got []string
		for range 20 {
			got = append(got, take(t, inbox))
		}
		equal(t, "messages of both members", slices.Sorted(slices.Values(got)), numbers(20))
	},
}
