package mqtt

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

func v5(*wire.Connect) {}

// holdOutcomes adds a subscriber whose queue is unavailable, so that no message gets a result until repair is called.
func (n *laggingNode) holdOutcomes() (repair func()) {
	n.open("archive").subscribe("orders", 2).drop()
	return n.failAppends(queueName("archive"), core.Unavailable)
}

func TestPublisherLearnsOfARefusalAfterItsConnectionWasLost(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.setPolicy("full", `{"max-length": 1, "overflow": "reject-publish"}`)
		n.open("full").subscribe("orders", 2).drop()
		n.open("filler").publish2(1, "filler", false).complete(1)
		other, repair := n.open("other").subscribe("orders", 1), n.holdOutcomes()
		versions := map[string]connectOption{"early 3": v311, "late 3": v311, "early 5": v5, "late 5": v5}
		var lost []*scripted
		for id, version := range versions {
			lost = append(lost, n.open(id, version).publish2(7, id, false))
			other.receive(id)
			lost[len(lost)-1].Close()
		}
		for _, c := range lost {
			c.drop()
		}
		early3 := n.open("early 3", v311).publish2(7, "early 3", true).ping()
		early5 := n.open("early 5").publish2(7, "early 5", true).ping()
		repair()
		early3.want("EOF")
		early5.want("PUBREC 7 0x97")
		n.awaitOutbox("late 3", session.OutboxDone)
		n.awaitOutbox("late 5", session.OutboxDone)
		n.open("late 3", v311).publish2(7, "late 3", true).want("EOF")
		late5 := n.open("late 5").publish2(7, "late 5", true).want("PUBREC 7 0x97")

		full := n.open("full", receiveMaximum(1)).receive2("filler")
		for _, id := range []string{"early 3", "late 3"} {
			n.open(id, v311).publish2(7, id, true).drop()
			n.open(id, v311).publish2(7, id, true).complete(7)
			full.receive2(id)
		}
		for _, c := range []*scripted{early5, late5} {
			c.publish2(7, "next", false).complete(7)
			full.receive2("next")
			other.receive("next")
		}
	})
}

func TestQueueThatAMessageHasFilledDeliversItOnceAfterANodeFailure(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.setPolicy("full", `{"max-length": 1, "overflow": "reject-publish"}`)
		n.open("full").subscribe("orders", 2).drop()
		other, repair := n.open("other").subscribe("orders", 1), n.holdOutcomes()
		n.open("till", v311).publish2(7, "payment", false)
		other.receive("payment")
		n.failNode()
		repair()
		n.awaitOutbox("till", session.OutboxDone)
		n.open("till", v311).publish2(7, "payment", true).want("EOF")
		full := n.open("full", receiveMaximum(1)).receive2("payment")
		till := n.open("till", v311).publish2(7, "payment", true).complete(7)
		n.eventually("the repetition to be dropped", func() bool {
			return n.server.checkEmpty(t.Context(), session.KeyOf("/", "full")) == nil
		})
		till.publish2(7, "next", true).complete(7)
		full.receive2("next")
	})
}

// leaveInOutbox creates the state of a connection whose node has failed after the commit of a message with packet ID 7.
func (n *laggingNode) leaveInOutbox(clientID string, p wire.Publish) {
	c := n.open(clientID)
	s := c.server()
	s.locked(func() { s.state.earlier = session.OutboxUnrouted }) // it routes nothing
	p.QoS, p.PacketID = 2, 7
	c.write(&p).ping()
	n.must(s.commit(n.t.Context()))
	s.locked(func() { s.inbound.staged, s.inbound.head = nil, len(s.inbound.acks) }) // it closes without waiting
	c.drop()
	n.awaitOutbox(clientID, session.OutboxDone)
}

func TestReleaseCancelsTheRefusalOfARepeatedMessage(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		other := n.addFullQueue()
		n.leaveInOutbox("till", wire.Publish{Topic: "orders", Payload: []byte("acknowledged")})
		full := n.open("full", receiveMaximum(1)).receive2("filler")
		n.open("till", v311).ack(wire.TypePubrel, 7).want("PUBCOMP 7").publish2(7, "next", true).complete(7)
		full.receive2("next")
		other.receive("acknowledged", "next")
	})
}

func TestPublisherLearnsOfAFullRetainedStoreAfterItsConnectionWasLost(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.server.settings.RetainedMaxMessages = 1
		other := n.open("other").publish("first", true, "fills the store").subscribe("orders", 1)
		p := wire.Publish{Topic: "orders", Payload: []byte("payment"), QoS: 2, PacketID: 7, Retain: true}
		n.leaveInOutbox("till", p)
		p.Dup = true
		n.open("till", v311).write(&p).want("EOF")
		n.must(n.server.DeleteRetained(t.Context(), "/", "first"))
		n.open("till", v311).write(&p).complete(7)
		n.expectRetained("orders", "payment")
		other.receive("payment")
		n.open("last").publish("orders", false, "end")
		other.receive("end")
	})
}

func TestRefusedMessageReachesTheFullQueueIfTheClientChangesItsVersion(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.addFullQueue()
		n.open("till").publish2(7, "payment", false).want("PUBREC 7 0x97").drop()
		full := n.open("full", receiveMaximum(1)).receive2("filler")
		n.open("till", v311).publish2(7, "payment", true).complete(7)
		n.open("last").publish2(1, "end", false)
		full.want("PUBLISH payment QoS 2")
	})
}

func TestRepetitionGoesToAllQueuesIfTooManyHaveRefusedIt(t *testing.T) {
	var all refusals
	for i := range refusingQueuesMax + 1 {
		all.add(fmt.Sprint("queue ", i), 7)
	}
	if queues, refused := all.take(7); len(queues) != 0 || !refused || len(all) != 0 {
		t.Errorf("the repetition goes to %d queues, and %d remain; refused: %v", len(queues), len(all), refused)
	}
}
