package operations

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/client"
)

// addresses are what parameters of a component must name: where to connect to.
var addresses = map[string][]string{"federation-upstream": {"uri"}, "shovel": {"src-uri", "dest-uri"}}

// checkAddresses says in RabbitMQ's words why a shovel or an upstream could not connect, or "".
func checkAddresses(component, name string, value any) string {
	o, ok := value.(object)
	if !ok && addresses[component] != nil {
		return name + " not a list " + apijson.Erlang(value)
	}
	for _, key := range addresses[component] {
		v, there := o[key]
		if !there {
			return fmt.Sprintf("Key %q not found in %s", key, name)
		}
		list, ok := v.([]any)
		if one, is := v.(string); is {
			list, ok = []any{one}, true
		}
		if !ok {
			return key + " should be list, actually was " + apijson.Erlang(v)
		}
		for _, v := range list {
			text, _ := v.(string)
			if u, err := url.Parse(text); err != nil || u.Scheme != "amqp" && u.Scheme != "amqps" {
				return fmt.Sprintf("%q not a valid URI", text[strings.LastIndex(text, "@")+1:]) // without credentials
			}
		}
	}
	return ""
}

// checkMQTTParameter validates the global parameters that assign MQTT clients to virtual hosts, and accepts all others.
// As in RabbitMQ, the virtual hosts may be created later.
func checkMQTTParameter(name string, value any) error {
	byPort := name == "mqtt_port_to_vhost_mapping"
	if !byPort && name != "mqtt_default_vhosts" {
		return nil
	}
	invalid := func(format string, args ...any) error {
		return apijson.Bad("Validation failed\n\n" + name + ": " + fmt.Sprintf(format, args...) + "\n")
	}
	mapping, ok := value.(object)
	switch {
	case !ok && byPort:
		return invalid(`expected an object that maps ports to virtual hosts, such as {"1883": "devices"}`)
	case !ok:
		return invalid(`expected an object that maps certificate names to virtual hosts, such as {"CN=sensor": "devices"}`)
	}
	for _, key := range slices.Sorted(maps.Keys(mapping)) {
		if port, _ := strconv.Atoi(key); byPort && (port < 1 || port > 65535 || strconv.Itoa(port) != key) {
			return invalid("%q is not a port number from 1 to 65535", key)
		}
		if vhost, _ := mapping[key].(string); vhost == "" {
			return invalid("the value of %q must be the name of a virtual host", key)
		}
	}
	return nil
}

// WithoutCredentials removes the credentials from every URI in a decoded parameter value.
func WithoutCredentials(value any, isURI bool) any {
	switch v := value.(type) {
	case string:
		if isURI {
			return client.Redact(v)
		}
	case []any:
		for i := range v {
			v[i] = WithoutCredentials(v[i], isURI)
		}
	case object:
		for key := range v {
			v[key] = WithoutCredentials(v[key], key == "uri" || key == "src-uri" || key == "dest-uri")
		}
	}
	return value
}
