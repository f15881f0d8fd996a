package amqp

import (
	"sync/atomic"

	"trine/internal/core"

	"trine/internal/front/counters"
	"trine/internal/protocol/amqp/topology"
)

// counts are the node's own: of what its channels did, and of what came and went.
type counts struct {
	total topology.Tally
	kinds [3]topology.Tally // what went to consumers, by the kind of queue: see kindIndex
	churn topology.Churn

	routed, sure atomic.Uint64 // see published
}

// published counts what a channel took, beside its counter: guarded by the connection's lock.
type published struct {
	routed uint64 // the queues that messages went to
	sure   uint64 // messages that are to be confirmed
	sizes  counters.Sizes
}

// Queues are the kinds of queues of which Delivered tells, in its order, as RabbitMQ names them.
var Queues = [3]string{topology.Classic, topology.Quorum, topology.Stream}

func kindIndex(q *queue) int {
	switch q.Kind {
	case quorum:
		return 1
	case streamed:
		return 2
	}
	return 0
}

// Delivered gives what consumers of this node's channels got and acknowledged, by the kind of queue.
func (f *Front) Delivered() (kinds [3]topology.Tallied) {
	for i := range kinds {
		kinds[i] = f.counts.kinds[i].Read()
	}
	return kinds
}

// Routed gives to how many queues messages went, and how many were to be confirmed.
func (f *Front) Routed() (routed, sure uint64) {
	return f.counts.routed.Load(), f.counts.sure.Load()
}

// Publishers counts this node's channels that have published something.
func (f *Front) Publishers() (n int) {
	f.eachRunning(func(c *conn, _ *ConnectionInfo) {
		for _, ch := range c.channels {
			if ch.counter.All[topology.Published] > 0 {
				n++
			}
		}
	})
	return n
}

// Counted gives what this node's channels did since it started.
func (f *Front) Counted() topology.Tallied { return f.counts.total.Read() }

// Churn gives how often connections, channels and queues came and went on this node
// since it started.
func (f *Front) Churn() *topology.Churn { return &f.counts.churn }

// Tell brings the tallies up to date with all connections. each, where it is not nil,
// is told of every channel, by its connection's id and its number, what it counted
// since it was opened.
func (f *Front) Tell(each func(conn uint64, channel int, all *topology.Tallied)) {
	for _, c := range f.openConns() {
		c.w.Lock()
		for _, ch := range c.channels {
			ch.tell()
			if each != nil {
				each(c.w.Info().ID, int(ch.id), &ch.counter.All)
			}
		}
		for _, cs := range c.consumers {
			cs.tell()
		}
		c.w.Unlock()
	}
}

func (ch *channel) tell() {
	f := ch.c.f
	ch.counter.Tell(&f.counts.total)
	f.counts.routed.Add(ch.published.routed)
	f.counts.sure.Add(ch.published.sure)
	f.o.Traffic.AddSizes(&ch.published.sizes)
	ch.published = published{}
	ch.target.tell()
}

func (cs *consumer) tell() {
	cs.counter.Tell(cs.queue.Tally, &cs.ch.c.f.counts.kinds[kindIndex(cs.queue)])
	cs.ch.c.f.o.Traffic.Out(cs.queue.Stream.ID, int(cs.sent.Messages), int(cs.sent.Bytes))
	cs.sent = counters.Sum{}
}

// countTaken counts messages that a queue has taken.
func (c *conn) countTaken(g *group) {
	c.f.o.Traffic.InUnsized(g.stream, g.messages, g.bytes-g.messages*core.EntryOverhead)
	c.f.o.Traffic.Committed(c.w.Now().Mono - g.began)
}

// tell counts for the exchange that was published to.
func (t *target) tell() {
	if t.exchange != nil && t.in > 0 {
		t.exchange.Tally.Add(topology.Published, t.in)
		t.exchange.Tally.Add(topology.Routed, t.out)
	}
	t.in, t.out = 0, 0
}

// countRoute counts a message that was published, and the queues it went to.
func (ch *channel) countRoute(p *publication, x *exchange, queues int) {
	ch.counter.One(topology.Published)
	ch.published.routed += uint64(queues)
	ch.published.sizes.One(len(p.body))
	if p.seq != 0 {
		ch.published.sure++
	}
	switch {
	case queues > 0:
	case p.mandatory:
		ch.counter.One(topology.Returned)
	default:
		ch.counter.One(topology.Dropped)
	}
	if t := &ch.target; t.exchange == x {
		t.in++
		t.out += uint64(queues)
		return
	}
	x.Tally.Add(topology.Published, 1)
	x.Tally.Add(topology.Routed, uint64(queues))
}

// countDelivery counts a message that a consumer or a basic.get was given.
func (ch *channel) countDelivery(cs *consumer, c topology.Count, bytes int, again bool) {
	cs.sent.Messages++
	cs.sent.Bytes += uint64(bytes)
	if cs.noAck {
		c++ // the same without acknowledgement
	}
	cs.counter.One(c)
	ch.counter.One(c)
	if again {
		cs.counter.One(topology.Again)
		ch.counter.One(topology.Again)
	}
}
