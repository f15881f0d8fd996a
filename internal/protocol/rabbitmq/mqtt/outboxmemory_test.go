package mqtt

import (
	"strings"
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/util/memory"
)

func TestOutboxesOfAllPartitionsShareTheNodesLimit(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		account := n.server.broker.Budget().Account()
		account.SetBudget(1 << 20)
		size := account.Limit(memory.Outboxes)
		counted := func() int {
			pass(time.Second)
			return int(account.Used(memory.Outboxes)) / size
		}
		payload, repair := strings.Repeat("x", size), n.holdOutcomes()
		first := n.open("first").publish2(1, payload, false)
		second := n.open("second").publish2(1, payload, false)
		n.expect("messages in the outboxes", counted(), 1)
		n.open("small").write(&wire.Publish{Topic: "other", QoS: 2, PacketID: 1}).complete(1)

		partition := session.KeyOf("/", "first").Partition()
		n.server.registry.Led(partition, nil)
		n.server.registry.Led(partition, n.Streams().Lookup(registryStreams[partition]))
		n.expect("messages after a change of leadership", counted(), 1)
		repair()
		first.complete(1)
		second.complete(1)
		n.expect("bytes in the end", account.Used(memory.Outboxes), 0)
	})
}
