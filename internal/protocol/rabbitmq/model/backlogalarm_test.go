package model

import (
	"testing"

	"trine/internal/core"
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
