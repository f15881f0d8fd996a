package configimport

import (
	"testing"
)

func TestPluginsAreConverted(t *testing.T) {
	const verify = "ssl_options.verify = verify_peer\nssl_options.cacertfile = ca.pem\n"
	const timestamps = "message_interceptors.incoming.set_header_timestamp.overwrite"
	const certLogin = verify + "mqtt.listeners.ssl.1 = 8883\nmqtt.ssl_cert_login = true\nssl_cert_login_from = common_name\n"
	for _, c := range [][]string{ // rabbitmq.conf, enabled_plugins, unresolved settings, lines of the output
		{"mqtt.listeners.tcp.1 = 1884\nmqtt.prefetch = 5\nmqtt.allow_anonymous = false\nmqtt.sparkplug = true", "", "",
			`amqp.mqtt-listen = "0.0.0.0:1884"`, `amqp.settings."mqtt.prefetch" = "5"`, `amqp.settings."mqtt.allow_anonymous" = "false"`,
			"!amqp.stomp", `amqp.settings."mqtt.sparkplug" = "true"`},
		{"mqtt.vhost = iot", "", "", `amqp.mqtt-listen = "localhost:1883"`, "#   Trine accepts MQTT clients without credentials only"},
		{"heartbeat = 5", "% rabbitmq_mqtt\n[rabbitmq_management,\n rabbitmq_web_stomp].", "", `amqp.stomp-listen = "localhost:61613"`,
			`amqp.web-stomp-listen = "localhost:15674"`, "!amqp.mqtt-listen"},
		{"mqtt.listeners.tcp.1 = 1883\nmqtt.default_pass = secret", "[rabbitmq_management].", "", "!amqp."},
		{"mqtt.listeners.tcp = none\nweb_mqtt.tcp.port = 80\nweb_mqtt.tcp.ip = ::\nweb_mqtt.ws_path = /mqtt\n" +
			"web_mqtt.allow_origins.a = https://a.example\nweb_mqtt.cowboy_opts.idle_timeout = 1", "[rabbitmq_web_mqtt].", "",
			`amqp.mqtt-listen = "off"`, `amqp.web-mqtt-listen = "[::]:80"`, `amqp.settings."web_mqtt.ws_path" = "/mqtt"`,
			`amqp.settings."web_mqtt.allow_origins.a" = "https://a.example"`},
		{"web_stomp.tcp.listener = none\nweb_stomp.tcp.port = 1\nweb_stomp.ssl.port = 443\nweb_stomp.ssl.certfile = a.pem\nweb_stomp.ssl.backlog = 9", "", "",
			`amqp.web-stomp-listen = "off"`, `amqp.web-stomp-listen-tls = "0.0.0.0:443"`, `tls.cert = "a.pem"`},
		{"event_exchange.vhost = ops", "[rabbitmq_event_exchange].", "", `amqp.settings."event_exchange.enabled" = "true"`,
			`amqp.settings."event_exchange.vhost" = "ops"`},
		{"event_exchange.protocol = amqp_0_9_1", "[rabbitmq_event_exchange].", "", `!amqp.settings."event_exchange.protocol`},
		{"event_exchange.vhost = ops", "[rabbitmq_management].", "", `!amqp.settings."event_exchange`},
		{"event_exchange.protocol = amqp_1_0", "", "event_exchange.protocol"},
		{timestamps + " = true", "[rabbitmq_message_timestamp].", "", `amqp.settings."` + timestamps + `" = "true"`},
		{"heartbeat = 5", "[rabbitmq_message_timestamp].", "", `amqp.settings."` + timestamps + `" = "false"`},
		{"message_interceptors.outgoing.timestamp.enabled = true", "", "", "!amqp.settings", "#   Trine has only the incoming"},
		{"web_stomp.port = 8080", "", "", `amqp.web-stomp-listen = "0.0.0.0:8080"`},
		{"stomp.implicit_connect = true\nstomp.default_user = guest\nstomp.default_pass = guest", "", "",
			`amqp.settings."stomp.implicit_connect" = "true"`, `amqp.settings."stomp.default_pass" = "guest"`},
		{"anonymous_login_user = device\nanonymous_login_pass = secret", "[rabbitmq_mqtt].", "anonymous_login_pass",
			`amqp.settings."anonymous_login_user" = "device"`, `!amqp.settings."anonymous_login_pass"`},
		{"mqtt.allow_anonymous = FALSE\nweb_mqtt.allow_origins.1 = a.example", "", "mqtt.allow_anonymous web_mqtt.allow_origins.1"},
		{certLogin, "", "", `amqp.mqtt-listen-tls = "0.0.0.0:8883"`, `tls.clients-ca = "ca.pem"`, `amqp.login-from = "common_name"`},
		{certLogin + "listeners.ssl.1 = 5671", "", "auth_mechanisms"},
		{verify + "mqtt.listeners.ssl.1 = 8883\nweb_mqtt.ssl.port = 443", "", "fail_if_no_peer_cert"},
		{"mqtt.proxy_protocol = true\nstomp.proxy_protocol = false\nweb_stomp.use_http_auth = true\nmqtt.subscription_ttl = 5\n" +
			"mqtt.max_connections = 5", "", "mqtt.proxy_protocol web_stomp.use_http_auth mqtt.subscription_ttl"},
	} {
		files := []string{rabbitFile, c[0]}
		if c[1] != "" {
			files = append(files, "enabled_plugins", c[1])
		}
		r, err := importFiles(t, Options{}, files...)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, c[0], r, c[2], c[3:]...)
	}
}

func TestPluginsVariableWarnsAndOpensNoPort(t *testing.T) {
	r := ReadContainer(Container{Environment: []string{"RABBITMQ_PLUGINS=rabbitmq_management,rabbitmq_mqtt"}, Root: t.TempDir()})
	if warnings := r.With(Warning); len(warnings) != 1 || len(r.Lines) != 1 || len(warnings[0].Became) > 0 {
		t.Errorf("got %s", r.TOML("variables"))
	}
}

func TestProxyProtocolRequiresTrustedNetworks(t *testing.T) {
	for _, prefix := range []string{"", "stream.", "mqtt.", "stomp.", "web_mqtt.", "web_stomp."} {
		for value, want := range map[string]int{"true": 1, "false": 0} {
			r, err := importFiles(t, Options{}, rabbitFile, prefix+"proxy_protocol = "+value)
			if err != nil {
				t.Fatal(err)
			}
			if got := r.With(Unresolved); len(got) != want || want > 0 && got[0].Instead != "proxy-protocol-from" {
				t.Errorf("%sproxy_protocol = %s: unresolved settings: %v", prefix, value, got)
			}
		}
	}
}
