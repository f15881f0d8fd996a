package setup

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"trine/internal/front/socket/websocket"
	"trine/internal/protocol"
	"trine/internal/protocol/rabbitmq/amqp091"
	"trine/internal/protocol/rabbitmq/mqtt/settings"
	"trine/internal/protocol/rabbitmq/stomp"
	"trine/internal/util/textfile"
)

// options are the parsed values of --amqp-settings.
type options struct {
	amqp             amqp091.Options
	mqtt             settings.MQTT
	mqttLoginTimeout time.Duration // 0 selects the default
	stomp            stomp.Settings
	webMQTT          websocket.Options
	webSTOMP         websocket.Options
	perObjectMetrics bool
}

// options parses the settings.
func (c *Settings) options() (*options, error) {
	o := &options{mqtt: settings.Default(), stomp: stomp.DefaultSettings(),
		webMQTT: websocket.Options{Subprotocols: []string{"mqtt", "mqttv3.1"}, RequireSubprotocol: true,
			OriginsSetting: "web_mqtt.allow_origins"},
		webSTOMP: websocket.Options{Subprotocols: []string{"v12.stomp", "v11.stomp", "v10.stomp"}, AcceptText: true,
			SendText: true, OriginsSetting: "web_stomp.allow_origins"}}
	if err := c.Settings.Each("amqp", o.set); err != nil {
		return nil, err
	}
	if err := o.stomp.Check(); err != nil {
		return nil, fmt.Errorf("--amqp-settings: %w", err)
	}
	if c.DefaultPassFile == "" {
		return o, nil
	}
	password, err := textfile.ReadPassword(c.DefaultPassFile)
	if err != nil {
		return nil, fmt.Errorf("read --default-pass-file: %w", err)
	}
	o.amqp.First.Password = password
	return o, nil
}

// listenerFlags maps the prefixes of RabbitMQ's keys for listeners to the flags that replace them.
var listenerFlags = map[string]string{"mqtt.listeners": "--mqtt and --mqtts", "stomp.listeners": "--stomp and --stomps",
	"web_mqtt.tcp": "--web-mqtt", "web_mqtt.ssl": "--web-mqtts, --tls-cert and --tls-key", "web_stomp.port": "--web-stomp",
	"web_stomp.tcp": "--web-stomp", "web_stomp.ssl": "--web-stomps, --tls-cert and --tls-key"}

// set passes a setting of rabbitmq.conf to the component that it configures.
func (o *options) set(name, value string) error {
	plugin, rest, _ := strings.Cut(name, ".")
	key, _, _ := strings.Cut(rest, ".")
	if flags := listenerFlags[plugin+"."+key]; flags != "" {
		return fmt.Errorf("setting %q is not supported; use %s instead", name, flags)
	}
	switch {
	case name == "mqtt.login_timeout":
		ms, err := strconv.ParseInt(value, 10, 32)
		if err != nil || ms < 1 {
			return fmt.Errorf("invalid %s %q: must be a positive number of milliseconds", name, value)
		}
		o.mqttLoginTimeout = time.Duration(ms) * time.Millisecond
		return nil
	case name == "prometheus.return_per_object_metrics":
		if o.perObjectMetrics = value == "true"; !o.perObjectMetrics && value != "false" {
			return fmt.Errorf("invalid %s %q: must be true or false", name, value)
		}
		return nil
	case plugin == "auth_backends", plugin == "auth_cache", plugin == "auth_ldap", plugin == "auth_http":
		return nil // the server applies them to all protocols
	case plugin == "web_mqtt":
		return setWebSocket(&o.webMQTT, name, value)
	case plugin == "web_stomp":
		return setWebSocket(&o.webSTOMP, name, value)
	case plugin == "mqtt", strings.HasPrefix(name, "anonymous_login_"):
		return o.mqtt.Set(name, value)
	case plugin == "stomp":
		return o.stomp.Set(name, value)
	}
	return o.amqp.Set(name, value)
}

// setWebSocket applies a setting of web_mqtt or web_stomp.
func setWebSocket(o *websocket.Options, name, value string) error {
	invalid := func(valid string) error { return fmt.Errorf("invalid %s %q: must be %s", name, value, valid) }
	plugin, key, _ := strings.Cut(name, ".")
	switch {
	case key == "ws_path":
		if u, err := url.ParseRequestURI(value); err != nil || u.Path != value || value[0] != '/' {
			return invalid("a path such as /ws")
		}
		o.Path = value
	case key == "allow_origins" && value == "none":
	case key == "allow_origins" || strings.HasPrefix(key, "allow_origins."):
		if u, err := url.Parse(value); value != "*" && (err != nil || u.Host == "" || u.Scheme+"://"+u.Host != value) {
			return invalid("one origin without a path, such as https://app.example.com, or * for all")
		}
		o.AllowOrigins = append(o.AllowOrigins, value)
	case name == "web_stomp.ws_frame":
		if o.SendText = value == "text"; !o.SendText && value != "binary" {
			return invalid("text or binary")
		}
	case plugin == "web_stomp":
		return protocol.UnknownSetting(name, []string{"web_stomp.ws_path", "web_stomp.allow_origins.1", "web_stomp.ws_frame"},
			"docs/rabbitmq/STOMP.md")
	default:
		return protocol.UnknownSetting(name, []string{"web_mqtt.ws_path", "web_mqtt.allow_origins.1"}, "docs/rabbitmq/MQTT.md")
	}
	return nil
}

// IsPassword reports whether the value of a setting of rabbitmq.conf is a password.
func IsPassword(name string) bool {
	return strings.HasSuffix(name, "_pass") || strings.HasSuffix(name, ".password")
}
