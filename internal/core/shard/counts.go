package shard

import "trine/internal/core"

// eachUndelivered calls found for each message that the queue has assigned to a consumer, but that
// has not left the leader because it waits for a read or a flush.
func (c *copyOf) eachUndelivered(found func(core.Consumer)) {
	l := c.lender
	for _, waiting := range [][]handing{l.out, l.late.out} {
		for i := range waiting {
			h := &waiting[i]
			// If the consumer has left or attached again, the queue has taken the message back.
			if who := h.lend.Consumer; h.what == handLend && h.try == l.tries[who] && c.q.Has(who) {
				found(who)
			}
		}
	}
}

// inspectQueue returns the state of a queue that this node leads. A message counts as ready until it
// is delivered, so a queue that waits for its disk does not look empty.
func (c *copyOf) inspectQueue() core.QueueInfo {
	info := c.q.Inspect()
	undelivered := map[core.Consumer]int64{}
	c.eachUndelivered(func(who core.Consumer) {
		undelivered[who]++
		info.Ready, info.Lent = info.Ready+1, info.Lent-1
	})
	for i := range info.Consumers {
		info.Consumers[i].Lent -= undelivered[info.Consumers[i].Consumer]
	}
	return info
}
