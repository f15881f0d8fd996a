package client

import (
	"strings"
	"testing"
)

func TestURIsAreShownWithoutCredentials(t *testing.T) {
	for _, c := range []struct{ text, shown, vhost string }{
		{"amqp://", "amqp://", "/"},
		{"amqp:///shop", "amqp:///shop", "shop"},
		{"amqp://app:secret@/a%2Fb", "amqp:///a%2Fb", "a/b"},
		{"amqp://app:secret@mq/?heartbeat=5", "amqp://mq", "/"},
		{"amqps://app:se%40cret@[::1]:5/%2f?verify=verify_none&auth_mechanism=external", "amqps://[::1]:5/%2f", "/"},
	} {
		u, err := ParseURI(c.text)
		if err != nil || u.String() != c.shown || u.VHost != c.vhost || Redact(c.text) != c.shown {
			t.Errorf("%s: got %s in %q, error %v", c.text, u, u.VHost, err)
		}
	}
}

func TestInvalidURIsAreRefusedWithoutRevealingCredentials(t *testing.T) {
	for _, text := range []string{"http://app:secret@mq", "app:secret@mq", "amqp://app:secret", "amqp://app:1/secret@mq",
		"amqp://app:a@secret/b@mq", "amqp://app:a@secret?b@mq", "amqp://app:1?secret@mq", "amqp://app:secret%@mq", "amqp://mq:0",
		"amqp://:5672", "amqp://mq/a/b", "amqps://mq?password=secret", "amqps://mq?certfile=c",
		"amqp://mq?heartbeat=-1", "amqp://mq?frame_max=9", "amqp://mq?unknown=secret", "amqps://mq?verify=no",
		"amqp://app:secret@mq?verify=verify_peer", "amqp://mq?cacertfile=ca.pem", "amqp://mq:5671?server_name_indication=mq"} {
		if _, err := ParseURI(text); err == nil || strings.Contains(err.Error()+Redact(text), "secret") {
			t.Errorf("%s: error %v, shown as %s", text, err, Redact(text))
		}
	}
}
