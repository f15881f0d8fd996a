package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// publishInterval is the time between the messages of a steady publisher.
const publishInterval = 250 * core.Microsecond

// steadyQueue is a quorum queue with a publisher on one of its nodes.
type steadyQueue struct {
	w      *World
	st     *core.Stream
	leader *Node
	entry  *Node // the publisher's node

	sentAt  []core.Time
	answers map[uint64]int // by message
	failed  int
	slowest core.Time // from publishing to the answer
}

func newSteadyQueue(t *testing.T, seed uint64) *steadyQueue {
	w := start(t, seed, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Majority(3),
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	ledEverywhere(w, "q")
	w.Run(core.Second)
	leader := w.Nodes[w.Nodes[0].Streams["q"].Leader-1]
	return &steadyQueue{w: w, st: st, leader: leader, entry: leader, answers: map[uint64]int{}}
}

func (q *steadyQueue) Appended(token uint64, _ core.Appended, err error) {
	q.answers[token]++
	q.slowest = max(q.slowest, q.w.Now()-q.sentAt[token])
	if err != nil {
		q.failed++
	}
}

// publish sends n messages of the given size at a steady rate, and returns the number of writes on the leader meanwhile.
func (q *steadyQueue) publish(n, size int, linger bool) (writes int) {
	before := q.leader.hurried
	for range n {
		id := len(q.sentAt)
		q.sentAt = append(q.sentAt, q.w.Now())
		q.entry.Ask(&request.Append{Appends: []core.Append{{Stream: q.st.ID, Linger: linger, To: q, Token: uint64(id),
			Records: []core.Record{{Stamp: -1, Value: fmt.Appendf(nil, "%*d", size, id)}}}}})
		q.w.Run(publishInterval)
	}
	return q.leader.hurried - before
}

// awaitAnswers checks that every message is answered exactly once.
func (q *steadyQueue) awaitAnswers(t *testing.T) {
	t.Helper()
	q.w.Until(10*core.Second, func() bool { return len(q.answers) == len(q.sentAt) })
	q.w.Run(200 * core.Millisecond)
	for id := range q.sentAt {
		if n := q.answers[uint64(id)]; n != 1 {
			t.Fatalf("message %d of %d was answered %d times", id, len(q.sentAt), n)
		}
	}
}

func TestOnlySmallLingeringAppendsAreCombined(t *testing.T) {
	t.Parallel()
	q := newSteadyQueue(t, 1)
	q.w.even = true         // a message that the network delays would look as if it had lingered
	q.publish(1, 10, false) // wakes the Raft group
	q.awaitAnswers(t)
	if writes := q.publish(10, 10, true); writes != 10 {
		t.Errorf("a short burst of 10 messages took %d writes", writes)
	}
	if writes := q.publish(200, 10, false); writes < 190 {
		t.Errorf("200 messages that may not linger took only %d writes", writes)
	}
	q.awaitAnswers(t)
	direct := q.slowest
	if writes := q.publish(600, 10, true); writes > 200 {
		t.Errorf("600 lingering messages took %d writes", writes)
	}
	q.awaitAnswers(t)
	if q.slowest > direct+2*core.Millisecond {
		t.Errorf("a lingering message took %v, and the slowest other one %v", q.slowest, direct)
	}
	if writes := q.publish(50, 16<<10, true); writes < 48 {
		t.Errorf("50 large messages took only %d writes", writes)
	}
}

func TestPipelinedAcksAreReplicatedWithMessages(t *testing.T) {
	t.Parallel()
	q := newSteadyQueue(t, 1)
	c := attach(t, q.w, q.leader, q.st, 1, 100, false)
	q.publish(100, 10, false)
	q.awaitAnswers(t)

	// Four acknowledgments arrive between two messages.
	results := 0
	done := settlerFunc(func() { results++ })
	ack := func() {
		o := c.hold[0]
		c.hold = c.hold[1:]
		q.leader.Ask(&request.Settle{Settles: []core.Settle{{Stream: q.st.ID, Consumer: c.id, To: done,
			Verdicts: []core.Verdict{{From: o, To: o, Outcome: core.Accept}}}}})
	}
	q.publish(1, 10, false)
	before := q.leader.hurried
	ack()
	if q.w.Run(publishInterval); q.leader.hurried != before+1 {
		t.Error("a single acknowledgment was not written immediately")
	}
	before = q.leader.hurried
	for range 20 {
		q.publish(1, 10, false)
		for range 4 {
			ack()
			q.w.Run(publishInterval)
		}
	}
	if writes := q.leader.hurried - before; writes > 45 {
		t.Errorf("20 messages and 80 acknowledgments took %d writes", writes)
	}
	if !q.w.Until(30*core.Millisecond, func() bool { return results == 81 }) {
		t.Errorf("%d of 81 acknowledgments were committed after the last message", results)
	}
}

type settlerFunc func()

func (f settlerFunc) Settled(_ uint64, err error) {
	if err == nil {
		f()
	}
}

func TestLingeringAppendsSurviveAFailover(t *testing.T) {
	t.Parallel()
	q := newSteadyQueue(t, shardedSeeds)
	q.entry = q.w.Nodes[q.leader.ID%3]
	c := attach(t, q.w, q.entry, q.st, 1, 1000, true)
	q.publish(300, 10, true)
	q.leader.Kill("test")
	q.publish(300, 10, true)
	q.awaitAnswers(t)
	if !q.w.Until(5*core.Second, func() bool { return len(c.got) == 600 }) || q.failed > 0 {
		t.Fatalf("%d of 600 messages were delivered, and %d failed", len(c.got), q.failed)
	}
	for body, n := range c.got {
		if n > 1 {
			t.Fatalf("message %s was delivered %d times", body, n)
		}
	}
}

func TestAppendsToADeletedQueueAreAnsweredOnce(t *testing.T) {
	t.Parallel()
	for _, linger := range []bool{false, true} {
		for entry := range 3 {
			q := newSteadyQueue(t, shardedSeeds+uint64(entry))
			q.entry = q.w.Nodes[entry]
			q.publish(60, 10, linger)
			q.entry.Ask(&request.Remove{Name: "q", Done: func(error) {}})
			q.publish(100, 10, linger)
			if q.awaitAnswers(t); q.failed == 0 {
				t.Error("no append failed after the queue was deleted")
			}
		}
	}
}
