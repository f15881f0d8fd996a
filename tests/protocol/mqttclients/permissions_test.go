//go:build full

package mqttclients

import (
	"testing"

	"github.com/eclipse/paho.golang/paho"
)

// expectPublishRefused checks that a message closes the connection. Only Trine gives the client the reason.
func (c *client) expectPublishRefused(v *vhost, m *paho.Publish) {
	c.t.Helper()
	equal(c.t, "PUBACK for "+m.Topic, c.tryPublish(m), socketClosed)
	c.expectClosed(differs(v, notAuthorized, socketClosed))
}

// expectSubscribeRefused checks that a subscription is refused, and that the connection is closed afterwards.
func (c *client) expectSubscribeRefused(qos byte, filter string) {
	c.t.Helper()
	equal(c.t, "SUBACK for "+filter, c.trySubscribe(paho.SubscribeOptions{Topic: filter, QoS: qos}), notAuthorized)
	take(c.t, c.closed)
}

const (
	nothing       = "^$"
	onlyExchange  = `^amq\.topic$`
	onlyOwnQueues = "^mqtt-subscription-deviceqos[01]$"
)

var permissionScenarios = scenarios{
	"permissions-to-publish": func(t *testing.T, v *vhost) {
		watcher := v.connect(t, "watcher").subscribe(1, "a")
		v.connect(t, "", v.createUser(t, "reader", permissions{".*", onlyOwnQueues, ".*"}).login).
			expectPublishRefused(v, &paho.Publish{Topic: "a", QoS: 1, Retain: true, Payload: []byte("refused")})
		late := v.connect(t, "late").subscribe(1, "a")

		// A client that only publishes needs no permission for a queue, even with a persistent session.
		v.connect(t, "sensor", persistent, v.createUser(t, "writer", permissions{nothing, onlyExchange, nothing}).login).publish(1, "a", "allowed")
		watcher.expect("allowed")
		late.expect("allowed")
	},

	"permissions-to-subscribe": func(t *testing.T, v *vhost) {
		both := onlyOwnQueues + "|" + onlyExchange
		for name, p := range map[string]permissions{
			"no-configure":     {nothing, onlyOwnQueues, both},
			"no-write":         {onlyOwnQueues, nothing, both},
			"no-read-queue":    {onlyOwnQueues, onlyOwnQueues, onlyExchange},
			"no-read-exchange": {onlyOwnQueues, onlyOwnQueues, onlyOwnQueues},
		} {
			t.Run(name, func(t *testing.T) {
				v := v.createVhost(t, name)
				u := v.createUser(t, "user", p)
				for qos := range byte(2) {
					v.connect(t, "device", u.login).expectSubscribeRefused(qos, "a")
				}
			})
		}
		minimal := v.createUser(t, "minimal", permissions{onlyOwnQueues, onlyOwnQueues, both})
		device := v.connect(t, "device", minimal.login).subscribe(0, "a").subscribe(1, "b")
		publisher := v.connect(t, "publisher")
		for _, topic := range []string{"a", "b"} {
			publisher.send(message(topic))
			device.expect(topic)
		}
		v.connect(t, "another-device", minimal.login).expectSubscribeRefused(1, "a")
	},

	"topic-permissions": func(t *testing.T, v *vhost) {
		u := v.createUser(t, "user", unrestricted).restrictTopics(t, `^{vhost}\.{username}\.{client_id}\.`, `^commands\.{client_id}\.`)
		own := v.name + "/" + u.name + "/d1/state"
		watcher := v.connect(t, "watcher").subscribe(1, v.name+"/#")
		v.connect(t, "d2", u.login).expectPublishRefused(v, message(own))
		v.connect(t, "d1", u.login).subscribe(1, "commands/d1/#").publish(1, own, "allowed")
		watcher.expect("allowed")
		for _, filter := range []string{"commands/d2/#", "commands/+/#", "#"} {
			v.connect(t, "d1", u.login).expectSubscribeRefused(0, filter)
		}
		equal(t, "MQTT 3.1.1 SUBACK", connect3(t, v.options3("tcp", "d3").SetUsername(v.name+":"+u.name)).subscribe(1, "#"), 0x80)
	},

	"client-id-is-not-a-pattern": func(t *testing.T, v *vhost) {
		u := v.createUser(t, "user", unrestricted).restrictTopics(t, `^devices\.{client_id}\.`, `^devices\.{client_id}\.`)
		v.connect(t, ".*", u.login).expectPublishRefused(v, message("devices/d1/state"))
		v.connect(t, "x|", u.login).expectSubscribeRefused(1, "devices/d1/#")
		// In RabbitMQ, this client ID turns into the wildcard of the binding key devices.*.#.
		equal(t, "SUBACK for the client ID *", v.connect(t, "*", u.login).trySubscribe(paho.SubscribeOptions{Topic: "devices/+/#", QoS: 1}),
			differs(v, notAuthorized, 1))
	},

	"user-property-is-not-a-routing-key": func(t *testing.T, v *vhost) {
		v.bindQueue(t, "q", "amq.topic", "forbidden", nil)
		u := v.createUser(t, "user", unrestricted).restrictTopics(t, "^allowed$", nothing)
		m := withUserProperties(message("allowed"), "CC=forbidden", "BCC=forbidden")
		equal(t, "PUBACK", v.connect(t, "", u.login).tryPublish(m), noSubscribers)
	},

	// Trine refuses the connection. RabbitMQ accepts it, and drops the will later.
	"will-without-permission": func(t *testing.T, v *vhost) {
		u := v.createUser(t, "user", unrestricted).restrictTopics(t, "^allowed$", nothing)
		v.expectConnack(t, "a forbidden will", differs(v, notAuthorized, success), "", u.login, withWill("forbidden", "offline"))
	},

	"session-of-another-user": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(1, "secrets").disconnect()
		v.connect(t, "publisher").publish(1, "secrets", "secret")
		const others = `^mqtt-subscription-other|^amq\.topic$`
		stranger := v.createUser(t, "stranger", permissions{others, others, others})
		v.expectConnack(t, "resuming without permission", notAuthorized, "device", stranger.login, persistent)
		v.expectConnack(t, "a clean start without permission", notAuthorized, "device", stranger.login)

		// Permissions decide, not the user who created the session.
		colleague := v.connect(t, "device", v.createUser(t, "colleague", unrestricted).login, persistent)
		equal(t, "Session Present", colleague.connack.SessionPresent, true)
		colleague.expect("secret")
	},
}
