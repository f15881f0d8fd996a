package model

import (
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

func TestPublisherContinuesWhileALargeBacklogHasConsumersAndDoesNotGrow(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		measure := func() {
			for range 6 {
				f.advance(101)
			}
		}
		publish := func(count int) {
			for range count {
				c.must("publish - q a")
			}
			measure()
		}
		c.must("queue q")
		f.reportBacklogs(false, "q")
		publish(1)
		f.equal("held without consumers", c.held, true)

		worker := f.connect(AMQP091, "guest")
		worker.must("consume q credit=1")
		f.advance(5000)
		measure()
		c.expect("blocked:")
		for range 3 {
			worker.must("purge q")
			publish(500)
			f.equal("held at a constant length", c.held, false)
		}
		publish(500)
		f.equal("held after the queue has grown", c.held, true)
		f.reportBacklogs(false)
		c.expect("blocked:")
		f.equal("next check", c.Flow.NextTick(), 0)
	})
}
