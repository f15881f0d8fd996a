package mqtt

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

func TestTakeoverClosesTheOldConnectionAndMovesItsMessages(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		watcher := n.open("watcher").subscribe("status", 1)
		old := n.open("device", retainedWill("status", "offline")).subscribe("commands", 1)
		watcher.publish("commands", false, "open")
		id := old.want("PUBLISH open QoS 1").last

		next := n.open("device")
		old.want("DISCONNECT 0x8e", "EOF")
		if next.want("PUBLISH open QoS 1 dup"); next.last != id {
			t.Errorf("the repetition has packet ID %d, want %d", next.last, id)
		}
		watcher.receive("offline")
	})
}

func TestMemberOfASharedSubscriptionDoesNotDeferItsTeardown(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		device := n.open("device").subscribe("commands", 1)
		c := n.server.connections()[0]
		defers := func() bool {
			c.wire.Lock()
			defer c.wire.Unlock()
			return socket.TeardownDeferrer(c).DefersTeardown()
		}
		if !defers() {
			t.Error("a client with an ordinary subscription does not defer its teardown")
		}
		if device.subscribe("$share/workers/jobs", 0); defers() {
			t.Error("a member of a shared subscription defers its teardown")
		}
	})
}

// forEachLoss runs a test for both ways to lose a connection, and for each step of an exchange.
func forEachLoss(t *testing.T, steps []string, test func(n *laggingNode, step int, lose func(*scripted))) {
	for step, name := range steps {
		t.Run("closed after "+name, func(t *testing.T) {
			simulate(t, func(t *testing.T, n *laggingNode) {
				test(n, step, (*scripted).drop)
			})
		})
		t.Run("node fails after "+name, func(t *testing.T) {
			simulate(t, func(t *testing.T, n *laggingNode) {
				test(n, step, func(*scripted) { n.failNode() })
			})
		})
	}
}

func TestPublisherWithQoS2MayLoseItsConnectionAtEachStep(t *testing.T) {
	forEachLoss(t, []string{"PUBLISH", "PUBREC", "PUBREL", "PUBCOMP"}, func(n *laggingNode, step int, lose func(*scripted)) {
		n.open("subscriber").subscribe("orders", 2).drop()
		c := n.open("publisher").publish2(7, "first", false)
		if step >= 1 {
			c.want("PUBREC 7")
		}
		if step >= 2 {
			c.ack(wire.TypePubrel, 7)
		}
		if step >= 3 {
			c.want("PUBCOMP 7")
		}
		lose(c)
		if c = n.open("publisher"); step <= 1 {
			c.publish2(7, "first", true).complete(7)
		} else if step == 2 {
			c.ack(wire.TypePubrel, 7).want("PUBCOMP 7")
		}
		c.publish2(7, "second", false).complete(7)
		n.open("subscriber", receiveMaximum(1)).receive2("first", "second").ping()
	})
}

func TestSubscriberWithQoS2MayLoseItsConnectionAtEachStep(t *testing.T) {
	forEachLoss(t, []string{"PUBLISH", "PUBREC", "PUBREL", "PUBCOMP"}, func(n *laggingNode, step int, lose func(*scripted)) {
		c := n.open("subscriber").subscribe("orders", 2)
		n.open("publisher").publish2(1, "first", false).complete(1)
		id := c.want("PUBLISH first QoS 2").last
		release := fmt.Sprint("PUBREL ", id)
		if step >= 1 {
			c.ack(wire.TypePubrec, id)
		}
		if step >= 2 {
			c.want(release)
		}
		if step >= 3 {
			c.ack(wire.TypePubcomp, id).ping()
		}
		lose(c)
		n.open("publisher").publish2(2, "second", false).complete(2)

		c = n.open("subscriber", receiveMaximum(1))
		switch got := c.read(); {
		case step <= 1 && got == "PUBLISH first QoS 2 dup" && c.last == id:
			c.release()
		case step >= 1 && got == release:
			c.ack(wire.TypePubcomp, id)
		case step == 3 && (got == "PUBLISH second QoS 2" || got == "PUBLISH second QoS 2 dup"):
			return
		default:
			n.t.Fatalf("the next connection got %q with packet ID %d", got, c.last)
		}
		c.receive2("second")
	})
}

