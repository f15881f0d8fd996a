package model

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/socket"
	"trine/internal/protocol/rabbitmq/model/flow"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/util/memory"
)

// With smallBudget, one message of fillingSize takes a stalled queue to its limit, and two such queues use the node's share.
const fillingSize = 2 << 20

func smallBudget(_ *fixture, o *Options) { o.Budget = socket.NewBudget(8 * fillingSize) }

// publishStalled publishes a message without a confirm, whose append has no result until release is called.
func (c *conn) publishStalled(queue string, size int) (release func(error)) {
	release = c.f.delayNext("append")
	c.do(fmt.Sprintf("publish - %s x unconfirmed size=%d", queue, size))
	return release
}

// throttle tells the connection that its socket is not read, and lets some time pass.
func (c *conn) throttle(ms int) {
	c.event(func() { c.Flow.SetPace(c.Now(), socket.Paused) })
	c.f.advance(ms)
}

// declareReplicated declares a queue with a replica on each node.
func (c *conn) declareReplicated(name, kind string) {
	c.must("queue " + name + " x-queue-type=" + kind)
	c.f.changeStream(name, func(s *core.Stream) {
		s.Members = []core.Member{{Node: 1, Disk: 1, InSync: true}, {Node: 2, Disk: 2, InSync: true}, {Node: 3, Disk: 3, InSync: true}}
	})
}

func (f *fixture) stopNodes(ids ...core.NodeID) {
	for _, id := range ids {
		f.changeNode(id, func(n *core.NodeInfo) { n.Silent, n.Gone = true, true })
	}
}

func (f *fixture) expectNothingSetAside() {
	f.t.Helper()
	f.equal("bytes in the account", f.b.Budget().Account().Used(memory.Retries), 0)
}

func TestQueueThatIsDownKeepsMessagesUpToItsLimit(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue healthy")
		for _, name := range []string{"a", "b", "c"} {
			f.define(name, topology.Label{Node: 2, Exclusive: true}, ownerOn(2))
			f.setLeader(name, 0)
		}
		releaseA := c.publishStalled("a", fillingSize)
		c.do("publish - a dropped unconfirmed; publish - a refused", "refused unavailable a")
		c.do("publish - c first unconfirmed; publish - c second", "second accepted")
		releaseB := c.publishStalled("b", fillingSize)
		f.equal("bytes of the connection", c.owed, 0)
		c.do("publish - c dropped unconfirmed; publish - healthy other", "other accepted")
		f.equal("warnings", strings.Count(f.log.Messages(), "queue is unavailable"), 1)

		releaseA(failure(core.Unknown))
		releaseB(nil)
		c.do("publish - a later unconfirmed")
		f.stored("a", "later")
		f.stored("c", "first second")
		f.expectNothingSetAside()
	}, smallBudget)
}

func TestFailoverThrottlesAndDropsNothing(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.declareReplicated("q", "quorum")
		f.setLeader("q", 2)
		f.stopNodes(2)
		first := c.publishStalled("q", fillingSize)
		c.throttle(100)
		f.equal("bytes of the connection within the limit", c.owed, 0)
		second := c.publishStalled("q", 1)
		f.advance(9000)
		f.equal("bytes of the connection beyond the limit", c.owed, 1+core.EntryOverhead)

		short := f.connect(AMQP091, "ann")
		third := short.publishStalled("q", 1)
		short.call(func() { short.Close(short.finished) })
		first(nil)
		second(nil)
		short.expect()
		third(nil)
		short.expect("finished")
		f.equal("stored messages", len(f.records(f.queue("q"))), 3)
		f.expectNothingSetAside()
	}, smallBudget)
}

func TestClosedConnectionCountsTowardTheLimitOfAQueueWithoutMajority(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.declareReplicated("q", "quorum")
		f.stopNodes(2, 3)
		short := f.connect(AMQP091, "ann")
		release := short.publishStalled("q", fillingSize)
		short.call(func() { short.Close(short.finished) }, "finished")
		c.do("publish - q refused", "refused unavailable q")
		release(nil)
		f.expectNothingSetAside()
	}, smallBudget)
}

func TestAppendToAStreamThatIsDownFailsOnceItStopsTheConnection(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.declareReplicated("s", "stream")
		p := c.ch.NewPublisher(PublisherOptions{Queue: f.queue("s")})
		publish := func() {
			p.Append(core.Append{Records: []core.Record{{Value: []byte("a")}}}, 1, 1, func(_ core.Appended, err error) { c.done(err) })
		}
		release := f.delayNext("append")
		c.call(publish)
		f.setLeader("s", 0)
		c.throttle(1000)
		c.expect()
		f.stopNodes(2, 3)
		f.advance(100)
		c.expect(flow.ErrQueueDown.Error())
		f.equal("bytes of the connection", c.owed, 0)
		c.call(publish, flow.ErrQueueDown.Error())
		release(nil)
		c.call(publish, "ok")
		f.expectNothingSetAside()
	})
}

func TestRequestsWaitOnlyForTheirOwnQueueOrChannel(t *testing.T) {
	for verb, command := range map[string]string{"append": "publish - stalled b transactional", "settle": "ack 0"} {
		run(t, func(f *fixture, c *conn) {
			c.must("queue healthy; queue stalled; publish - stalled a; consume stalled credit=1")
			release := f.delayNext(verb)
			c.do(command)
			committed, reached := false, false
			c.call(func() { c.ch.CommitBarrier(func() { committed = true }) })
			c.openChannel(2)
			c.do("publish - healthy c unconfirmed; inspect healthy", "healthy: 1 ready, 0 consumers")
			c.do("purge healthy", "1")
			c.call(func() { c.ch.CommitBarrier(c.finished) }, "finished")
			c.call(func() { c.ch.QueueBarrier(f.queue("stalled"), func() { reached = true }) })
			f.equal("a barrier has passed before the result of "+verb, committed || reached, false)
			release(nil)
			f.equal("both barriers have passed after the result of "+verb, committed && reached, true)
		})
	}
}
