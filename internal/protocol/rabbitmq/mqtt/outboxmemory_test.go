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

func TestWillsOfAllPartitionsShareTheNodesLimit(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		account := n.server.broker.Budget().Account()
		account.SetBudget(100 << 10)
		size := account.Limit(memory.Connections)
		large := retainedWill("status", strings.Repeat("x", size))
		first := n.open("first", large)
		n.sendConnect("second", large).want("CONNACK 0x97")
		n.open("small", retainedWill("status", "offline")).drop()

		partition := session.KeyOf("/", "first").Partition()
		n.server.registry.Led(partition, nil)
		n.server.registry.Led(partition, n.Streams().Lookup(registryStreams[partition]))
		pass(time.Second)
		n.expect("wills after a change of leadership", int(account.Used(memory.Connections))/size, 1)
		first.drop()
		pass(time.Second)
		n.expect("bytes in the end", account.Used(memory.Connections), 0)
	})
}
