package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
)

func TestConsumerReceivesWhatItsCreditAllows(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.admin.must("queue q x-single-active-consumer=true; publish - q a; publish - q b; publish - q c; publish - q d; publish - q e")
		c.do("consume q credit=1 bytes=5 watch", "ok", "active true", "a")
		f.called("attach", "Bytes:1048576 Messages:1 WatchActive:true")
		cs := c.cs
		c.call(func() { cs.SetPaused(true); cs.AddCredit(1, false) }, "active false")
		c.call(func() { cs.SetPaused(false) }, "active true", "b")
		c.call(func() { cs.AddCredit(1, true) }, "c", "drained 2")
		c.event(func() { c.Drained(c.Now()) })
		f.calls("")
		c.call(func() { cs.Drain(0, false); cs.Drain(0, true) }, "drained 2", "drained 2")
		f.called("credit", "Drain:true", fmt.Sprintf("Bytes:%d Drain:true", WindowBytes+3))
		c.call(func() { cs.AddCredit(1, false); cs.Stop(1) })
		f.called("settle", "unsent 3-3") // it was in transit
		c.script("inspect q", "q: 2 ready, 0 consumers", "ack 0; detach", "finished", "detach", "finished", "inspect q", "q: 4 ready*")
		f.called("detach", "failed")
		f.equal("detached", cs.Detached(), true)

		c.must("queue p; publish - p a; publish - p b; publish - p c; publish - p d; consume p get credit=0 bytes=10")
		f.called("attach", "Aside:true Bytes:10")
		c.call(func() { c.cs.Take(1) }, "a", "drained 3")
		c.must("consume p get credit=0")
		f.called("attach", fmt.Sprint("Aside:true Bytes:", int64(unlimitedBytes)))
		c.call(func() { c.cs.Take(2) }, "b", "c", "drained 1")
		c.do("consume p exclusive", "ok", "d")
		c.do("consume p", "ACCESS_REFUSED - queue 'p' in vhost '/' in exclusive use")
		f.equal("a refused consumer is detached", c.cs.Detached(), true)
	})
}

func TestDeliveriesReachTheirOwnConsumers(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q")
		first := c.cs
		c.must("consume q no-ack")
		f.advance(1)
		(*holder)(c.Client).Lent([]core.Lend{{Consumer: first.ID}, {Consumer: c.cs.ID}, {Consumer: 5}, {Consumer: c.cs.ID}})
		(*holder)(c.Client).Drained(5, 0)
		f.equal("deliveries", []uint64{first.counter.All[topology.Delivered], c.cs.counter.All[topology.DeliveredAll]}, "[1 2]")
		f.equal("time of the deliveries", c.EventTime(), c.Now().Mono)
		f.advance(1)
		c.event(func() { c.Drained(c.Now()) })
		f.equal("time of Drained", c.EventTime(), c.Now().Mono)
		c.event(func() { c.Tick(core.Now{Mono: 6}) })
		f.equal("time of Tick", c.EventTime(), 6)
		c.SetEventTime(7)
		f.equal("time of Feed", c.EventTime(), 7)
	})
}

func TestSettlementsAreMergedAndPrecedeLaterOperations(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q credit=0")
		c.do("ack 0 1 2 4; reject 5 6; ack 7")
		f.called("settle", "ack 0-2, ack 4-4, reject 5-6, ack 7-7")
		f.equal("counters", counts(c.cs.counter.All), "acked:5")
		c.call(func() {
			c.start("ack 8")
			c.cs.SettleWith(core.Verdict{From: 9, To: 9, Outcome: core.Accept})
			c.start("ack 10")
		})
		f.called("settle", "ack 8-8, ack 9-9, ack 10-10")
		c.cs.opts.OnDrained = func(int64) { c.start("ack 20") }
		c.call(func() { c.cs.Drain(0, false) })
		f.called("settle", "ack 20-20")
		release := f.delayNext("settle")
		c.do("ack 11")
		c.call(func() { c.ch.Barrier(func() { c.start("publish - q a") }) })
		release(nil)
		c.expect("a accepted")
		f.calls("")
		c.do("publish - q b unconfirmed; consume q credit=0", "ok")
		f.equal("calls", f.api.calls, "[[append *] [attach *]]")
	})
}

