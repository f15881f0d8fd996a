package configimport

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"trine/internal/protocol/rabbitmq/model"
)

// plugin is one of RabbitMQ's plugins for MQTT and STOMP.
type plugin struct {
	prefix string // of its settings; the plugin's name is rabbitmq_PREFIX
	key    string // Trine's setting for its plaintext listener; the one for TLS has the suffix -tls

	port, portTLS string
}

var plugins = []plugin{
	{"mqtt", "amqp.mqtt-listen", "1883", "8883"},
	{"web_mqtt", "amqp.web-mqtt-listen", "15675", "15676"},
	{"stomp", "amqp.stomp-listen", "61613", "61614"},
	{"web_stomp", "amqp.web-stomp-listen", "15674", "15673"},
}

var (
	erlangComment = regexp.MustCompile(`%.*`)
	pluginName    = regexp.MustCompile(`\brabbitmq_(\w+)`)
)

// parseEnabledPlugins returns the prefixes of the plugins in the file enabled_plugins, with their dependencies.
func parseEnabledPlugins(text []byte) map[string]bool {
	enabled := map[string]bool{}
	for _, m := range pluginName.FindAllSubmatch(erlangComment.ReplaceAll(text, nil), -1) {
		name := strings.TrimSuffix(string(m[1]), "_examples")
		enabled[name], enabled[strings.TrimPrefix(name, "web_")] = true, true
	}
	return enabled
}

// rabbitPlugins converts the listeners and the anonymous users of MQTT and STOMP. Without the file enabled_plugins,
// a plugin counts as enabled if it has settings.
func (c *converter) rabbitPlugins() {
	for _, p := range plugins {
		configured := slices.ContainsFunc(c.pending(), func(l *Line) bool { return strings.HasPrefix(l.key, p.prefix+".") })
		if !c.enabledPlugins[p.prefix] && (c.enabledPlugins != nil || !configured) {
			c.skipAll(p.prefix+`\..*`, "enabled_plugins does not list rabbitmq_"+p.prefix)
			continue
		}
		if strings.HasPrefix(p.prefix, "web_") {
			c.webListeners(p)
		} else {
			c.rabbitListeners(p.prefix+`.listeners.tcp`, p.key)
			c.rabbitListeners(p.prefix+`.listeners.ssl`, p.key+"-tls")
		}
		switch {
		case c.assigned[p.key] != "":
		case c.mounted:
			l := c.implied("rabbitmq_" + p.prefix)
			l.Default = true
			c.setAddress(l, p.key, "", p.port)
		case !c.inImage():
			l := c.implied("rabbitmq_" + p.prefix)
			c.setAddress(l, p.key, "localhost", p.port)
			l.warn("the plugin listens on all addresses by default, but Trine listens only on localhost until you change " + p.key)
		}
	}
	c.skipAll(`mqtt\.retained_message_store(_dets_sync_interval)?`, "Trine always replicates retained messages")
	c.pluginUsers()
}

// rabbitEventExchange enables amq.rabbitmq.event if the plugin is enabled. event_exchange.vhost keeps its name.
func (c *converter) rabbitEventExchange() {
	configured := c.byKey["event_exchange.vhost"] != nil || c.byKey["event_exchange.protocol"] != nil
	if !c.enabledPlugins["event_exchange"] && (c.enabledPlugins != nil || !configured) {
		c.skipAll(`event_exchange\..*`, "enabled_plugins does not list rabbitmq_event_exchange")
		return
	}
	enabled := c.implied("rabbitmq_event_exchange")
	enabled.Default = true
	c.setString(enabled, `amqp.settings."event_exchange.enabled"`, "true")
	if l := c.byKey["event_exchange.protocol"]; l != nil && l.value != "amqp_0_9_1" {
		c.take(l.key).fail("Trine publishes events only in the format amqp_0_9_1, with their properties in headers")
	} else {
		c.skipAll(`event_exchange\.protocol`, "Trine always publishes events in this format")
	}
}

// rabbitMessageTimestamp converts the plugin that the timestamp interceptor replaced in RabbitMQ 3.12.
func (c *converter) rabbitMessageTimestamp() {
	if c.enabledPlugins["message_timestamp"] && c.byKey[model.TimestampSetting] == nil {
		enabled := c.implied("rabbitmq_message_timestamp")
		enabled.Default = true
		c.setString(enabled, "amqp.settings."+quote(model.TimestampSetting), "false")
	}
}

