//go:build full

package mqttclients

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/tests/support/nodes"
)

// accessScenarios cover logins and topics for which Trine differs from RabbitMQ.
var accessScenarios = scenarios{
	"colons-in-username": func(t *testing.T, v *vhost) {
		u := v.createUser(t, "00:1b:44", unrestricted)
		v.api(t, "PUT", "permissions/%2F/"+u.name, unrestricted)
		v.expectVhost(t, "amq.topic", v.connect(t, "colons-with-prefix", u.login))
		root := &vhost{broker: v.broker, name: "%2F"}
		root.expectVhost(t, "amq.topic", v.connect(t, "colons-without-prefix", as(u.name, "guest")))
	},

	"client-id-of-another-user": func(t *testing.T, v *vhost) {
		publishOnly := permissions{nothing, onlyExchange, nothing}
		owner, stranger := v.createUser(t, "owner", publishOnly), v.createUser(t, "stranger", publishOnly)
		first := v.connect(t, "device", owner.login)
		v.expectConnack(t, "another user without permission", notAuthorized, "device", stranger.login)
		first.send(message("still connected"))

		// A connection that has just ended does not keep its client ID.
		for _, u := range []user{owner, stranger, owner} {
			v.connect(t, "reused", u.login).crash()
		}

		second := v.connect(t, "device", owner.login)
		first.expectClosed(sessionTakenOver)
		v.connect(t, "device", v.createUser(t, "successor", permissions{"deviceqos0$", nothing, nothing}).login)
		second.expectClosed(sessionTakenOver)
	},

	"reserved-topics": func(t *testing.T, v *vhost) {
		const state = "$SYS/broker/connection/edge.bridge/state"
		monitor := v.connect(t, "monitor").subscribe(1, "$SYS/#")
		v.connect(t, "").expectPublishRefused(v, message("$SYS/broker/uptime"))
		v.expectConnack(t, "a will below $SYS", notAuthorized, "", withWill("$SYS/broker/uptime", "0"))
		v.connect(t, "", withWill(state, "0")).send(message(state))
		monitor.expect(state)
	},

	"mosquitto-bridge": func(t *testing.T, v *vhost) {
		socket := nodes.Must(net.Dial("tcp", v.nextHost()+":1883"))(t)
		defer socket.Close()
		check(t, socket.SetDeadline(time.Now().Add(timeout)))
		expect := func(what, want string) {
			got := make([]byte, len(want))
			nodes.Must(io.ReadFull(socket, got))(t)
			equal(t, what, string(got), want)
		}
		connect := wire.Connect{Version: wire.V311, ClientID: "edge.bridge", Username: wire.Some(v.name + ":guest"),
			Password: wire.Some([]byte("guest"))}
		nodes.Must(socket.Write(bytes.Replace(connect.Append(nil), []byte("MQTT\x04"), []byte("MQTT\x84"), 1)))(t)
		expect("CONNACK", "\x20\x02\x00\x00")
		nodes.Must(io.WriteString(socket, "\x82\x06\x00\x01\x00\x01#\x01"))(t)
		expect("SUBACK", "\x90\x03\x00\x01\x01")
		nodes.Must(io.WriteString(socket, "\x32\x08\x00\x01a\x00\x02own"))(t)
		expect("PUBACK, and not the bridge's own message", "\x40\x02\x00\x02")
		v.connect(t, "office").send(&paho.Publish{Topic: "b", Retain: true, Payload: []byte("config")})
		expect("PUBLISH with the Retain flag", "\x31\x09\x00\x01bconfig")
	},
}
