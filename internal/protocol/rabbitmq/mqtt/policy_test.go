package mqtt

import (
	"fmt"
	"testing"

	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

func TestDeliveryLimitCountsOnlyMessagesThatWereSent(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.setPolicy("device", `{"delivery-limit": 1}`)
		n.open("device").subscribe("commands", 1).drop()
		n.open("publisher").publish("commands", false, "poison 1", "poison 2", "last", "after")
		for _, want := range []string{"poison 1 QoS 1", "poison 1 QoS 1 dup", "poison 2 QoS 1", "poison 2 QoS 1 dup"} {
			n.open("device", receiveMaximum(1)).want("PUBLISH " + want).drop()
		}
		n.open("device").receive("last", "after")
	})
}

// retainMany stores messages whose payloads are their numbers, and returns the payloads.
func (c *scripted) retainMany(total int, qos uint8) (payloads []string) {
	var all []byte
	for i := range total {
		payloads = append(payloads, fmt.Sprint(i))
		p := &wire.Publish{Topic: fmt.Sprint("config/", i), Payload: []byte(payloads[i]), QoS: qos, PacketID: uint16(i + 1), Retain: true}
		all = p.Append(c.version, all)
	}
	c.send(all)
	for i := range total {
		c.want(fmt.Sprint([]string{1: "PUBACK ", 2: "PUBREC "}[qos], i+1))
	}
	return payloads
}

func TestRetainedMessagesDoNotCountTowardTheLimitsOfAQueue(t *testing.T) {
	for _, policy := range []string{`{"max-length": 3}`, `{"max-length": 3, "overflow": "reject-publish"}`, `{"max-length-bytes": 3}`} {
		t.Run(policy, func(t *testing.T) {
			simulate(t, func(t *testing.T, n *laggingNode) {
				n.setPolicy("hub", policy)
				hub, publisher := n.open("hub", receiveMaximum(1)).subscribe("commands", 1), n.open("publisher")
				payloads := publisher.retainMany(2*replayIDs+10, 1)
				hub.subscribe("config/#", 1)
				for _, payload := range payloads[:replayIDs+5] {
					hub.want("PUBLISH " + payload + " QoS 1 retain")
					hub.ack(wire.TypePuback, hub.last)
				}
				id := hub.want(fmt.Sprintf("PUBLISH %d QoS 1 retain", replayIDs+5)).last
				hub.drop()
				publisher.publish("commands", false, "a", "b", "c")

				hub = n.open("hub", receiveMaximum(1))
				var commands string
				for rest := payloads[replayIDs+5:]; len(rest) > 0 || len(commands) < 3; hub.ack(wire.TypePuback, hub.last) {
					var payload string
					got := hub.read()
					if _, _ = fmt.Sscanf(got, "PUBLISH %s QoS 1", &payload); len(payload) == 1 {
						commands += payload
						continue
					}
					if len(rest) == 0 || payload != rest[0] || payload == payloads[replayIDs+5] && hub.last != id {
						t.Fatalf("got %q with packet ID %d, while %d retained messages remain", got, hub.last, len(rest))
					}
					rest = rest[1:]
				}
				if hub.ping(); commands != "abc" {
					t.Errorf("got the commands %q", commands)
				}
			})
		})
	}
}

func TestUnacknowledgedRetainedMessageDoesNotBlockSubscribe(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.setPolicy("hub", `{"message-ttl": 60000}`)
		n.open("publisher").publish("status", true, "old")
		hub := n.open("hub", cleanSession).subscribe("status", 1).want("PUBLISH old QoS 1 retain")
		if hub.last != pagedPacketID(0) {
			t.Errorf("packet ID %d is one of the session's queue", hub.last)
		}
		hub.subscribe("status", 0).subscribe("none", 1).ack(wire.TypePuback, pagedPacketID(0)).want("PUBLISH old QoS 0 retain").ping()
	})
}

func TestRetainedMessagesWithQoS2ArriveOnceAcrossANodeFailure(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.setPolicy("hub", `{"max-length": 1}`)
		n.open("publisher", cleanSession).retainMany(3, 2)
		hub := n.open("hub", receiveMaximum(1)).subscribe("config/+", 2).want("PUBLISH 0 QoS 2 retain")
		first := hub.last
		hub.ack(wire.TypePubrec, first).want(fmt.Sprint("PUBREL ", first))
		hub.ack(wire.TypePubcomp, first).want("PUBLISH 1 QoS 2 retain")
		second := hub.last
		n.failNode()
		n.must(n.server.DeleteRetained(t.Context(), "/", "config/1"))

		hub = n.open("hub")
		if got := hub.read(); got == fmt.Sprint("PUBREL ", first) { // its PUBCOMP was not committed
			hub.want(fmt.Sprint("PUBREL ", second))
		} else if got != fmt.Sprint("PUBREL ", second) {
			t.Fatalf("got %q, want the release of the deleted message", got)
		}
		hub.want("PUBLISH 2 QoS 2 dup retain").release().ping()
	})
}

// addFullQueue adds a full offline session, and a subscriber with QoS 1, which would get every repetition.
func (n *laggingNode) addFullQueue() (other *scripted) {
	n.setPolicy("full", `{"max-length": 1, "overflow": "reject-publish"}`)
	n.open("full").subscribe("orders", 2).drop()
	n.open("filler").publish2(1, "filler", false).complete(1)
	return n.open("other").subscribe("orders", 1)
}

func TestRepetitionOfARefusedMessageGoesOnlyToTheFullQueue(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		other := n.addFullQueue()
		n.open("till", v311).publish2(7, "payment", false).want("EOF")
		n.open("till", v311).publish2(7, "payment", true).want("EOF")
		full := n.open("full", receiveMaximum(1)).receive2("filler")
		till := n.open("till", v311).publish2(7, "payment", true).complete(7)
		full.receive2("payment")
		till.publish2(7, "next", true).complete(7) // as if its first transmission had been lost
		full.receive2("next")
		other.receive("payment", "next")
	})
}

func TestRefusalIsRepeatedIfTheClientHasMissedIt(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		other := n.addFullQueue()
		n.open("till").publish2(7, "payment", false).want("PUBREC 7 0x97").drop()
		full := n.open("full", receiveMaximum(1)).receive2("filler")
		n.open("till").publish2(7, "payment", true).want("PUBREC 7 0x97").publish2(7, "next", false).complete(7)
		full.receive2("next")
		other.receive("payment", "next")
	})
}
