//go:build full

package connected

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

// device is an MQTT client with the row's name as its topic.
type device struct {
	application
	mqtt.Client
	c        *cell
	received list
}

// mqttOptions returns the library's defaults, with which it reconnects to the first of the nodes that accepts it.
func (c *cell) mqttOptions(role string, known ...int) *mqtt.ClientOptions {
	options := mqtt.NewClientOptions().SetClientID(c.name + "-" + role).SetUsername("guest").SetPassword("guest")
	for _, node := range known {
		options.AddBroker("tcp://" + c.run.host(node) + ":1883")
	}
	return options
}

// dialMQTT connects a device until the cell ends. It calls onConnect, if set, for each connection.
func (c *cell) dialMQTT(options *mqtt.ClientOptions, onConnect func(*device)) (*device, error) {
	d := &device{c: c}
	if options.DefaultPublishHandler == nil {
		options.SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { d.received.add(string(m.Payload())) })
	}
	options.SetConnectionLostHandler(func(_ mqtt.Client, err error) {
		c.countClosed(&d.application)
		c.note("%s has lost its connection: %v", options.ClientID, err)
	})
	options.SetOnConnectHandler(func(mqtt.Client) {
		if c.note("%s is connected", options.ClientID); onConnect != nil {
			onConnect(d)
		}
		d.connections.Add(1)
	})
	d.Client = mqtt.NewClient(options)
	context.AfterFunc(c.Context(), func() { d.Disconnect(0) })
	token := d.Connect()
	token.Wait()
	return d, token.Error()
}

func (c *cell) connectMQTT(options *mqtt.ClientOptions, onConnect func(*device)) (d *device) {
	c.Helper()
	c.eventually(func() (err error) {
		d, err = c.dialMQTT(options, onConnect)
		return err
	})
	c.awaitConnection(options.ClientID, &d.application)
	return d
}

// request waits for a response, but not longer than the connection lasts.
func (d *device) request(send func() mqtt.Token) error {
	closed := d.closed.Load()
	if !d.IsConnectionOpen() {
		return errors.New("not connected")
	}
	token := send()
	for !token.WaitTimeout(100 * time.Millisecond) {
		if d.closed.Load() != closed || !d.IsConnectionOpen() {
			return errors.New("the connection has closed")
		}
	}
	if subscription, ok := token.(*mqtt.SubscribeToken); ok {
		for filter, code := range subscription.Result() {
			if code > 2 {
				return fmt.Errorf("the subscription to %s was refused", filter)
			}
		}
	}
	return token.Error()
}

func (d *device) subscribe(filter string, qos byte) error {
	return d.request(func() mqtt.Token { return d.Subscribe(filter, qos, nil) })
}

func (d *device) publish(payload string, retain bool) error {
	return d.request(func() mqtt.Token { return d.Publish(d.c.name, 1, retain, payload) })
}

// awaitPayload reports whether a message arrives.
func (d *device) awaitPayload(payload string) bool {
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline) && d.c.sleep(50*time.Millisecond); {
		if slices.Contains(d.received.all(), payload) {
			return true
		}
	}
	return false
}

// mqttSubscription has a subscriber on the client's node. With a persistent session, it subscribes only once.
func mqttSubscription(persistent bool, share string, qos byte) func(*cell) {
	return func(c *cell) {
		f := c.newFlow()
		options := c.mqttOptions("subscriber", from(c.client)...).SetCleanSession(!persistent).
			SetDefaultPublishHandler(func(_ mqtt.Client, m mqtt.Message) { f.receive(string(m.Payload())) })
		var subscribed atomic.Bool
		subscriber := c.connectMQTT(options, func(d *device) {
			for !(persistent && subscribed.Load()) && d.IsConnectionOpen() {
				err := d.subscribe(share+c.name, qos)
				if c.note("result of the subscription: %v", err); err == nil || !c.sleep(time.Second) {
					subscribed.Store(true)
					return
				}
			}
		})
		c.Await("subscribed", func() any { return subscribed.Load() }, "true")
		if f.add(&subscriber.application); persistent {
			f.failsOver()
		} else {
			f.owner = &subscriber.application
		}
		node := c.leader
		if persistent {
			node = c.client
		}
		publisher := c.connectMQTT(c.mqttOptions("publisher", from(node)...), nil)
		f.add(&publisher.application)
		f.publish(func(body string) error { return publisher.publish(body, false) })
		if f.disturb(); qos == 0 {
			c.expectFirstConnections(f.apps...) // messages with QoS 0 may be dropped
		} else {
			f.finish()
		}
	}
}

