//go:build full

package copies

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/drill/mqttclient"
	"trine/tests/migration/standby/site"
)

// device is a persistent MQTT session that records the payloads of its messages.
type device struct {
	mqttclient.Session
	c    *cell
	conn *mqttclient.Conn

	lose atomic.Uint32    // the type of the packets that do not reach it
	seen [16]atomic.Int32 // the number of packets of each type, including the lost ones

	mu       sync.Mutex
	payloads []string
}

func (c *cell) device(role string) *device {
	d := &device{c: c, Session: mqttclient.Session{ID: c.name + "-" + role, Expiry: time.Hour}}
	d.Drop = func(kind mqttclient.PacketType) bool {
		defer d.seen[kind].Add(1)
		return uint32(kind) == d.lose.Load()
	}
	d.Receive = func(m mqttclient.Message) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.payloads = append(d.payloads, string(m.Payload))
	}
	return d
}

// connect uses the first node, which the failover columns stop.
func (d *device) connect() *device {
	d.c.Helper()
	d.lose.Store(0)
	site.Eventually(d.c.T, func() (err error) {
		d.conn, err = d.Connect(d.c.Timeout(), d.c.run.cluster().Address(1, "mqtt"))
		return err
	})
	d.c.Cleanup(d.conn.Close)
	return d
}

// subscribe and publish take a topic below the row's name.
func (d *device) subscribe(filter string, qos byte) *device {
	d.c.Helper()
	check(d.c, d.conn.Subscribe(d.c.Timeout(), d.c.name+"/"+filter, qos))
	return d
}

func (d *device) publish(topic, payload string, qos byte) {
	d.c.Helper()
	check(d.c, d.PublishAndWait(d.c.Timeout(), mqttclient.Message{Topic: d.c.name + "/" + topic, Payload: []byte(payload), QoS: qos}))
}

func (d *device) retain(topic, payload string) {
	d.c.Helper()
	check(d.c, d.PublishAndWait(d.c.Timeout(),
		mqttclient.Message{Topic: d.c.name + "/" + topic, Payload: []byte(payload), QoS: 1, Retain: true}))
}

func (d *device) received() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.payloads)
}

func (d *device) messages() any { return d.received() }

func (d *device) awaitPackets(kind mqttclient.PacketType, n int) {
	d.c.Helper()
	d.c.Await(fmt.Sprintf("packets of type %d for %s", kind, d.ID), func() any { return d.seen[kind].Load() }, fmt.Sprint(n))
}

func (d *device) queue() string { return "mqtt-subscription-" + d.ID + "qos1" }

// mqttSession has two subscriptions, and an acknowledged, an unacknowledged and an undelivered message.
func mqttSession(c *cell) {
	subscriber, publisher := c.device("subscriber").connect().subscribe("a/+", 1).subscribe("b.c", 1), c.device("publisher").connect()
	publisher.publish("a/1", "acknowledged", 1)
	subscriber.awaitPackets(mqttclient.Publish, 1)
	subscriber.lose.Store(uint32(mqttclient.Publish))
	publisher.publish("a/2", "unacknowledged", 1)
	subscriber.awaitPackets(mqttclient.Publish, 2)
	c.awaitCount(subscriber.queue(), "messages", "1")
	subscriber.conn.Close()
	publisher.publish("b.c", "queued", 1) // commits the acknowledgment before it
	c.copy()
	c.Expect("session without subscriptions", publisher.connect().conn.Present, "true")
	publisher.publish("b/c", "unsubscribed", 1)
	publisher.publish("a/3", "offline", 1)
	c.Expect("session", subscriber.connect().conn.Present, "true")
	publisher.publish("b.c", "online", 1)
	c.Await("messages", subscriber.messages, "acknowledged, unacknowledged, queued, offline, online")
}

func mqttSharedSubscription(c *cell) {
	member, publisher := c.device("member").connect(), c.device("publisher").connect()
	check(c, member.conn.Subscribe(c.Timeout(), "$share/"+c.name+"/"+c.name+"/#", 1))
	member.conn.Disconnect()
	publisher.publish("jobs", "before", 1)
	c.copy()
	publisher.connect().publish("jobs", "after", 1)
	c.Await("messages", member.connect().messages, "before, after")
}

