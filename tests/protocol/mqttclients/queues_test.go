//go:build full

package mqttclients

import (
	"testing"

	"github.com/eclipse/paho.golang/paho"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

const deviceQueue = "mqtt-subscription-deviceqos1"

type queueInfo struct {
	Name, Type string
	Exclusive  bool
}

type bindingInfo struct {
	RoutingKey string `json:"routing_key"`
	Arguments  map[string]any
}

// setPolicy applies a policy to the queue of the client "device", and waits until it is in effect.
func (v *vhost) setPolicy(t *testing.T, definition map[string]any) {
	v.api(t, "PUT", "policies/"+v.name+"/devices", map[string]any{"pattern": "^mqtt-subscription-", "apply-to": "queues", "definition": definition})
	awaitAPI(t, v, "queues/"+v.name+"/"+deviceQueue, struct{ Policy string }{"devices"})
}

var queueScenarios = scenarios{
	"persistent-queue": func(t *testing.T, v *vhost) {
		device := v.connect(t, "device", func(o *connectOptions) { o.Properties.SessionExpiryInterval = new(uint32(1)) })
		device.subscribe(1, "a/+/#")
		// Trine replicates a session by default.
		awaitAPI(t, v, "queues/"+v.name, []queueInfo{{deviceQueue, differs(v, "quorum", "classic"), false}})
		bindings := "bindings/" + v.name + "/e/amq.topic/q/" + deviceQueue
		awaitAPI(t, v, bindings, []bindingInfo{{"a.*.#", map[string]any{"x-binding-key": "a.*.#", "x-mqtt-subscription-opts": map[string]any{
			"qos": 1.0, "no-local": false, "retain-as-published": false, "retain-handling": 0.0}}}})
		nodes.Must(device.Unsubscribe(bounded(t), &paho.Unsubscribe{Topics: []string{"a/+/#"}}))(t)
		awaitAPI(t, v, bindings, []bindingInfo{})

		device.disconnect()
		awaitAPI(t, v, "queues/"+v.name, []queueInfo{})
	},

	// Trine keeps all subscriptions of a session in one queue. RabbitMQ has a second queue for QoS 0.
	"persistent-queue-for-qos-0": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(0, "a")
		awaitAPI(t, v, "queues/"+v.name, []struct{ Name string }{{differs(v, deviceQueue, "mqtt-subscription-deviceqos0")}})
	},

	"clean-queue": func(t *testing.T, v *vhost) {
		device := v.connect(t, "device").subscribe(1, "a")
		awaitAPI(t, v, "queues/"+v.name, []queueInfo{{deviceQueue, "classic", true}})
		device.crash()
		awaitAPI(t, v, "queues/"+v.name, []queueInfo{})
	},

	"binding-of-an-operator": func(t *testing.T, v *vhost) {
		device, channel := v.connect(t, "device", persistent).subscribe(1, "a"), v.channel(t)
		check(t, channel.QueueBind(deviceQueue, "", "amq.fanout", false, nil))
		publishAMQP(t, channel, "amq.fanout", "news.today", persistentText("fanout"))
		publishAMQP(t, channel, "", deviceQueue, persistentText("direct"))
		equal(t, "topic", device.expect("fanout").Topic, "news/today")
		equal(t, "topic", device.expect("direct").Topic, deviceQueue)
	},

	"deleted-queue-of-an-offline-session": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(1, "a").disconnect()
		v.api(t, "DELETE", "queues/"+v.name+"/"+deviceQueue, nil)
		device := v.connect(t, "device", persistent)
		equal(t, "Session Present", device.connack.SessionPresent, false)
		device.subscribe(1, "a").publish(1, "a", "again")
		device.expect("again")
	},

	"deleted-queue-of-a-connected-client": func(t *testing.T, v *vhost) {
		device := v.connect(t, "device", persistent).subscribe(1, "a")
		v.api(t, "DELETE", "queues/"+v.name+"/"+deviceQueue, nil)
		device.expectClosed(differs(v, implementationError, socketClosed))
		equal(t, "Session Present", v.connect(t, "device", persistent).connack.SessionPresent, false)
	},

	"policy-drops-old-messages": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(1, "a").disconnect()
		dropped := v.consume(t, "amq.fanout", "")
		v.setPolicy(t, map[string]any{"max-length": 2, "dead-letter-exchange": "amq.fanout"})
		v.connect(t, "publisher").publish(1, "a", "1", "2", "3", "4")
		equal(t, "dead letters", string(take(t, dropped).Body)+string(take(t, dropped).Body), "12")
		v.connect(t, "device", persistent).expect("3", "4")
	},

	"policy-rejects-new-messages": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(1, "a").disconnect()
		v.setPolicy(t, map[string]any{"max-length": 1, "overflow": "reject-publish"})
		publisher := v.connect(t, "publisher")
		code := publisher.tryPublish(message("a"))
		equal(t, "first PUBACK", code, success)
		for i := 0; i < 10 && code == success; i++ { // A quorum queue can exceed its limit slightly.
			code = publisher.tryPublish(message("a"))
		}
		equal(t, "PUBACK for a full queue", code, quotaExceeded)
		equal(t, "PUBACK for another topic", publisher.tryPublish(message("b")), noSubscribers)
	},

	"policy-expires-messages": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(1, "a").disconnect()
		expired := v.consume(t, "amq.fanout", "")
		v.setPolicy(t, map[string]any{"message-ttl": 100, "dead-letter-exchange": "amq.fanout"})
		v.connect(t, "publisher").publish(1, "a", "old")
		equal(t, "reason", take(t, expired).Headers["x-first-death-reason"], any("expired"))
	},

	// A quorum queue would drop the message after 20 deliveries by default.
	"no-delivery-limit": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(1, "a").disconnect()
		v.connect(t, "publisher").publish(1, "a", "important")
		for range 25 {
			device := v.connect(t, "device", persistent, manualAcks)
			device.expect("important")
			device.crash()
		}
	},

	"mailbox-soft-limit": func(t *testing.T, v *vhost) {
		if arrived := v.floodPausedSubscriber(t); arrived == 0 || arrived == floodSize {
			t.Errorf("%d of %d messages arrived, want some to be dropped", arrived, floodSize)
		}
	},

	"full-amqp-queue": func(t *testing.T, v *vhost) {
		v.bindQueue(t, "q", "amq.topic", "a", amqp.Table{"x-max-length": 0, "x-overflow": "reject-publish"})
		equal(t, "PUBACK", v.connect(t, "publisher").tryPublish(message("a")), quotaExceeded)
	},

	"queue-limit": func(t *testing.T, v *vhost) {
		v.api(t, "PUT", "vhost-limits/"+v.name+"/max-queues", `{"value":1}`)
		v.connect(t, "first", persistent).subscribe(1, "a")
		equal(t, "SUBACK", v.connect(t, "second", persistent).trySubscribe(paho.SubscribeOptions{Topic: "a", QoS: 1}), quotaExceeded)
	},
}
