//go:build full

package mqttclients

import (
	"strings"
	"testing"
)

// matches returns the topics that reach a subscription with the filter. It checks that all kinds of sessions agree,
// because Trine routes their messages differently.
func (v *vhost) matches(t *testing.T, filter string, topics ...string) (matched []string) {
	t.Helper()
	subscribers := []*client{v.connect(t, "qos0").subscribe(0, filter, "end"), v.connect(t, "qos1").subscribe(1, filter, "end"),
		v.connect(t, "persistent", persistent, func(o *connectOptions) { o.CleanStart = true }).subscribe(1, filter, "end")}
	publisher := v.connect(t, "")
	for _, topic := range append(topics, "end") {
		publisher.send(message(topic))
	}
	for i, subscriber := range subscribers {
		var got []string
		for m := subscriber.receive(); m.Topic != "end"; m = subscriber.receive() {
			got = append(got, m.Topic)
		}
		if subscriber.disconnect(); i == 0 {
			matched = got
		}
		equal(t, "topics for "+filter+" in the session "+subscriber.ClientID(), got, matched)
	}
	return matched
}

var topicScenarios = scenarios{
	// RabbitMQ does not distinguish a dot from a slash.
	"dots": func(t *testing.T, v *vhost) {
		equal(t, "a/b", v.matches(t, "a/b", "a.b", "a/b"), differs(v, []string{"a/b"}, []string{"a/b", "a/b"}))
		equal(t, "a.b", v.matches(t, "a.b", "a.b", "a/b"), differs(v, []string{"a.b"}, []string{"a/b", "a/b"}))
		equal(t, "hosts/+", v.matches(t, "hosts/+", "hosts/10.0.0.1"), differs(v, []string{"hosts/10.0.0.1"}, nil))
	},

	"dots-for-amqp": func(t *testing.T, v *vhost) {
		deliveries := v.consume(t, "amq.topic", "firmware.1.2")
		v.connect(t, "publisher").send(message("firmware/1.2"))
		equal(t, "routing key", take(t, deliveries).RoutingKey, "firmware.1.2")

		// For MQTT subscribers, the dots of an AMQP message's routing key are slashes. Trine does not match them with dots.
		subscriber, channel := v.connect(t, "device").subscribe(1, "a.b", "end"), v.channel(t)
		publishAMQP(t, channel, "amq.topic", "a.b", persistentText("dotted"))
		publishAMQP(t, channel, "amq.topic", "end", persistentText("end"))
		subscriber.expect(differs(v, "end", "dotted"))
	},

	// In RabbitMQ, an asterisk in a filter is a wildcard, and one in a topic arrives as a plus sign.
	"asterisks": func(t *testing.T, v *vhost) {
		equal(t, "a/*", v.matches(t, "a/*", "a/b", "a/*"), differs(v, []string{"a/*"}, []string{"a/b", "a/+"}))
	},

	"empty-levels": func(t *testing.T, v *vhost) {
		topics := []string{"a", "/a", "a/", "a//b", "a/b", "/"}
		equal(t, "+/+", v.matches(t, "+/+", topics...), []string{"/a", "a/", "a/b", "/"})
		equal(t, "a/+/b", v.matches(t, "a/+/b", topics...), []string{"a//b"})
		equal(t, "a/#", v.matches(t, "a/#", topics...), []string{"a", "a/", "a//b", "a/b"})
	},

	// RabbitMQ lets a leading wildcard match a topic that starts with $, which the specification forbids.
	"dollar-topics": func(t *testing.T, v *vhost) {
		equal(t, "#", v.matches(t, "#", "$app/a", "a/$b"), differs(v, []string{"a/$b"}, []string{"$app/a", "a/$b"}))
		equal(t, "+/a", v.matches(t, "+/a", "$app/a"), differs(v, nil, []string{"$app/a"}))
		equal(t, "$app/#", v.matches(t, "$app/#", "$app/a"), []string{"$app/a"})
	},

	"long-topics": func(t *testing.T, v *vhost) {
		prefix := "long/" + strings.Repeat("é", 200)
		topics := []string{prefix + "/a", prefix + "/b"}
		equal(t, "short filter", v.matches(t, "long/#", topics...), topics)
		equal(t, "long filter", v.matches(t, topics[1], topics...), topics[1:])
		equal(t, "wildcards", v.matches(t, "long/+/b", topics...), topics[1:])
	},

	// RabbitMQ sends a message once for each of the session's two queues.
	"overlapping-filters": func(t *testing.T, v *vhost) {
		subscriber := v.connect(t, "device", persistent).subscribe(0, "a/#").subscribe(1, "a/+", "a/b")
		publisher := v.connect(t, "publisher")
		publisher.publish(1, "a/b", "first")
		subscriber.expect(differs(v, []string{"first"}, []string{"first", "first"})...)
		publisher.publish(1, "a/b", "second")
		subscriber.expect("second")
	},
}