// mqttExpiry expects a session to expire with its queue, but not early.
func mqttExpiry(c *cell) {
	short, long := c.device("short"), c.device("long")
	long.connect().subscribe("#", 1).conn.Disconnect()
	short.connect().subscribe("#", 1)
	due := c.startTimer(func() {
		short.conn.Disconnect()
		short.Expiry = delay
		short.connect().conn.Disconnect()
	})
	c.copy()
	c.Await("the expired session has a queue", func() any {
		err, failed := c.count(short.queue(), "name").(error)
		deleted := failed && strings.Contains(err.Error(), "404")
		if early := time.Until(due.earliest); deleted && early > time.Second {
			c.Fatalf("the session has expired %v early", early)
		}
		return !deleted
	}, "false")
	c.Expect("expired session", short.connect().conn.Present, "false")
	c.Expect("other session", long.connect().conn.Present, "true")
}

func mqttRetained(c *cell) {
	publisher := c.device("publisher").connect()
	publisher.retain("1", "kept")
	publisher.retain("2", "replaced")
	publisher.retain("3", "deleted")
	publisher.retain("4", "replaced later")
	publisher.retain("2", "replacement")
	publisher.retain("3", "")
	c.copy()
	publisher.connect().retain("4", "after")
	subscriber := c.device("subscriber").connect().subscribe("+", 1)
	sorted := func() any { return slices.Sorted(slices.Values(subscriber.received())) }
	c.Await("retained messages", sorted, "after, kept, replacement")
	publisher.publish("5", "live", 1)
	c.Await("all messages", sorted, "after, kept, live, replacement")
}

// withWill sets a device's will on a topic below the row's name.
func (d *device) withWill(payload string, after time.Duration) *device {
	d.Will, d.WillDelay = &mqttclient.Message{Topic: d.c.name + "/status", Payload: []byte(payload), QoS: 1}, after
	return d
}

// mqttWill has a device that is connected during the copy, and one that has disconnected normally.
func mqttWill(c *cell) {
	watcher := c.device("watcher").connect().subscribe("status", 1)
	watcher.conn.Disconnect()
	c.device("left").withWill("discarded", 0).connect().conn.Disconnect()
	sensor := c.device("sensor").withWill("offline", 0).connect()
	c.copy()
	sensor.conn.Close() // if the copy has not closed it
	watcher.connect()
	distinct := func() any { return slices.Compact(watcher.received()) } // a will can be repeated
	c.Await("wills", distinct, "offline")
	sensor.Will = nil
	sensor.connect().publish("status", "online", 1) // a will that is still due arrives before this
	c.Await("messages", distinct, "offline, online")
}

func mqttDelayedWill(c *cell) {
	watcher := c.device("watcher").connect().subscribe("status", 1)
	watcher.conn.Disconnect()
	sensor, patient := c.device("sensor").withWill("offline", delay), c.device("patient").withWill("canceled", time.Hour)
	patient.connect().conn.Close()
	due := c.startTimer(func() { sensor.connect().conn.Close() })
	c.copy()
	patient.Will = nil
	patient.connect()
	c.awaitDelayed(due, watcher.connect().received, "offline")
}

// mqttExactlyOnce has a publisher that has lost every PUBREC, and a subscriber that has lost a PUBREL.
func mqttExactlyOnce(c *cell) {
	subscriber, publisher := c.device("subscriber").connect().subscribe("orders", 2), c.device("publisher").connect()
	publisher.lose.Store(uint32(mqttclient.PubRec))
	send := func(payload string) {
		publisher.Publish(mqttclient.Message{Topic: c.name + "/orders", Payload: []byte(payload), QoS: 2}, func(error) {})
	}
	send("completed")
	subscriber.awaitPackets(mqttclient.PubRel, 1)
	subscriber.lose.Store(uint32(mqttclient.PubRel))
	send("released")
	subscriber.awaitPackets(mqttclient.PubRel, 2)
	subscriber.conn.Close()
	send("queued")
	publisher.awaitPackets(mqttclient.PubRec, 3)
	c.copy()
	publisher.connect().publish("orders", "after", 2) // after it has sent the others again
	c.Await("messages", subscriber.connect().messages, "completed, released, queued, after")
	c.Await("messages without a PUBREL", func() any { return subscriber.State().Unreleased }, "0")
	c.Expect("PUBLISH packets", subscriber.seen[mqttclient.Publish].Load(), "4")
}
