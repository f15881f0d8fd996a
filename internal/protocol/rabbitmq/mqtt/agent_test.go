package mqtt

import (
	"context"
	"fmt"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/topology"
)

// orphan returns a message for the topic "orders" whose payload is its ID. Without a packet ID, it is a will.
func orphan(id uint64, packetID uint16, retain bool) session.Message {
	return session.Message{ID: id, PacketID: packetID, Will: packetID == 0,
		Packet: mapping.Pack(wire.Publish{Topic: "orders", Payload: fmt.Append(nil, id), QoS: 1, Retain: retain})}
}

// publishOrphans takes one step for the outbox of the client "till", and checks its duration and its result.
func (n *laggingNode) publishOrphans(messages []session.Message, duration time.Duration, want any) {
	n.t.Helper()
	var got any
	took := timed(func() {
		unfinished, err := n.server.publishOutbox(session.Publish{Key: session.KeyOf("/", "till"), Messages: messages})
		if got = unfinished; err != nil {
			got = err
		}
	})
	n.expect("result", got, want)
	n.expect("duration", took, duration)
	n.expect("outboxes in progress", len(n.server.outboxes), 0)
}

func (n *laggingNode) publications() (total int) {
	a := n.server.agent("/")
	a.locked(func() { total = len(a.publications) })
	return total
}

func TestWillOfAUserWhoMayNotLogInIsDropped(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		subscriber := n.open("subscriber").subscribe("orders", 1)
		var messages []session.Message
		for i, user := range []string{"guest", "deleted", "disabled", "blocked", "", "", "", "", "recreated"} {
			messages = append(messages, orphan(uint64(i+1), 0, false))
			messages[i].User = user
		}
		messages[4].BackendUser, messages[5].Packet, messages[6].Packet = "blocked", nil, []byte{0xff}
		n.publishOrphans(append(messages, orphan(10, 7, false)), 0, "[]")
		subscriber.receive("1", "8", "10").ping()
		n.expect("wills and publications", []any{n.server.wills.Load(), n.publications()}, "[2 0]")
	})
}

func TestOrphanKeepsItsIDAndItsExclusions(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		msg := orphan(1, 7, false)
		m := n.server.unpackOutbox(&msg, "till")
		n.expect("plain message", []any{m.ID, m.Publisher}, "[1 ]")
		msg.Repeats, msg.NoLocal = 2, true
		m = n.server.unpackOutbox(&msg, "till")
		n.expect("repetition", []any{m.ID, m.Publisher}, "[2 till]")
	})
}

func TestOutboxIsKeptAfterAFailureAndDroppedWithoutADestination(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		subscriber := n.open("subscriber").publish("other", true, "creates the store").subscribe("orders", 1)
		messages := []session.Message{orphan(1, 0, true)}
		inDeletedHost := func() []any {
			unfinished, err := n.server.publishOutbox(session.Publish{Key: session.KeyOf("deleted", "till"), Messages: messages})
			return []any{unfinished, err, n.server.agents["deleted"] != nil}
		}
		n.expect("deleted virtual host", inDeletedHost(), "[[] <nil> false]")
		n.syncFails.Store(true)
		n.expect("possibly deleted virtual host", inDeletedHost(), []any{"[]", errInjected, false})
		n.publishOrphans(messages, 0, errInjected)
		n.syncFails.Store(false)
		n.syncs.Lock()
		go n.Cluster().Put([]core.Change{topology.PutHost("deleted", topology.HostDoc{})}, func(core.Revision, error) { n.syncs.Unlock() })
		n.expect("virtual host that this node has missed", inDeletedHost()[2], true)
		for before := range int64(2) { // the first step, and the second
			messages[0].Before = before
			n.failVerb("ask", 1)
			n.publishOrphans(messages, 0, errInjected)
		}
		pass(0)
		n.server.settings.Exchange = "deleted"
		n.publishOrphans(messages, 0, "[]")
		subscriber.ping()
	})
}

func TestRetainedVersionIsNotedOnlyWhereItIsMissing(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		messages := []session.Message{orphan(1, 0, true), orphan(2, 0, false), orphan(3, 0, true), orphan(4, 0, true), {ID: 5}}
		messages[2].Before, messages[3].Queues = 9, []string{"archive"}
		want := session.Unfinished{{ID: 1, Before: 1}, {ID: 2}, {ID: 3, Before: 9}, {ID: 4, Queues: []string{"archive"}}, {ID: 5}}
		n.publishOrphans(messages, 0, want) // there is no store yet
	})
}

