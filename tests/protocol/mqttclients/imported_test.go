//go:build full

package mqttclients

import (
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"trine/tests/support/nodes"
)

// importQueue imports a queue of the client "device" as RabbitMQ exports it. Only MQTT 5.0 has options, which may be nil.
func (v *vhost) importQueue(t *testing.T, suffix string, options map[string]any, keys ...string) (name string) {
	type object = map[string]any
	name = "mqtt-subscription-device" + suffix
	var bindings []object
	for _, key := range keys {
		arguments := object{}
		if options != nil {
			arguments = object{"x-binding-key": key, "x-mqtt-subscription-opts": options}
		}
		bindings = append(bindings, object{"source": "amq.topic", "destination": name, "destination_type": "queue",
			"routing_key": key, "arguments": arguments})
	}
	v.api(t, "POST", "definitions/"+v.name, object{"bindings": bindings,
		"queues": []object{{"name": name, "durable": true, "auto_delete": false, "arguments": object{"x-expires": 3600000}}}})
	return name
}

func (v *vhost) resume(t *testing.T, clientID string, options ...option) *client {
	t.Helper()
	c := v.connect(t, clientID, append(options, persistent)...)
	equal(t, "Session Present for "+clientID, c.connack.SessionPresent, true)
	return c
}

func (c *client) unsubscribe(filter string) {
	c.t.Helper()
	unsuback := nodes.Must(c.Unsubscribe(bounded(c.t), &paho.Unsubscribe{Topics: []string{filter}}))(c.t)
	equal(c.t, "UNSUBACK for "+filter, reason(unsuback.Reasons[0]), success)
}

// importedScenarios resume sessions from RabbitMQ's definitions.
var importedScenarios = scenarios{
	"imported-session-with-both-queues": func(t *testing.T, v *vhost) {
		v.importQueue(t, "qos1", nil, "alarms.#")
		qos0 := v.importQueue(t, "qos0", nil, "readings.#")
		publisher := v.connect(t, "publisher")
		publisher.publish(1, "alarms/door", "waiting alarm")
		publisher.publish(1, "readings/door", numbers(99)...) // more than the queue sends ahead

		device := v.resume(t, "device")
		publisher.publish(1, "readings/door", "new reading")
		equal(t, "QoS from the imported queue", device.expect(numbers(99)...).QoS, 0)
		equal(t, "QoS of an alarm", device.expect("waiting alarm").QoS, 1)
		equal(t, "QoS of a new reading", device.expect("new reading").QoS, 0)

		// Like a migration link, this adds a message while the client is connected.
		publishAMQP(t, v.channel(t), "", qos0, persistentText("late"))
		device.expect("late")
		v.api(t, "DELETE", "queues/"+v.name+"/"+qos0, nil)
		publisher.publish(1, "readings/door", "after the deletion")
		device.expect("after the deletion")
	},

	"imported-session-with-only-qos0": func(t *testing.T, v *vhost) {
		v.importQueue(t, "qos0", map[string]any{"qos": 0, "no-local": true, "id": 7}, "readings.#")
		stranger := v.createUser(t, "stranger", permissions{"qos1$", "qos1$", `qos1$|^amq\.topic$`})
		v.expectConnack(t, "resuming without permission", notAuthorized, "device", stranger.login, persistent)
		v.expectConnack(t, "a clean start without permission", notAuthorized, "device", stranger.login)
		restricted := v.createUser(t, "restricted", unrestricted).restrictTopics(t, nothing, nothing)
		v.expectConnack(t, "resuming without topic permission", notAuthorized, "device", restricted.login, persistent)

		first := v.resume(t, "device")
		first.publish(1, "readings/own", "own")
		first.disconnect()
		device := v.resume(t, "device")
		v.connect(t, "publisher").publish(1, "readings/door", "reading")
		equal(t, "Subscription Identifier", device.expect("reading").Properties.SubscriptionIdentifier, new(7))

		v.connect(t, "device")
		awaitAPI(t, v, "queues/"+v.name, []struct{ Name string }{})
	},

	"imported-session-with-dots": func(t *testing.T, v *vhost) {
		v.importQueue(t, "qos1", map[string]any{"qos": 1}, "fw.v1.2.*", "spBv1___0.#", "end")
		publisher, channel := v.connect(t, "publisher"), v.channel(t)
		device := []*client{v.resume(t, "device")}
		for _, topic := range []string{"fw/v1.2/image", "spBv1.0/plant/NCMD/edge"} {
			publisher.publish(1, topic, "exact")
			expectTopic(device, "exact", topic)
		}

		// Messages from RabbitMQ have lost their dots, and can still arrive after the client has subscribed again.
		device[0].subscribe(1, "fw/v1.2/+")
		publishAMQP(t, channel, "amq.topic", "fw.v1.2.image", persistentText("without dots"))
		expectTopic(device, "without dots", "fw/v1/2/image")

		device[0].unsubscribe("fw/v1.2/+")
		device[0].unsubscribe("spBv1.0/#")
		for _, topic := range []string{"fw/v1.2/image", "spBv1.0/plant/NCMD/edge"} {
			equal(t, "PUBACK after UNSUBSCRIBE for "+topic, publisher.tryPublish(message(topic)), noSubscribers)
		}
	},

	"imported-subscription-becomes-exact": func(t *testing.T, v *vhost) {
		v.importQueue(t, "qos1", nil, "a.b")
		v.resume(t, "device").subscribe(1, "a/b").disconnect()
		publisher := v.connect(t, "publisher")
		publisher.publish(1, "a.b", "another topic")
		publisher.publish(1, "a/b", "exact")
		v.resume(t, "device").expect("exact")
	},
}
