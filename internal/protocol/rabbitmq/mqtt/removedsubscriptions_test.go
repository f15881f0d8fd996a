package mqtt

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

func (c *scripted) unsubscribe(filters ...string) *scripted {
	c.n.t.Helper()
	return c.write(&wire.Unsubscribe{PacketID: 1, Filters: filters}).want("UNSUBACK")
}

func TestQueuedMessagesAreDeliveredAfterUnsubscribe(t *testing.T) {
	for _, topic := range []string{"meters/7", "$app/7"} {
		for _, options := range [][]connectOption{{receiveMaximum(1)}, {receiveMaximum(1), cleanSession}} {
			simulate(t, func(t *testing.T, n *laggingNode) {
				filter := strings.Replace(topic, "7", "+", 1)
				device, publisher := n.open("device", options...).subscribe(filter, 1), n.open("publisher")
				publisher.publish(topic, false, "first", "second", "third")
				first := device.want("PUBLISH first QoS 1").last
				device.unsubscribe(filter)
				publisher.publish(topic, false, "too late")
				device.ack(wire.TypePuback, first).receive("second", "third").ping()
			})
		}
	}
}

func TestRemovedSubscriptionSurvivesAFailoverAndEndsWithItsMessages(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		device := n.open("device", receiveMaximum(1)).subscribe("orders", 2).subscribe("other", 1)
		publisher := n.open("publisher")
		publisher.publish("other", false, "first").publish2(1, "second", false).complete(1)
		device.want("PUBLISH first QoS 1").unsubscribe("orders")
		n.failNode()

		device = n.open("device", receiveMaximum(1)).want("PUBLISH first QoS 1 dup")
		device.ack(wire.TypePuback, device.last).want("PUBLISH second QoS 2 dup").release()
		n.open("publisher").publish("other", false, "third")
		c, remembered := device.receive("third").server(), 0
		c.locked(func() { remembered = len(c.outbound.removed.list) })
		n.expect("removed subscriptions", remembered, 0)
	})
}

func TestManyRemovedSubscriptionsAreMergedWithoutLoss(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		device, filters := n.open("device", receiveMaximum(1)), []string{"$app"}
		for i := range removedBytesMax / 200 {
			filters = append(filters, fmt.Sprint(i, strings.Repeat("x", 200)))
		}
		for _, filter := range filters {
			device.subscribe(filter, 1)
		}
		n.open("publisher").publish(filters[1], false, "first", "second").publish("$app", false, "third")
		first := device.want("PUBLISH first QoS 1").last
		c, remembered := device.unsubscribe(filters...).server(), 0
		c.locked(func() { remembered = len(c.outbound.removed.list) })
		n.expect("removed subscriptions", remembered, 2)
		device.ack(wire.TypePuback, first).receive("second", "third").ping()
	})
}
