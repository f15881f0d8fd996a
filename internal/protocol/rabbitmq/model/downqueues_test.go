package model

import (
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
)

func TestMessageInFlightIsRefusedWhenItsQueueGoesDown(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		f.define("q", topology.Label{Node: 2, Durable: true}, core.Owner{})
		c.must("bind amq.fanout q -")
		c.p.RetryUnavailable()
		c.p.ReportDownQueues()
		release := f.delayNext("append")
		c.do("publish amq.fanout - a")
		f.advance(500)
		c.expect()
		f.setLeader("q", 0)
		f.advance(100)
		c.expect("a unavailable q")
		f.equal("bytes of the connection", c.owed, 0)
		c.do("publish amq.fanout - b", "b unavailable q")
		release(failure(core.Unknown))
		f.setLeader("q", 2)
		c.do("publish amq.fanout - c", "c accepted")
		f.stored("q", "c")
		f.expectNothingSetAside()
	})
}