func TestOnlyDeliveredMessagesCountAsFailedAfterDetach(t *testing.T) {
	for _, row := range []struct {
		unacknowledged []core.Offset
		graceful       bool
		want           string
	}{
		{nil, false, "[ok a+ b+ c+]"},
		{nil, true, "[ok a b c]"},
		{[]core.Offset{}, false, "[ok a b c]"},
		{[]core.Offset{1, 0}, true, "[ok a b c]"},
		{[]core.Offset{0, 1}, false, "[ok a+ b+ c]"},
		{[]core.Offset{1, 0}, false, "[ok b+ a+ c]"},
	} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue q x-queue-type=quorum; publish - q a; publish - q b; publish - q c; consume q")
			if row.unacknowledged != nil {
				c.cs.opts.Unacknowledged = func() []core.Offset { return row.unacknowledged }
			}
			if row.graceful {
				c.call(func() { c.cs.DetachGracefully(c.finished) }, "finished")
			} else {
				c.do("detach", "finished")
			}
			if row.want == "[ok a+ b+ c]" {
				f.equal("calls", f.api.calls, "*[credit Bytes:-*] [settle return 0-1] [detach graceful]]")
			}
			c.send("consume q")
			f.equal(fmt.Sprintf("%+v", row), c.take(), row.want)
		})
	}
}

func TestMessagesInTransitAreDeliveredBeforeDetach(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q")
		c.call(func() { c.start("publish - q a unconfirmed"); c.cs.DetachAfterDelivery(nil, c.finished) }, "a", "finished")
		f.equal("detached", c.cs.Detached(), true)
		c.must("purge q; consume q")
		release := f.delayNext("detach")
		c.do("publish - q b unconfirmed; close-channel")
		release(nil)
		c.expect("finished")
		f.admin.do("inspect q", "q: 1 ready, 0 consumers")
	})
}

func TestByteCreditIsRefundedWhileTheSocketKeepsUp(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q")
		body := make([]byte, WindowBytes)
		deliver := func(size int) { c.call(func() { c.cs.Skipped(&core.Lend{Record: core.Record{Value: body[:size]}}) }) }
		drained := func(credits ...string) {
			t.Helper()
			c.event(func() { c.Drained(c.Now()) })
			f.settle()
			f.called("credit", credits...)
		}
		after := func(ms int, credits ...string) {
			t.Helper()
			f.advance(ms)
			f.called("credit", credits...)
		}
		deliver(refundBytesMin - 1)
		drained()
		deliver(1)
		drained(fmt.Sprint("Bytes:", refundBytesMin))
		drained()
		for range 3 { // a busy consumer gets no full window
			deliver(1)
			after(20)
		}
		drained()
		after(19)
		c.event(func() { c.Tick(c.Now()) })
		after(0)
		after(1, idleRefund(3))
		f.equal("next tick", c.tickAt, 0)
		deliver(0)
		after(39)
		after(1, idleRefund(0))
		for _, end := range []func(){func() { c.cs.Stop(0) }, func() { c.cs.Detach(nil) }} {
			c.must("consume q")
			deliver(refundBytesMin)
			c.call(end)
			f.calls("")
			after(100)
			f.equal("next tick", c.tickAt, 0)
		}
		c.must("queue p")
		c.do("publish - p a unconfirmed; consume p get", "ok", "a")
		after(100)
	})
}

func TestConsumerIsToldWhyItHasEnded(t *testing.T) {
	const forced = "CONNECTION_FORCED - "
	for _, row := range []struct {
		flag string
		why  core.Kind
		want string
	}{
		{"", core.NotExist, "canceled: " + notFound},
		{"", core.Locked, forced + "another consumer took over queue 'q'*"},
		{"", core.Fenced, forced + "queue 'q' in vhost '/' was deleted while*"},
		{"cancel-on-loss", core.Fenced, "canceled: *"}, {"get", core.Fenced, "canceled: *"}, {"stopped", core.Locked, "canceled: *"},
	} {
		run(t, func(f *fixture, c *conn) {
			if c.must("queue q; consume q " + row.flag); row.flag == "stopped" {
				c.call(func() { c.cs.Stop(0) })
			}
			(*holder)(c.Client).Ended(c.cs.ID, failure(row.why))
			c.expect(row.want)
			f.equal("detached", c.cs.Detached(), true)
		})
	}
}