// mqttWill expects no will while the device stays connected, and one when its connection breaks after the disturbance.
func mqttWill(c *cell) {
	watcher := c.connectMQTT(c.mqttOptions("watcher", from(c.leader)...).SetCleanSession(false), nil)
	c.eventually(func() error { return watcher.subscribe(c.name, 1) })
	var socket atomic.Pointer[net.Conn]
	var broken atomic.Bool
	sensor := c.connectMQTT(c.mqttOptions("sensor", from(c.client)...).SetWill(c.name, "offline", 1, false).
		SetCustomOpenConnectionFn(func(address *url.URL, options mqtt.ClientOptions) (net.Conn, error) {
			if broken.Load() {
				return nil, errors.New("the device is offline")
			}
			conn, err := options.Dialer.Dial("tcp", address.Host)
			if err == nil {
				socket.Store(&conn)
			}
			return conn, err
		}), nil)
	c.Enter(after)
	c.Await("publish", func() any { return c.bounded(func() error { return sensor.publish("online", false) }) }, "ok")
	latest := func() any {
		return slices.Concat([]string{"none"}, watcher.received.all())[len(watcher.received.all())]
	}
	c.Await("status", latest, "online")
	if !sensor.reconnected() {
		c.Expect("a connected device was reported offline", slices.Contains(watcher.received.all(), "offline"), "false")
	}
	c.expectFirstConnections(&sensor.application, &watcher.application)
	broken.Store(true)
	(*socket.Load()).Close()
	c.Await("status", latest, "offline")
}

// mqttProbe acts on a connection with a clean session, which does not reconnect.
func (c *cell) mqttProbe(act func(*device) error) probe {
	return func(node int) (func() error, error) {
		d, err := c.dialMQTT(c.mqttOptions(uniqueBody(), node).SetAutoReconnect(false), nil)
		return func() error {
			defer d.Disconnect(0)
			return act(d)
		}, err
	}
}

// mqttNodes returns the nodes for a client that should use the given one. A drained node refuses MQTT clients.
func (c *cell) mqttNodes(node int) []int {
	if c.run.column.name == "node-drained" {
		return from(node)
	}
	return []int{node}
}

// mqttSubscribe adds a subscription to a topic that has one already, so that any node can route its messages.
func mqttSubscribe(c *cell) {
	other := c.connectMQTT(c.mqttOptions("other", from(c.leader)...).SetCleanSession(false), nil)
	c.eventually(func() error { return other.subscribe(c.name, 1) })
	subscriber := c.connectMQTT(c.mqttOptions("subscriber", from(c.client)...).SetCleanSession(false), nil)
	c.operate(operation{change: func(int) error { return subscriber.subscribe(c.name, 1) },
		probe: c.mqttProbe(func(d *device) error {
			payload := uniqueBody()
			if err := d.publish(payload, false); err != nil {
				return err
			}
			return contradictedIf(!subscriber.awaitPayload(payload), "the acknowledged message %q has not arrived", payload)
		})})
}

// mqttTakeover resumes a session whose connection is open on the leader's node.
func mqttTakeover(c *cell) {
	session := func(known ...int) *mqtt.ClientOptions {
		return c.mqttOptions("device", known...).SetCleanSession(false).SetAutoReconnect(false)
	}
	var former *device
	c.eventually(func() (err error) {
		if former, err = c.dialMQTT(session(c.leader), nil); err != nil {
			return err
		}
		return former.subscribe(c.name, 1)
	})
	c.operate(operation{
		change: func(node int) error {
			_, err := c.dialMQTT(session(c.mqttNodes(node)...), nil)
			return err
		},
		probe: withoutConnection(func(node int) error {
			return contradictedIf(node == c.leader && former.publish("stale", false) == nil, "the former connection can still publish")
		})})
	c.Await("the former connection is open", func() any { return former.IsConnectionOpen() }, "false")
}

func mqttRetain(c *cell) {
	publisher := c.connectMQTT(c.mqttOptions("publisher", from(c.client)...), nil)
	c.eventually(func() error { return publisher.publish("former", true) })
	c.operate(operation{stores: true, change: func(int) error { return publisher.publish("current", true) },
		probe: c.mqttProbe(func(d *device) error {
			if err := d.subscribe(c.name, 1); err != nil {
				return err
			}
			for len(d.received.all()) == 0 {
				if !d.IsConnectionOpen() || !c.sleep(20*time.Millisecond) {
					return errors.New("the connection has closed")
				}
			}
			return contradictedIf(d.received.all()[0] != "current", "the retained message is %q", d.received.all()[0])
		})})
}
