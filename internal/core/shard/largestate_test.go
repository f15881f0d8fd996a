package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestLongTailOfAQueueIsAppliedInSeveralSteps(t *testing.T) {
	c := newTestCluster(t, 3)
	id, follower := c.defineQueue("q", core.Majority(3), 1, 2, 3), c.nodes[1]
	records := slices.Repeat([]core.Record{{Stamp: -1, Value: make([]byte, 64)}}, 1024)
	for range 3 * applyMessagesMax / len(records) {
		c.notify(c.nodes[0], Event{Kind: Asked, Ask: &request.Append{Appends: []core.Append{{Stream: id, Records: records}}}})
	}
	c.run(core.Second)
	r := follower.copies[id]
	messages := r.Next
	r.Reset() // as in Rewind; a checkpoint becomes due while it applies the entries again
	follower.loop.Timers.Add(c.now, r.Mark)
	c.perform(follower, c.step(follower))
	c.check("applied a part in one step", r.Next > 0 && r.Next < messages, true)
	c.run(core.Second)
	c.check("messages in the end", r.Next, messages)
}

func TestStateLimitOfAFollowerStopsTheQueueAtItsLeader(t *testing.T) {
	limit := 20_000
	c := newConfiguredCluster(t, 3, func(cfg *Config) {
		if cfg.Self.Node == 3 {
			cfg.Options.StatesBytes = func() int { return limit }
		}
	})
	id, leader := c.defineQueue("q", core.Majority(3), 1, 2, 3), c.nodes[0]
	records := make([]core.Record, 20_000)
	for i := range records {
		records[i] = core.Record{Stamp: -1, Expires: 1<<42 + core.Stamp(i*i*i%1_000_003)}
	}
	c.notify(leader, Event{Kind: Asked, Ask: &request.Append{Appends: []core.Append{{Stream: id, Records: records}}}})
	c.run(2 * core.Second)
	refused := c.produce(leader, id)
	c.run(core.Second)
	c.check("error", core.KindOf(refused.err), core.Full)
	c.check("counted", c.step(c.nodes[2]).States > 20_000, true)

	limit *= 100
	c.run(core.Second)
	accepted := c.produce(leader, id)
	c.run(core.Second)
	c.check("rejected with a higher limit", accepted.err != nil, false)
}
