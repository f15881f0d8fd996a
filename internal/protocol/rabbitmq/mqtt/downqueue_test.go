package mqtt

import (
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// stopQueue makes a session's queue look as if its only replica were on a node that is down.
func (n *laggingNode) stopQueue(clientID string) (restart func()) {
	report := func(s *core.Stream) {
		n.Broker.Cluster().Sync(func(error) { n.server.view.StreamChanged(s, false) })
		pass(0)
	}
	running := n.queue(clientID).Stream
	down := *running
	down.Leader, down.Policy, down.Members = 0, core.Single(core.FlushLazy), []core.Member{{Node: 2, Disk: 2}}
	report(&down)
	return func() { report(running) }
}

func TestQueueThatIsDownRefusesMessagesOnlyWithMQTT5(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.open("archive").subscribe("orders", 1).drop()
		healthy := n.open("healthy").subscribe("orders", 1)
		restart := n.stopQueue("archive")
		order := func(payload string) *wire.Publish {
			return &wire.Publish{Topic: "orders", Payload: []byte(payload), QoS: 1, PacketID: 1}
		}
		till := n.open("till").write(order("a")).want("PUBACK 1 0x83")
		till.publish2(2, "b", false).want("PUBREC 2 0x83").drop()
		n.awaitOutbox("till", session.OutboxDone)
		till = n.open("till").publish2(2, "b", true).want("PUBREC 2 0x97")
		old := n.open("old", v311).write(order("c")).ping()
		healthy.receive("a", "b", "c")

		restart()
		old.want("PUBACK 1")
		till.publish("orders", false, "d")
		healthy.receive("d")
		n.open("archive").receive("c", "d")
	})
}

func TestPublisherThatIsPausedForAQueueThatIsDownIsDisconnected(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.open("archive").subscribe("orders", 1).drop()
		healthy := n.open("healthy").subscribe("orders", 1)
		n.stopQueue("archive")
		old := n.open("old", v311)
		for i, payload := range []string{"a", "b", "c"} {
			old.write(&wire.Publish{Topic: "orders", Payload: []byte(payload), QoS: 1, PacketID: uint16(i + 1)})
			healthy.receive(payload)
		}
		s := old.server()
		setPace := func(p socket.Pace) { s.locked(func() { s.SetPace(s.wire.Now(), p) }) }
		setPace(socket.Paused)
		setPace(socket.Flowing)
		pass(time.Minute)
		setPace(socket.Paused) // as the socket does at its limit of unstored bytes
		pass(time.Duration(stallMax) - 2*time.Second)
		old.ping().want("EOF")
	})
}
