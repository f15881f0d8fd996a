package model

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
)

func TestRetriedMessageIsStoredOnceBeforeItIsConfirmed(t *testing.T) {
	for exchange, destination := range map[string]func(*fixture) *Queue{
		"amq.fanout": func(f *fixture) *Queue { return f.queue("q") },
		"history":    func(f *fixture) *Queue { return f.b.view.Store(topology.History, "/", "history") },
	} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q; bind amq.fanout q -; exchange history x-recent-history")
			c.p.RetryUnavailable()
			f.failNext("append", failure(core.Unavailable))
			c.do("publish " + exchange + " - a")
			var backlog []waitingRecord
			c.call(func() { backlog = c.p.confirms.retrier.backlogs[destination(f).Stream.ID].waiting })
			f.advance(50)
			c.expect(map[string]string{"amq.fanout": "a accepted", "history": "a unroutable"}[exchange]) // it has no bindings
			f.equal("messages stored through "+exchange, len(f.records(destination(f))), 1)
			f.equal("the backlog has released the message", backlog[0].record.Value == nil, true)
		})
	}
}

func TestRetryDoesNotReachANewQueueWithTheSameName(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; bind amq.fanout q -")
		c.p.RetryUnavailable()
		f.failNext("append", failure(core.Unavailable))
		c.do("publish amq.fanout - a")
		f.admin.must("delete q; queue q")
		f.calls("")
		f.advance(50)
		c.expect("a accepted")
		f.called("append")
	})
}

func TestResumedMessageReachesTheHistoryOnlyIfItWasWaitingForIt(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("exchange x x-recent-history; queue q; bind x q -")
		store := f.b.view.Store(topology.History, "/", "x")
		resume := func(body string, only *Queue, want string) {
			m := c.message(parseCommand("publish x - " + body))
			m.Only = []string{only.Stream.Name}
			c.call(func() { c.p.Publish(m) }, want)
		}
		resume("a", f.queue("q"), "a accepted")
		f.equal("messages in the history", len(f.records(store)), 0)
		resume("b", store, "b unroutable") // the history is not a queue
		f.equal("messages in the history", len(f.records(store)), 1)
		f.stored("q", "a")
	})
}

func TestClosedPublisherHasNoWaitingMessages(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		var refusing atomic.Int64
		c.must("queue slow; queue down; bind amq.direct slow slow; bind amq.direct down down")
		c.p.RetryRefused(&refusing)
		late := f.delayNext("append")
		f.failNext("append", failure(core.Unavailable))
		c.do("publish amq.direct slow a")
		c.do("publish amq.direct down b")
		backlog := c.p.confirms.retrier.backlogs[f.queue("down").Stream.ID]
		c.call(c.p.Close)
		c.p.EachWaiting(func(tag uint64, q *Queue) { t.Errorf("message %s still waits for %s", c.bodies[tag], q.Name) })
		f.equal("backlogs, and messages that the timer keeps", []int{len(c.p.confirms.retrier.backlogs), len(backlog.waiting)}, "[0 0]")
		late(failure(core.Unavailable))
		f.advance(100)
		f.equal("refusing queues", refusing.Load(), 0)
		f.stored("down", "")
	})
}

func TestOnlyALengthLimitIsReportedAsAFullQueue(t *testing.T) {
	limit := &core.Error{Kind: core.Full, Detail: core.LimitReached}
	for err, want := range map[error]Status{
		nil:                              Accepted,
		limit:                            QueueFull,
		fmt.Errorf("wrapped: %w", limit): QueueFull,
		failure(core.Full):               Unavailable,
		errors.New("other"):              Unavailable,
		&core.Error{Kind: core.Unavailable, Detail: core.LimitReached}: Unavailable,
	} {
		q, reported := &Queue{}, false
		tracker := confirmTracker{onRefusal: func(tag uint64, full *Queue) { reported = tag == 7 && full == q }}
		tracker.answer(tracker.add(&Message{Tag: 7}, &topology.Resolved{Queues: []*Queue{q}}, false), q, err)
		equal(t, fmt.Sprint("status and report for ", err), []any{tracker.outcomes[0].Status, reported}, []any{want, want == QueueFull})
	}
}

func TestMessagePublishedFromOnOutcomesHasAnOutcome(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		o := c.publisherOptions()
		report := o.OnOutcomes
		o.OnOutcomes = func(outcomes []Outcome) {
			if report(outcomes); len(c.bodies) == 1 {
				c.start("publish - nowhere b synced; publish - q c")
			}
		}
		c.call(func() { c.p = c.ch.NewPublisher(o) })
		c.do("publish - q a", "a accepted", "b unroutable", "c accepted")
		f.equal("the list of outcomes is reused", cap(c.p.confirms.outcomes) > 0, true)
	})
}
