package queue

import (
	"testing"

	"trine/internal/core"
)

func expiringWithDeadLetters(t *testing.T, messages int) *driver {
	d := newDriver(t, withDefaults(core.QueueSettings{TTLMs: 100, IdleMs: 200, ForwardTo: []byte("x")}), messages)
	d.advance(0)
	return d
}

func TestExpiringQueueOutlivesItsDeadLetters(t *testing.T) {
	d := expiringWithDeadLetters(t, 2)
	d.pass(200)
	d.Hold(true)
	equal(t, "idle while no message may expire", d.turn().Idle, false)
	d.Hold(false)
	d.LimitWork(0)
	equal(t, "idle without a budget to expire messages", d.turn().Idle, false)
	equal(t, "idle when the messages expire", d.turn().Idle, false)
	equal(t, "idle before that is committed", d.turn().Idle, false)
	d.lose()
	equal(t, "idle after the proposal was lost", d.turn().Idle, false)
	d.forwards(20, "0-1")
	d.result("0", nil)
	d.result("1", blockedBy(7))
	d.forwardsAfter(100, "1")
	equal(t, "idle while the target is down", d.seen.Idle, false)
	d.result("1", nil)
	d.advance(0)
	equal(t, "idle at the end", d.seen.Idle, true)
}

func TestExpiringQueueWaitsOnlyForMessagesFromBeforeItsExpiry(t *testing.T) {
	for _, renewed := range []bool{false, true} {
		d := expiringWithDeadLetters(t, 1)
		d.forwards(200, "0")
		if renewed {
			d.attach(1, core.Attach{Aside: true})
			d.credit(1, core.Credit{})
			d.advance(0)
		}
		d.add(1)
		d.forwards(200, "1")
		d.result("0", nil)
		d.advance(0)
		equal(t, "idle", d.seen.Idle, !renewed)
	}
}

func TestAutoDeleteQueueOutlivesItsDeadLetters(t *testing.T) {
	for _, outcome := range []string{"stored", "target is down", "consumer returns"} {
		d := newDriver(t, withDefaults(core.QueueSettings{AutoDelete: true, ForwardTo: []byte("x")}), 2)
		d.consume(1, 1)
		d.delivers(0, "0")
		d.answer(1, core.Reject, "0")
		d.Detach(consumerOn(1))
		d.forwards(0, "0")
		equal(t, "unused during the first attempt", d.seen.Unused, false)
		equal(t, "deleting during the first attempt", d.AutoDeleting(), true)
		var err error
		switch outcome {
		case "target is down":
			err = blockedBy(7)
		case "consumer returns":
			d.consume(2, 0)
		}
		d.result("0", err)
		d.advance(0)
		equal(t, "unused after: "+outcome, d.seen.Unused, outcome != "consumer returns")
	}
}

func TestDeletedQueueForwardsOnlyWhatExpiredBeforeItsDeletion(t *testing.T) {
	d := expiringWithDeadLetters(t, 2)
	d.pass(150)
	d.add(1)
	d.MarkDeleted(d.now.Wall)
	d.forwards(200, "0-1")
	equal(t, "idle with dead letters", d.seen.Idle, false)
	d.result("0-1", nil)
	d.advance(0)
	equal(t, "idle at the end", d.seen.Idle, true)
}
