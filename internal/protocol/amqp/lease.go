package amqp

import "trine/internal/core"

// renew begins the time anew after which a queue goes that nobody uses (x-expires): whoever
// declares it, passively too, uses it. A queue counts as used when somebody who stands aside asks
// for messages; this one asks for none.
func (c *conn) renew(q *queue) {
	if q.Stream.Queue == nil || q.Stream.Queue.IdleMs <= 0 {
		return
	}
	asks, id, stream := c.f.core.Queue(), c.f.nextConsumer(), q.Stream.ID
	asks.Attach(core.Attach{Stream: stream, Consumer: id, Aside: true}, (*holder)(c), func(err error) {
		if err == nil { // else it has a consumer, or is gone
			asks.Credit(core.Credit{Stream: stream, Consumer: id})
			asks.Detach(stream, id, func(error) {})
		}
	})
}
