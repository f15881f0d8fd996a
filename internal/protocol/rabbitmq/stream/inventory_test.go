package stream

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/stream/wire"
	"trine/tests/support/inventory"
)

func TestEveryCommandOfRabbitMQIsServedOrListed(t *testing.T) {
	// These commands have no entry in handlers, so the test sends them.
	sent := []wire.Key{wire.PeerProperties, wire.Tune, wire.Open, wire.Heartbeat, wire.Publish, wire.Credit, wire.Close}
	n := startNode(t)
	n.dial().call(wire.OK, command(wire.PeerProperties).Count(0))
	c := n.connect("s")
	c.send(wire.Begin(nil, wire.Heartbeat))
	c.store("s", "message")
	c.call(wire.OK, subscribe(1, "s", at(0), 0))
	c.send(credit(1, 1))
	c.expectChunk()
	c.call(wire.OK, command(wire.Close).Code(wire.OK).Text(""))

	inventory.Check(t, "testdata/commands.txt", func(entry string) bool {
		var key wire.Key
		var version uint16
		if _, err := fmt.Sscan(entry, &key, &version); err != nil {
			t.Fatalf("%s: %v", entry, err)
		}
		_, err := wire.Decode(wire.BeginVersion(nil, key, version).End()[wire.SizeBytes:])
		known := err == nil || strings.HasPrefix(err.Error(), "malformed") // the frame has no fields
		announced := slices.ContainsFunc(wire.Versions, func(v wire.VersionRange) bool {
			return v.Key == key && v.Min <= version && version <= v.Max
		})
		return known && (announced || !strings.HasSuffix(entry, " announced")) && (handlers[key].run != nil || slices.Contains(sent, key))
	})
}