func TestOrphanWaitsForAnUnavailableQueueOnlyOnce(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		other, repair := n.addFullQueue(), n.holdOutcomes()
		archive, full := n.queue("archive").Stream.Name, n.queue("full").Stream.Name
		messages := []session.Message{{ID: 9}, orphan(1, 0, false), orphan(2, 7, false)}
		want := session.Unfinished{{ID: 1, Queues: []string{archive}}, {ID: 2, Queues: []string{archive, full}}}
		n.publishOrphans(messages, time.Duration(queuePatience), want)
		n.syncFails.Store(true)
		messages = messages[1:]
		n.publishOrphans(messages, 0, want)
		n.syncFails.Store(false)

		pass(time.Second)
		messages[0].Queues, messages[1].Queues = want[0].Queues, want[1].Queues
		resumed := orphan(3, 0, false)
		resumed.Queues = []string{archive, full}
		messages = append(messages, resumed, orphan(4, 0, false))
		n.publishOrphans(messages, surveyInterval, append(want, resumed.Progress(), session.Progress{ID: 4, Queues: []string{archive}}))
		other.receive("1", "2", "4").ping()

		repair()
		pass(10 * time.Second)
		n.publishOrphans(messages[:3], 0, session.Unfinished{{ID: 2, Queues: []string{full}, Refused: true}})
		n.expect("wills and uncollected results", []any{n.server.wills.Load(), n.publications()}, "[2 1]")
		n.failAppends(queueName("archive"), core.Unavailable)
		n.publishOrphans(messages[:1], time.Duration(queuePatience), want[:1])
		pass(time.Duration(resultLifetime))
		n.expect("publications after the results have expired", n.publications(), 1)
	})
}

func TestSurveyIsSharedWhileItIsRecent(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.holdOutcomes()
		a, stored, started := n.server.agent("/"), []session.Message{orphan(1, 0, false)}, make([]*publication, 1)
		a.locked(func() { a.surveyedAt = a.Now().Mono })
		a.start(stored, []*mapping.Message{n.server.unpackOutbox(&stored[0], "till")}, started)
		pass(time.Millisecond)
		n.publishOrphans(stored, 0, session.Unfinished{{ID: 1, Queues: []string{n.queue("archive").Stream.Name}}})
		for _, step := range []struct{ pause, age time.Duration }{{surveyInterval - 1, surveyInterval - 1}, {1, 0}} {
			pass(step.pause)
			a.locked(func() {
				n.expect("waits, and the age of the survey", []any{a.waitsForAvailableQueue(started[0]),
					time.Duration(a.Now().Mono - a.surveyedAt)}, []any{true, step.age})
			})
		}
	})
}

func TestOrphanDoesNotWaitForAQueueOnAFullDisk(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.holdOutcomes()
		n.changeNode(func(self *core.NodeInfo) { self.Cramped = true })
		n.publishOrphans([]session.Message{orphan(1, 0, false), {ID: 2}}, surveyInterval, session.Unfinished{{ID: 1, Queues: []string{n.queue("archive").Stream.Name}}})
	})
}

func TestAgentRoutesAMessageOnceAndReportsItsError(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		a, stored := n.server.agent("/"), []session.Message{orphan(1, 7, false)}
		earlier, started := &publication{finished: make(chan struct{})}, make([]*publication, 1)
		a.locked(func() { a.publications[1] = earlier })
		a.start(stored, []*mapping.Message{n.server.unpackOutbox(&stored[0], "till")}, started)
		n.expect("the earlier publication continues", started[0] == earlier && earlier.pending(), true)
		a.locked(func() { a.finish(1, errInjected) })
		n.publishOrphans(stored, 0, errInjected)
	})
}

func TestOutboxesInProgressAreLimited(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		s := n.server
		s.outboxes = make(chan struct{}, 1)
		slow, _ := s.limitOutboxes()
		n.expect("wait for a slow outbox", timed(func() { _, _ = s.limitOutboxes() }), time.Second)
		slow()
		n.expect("outboxes in progress", len(s.outboxes), 1)
		s.cancel()
		n.syncFails.Store(true)
		_, err := s.publishOutbox(session.Publish{Key: session.KeyOf("/", "till"), Messages: []session.Message{{ID: 1}}})
		n.expect("after Close", err, context.Canceled)
	})
}

func TestAgentTicksOnlyForItsEarliestRequest(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		a := n.server.agent("/")
		start := a.Now().Mono
		lastTick := func() (at core.Time) {
			a.locked(func() { at = a.client.EventTime() })
			return at
		}
		a.locked(func() {
			for _, seconds := range []core.Time{10, 2, 20} {
				a.TickAt(start + seconds*core.Second)
			}
		})
		pass(5 * time.Second)
		first := lastTick()
		n.expect("it has ticked", first > start, true)
		pass(20 * time.Second)
		n.expect("time of the last tick", lastTick(), first)
	})
}

func TestConnectionToADeletedVirtualHostDiscardsItsWill(t *testing.T) {
	simulate(t, func(t *testing.T, n *laggingNode) {
		n.open("till")
		c := n.server.connections()[0]
		n.Cluster().Put(fronttest.Planned(n.Cluster(), func(tx *front.Tx) { topology.RemoveHost(tx, "/") }), func(core.Revision, error) {})
		pass(time.Second)
		c.locked(func() { n.expect("will discarded", c.stateRequest(session.Disconnect).DiscardWill, true) })
	})
}
