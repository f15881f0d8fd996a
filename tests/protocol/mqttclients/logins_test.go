//go:build full

package mqttclients

import (
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"trine/tests/security/oauth/provider"
	"trine/tests/support/nodes"
)

var loginScenarios = scenarios{
	"passwords": func(t *testing.T, v *vhost) {
		outsider := v.createVhost(t, "passwords-other").createUser(t, "user", unrestricted)
		var attempts sync.WaitGroup // Both brokers delay a refusal.
		for name, c := range map[string]struct {
			username, password string
			v5                 reason
			v3                 byte
		}{
			"a valid password":          {v.name + ":guest", "guest", success, 0},
			"a wrong password":          {v.name + ":guest", "wrong", badCredentials, 4},
			"no password":               {v.name + ":guest", "", badCredentials, 4},
			"an unknown user":           {v.name + ":nobody", "guest", badCredentials, 4},
			"an unknown virtual host":   {"nowhere:guest", "guest", badCredentials, 4},
			"a user without permission": {v.name + ":" + outsider.name, "guest", notAuthorized, 5},
		} {
			attempts.Go(func() {
				t.Run(name, func(t *testing.T) {
					v.expectConnack(t, name, c.v5, "", as(c.username, c.password))
					old := tryConnect3(t, v.options3("tcp", "").SetUsername(c.username).SetPassword(c.password))
					equal(t, "MQTT 3.1.1 CONNACK", old.connack.ReturnCode(), c.v3)
				})
			})
		}
		attempts.Wait()
	},

	"default-virtual-host": func(t *testing.T, v *vhost) {
		root := &vhost{broker: v.broker, name: "%2F"}
		root.expectVhost(t, "amq.topic", v.connect(t, "without-prefix", as("guest", "guest")))
		root.expectVhost(t, "amq.topic", v.connect(t, "with-prefix", as("/:guest", "guest")))
		root.expectVhost(t, "amq.topic", v.connect(t, "anonymous", as("", "")))
	},

	"colon-in-virtual-host": func(t *testing.T, v *vhost) {
		other := v.createVhost(t, "region:eu")
		other.expectVhost(t, "amq.topic", other.connect(t, "device"))
	},

	"virtual-hosts-are-isolated": func(t *testing.T, v *vhost) {
		other := v.createVhost(t, v.name+"-other")
		device := v.connect(t, "device", persistent).subscribe(1, "a", "end")
		listener := v.connect(t, "listener").subscribe(0, "a", "end")
		namesake := other.connect(t, "device", persistent)
		equal(t, "Session Present in another virtual host", namesake.connack.SessionPresent, false)
		namesake.retain("a", "secret")
		late := v.connect(t, "late").subscribe(1, "a", "end")
		device.publish(1, "end", "end")
		for _, c := range []*client{device, listener, late} {
			c.expect("end")
		}
	},

	"connection-limits": func(t *testing.T, v *vhost) {
		limited := v.createUser(t, "user", unrestricted)
		v.api(t, "PUT", "user-limits/"+limited.name+"/max-connections", `{"value":1}`)
		v.connect(t, "first", limited.login)
		v.awaitConnections(t, "first")
		if v.rabbitMQ { // It can list a connection before it counts it. This route reads the table of counted connections.
			poller.Until(t, "the connection is counted", func() bool {
				var counted []connectionInfo
				check(t, nodes.API(v.hosts[0], "GET", "guest:guest", "connections/username/"+limited.name, nil, &counted))
				return len(counted) == 1
			})
		}
		v.expectConnack(t, "the user's second connection", quotaExceeded, "second", limited.login)

		v.api(t, "PUT", "vhost-limits/"+v.name+"/max-connections", `{"value":1}`)
		v.expectConnack(t, "the virtual host's second connection", quotaExceeded, "second")
		// MQTT 3.1.1 has no code for a limit. Trine sends "server unavailable", and RabbitMQ "not authorized".
		equal(t, "MQTT 3.1.1 CONNACK", tryConnect3(t, v.options3("tcp", "second")).connack.ReturnCode(), differs[byte](v, 3, 5))
	},
}

