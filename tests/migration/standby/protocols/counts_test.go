//go:build full

package protocols

import (
	"encoding/json"
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kadm"

	"trine/tests/migration/standby/site"
	"trine/tests/support/nodes"
)

// messageCounts checks that counts and lags exclude the offsets that a promotion skips.
func messageCounts(t *testing.T, o *takeover) func(*testing.T) {
	stream, streamType := o.name+"-stream", amqp.Table{"x-queue-type": "stream"}
	var offsets kadm.Offsets
	offsets.AddOffset(o.name, 0, 1, -1)
	check(t, kadm.NewClient(createTopic(t, o.from, o.name, 3)).CommitAllOffsets(timeout(t), o.name, offsets))
	ch := channel(t, o.from, "")
	declare(t, ch, stream, streamType)
	publish(t, ch, "", stream, "before", nil)
	return func(t *testing.T) {
		produce(t, kafka(t, o.to), o.name, "after")
		ch := channel(t, o.to, "")
		publish(t, ch, "", stream, "after", nil)
		expectListed(t, o.to, "topic", o.name, "stored", 4)
		expectListed(t, o.to, "group", o.name, "lag", 3)
		expectListed(t, o.to, "queue", stream, "messages", 2) // from RabbitMQ's management API
		declared := nodes.Must(ch.QueueDeclarePassive(stream, true, false, false, false, streamType))(t)
		equal(t, "messages in queue.declare-ok", declared.Messages, 2)
		var topic struct{ Stored int }
		check(t, json.Unmarshal([]byte(o.to.Run(t, "topic", "describe", o.name, "--json")), &topic))
		equal(t, "messages in the topic's description", topic.Stored, 4)
	}
}

// expectListed waits until "trine KIND list" shows a number for an object.
func expectListed(t *testing.T, s *site.Site, kind, name, field string, want float64) {
	t.Helper()
	site.Eventually(t, func() error {
		var list []map[string]any
		check(t, json.Unmarshal([]byte(s.Run(t, kind, "list", "--json")), &list))
		var got any
		for _, item := range list {
			if item["name"] == name {
				got = item[field]
			}
		}
		if got != want {
			return fmt.Errorf("%s %q: got %s %v, want %v", kind, name, field, got, want)
		}
		return nil
	})
}
