package model

import (
	"testing"

	"trine/internal/core"
)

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
			publish(growthMax / 2)
			f.equal("held at a constant length", c.held, false)
		}
		publish(growthMax / 2)
		f.equal("held after the queue has grown", c.held, true)
		f.reportBacklogs(false)
		c.expect("blocked:")
		f.equal("tracked queues", len(c.alarm.growth), 0)
	})
}

func TestGrowthIsChargedOnlyUpToTheMessagesOfAConnection(t *testing.T) {
	const length = 1_000_000
	for name, c := range map[string]struct {
		published, growth int64
		allowed           bool
	}{
		"fast worker":          {5000, 0, true},
		"fast publisher":       {5000, 5000, false},
		"worker beside it":     {10, 5000, true},
		"many slow publishers": {10, length / 10, false},
	} {
		var g backlogGrowth
		info := core.QueueInfo{Ready: length, Consumers: make([]core.ConsumerInfo, 1)}
		g.apply(&backlogSample{info: info})
		g.published, info.Ready = c.published, length+c.growth
		g.apply(&backlogSample{info: info, published: c.published})
		equal(t, name, g.allowsPublishing(), c.allowed)
	}
}