func TestMessageIsNeitherAcknowledgedNorRoutedIfItsCommitFails(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		subscriber, publisher := n.open("subscriber", receiveMaximum(1)).subscribe("orders", 2), n.open("publisher")
		repair := n.failAppends(registryPrefix, core.Full)
		publisher.publish2(7, "first", false).want("DISCONNECT 0x89", "EOF")
		subscriber.ping()
		repair()
		n.open("publisher").publish2(7, "first", true).complete(7).publish2(7, "second", false).complete(7)
		subscriber.receive2("first", "second")
	})
}

func TestPacketIDOfADroppedMessageIsReleasedAfterANodeFailure(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.setPolicy("subscriber", `{"max-length": 1}`)
		c := n.open("subscriber").subscribe("orders", 2)
		publisher := n.open("publisher").publish2(1, "first", false).complete(1)
		c.want("PUBLISH first QoS 2").release()
		publisher.publish2(1, "dropped", false).complete(1) // no commit of the subscriber follows it
		held := c.want("PUBLISH dropped QoS 2").last
		n.failNode()

		var filler []byte
		for range sessionIDs - 1 {
			filler = (&wire.Publish{Topic: "orders"}).Append(wire.V5, filler)
		}
		publisher = n.open("publisher")
		publisher.send(filler)
		publisher.publish2(1, "same ID", false).complete(1)

		c = n.open("subscriber")
		released := false
		for got := c.read(); got != "PUBLISH same ID QoS 2"; got = c.read() {
			if got != fmt.Sprint("PUBREL ", c.last) {
				t.Fatalf("got %q", got)
			}
			released = released || c.last == held
			c.ack(wire.TypePubcomp, c.last)
		}
		if c.last != held || !released {
			t.Errorf("the message has packet ID %d, and the client holds %d; released: %v", c.last, held, released)
		}
	})
}

func TestCleanSessionWithAQueueLeavesANodeWithAFullDisk(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		subscriber, persistent := n.open("subscriber", cleanSession).subscribe("a", 1), n.open("persistent").subscribe("b", 1)
		publisher := n.open("publisher", cleanSession)
		publisher.publish("a", false, "before")
		subscriber.want("PUBLISH before QoS 1")

		nodes := n.Cluster().Nodes()
		nodes[0].Cramped = true
		n.SetNodes(append(nodes, core.NodeInfo{Peer: core.Peer{Node: 2, Disk: 2, Incarnation: 2}, Alive: true}))
		q := n.server.view.Queue("/", queueName("subscriber"))
		n.eventually("the alarm", func() bool { return n.server.broker.OutOfSpace(q) })
		publisher.write(&wire.Publish{Topic: "a"})
		s, parked := publisher.server(), false
		n.eventually("the publisher to be blocked", func() bool {
			s.locked(func() { parked = s.Flow.Parked() })
			return parked
		})
		subscriber.ping().ack(wire.TypePuback, subscriber.last).want("DISCONNECT 0x9c")
		publisher.ping()
		persistent.ping()
		n.open("late", cleanSession).write(&wire.Subscribe{PacketID: 1, Subscriptions: []wire.Subscription{{Filter: "a", QoS: 1}}}).
			want("DISCONNECT 0x9c")
	})
}

// The simulation fails if a goroutine remains.
func TestCloseWaitsForAllGoroutines(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.open("archive").subscribe("status", 1)
		n.open("dashboard", cleanSession).subscribe("status", 0)
		device := n.open("device", retainedWill("status", "offline"))
		n.failAppends(queueName("archive"), core.Unavailable)
		device.drop() // its will now waits for the archive
		n.awaitOutbox("device", session.OutboxUnrouted)

		var finished atomic.Bool
		s := n.open("slow").server()
		s.locked(func() {
			s.start(&s.operation, func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(50 * time.Millisecond)
				finished.Store(true)
				return nil
			})
		})
		if n.server.Close(); !finished.Load() {
			t.Error("Close has returned before a connection's task")
		}
	})
}
