package mqtt

import (
	"fmt"
	"testing"
	"time"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// omitAcknowledgments leaves packet IDs in use, as if the client had ignored them one cycle of IDs ago.
func (c *scripted) omitAcknowledgments(packetIDs ...uint16) {
	s := c.server()
	s.locked(func() { s.outbound.released = append(s.outbound.released, packetIDs...) })
}

func TestMessageGetsAnotherPacketIDIfItsOwnIsUnacknowledged(t *testing.T) {
	for filter, ids := range map[string]struct{ first, last uint16 }{
		"orders":              {1, sessionIDs},
		"$share/group/orders": {sessionIDs + 1, sessionIDs + sharedIDs},
	} {
		simulate(t, func(t *testing.T, n *laggingNode) {
			c := n.open("subscriber").subscribe(filter, 1)
			c.omitAcknowledgments(ids.first, ids.first+1)
			n.open("publisher").publish("orders", false, "a", "b", "c")
			n.expect("first packet ID", c.receive("a").last, ids.last)
			n.expect("second packet ID", c.receive("b").last, ids.last-1)
			n.expect("third packet ID", c.receive("c").last, ids.first+2)
		})
	}
}

func TestQoS2MessageWaitsForItsPacketIDAndThenClosesTheConnection(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		c, publisher := n.open("subscriber").subscribe("orders", 2), n.open("publisher")
		c.omitAcknowledgments(1, 2)
		publisher.publish2(1, "first", false).complete(1)
		pass(time.Duration(packetIDWait) / 2)
		c.ping().ack(wire.TypePubcomp, 1).want("PUBLISH first QoS 2")
		pass(time.Duration(packetIDWait))
		c.release()

		publisher.publish2(1, "second", false).complete(1)
		pass(time.Duration(packetIDWait))
		c.want(fmt.Sprintf("DISCONNECT %#x", uint8(wire.ImplementationSpecificError)))
		n.open("subscriber").want("PUBREL 2").ack(wire.TypePubcomp, 2).receive2("second")
	})
}