func tokenScenarios(identities *provider.Provider) scenarios {
	token := func(v *vhost, expiry time.Time, scope string) option {
		return as(v.name+":ignored", identities.Sign(map[string]any{"sub": "app", "exp": expiry.Unix(), "scope": scope}))
	}
	const everything = "rabbitmq.configure:*/* rabbitmq.read:*/*/* rabbitmq.write:*/*/*"
	return scenarios{
		"token-scopes": func(t *testing.T, v *vhost) {
			later := time.Now().Add(time.Hour)
			v.expectConnack(t, "an expired token", badCredentials, "", token(v, time.Now().Add(-time.Hour), everything))
			v.expectConnack(t, "a token for another virtual host", notAuthorized, "", token(v, later, "rabbitmq.read:other/*"))

			device := v.connect(t, "device", token(v, later, "rabbitmq.configure:*/* rabbitmq.read:*/*/* rabbitmq.write:*/*/allowed.*"))
			device.subscribe(1, "#").publish(1, "allowed/a", "hello")
			device.expect("hello")
			device.expectPublishRefused(v, message("forbidden/a"))
		},

		"token-expiry": func(t *testing.T, v *vhost) {
			watcher := v.connect(t, "watcher").subscribe(1, "status")
			// On a stalled machine, a token can expire before the client has connected.
			for lifetime := 2 * time.Second; lifetime < timeout; lifetime *= 2 {
				expiry := time.Now().Add(lifetime).Truncate(time.Second)
				if device, code := v.tryConnect(t, "device", token(v, expiry, everything), withWill("status", "offline")); code == success {
					device.expectClosed(maxConnectTime)
					equal(t, "closed before the token expired", time.Now().Before(expiry), false)
					if differs(v, true, false) { // RabbitMQ authorizes a will when it publishes it, and the token has expired by then.
						watcher.expect("offline")
					}
					return
				}
			}
			t.Error("no token was accepted")
		},
	}
}

type connectionInfo struct {
	Name, Protocol, User string
	Properties           struct {
		ClientID string `json:"client_id"`
	} `json:"client_properties"`
}

// awaitConnections waits until the management API lists the clients, and returns their connections in that order.
func (v *vhost) awaitConnections(t *testing.T, clientIDs ...string) (found []connectionInfo) {
	t.Helper()
	poller.Until(t, "the connections are listed", func() bool {
		var listed []connectionInfo
		check(t, nodes.API(v.hosts[0], "GET", "guest:guest", "vhosts/"+v.name+"/connections", nil, &listed))
		found = nil
		for _, id := range clientIDs {
			for _, c := range listed {
				if c.Properties.ClientID == id {
					found = append(found, c)
				}
			}
		}
		return len(found) == len(clientIDs)
	})
	return found
}

// Trine tells an MQTT 5.0 client that an administrator has closed its connection. RabbitMQ only closes the socket.
var managementScenarios = scenarios{
	"listed-connections": func(t *testing.T, v *vhost) {
		v.connect(t, "new")
		v.connect(t, "browser", over("ws"))
		connect3(t, v.options3("tcp", "old"))
		var protocols []string
		for _, c := range v.awaitConnections(t, "new", "browser", "old") {
			protocols = append(protocols, c.Protocol)
			equal(t, "user", c.User, "guest")
		}
		equal(t, "protocols", protocols, []string{"MQTT 5-0", "Web MQTT 5-0", "MQTT 3-1-1"})
	},

	"closed-connection": func(t *testing.T, v *vhost) {
		watcher := v.connect(t, "watcher").subscribe(1, "status")
		device := v.connect(t, "device", persistent, withWill("status", "offline")).subscribe(1, "a")
		v.api(t, "DELETE", "connections/"+url.PathEscape(v.awaitConnections(t, "device")[0].Name), nil)
		device.expectClosed(differs(v, administrative, socketClosed))
		watcher.expect("offline")
		equal(t, "Session Present", v.connect(t, "device", persistent).connack.SessionPresent, true)
	},

	"deleted-user": func(t *testing.T, v *vhost) {
		watcher, u := v.connect(t, "watcher").subscribe(1, "status"), v.createUser(t, "user", unrestricted)
		device := v.connect(t, "device", u.login, withWill("status", "offline"))
		v.awaitConnections(t, "device")
		v.api(t, "DELETE", "users/"+u.name, nil)
		device.expectClosed(differs(v, administrative, socketClosed))
		v.expectConnack(t, "the deleted user", badCredentials, "device", u.login)
		// The next will of the same client ID is published after the canceled one would have been.
		v.connect(t, "device", withWill("status", "end")).crash()
		watcher.expect("end")
	},

	"deleted-virtual-host": func(t *testing.T, v *vhost) {
		device := v.connect(t, "device", persistent).subscribe(1, "a")
		device.retain("b", "old")
		v.awaitConnections(t, "device")
		v.api(t, "DELETE", "vhosts/"+v.name, nil)
		take(t, device.closed) // Trine's reason depends on whether it first notices the loss of the permissions.

		device = v.createVhost(t, v.name).connect(t, "device", persistent)
		equal(t, "Session Present", device.connack.SessionPresent, false)
		device.subscribe(1, "b").send(&paho.Publish{Topic: "b", QoS: 1, Payload: []byte("new")})
		// RabbitMQ keeps the retained messages of a deleted virtual host.
		device.expect(differs(v, "new", "old"))
	},
}
