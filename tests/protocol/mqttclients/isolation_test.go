//go:build full

package mqttclients

import (
	"net"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	amqp "github.com/rabbitmq/amqp091-go"

	"trine/tests/support/nodes"
)

// isolationScenarios check that the features which RabbitMQ lacks give a user no access beyond the granted permissions.
var isolationScenarios = scenarios{
	"shared-subscription-of-another-user": func(t *testing.T, v *vhost) {
		v.connect(t, "worker", persistent).subscribe(1, "$share/workers/jobs").disconnect()
		v.connect(t, "publisher").publish(1, "jobs", "job")
		stranger := v.createUser(t, "stranger", permissions{nothing, nothing, nothing})
		v.expectConnack(t, "resuming without permission", notAuthorized, "worker", stranger.login, persistent)
		v.expectConnack(t, "a clean start without permission", notAuthorized, "worker", stranger.login)
		if !t.Failed() {
			v.connect(t, "worker", persistent).expect("job")
		}
	},

	"shared-subscription-without-topic-permission": func(t *testing.T, v *vhost) {
		u := v.createUser(t, "user", unrestricted).restrictTopics(t, nothing, "^allowed$")
		v.connect(t, "", u.login).subscribe(1, "$share/group/allowed").expectSubscribeRefused(1, "$share/allowed/forbidden")
	},

	"packet-ids-of-another-user": func(t *testing.T, v *vhost) {
		watcher := v.connect(t, "watcher").subscribe(1, "readings")
		stranger := v.createUser(t, "stranger", unrestricted).restrictTopics(t, "^own$", nothing)

		// The stranger leaves an unfinished QoS 2 exchange in the session, with the first packet ID that Paho uses.
		socket := nodes.Must(net.Dial("tcp", v.nextHost()+":1883"))(t)
		for _, p := range []packets.Packet{
			&packets.Connect{ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: "sensor", UsernameFlag: true, PasswordFlag: true,
				Username: v.name + ":" + stranger.name, Password: []byte("guest"),
				Properties: &packets.Properties{SessionExpiryInterval: new(uint32(3600))}},
			&packets.Publish{Topic: "own", QoS: 2, PacketID: 1, Properties: &packets.Properties{}},
		} {
			nodes.Must(p.WriteTo(socket))(t)
			nodes.Must(packets.ReadPacket(socket))(t)
		}
		check(t, socket.Close())

		v.connect(t, "sensor", persistent).publish(2, "readings", "first", "second")
		watcher.expect("first", "second")
	},

	"retained-messages-without-topic-permission": func(t *testing.T, v *vhost) {
		publisher := v.connect(t, "publisher")
		publisher.retain("a/forbidden", "secret")
		publisher.retain("a/allowed", "public")
		u := v.createUser(t, "user", unrestricted).restrictTopics(t, nothing, `^a\.(#|allowed)$`)
		for qos := range byte(2) {
			v.connect(t, "", u.login).subscribe(qos, "a/#").expect("public")
		}
	},

	"revoked-permission": func(t *testing.T, v *vhost) {
		u := v.createUser(t, "user", unrestricted)
		subscribers := []*client{v.connect(t, "qos0", u.login).subscribe(0, "a"), v.connect(t, "qos1", u.login, persistent).subscribe(1, "a")}
		u.restrictTopics(t, nothing, nothing)
		v.connect(t, "publisher").publish(1, "a", "secret")
		for _, subscriber := range subscribers {
			subscriber.expectClosed(notAuthorized)
			equal(t, "messages", len(subscriber.inbox), 0)
		}
		v.expectConnack(t, "resuming without permission", notAuthorized, "qos1", u.login, persistent)
	},

	"forged-headers": func(t *testing.T, v *vhost) {
		subscriber := v.connect(t, "device").subscribe(1, "#")
		forged := persistentText("forged")
		forged.Headers = amqp.Table{"x-mqtt-topic": "forbidden", "x-mqtt-properties": []byte{3, 0x23, 0, 1}} // a topic alias
		publishAMQP(t, v.channel(t), "amq.topic", "allowed", forged)
		m := subscriber.expect("forged")
		equal(t, "topic", m.Topic, "allowed")
		equal(t, "topic alias", m.Properties.TopicAlias, nil)

		v.connect(t, "publisher").send(withUserProperties(message("allowed"), "x-mqtt-topic=forbidden", "x-mqtt-retained-for=1"))
		equal(t, "topic", subscriber.expect("allowed").Topic, "allowed")
	},

	"relay-queue-is-hidden": func(t *testing.T, v *vhost) {
		v.connect(t, "device").subscribe(0, "secrets/#")
		for _, list := range []string{"queues/", "bindings/"} {
			awaitAPI(t, v, list+v.name, []struct{ Name, Destination string }{})
		}
	},

	"recreated-virtual-host": func(t *testing.T, v *vhost) {
		v.connect(t, "sensor", persistent).disconnect()
		v.connect(t, "worker", persistent).subscribe(1, "$share/workers/jobs").disconnect()
		v.connect(t, "device", persistent, withWill("status", "old"), func(o *connectOptions) {
			o.WillProperties = &paho.WillProperties{WillDelayInterval: new(uint32(3600))}
		}).crash()
		v.api(t, "DELETE", "vhosts/"+v.name, nil)

		v = v.createVhost(t, v.name)
		for _, id := range []string{"sensor", "worker"} {
			equal(t, "Session Present for "+id, v.connect(t, id, persistent).connack.SessionPresent, false)
		}
		watcher := v.connect(t, "watcher").subscribe(1, "status")
		v.connect(t, "device").publish(1, "status", "new") // A clean start would publish the old session's will.
		watcher.expect("new")
	},
}