// webListeners converts the listeners of a WebSocket plugin, each of which has several spellings.
func (c *converter) webListeners(p plugin) {
	for _, l := range []struct{ prefix, key, port string }{
		{p.prefix + ".tcp", p.key, p.port}, {p.prefix + ".ssl", p.key + "-tls", p.portTLS},
	} {
		switch listener := c.take(l.prefix + ".listener"); {
		case listener == nil:
			c.pluginListener(l.prefix, l.key, l.port)
			continue
		case listener.value == "none":
			c.setString(listener, l.key, "off")
		default:
			host, port := splitListener(listener.value)
			c.setAddress(listener, l.key, host, port)
		}
		c.skipAll(l.prefix+`\.(ip|port)`, "overridden by "+l.prefix+".listener")
	}
	if l := c.take(p.prefix + ".port"); l != nil {
		c.setAddress(l, p.key, "", l.value)
	}
}

// listens reports whether one of the listeners is configured and not off.
func (c *converter) listens(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return cmp.Or(c.assigned[key], `"off"`) != `"off"` })
}

// pluginUsers converts the users of clients that send no credentials. An output file contains no password except guest's.
func (c *converter) pluginUsers() {
	mqtt := c.listens("amqp.mqtt-listen", "amqp.mqtt-listen-tls", "amqp.web-mqtt-listen", "amqp.web-mqtt-listen-tls")
	if mqtt && c.byKey["mqtt.allow_anonymous"] == nil {
		c.implied("mqtt.allow_anonymous").warn("Trine accepts MQTT clients without credentials only from localhost " +
			"until you set mqtt.allow_anonymous to true")
	}
	if l := c.byKey["anonymous_login_user"]; l != nil && l.value != "guest" {
		l.warn("Trine applies this setting only to MQTT; AMQP's ANONYMOUS mechanism always logs in with guest and the password guest")
	}
	if c.listens("amqp.stomp-listen", "amqp.stomp-listen-tls", "amqp.web-stomp-listen", "amqp.web-stomp-listen-tls") &&
		c.byKey["stomp.default_user"] == nil {
		c.implied("stomp.default_user").warn("RabbitMQ logs in STOMP clients without credentials as guest; " +
			"Trine refuses them until you set stomp.default_user and stomp.default_pass")
	}
	for _, l := range c.takeAll(`anonymous_login_(user|pass)|(mqtt|stomp)\.default_(user|pass)`) {
		switch {
		case l.value == "guest" && !strings.HasPrefix(l.key, "stomp."):
			l.note(Skipped, sameBehavior)
		case c.inImage() || l.value == "guest" || strings.HasSuffix(l.key, "_user"):
			c.setString(l, "amqp.settings."+quote(l.key), l.value)
		default:
			l.fail("the import does not copy passwords; replace this line with amqp.settings." + quote(l.key) +
				" = \"PASSWORD\", and make the file private")
		}
	}
}

// usesCertificateLogin reports whether MQTT or STOMP clients log in with their certificates.
func (c *converter) usesCertificateLogin() bool {
	return slices.ContainsFunc(c.pending(), func(l *Line) bool {
		return (l.key == "mqtt.ssl_cert_login" || l.key == "stomp.ssl_cert_login") && l.value == "true"
	})
}

const onlyTimestamps = "Trine has only the incoming message interceptor set_header_timestamp"

// pluginRules classify the plugins' settings that Trine lacks.
var pluginRules = []rule{
	{`(web_)?(mqtt|stomp)\.(num_acceptors\..*|tcp_listen_options(\..*)?|cowboy_opts\..*|(tcp|ssl)\.backlog|use_file_handle_cache)`,
		"", Skipped, "applies only to RabbitMQ's internals"},
	{`(web_)?(mqtt|stomp)\.(max_connections|use_http_auth|ws_opts\.compress)`, "infinity|false", Skipped, sameBehavior},
	{`(web_)?(mqtt|stomp)\.max_connections`, "", Warning, "Trine has one limit for all of RabbitMQ's protocols: connection_max"},
	{`web_(mqtt|stomp)\.ws_opts\..*`, "", Warning,
		"Trine does not compress WebSocket frames, and applies the size limits and heartbeats of MQTT and STOMP instead"},
	{`web_stomp\.use_http_auth`, "", Unresolved, "Trine takes credentials only from the CONNECT frame"},
	{`mqtt\.subscription_ttl`, "", Unresolved, "set mqtt.max_session_expiry_interval_seconds instead, in seconds"},
	{`mqtt\.message_interceptors\..*`, "", Warning, onlyTimestamps},
	{`message_interceptors\..*`, "", Warning, onlyTimestamps},
}
