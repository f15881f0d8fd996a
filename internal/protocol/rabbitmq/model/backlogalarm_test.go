package model

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/util/memory"
)

// reportBacklogs makes node 2 low on memory for the given queues, and waits until the connections can have noticed.
func (f *fixture) reportBacklogs(full bool, queues ...string) {
	var ids []core.StreamID
	for _, name := range queues {
		ids = append(ids, f.queue(name).Stream.ID)
	}
	f.changeNode(2, func(n *core.NodeInfo) { n.Health.LargeStates, n.Health.StateFull = ids, full })
	f.advance(201)
}

func TestLargeBacklogBlocksItsPublishersWithoutLoss(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue other")
		f.reportBacklogs(false, "q")
		c.do("publish - other a", "a accepted")
		c.do("publish - q b", "blocked:low on memory", "b accepted")
		f.reportBacklogs(true, "q")
		f.equal("held", c.held, true)
		c.do("publish - q c unconfirmed")
		f.stored("q", "b")
		f.reportBacklogs(false)
		c.expect("blocked:")
		f.equal("held afterward", c.held, false)
		f.stored("q", "b c")
	})
}

func TestLargeBacklogDoesNotStopAConnectionWithConsumers(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue other; consume other")
		f.reportBacklogs(false, "q")
		c.do("publish - q a", "a accepted")
		f.reportBacklogs(true, "q")
		c.do("publish - q b", "blocked:low on memory", "b unavailable q")
		f.equal("held", c.held, false)
	})
}

func TestParkedMessagesOfAConsumerAreStoredInOrderOnceTheBacklogIsNotFull(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue other; consume other")
		f.reportBacklogs(true, "q")
		c.do("publish - q a unconfirmed", "blocked:low on memory")
		f.equal("held", c.held, false)
		f.equal("charged", f.b.Budget().Account().Used(memory.Retries) > 0, true)
		f.reportBacklogs(false, "q")
		c.do("publish - q b unconfirmed")
		f.stored("q", "")
		f.advance(500)
		c.expect("blocked:")
		f.stored("q", "a b")
	})
}

func TestConsumerIsNotReadBeyondTheLimitOfParkedMessages(t *testing.T) {
	for name, row := range map[string]struct{ budget, size int }{
		"of the queue": {memory.BudgetMax, parkedBytesMax / 2},
		"of the node":  {8 << 20, 512 << 10},
	} {
		run(t, func(f *fixture, c *conn) {
			f.b.Budget().Resize(int64(row.budget))
			c.must("queue q; queue other; consume other")
			f.reportBacklogs(true, "q")
			publish := fmt.Sprint("publish - q a unconfirmed size=", row.size)
			c.do(publish, "blocked:low on memory")
			f.equal("held below the limit "+name, c.held, false)
			c.do(publish)
			f.equal("held at the limit "+name, c.held, true)
			f.reportBacklogs(false, "q")
			f.advance(500)
			c.expect("blocked:")
			f.equal("held afterward", c.held, false)
		})
	}
}

func TestParkedMessagesOfAConsumerOutliveItsConnection(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q; queue other; consume other")
		f.reportBacklogs(true, "q")
		c.do("publish - q a unconfirmed", "blocked:low on memory")
		c.disconnect()
		c.event(func() { c.tickAt = 0 })
		f.advance(2000)
		f.stored("q", "")
		f.reportBacklogs(false)
		f.advance(1000)
		f.stored("q", "a")
	})
}

func TestFurtherMessagesDoNotPostponeTheCheckOfAnAlarm(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		f.reportBacklogs(true, "q")
		c.must("publish - q a")
		due := c.alarm.recheckAt
		f.advance(50)
		c.must("publish - q b")
		f.equal("next check", c.alarm.recheckAt, due)
	})
}

func TestAlarmAndProtocolHoldTheSocketIndependently(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q")
		f.reportBacklogs(false, "q")
		c.must("publish - q a")
		c.event(func() { c.HoldInput(false) })
		f.equal("held by the alarm", c.held, true)
		c.event(func() { c.HoldInput(true) })
		f.reportBacklogs(false)
		c.expect("blocked:")
		f.equal("held by the protocol", c.held, true)
		c.event(func() { c.HoldInput(false) })
		f.equal("held by neither", c.held, false)
	})
}