func TestConsumersAreCanceledWhenTheirQueueFails(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("single", topology.Label{Node: 2}, core.Owner{})
		f.define("quorum", topology.Label{Node: 2, Kind: topology.Quorum}, core.Owner{})
		steady, failover := f.connect(AMQP091, "ann"), f.connect(AMQP091, "ann")
		c.must("consume single")
		steady.must("consume quorum")
		f.changeNode(2, func(n *core.NodeInfo) { n.Alive, n.Suspended = false, true })
		f.changeNode(3, func(n *core.NodeInfo) { n.Suspended = true })
		f.setLeader("single", 0)
		c.expect()
		f.changeNode(2, func(n *core.NodeInfo) { n.Suspended = false })
		f.setLeader("single", 0)
		c.expect("canceled: " + nodeDown)
		f.called("detach", "failed")
		failover.must("consume quorum cancel-on-failover")
		f.setLeader("quorum", 0)
		f.setLeader("quorum", 2)
		failover.expect()
		f.setLeader("quorum", 3)
		failover.expect("canceled: " + nodeDown)
		steady.expect()
	})
}

func TestPolicyChangesTheTimeoutOfConsumers(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue short x-consumer-timeout=10; queue q; consume q; consume short")
		short, changes := c.cs, 0
		c.must("queue deleted")
		deleted := f.queue("deleted")
		c.must("delete deleted")
		c.ch.Subscribe(deleted, ConsumerOptions{})
		c.must("consume q")
		short.opts.OnTimeoutChange, c.cs.opts.OnTimeoutChange = func() { changes += 10 }, func() { changes++ }
		f.equal("default", c.cs.Timeout, 30*60*core.Second)
		f.put(policyChange(`"consumer-timeout":1000`))
		f.equal("timeouts and changes", []any{short.Timeout, c.cs.Timeout, changes}, []any{10 * core.Millisecond, core.Second, 1})
	})
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; consume q")
		f.equal("disabled timeout", c.cs.Timeout, 0)
	}, func(_ *fixture, o *Options) { o.AckTimeout = -1 })
}

func TestQuorumQueuesReportDeliveryCounts(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue classic; queue quorum x-queue-type=quorum; queue stream x-queue-type=stream")
		before := map[string]*Queue{"classic": f.queue("classic"), "quorum": f.queue("quorum"), "stream": f.queue("stream")}
		check := func(queue string, l core.Lend, want string, tracks bool) {
			t.Helper()
			cs, fields := &Consumer{Queue: before[queue], channel: c.ch}, wire.Fields{}
			_, err := fields.Read(cs.WithCounters(fields.Append(nil), &l))
			f.equal(queue, fmt.Sprint(fields.Headers.Any(), err, f.b.QuorumOptions(cs.Queue).CancelOnTimeout), fmt.Sprint("map[", want, "] <nil> ", tracks))
		}
		old := *before["quorum"]
		old.Stream = new(*old.Stream)
		old.Stream.Queue = withoutOptions(old.Stream)
		before["old"] = &old
		check("old", core.Lend{Requeued: 1}, "x-acquired-count:1", true)
		f.equal("announced version", f.b.Version(), "4.3.0")
		check("quorum", core.Lend{}, "", true)
		check("quorum", core.Lend{Requeued: 1}, "x-acquired-count:1", true)
		check("quorum", core.Lend{Returned: 2, Requeued: 1}, "x-acquired-count:3 x-delivery-count:2", true)
		check("classic", core.Lend{Returned: 2}, "", false)
		check("stream", core.Lend{}, "", false)
	}, func(_ *fixture, o *Options) { o.Quorum.CancelOnTimeout = true })
	equal(t, "outcomes", []core.Outcome{NackOutcome(true, true), NackOutcome(true, false), NackOutcome(false, true), NackOutcome(false, false)},
		[]core.Outcome{core.Return, core.Requeue, core.RejectFailed, core.Reject})
	equal(t, "timeout", AckTimeoutError(3, 2*core.Second), "* on channel 3 timed out. Timeout value used: 2000 ms*")
}

func TestBrowsingReadsOnlyReadyMessages(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		browse := func() {
			c.start("subscribe q")
			c.cs.Browse(func(end core.Offset, err error) {
				if result[core.Offset](c)(end, err); err == nil {
					c.cs.Read()
				}
			})
		}
		c.must("queue q x-queue-type=quorum x-overflow=reject-publish x-dead-letter-exchange=none x-dead-letter-strategy=at-least-once")
		c.call(browse, "0")
		c.must("detach; publish - q a; publish - q b; publish - q c; publish - q d; publish - q e; publish - q f; consume q credit=5; " +
			"ack 0; reject 1; release 2; ack 3")
		c.call(browse, "6", "c", "f")
		f.called("read", "*", "* From:1 *", "* From:6 *")
		f.failNext("survey", failure(core.NotExist))
		c.call(browse, notFound)
		c.call(func() { f.b.answerSnapshot(f.queue("q").Stream, []byte("other"), result[[]byte](c)) }, "unsupported operation")
	})
}
