package mqtt

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/util/memory"
)

func TestStalledSubscriberRequeuesItsBufferAndContinuesInOrder(t *testing.T) {
	for _, qos := range []uint8{1, 2} {
		simulate(t, func(t *testing.T, n *laggingNode) {
			n.setPolicy("device", `{"delivery-limit": 0}`)
			device, publisher := n.open("device", receiveMaximum(1)).subscribe("orders", qos), n.open("publisher")
			payload := func(i uint16) string { return strings.Repeat(fmt.Sprint(i), 2*memory.Small) }
			for i := range uint16(4) {
				publisher.publish2(i+1, payload(i), false).complete(i + 1)
			}
			n.server.broker.Budget().Account().SetBudget(4 * memory.Small)
			for i := range uint16(4) {
				device.want(fmt.Sprintf("PUBLISH %s QoS %d", payload(i), qos))
				pass(3 * time.Second)
				c, buffered := device.server(), 0
				c.locked(func() { buffered = len(c.outbound.pending) - c.outbound.head })
				n.expect("buffered messages", buffered, 0)
				if qos == 1 {
					device.ack(wire.TypePuback, device.last)
				} else {
					device.release()
				}
			}
			device.ping()
		})
	}
}

func TestCleanSessionReceivesRequeuedMessagesBeforeLeavingAFullDisk(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		device := n.open("device", cleanSession, receiveMaximum(1)).subscribe("orders", 1)
		large := strings.Repeat("x", 2*memory.Small)
		n.open("publisher").publish("orders", false, "first", large)
		n.server.broker.Budget().Account().SetBudget(4 * memory.Small)
		device.want("PUBLISH first QoS 1")
		pass(3 * time.Second)

		c := device.server()
		var consumer *model.Consumer
		c.locked(func() {
			consumer = c.outbound.inFlight[device.last].consumer
			consumer.SetPaused(true) // simulates a queue that is slow to send the message again
		})
		nodes := n.Cluster().Nodes()
		nodes[0].Cramped = true
		n.SetNodes(append(nodes, core.NodeInfo{Peer: core.Peer{Node: 2, Disk: 2, Incarnation: 2}, Alive: true}))
		device.ack(wire.TypePuback, device.last)
		pass(2 * time.Second)
		device.ping()
		c.locked(func() { consumer.SetPaused(false) })
		device.receive(large).want("DISCONNECT 0x9c")
	})
}

func TestCompletedExchangeIsNotReleasedAgainAfterAnImmediateFailover(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		device := n.open("device", receiveMaximum(1)).subscribe("orders", 2)
		n.open("publisher").publish2(1, "order", false).complete(1)
		device.receive2("order")
		n.failNode()
		n.open("device").ping()
	})
}
