//go:build full

package mqttclients

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"net/url"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"
	paho3 "github.com/eclipse/paho.mqtt.golang"

	"trine/tests/support/nodes"
)

const customExchange = "devices"

// customSettings differ from the defaults of both brokers.
var customSettings = []string{
	"mqtt.allow_anonymous=false",
	"mqtt.disconnect_on_unauthorized=false",
	"mqtt.exchange=" + customExchange,
	"mqtt.max_packet_size_authenticated=5000",
	"mqtt.max_packet_size_unauthenticated=1000",
	"mqtt.max_session_expiry_interval_seconds=600",
	"mqtt.prefetch=2",
	"mqtt.sparkplug=true",
	"mqtt.ssl_cert_client_id_from=subject_alternative_name",
	"mqtt.ssl_cert_login=true",
	"mqtt.ssl_cert_login_san_index=1",
	"mqtt.ssl_cert_login_san_type=dns",
	"mqtt.topic_alias_maximum=3",
	"mqtt.vhost=virtual-host-selection",
}

func TestSettingsTakeEffect(t *testing.T) {
	t.Parallel()
	b := newBroker(t, newHosts(1)...)
	start(t, b.prepareTrine(t, append(customSettings, "mqtt.durable_queue_type=classic", "event_exchange.enabled=true"),
		"--tls-clients-ca", b.authority.File))
	b.run(t, scenarios{"events": expectConnectionEvent})
	b.runSettingsScenarios(t)
}

func TestLimitsAndAnonymousUserTakeEffect(t *testing.T) {
	t.Parallel()
	b := newBroker(t, newHosts(1)...)
	start(t, b.prepareTrine(t, []string{"anonymous_login_user=anonymous-user", "anonymous_login_pass=guest", "mqtt.vhost=anonymous",
		"mqtt.mailbox_soft_limit=0", "mqtt.retained_message_store.max_messages=2", "mqtt.retained_message_store.max_size_bytes=5000"}))
	b.run(t, scenarios{
		"anonymous": func(t *testing.T, v *vhost) {
			u := v.createUser(t, "user", unrestricted)
			v.connect(t, "device", as("", ""))
			equal(t, "user", v.awaitConnections(t, "device")[0].User, u.name)
		},
		"retained-limits": func(t *testing.T, v *vhost) {
			device := v.connect(t, "device")
			retain := func(topic string, size int) reason {
				return device.tryPublish(&paho.Publish{Topic: topic, QoS: 1, Retain: true, Payload: make([]byte, size)})
			}
			device.retain("a", "1")
			equal(t, "PUBACK above the size limit", retain("b", 5000), quotaExceeded)
			device.retain("b", "1")
			equal(t, "PUBACK above the message limit", retain("c", 1), quotaExceeded)
			device.retain("b", "replaced")
			device.retain("a", "")
			device.retain("c", "1")
		},
		"no-mailbox-limit": func(t *testing.T, v *vhost) {
			equal(t, "messages for a subscriber that has paused", v.floodPausedSubscriber(t), floodSize)
		},
	})
}

const floodSize = 600

// floodPausedSubscriber publishes more QoS 0 messages than the sockets can buffer, while the subscriber does not read.
// It returns how many of them arrive.
func (v *vhost) floodPausedSubscriber(t *testing.T) (arrived int) {
	resume := make(chan struct{})
	inbox := make(chan string, 2*floodSize)
	subscriber := connect3(t, v.options3("tcp", "subscriber"))
	subscriber.await(subscriber.Subscribe("#", 0, func(_ paho3.Client, m paho3.Message) {
		<-resume
		inbox <- m.Topic()
	}))
	publisher, payload := v.connect(t, "publisher"), strings.Repeat("p", 48<<10)
	for range floodSize {
		publisher.publish(1, "flood", payload)
	}
	close(resume)
	// The end marker can be dropped too.
	poller.Until(t, "the subscriber has caught up", func() bool {
		for publisher.publish(1, "end", ""); len(inbox) > 0; arrived++ {
			if <-inbox == "end" {
				return true
			}
		}
		return false
	})
	return arrived
}

