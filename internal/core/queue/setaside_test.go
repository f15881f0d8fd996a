package queue

import (
	"testing"

	"trine/internal/core"
)

func settingAside(limit int32) core.QueueSettings {
	set := quorumSettings
	set.DeliveryLimit, set.SetAside = limit, true
	return set
}

// crash lets a consumer receive all ready messages, and fail without acknowledging them.
func (d *driver) crash() {
	d.consume(1, -1)
	d.advance(0)
	d.Detach(consumerOn(1))
	d.advance(0)
}

func TestMessagesAboveTheDeliveryLimitStayUntilTheyAreRequeued(t *testing.T) {
	for _, failOvers := range []int{0, 1, 2} {
		d := newDriver(t, settingAside(1), 3)
		d.crash()
		d.has(0, "ready 3")
		d.crash()
		for range failOvers {
			d.failOver(nil)
		}
		d.add(1)
		d.consume(2, -1)
		d.delivers(0, "3")
		d.has(0, "unacked 1, forwarding 3")
		equal(t, "attempts to forward", len(d.seen.Forwards), 0)

		equal(t, "requeued messages", d.Requeue(), 3)
		equal(t, "messages that are requeued twice", d.Requeue(), 0)
		equal(t, "applied before the commit", d.Purged(), false)
		d.turn()
		d.lose()
		d.turn()
		for _, l := range d.delivers(20, "0-2") {
			equal(t, "failed deliveries", l.Returned, 0)
			equal(t, "redelivered", l.Again, true)
		}
		equal(t, "applied after the commit", d.Purged(), true)
		d.failOver(nil)
		d.has(0, "ready 4")
	}
}

func TestDeadLetterAboveTheDeliveryLimitIsSetAsideWithoutATarget(t *testing.T) {
	set := settingAside(0)
	set.ForwardTo = []byte("x")
	d := newDriver(t, set, 3)
	d.consume(1, -1)
	d.advance(0)
	d.answer(1, core.Return, "0-1")
	d.answer(1, core.Reject, "2")
	d.advance(0)
	noRoute := core.Fail("route", core.NotExist, "")
	d.Forwarded(0, nil)
	d.Forwarded(1, noRoute)
	d.Forwarded(2, noRoute)
	d.has(0, "forwarding 1, forwarded 1, unforwarded 1")
	equal(t, "a deletion waits", d.DeadLettering(d.Next()), false)
	equal(t, "purged messages", d.Purge(), 1)
	d.has(0, "forwarded 1, unforwarded 1, purged 1")
}

func TestRequeueDisplacesNoMessage(t *testing.T) {
	for _, limit := range []func(*core.QueueSettings){
		func(s *core.QueueSettings) { s.LengthMax, s.DropHead = 3, true },
		func(s *core.QueueSettings) { s.BytesMax, s.DropHead = 3, true },
	} {
		d := newDriver(t, settingAside(0), 5)
		d.crash()
		d.change(limit)
		d.add(1)
		equal(t, "requeued messages", d.Requeue(), 2)
		equal(t, "messages of a concurrent request", d.Requeue(), 0)
		d.has(0, "ready 3, forwarding 3")
	}
}

func TestRequeuedMessageExpiresAfterAFailover(t *testing.T) {
	d := newDriver(t, settingAside(0), 0)
	d.publish(core.Record{Expires: 2000})
	d.crash()
	d.failOver(nil)
	d.has(5000, "forwarding 1")
	d.Requeue()
	d.has(0, "expired 1")
}

// A worker crashes every 30 seconds for a week, while 10 messages arrive in each interval.
func TestWeekOfCrashesNeedsNoMoreMemoryThanABacklog(t *testing.T) {
	const crashes, arrivals = 7 * 24 * 120, 10
	d, backlog := newDriver(t, settingAside(20), 0), newDriver(t, settingAside(20), 0)
	for range crashes {
		for _, q := range []*driver{d, backlog} {
			q.pass(30_000)
			q.add(arrivals)
		}
		d.crash()
	}
	equal(t, "messages that are set aside", d.SetAside(), (crashes-20)*arrivals)
	equal(t, "ready messages", d.Inspect().Ready, 20*arrivals)
	if got, limit := d.Bytes(), backlog.Bytes()+64<<10; got > limit {
		t.Errorf("the queue takes %d bytes of memory, want at most %d", got, limit)
	}
}