func (b *broker) runSettingsScenarios(t *testing.T) {
	withExchange := scenarios{}
	for name, scenario := range settingsScenarios {
		withExchange[name] = func(t *testing.T, v *vhost) { scenario(t, v.createExchange(t)) }
	}
	b.run(t, withExchange)
}

func (v *vhost) createExchange(t *testing.T) *vhost {
	v.api(t, "PUT", "exchanges/"+v.name+"/"+customExchange, `{"type":"topic","durable":true}`)
	return v
}

// certificate returns the option to connect without a password, with a certificate for a user and a client ID.
func (v *vhost) certificate(t *testing.T, commonName, clientID string) option {
	pair := nodes.Must(tls.LoadX509KeyPair(v.authority.Sign(3, pkix.Name{CommonName: commonName}, "first.example", clientID)))(t)
	return func(o *connectOptions) {
		o.transport, o.Username, o.Password, o.tls.Certificates = "ssl", "", nil, []tls.Certificate{pair}
	}
}

var settingsScenarios = scenarios{
	"allow-anonymous": func(t *testing.T, v *vhost) {
		v.expectConnack(t, "an anonymous client", badCredentials, "", as("", ""))
		v.expectConnack(t, "an anonymous client with TLS", badCredentials, "", as("", ""), over("ssl"))
	},

	"disconnect-on-unauthorized": func(t *testing.T, v *vhost) {
		u := v.createUser(t, "user", unrestricted)
		v.api(t, "PUT", "topic-permissions/"+v.name+"/"+u.name, `{"exchange":"devices","write":"^allowed$","read":"^allowed$"}`)
		watcher, device := v.connect(t, "watcher").subscribe(1, "#"), v.connect(t, "device", u.login)
		equal(t, "SUBACK", device.trySubscribe(paho.SubscribeOptions{Topic: "forbidden", QoS: 1}), notAuthorized)
		equal(t, "PUBACK", device.tryPublish(message("forbidden")), notAuthorized)
		device.publish(0, "forbidden", "dropped")
		connect3(t, v.options3("tcp", "old").SetUsername(v.name+":"+u.name)).publish(1, "forbidden", "acknowledged and dropped")
		device.subscribe(1, "allowed").publish(1, "allowed", "end")
		device.expect("end")
		watcher.expect("end")
	},

	"exchange": func(t *testing.T, v *vhost) {
		v.expectVhost(t, customExchange, v.connect(t, "sensor"))
		device, channel := v.connect(t, "device").subscribe(1, "a"), v.channel(t)
		publishAMQP(t, channel, "amq.topic", "a", persistentText("unexpected"))
		publishAMQP(t, channel, customExchange, "a", persistentText("end"))
		device.expect("end")
	},

	"max-packet-size": func(t *testing.T, v *vhost) {
		if _, code := v.tryConnect(t, "large", withWill("a", strings.Repeat("w", 1000))); code == success {
			t.Error("a CONNECT packet of more than 1,000 bytes was accepted")
		}
		device := v.connect(t, "device").subscribe(1, "a")
		equal(t, "Maximum Packet Size", device.connack.Properties.MaximumPacketSize, new(uint32(5000)))
		device.publish(1, "a", strings.Repeat("p", 4900))
		device.expect(strings.Repeat("p", 4900))

		old := connect3(t, v.options3("tcp", "old"))
		old.Publish("a", 1, false, strings.Repeat("p", 5100))
		take(t, old.closed)
	},

	"max-session-expiry": func(t *testing.T, v *vhost) {
		equal(t, "Session Expiry Interval", v.connect(t, "device", persistent).connack.Properties.SessionExpiryInterval, new(uint32(600)))
	},

	// Each broker is configured with the type that is not its default.
	"durable-queue-type": func(t *testing.T, v *vhost) {
		v.connect(t, "device", persistent).subscribe(1, "a")
		awaitAPI(t, v, "queues/"+v.name, []queueInfo{{deviceQueue, differs(v, "classic", "quorum"), false}})
	},

	"prefetch": func(t *testing.T, v *vhost) {
		device := v.connect(t, "device", persistent, manualAcks).subscribe(1, "a")
		v.connect(t, "publisher").publish(1, "a", "1", "2", "3", "4", "5")
		first := device.expect("1")
		device.expect("2")
		type counts struct {
			Ready          int `json:"messages_ready"`
			Unacknowledged int `json:"messages_unacknowledged"`
		}
		// Trine's queue sends messages ahead to the client's node, and counts them as unacknowledged.
		awaitAPI(t, v, "queues/"+v.name+"/"+deviceQueue, differs(v, counts{0, 5}, counts{3, 2}))
		device.subscribe(1, "b") // Further messages would have arrived before the SUBACK.
		equal(t, "messages beyond the limit", len(device.inbox), 0)
		check(t, device.Ack(first))
		device.expect("3")
	},

	"sparkplug": func(t *testing.T, v *vhost) {
		const topic = "spBv1.0/plant/NDATA/node"
		deliveries, device := v.consume(t, customExchange, "#.NDATA.*"), v.connect(t, "device").subscribe(1, "spBv1.0/+/NDATA/#")
		device.publish(1, topic, "from MQTT")
		equal(t, "routing key", take(t, deliveries).RoutingKey, "spBv1___0.plant.NDATA.node")
		equal(t, "topic", device.expect("from MQTT").Topic, topic)
	},

	"topic-alias-maximum": func(t *testing.T, v *vhost) {
		device := v.connect(t, "device").subscribe(1, "a/b")
		equal(t, "Topic Alias Maximum", device.connack.Properties.TopicAliasMaximum, new(uint16(3)))
		for _, topic := range []string{"a/b", ""} {
			device.send(&paho.Publish{Topic: topic, QoS: 1, Properties: &paho.PublishProperties{TopicAlias: new(uint16(3))}})
			equal(t, "topic", device.expect("").Topic, "a/b")
		}
	},

	// This is the only scenario that uses certificates or the port for secure WebSocket, so it can set global parameters.
	"virtual-host-selection": func(t *testing.T, v *vhost) {
		byPort, byName := v.createVhost(t, "by-port").createExchange(t), v.createVhost(t, "by-name").createExchange(t)
		byCertificate := v.createVhost(t, "by-certificate").createExchange(t)
		v.api(t, "PUT", "global-parameters/mqtt_port_to_vhost_mapping", `{"value":{"15676":"by-port"}}`)
		v.api(t, "PUT", "global-parameters/mqtt_default_vhosts", `{"value":{"CN=mapped":"by-certificate"}}`)
		for _, name := range []string{"CN=mapped", "CN=unmapped"} {
			v.api(t, "PUT", "users/"+url.PathEscape(name), `{"password_hash":"","tags":""}`)
			for _, host := range []*vhost{v, byPort, byCertificate} {
				v.api(t, "PUT", "permissions/"+host.name+"/"+url.PathEscape(name), nodes.AllPermissions)
			}
		}

		v.expectVhost(t, customExchange, v.connect(t, "a", as("guest", "guest")))
		byPort.expectVhost(t, customExchange, v.connect(t, "b", as("guest", "guest"), over("wss")))
		byName.expectVhost(t, customExchange, v.connect(t, "c", as("by-name:guest", "guest"), over("wss")))
		v.expectVhost(t, customExchange, v.connect(t, "d", v.certificate(t, "unmapped", "d")))
		byPort.expectVhost(t, customExchange, v.connect(t, "e", v.certificate(t, "unmapped", "e"), over("wss")))
		byCertificate.expectVhost(t, customExchange, v.connect(t, "f", v.certificate(t, "mapped", "f"), over("wss")))
		equal(t, "user", byCertificate.awaitConnections(t, "f")[0].User, "CN=mapped")

		v.expectConnack(t, "a certificate of an unknown user", badCredentials, "g", v.certificate(t, "unknown", "g"))
		v.expectConnack(t, "a certificate for another client ID", invalidClientID, "h", v.certificate(t, "unmapped", "other"))
		v.expectConnack(t, "a certificate and a wrong password", badCredentials, "i", v.certificate(t, "unmapped", "i"), as("guest", "wrong"))
	},
}
