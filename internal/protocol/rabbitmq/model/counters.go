package model

import (
	"slices"
	"sync"
	"sync/atomic"

	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/counters"
)

// Channels and consumers count under their connection's lock. Their counts are added to the shared, atomic counters
// only when those are read, and when the channel or consumer ends.

// QueueTypes lists the queue types in the order of Counters.ByQueueType.
var QueueTypes = [...]string{topology.Classic, topology.Quorum, topology.Stream}

// Counters holds the totals of one protocol on this node.
type Counters struct {
	Total       topology.Tallied
	ByQueueType [len(QueueTypes)]topology.Tallied // deliveries and acknowledgments
	Routed      uint64                            // messages, counted once per queue
	Confirmable uint64                            // messages that were published with confirms
	Sizes       counters.Sizes                    // of published bodies
}

type protocolCounters struct {
	total               topology.Tally
	byQueueType         [len(QueueTypes)]topology.Tally
	routed, confirmable atomic.Uint64

	mu    sync.Mutex
	sizes counters.Sizes
}

// publishCounters holds a channel's counts that have no topology.Count.
type publishCounters struct {
	routed, confirmable uint64
	sizes               counters.Sizes
}

// Counters returns a protocol's totals as of the last CollectCounters.
func (b *Broker) Counters(p Protocol) Counters {
	from := &b.counters[p]
	c := Counters{Total: from.total.Read(), Routed: from.routed.Load(), Confirmable: from.confirmable.Load()}
	for i := range c.ByQueueType {
		c.ByQueueType[i] = from.byQueueType[i].Read()
	}
	from.mu.Lock()
	defer from.mu.Unlock()
	c.Sizes = from.sizes
	return c
}

func (c *protocolCounters) addSizes(sizes *counters.Sizes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sizes.Bytes += sizes.Bytes
	for i, n := range sizes.Counts {
		c.sizes.Counts[i] += n
	}
}

// Counted returns the totals of all protocols as of the last CollectCounters.
func (b *Broker) Counted() (sum topology.Tallied) {
	for i := range b.counters {
		sum.Add(new(b.counters[i].total.Read()))
	}
	return sum
}

// CountRelayed counts messages that the client has received from a relay queue, and so without a Consumer of its own.
func (c *Client) CountRelayed(messages int) {
	c.broker.counters[c.protocol].total.Add(topology.DeliveredAll, uint64(messages))
}

// Churn returns the numbers of connections, channels and queues that were created and removed on this node.
func (b *Broker) Churn() *topology.Churn { return &b.churn }

// Activity counts the current publishers and consumers of one protocol.
type Activity struct{ Publishers, Consumers int }

// Activity returns the Activity of each protocol. An AMQP 0-9-1 channel is a publisher after its first message.
func (b *Broker) Activity() (all [len(Protocols)]Activity) {
	b.eachOpenClient(func(c *Client) {
		a := &all[c.protocol]
		for _, ch := range c.channels {
			a.Consumers += ch.listedConsumers()
			if c.protocol != AMQP091 || ch.counter.All[topology.Published] > 0 {
				a.Publishers += len(ch.publishers)
			}
		}
	})
	return all
}

// CollectCounters updates the shared counters. It passes the totals of each channel to each, which may be nil.
func (b *Broker) CollectCounters(each func(conn uint64, channel int, totals *topology.Tallied)) {
	eachLocked(b.registry.withCounters(), func(c *Client) {
		for _, ch := range c.channels {
			ch.collectCounters()
			if each != nil {
				each(c.wire.Info().ID, int(ch.number), &ch.counter.All)
			}
		}
		for _, cs := range c.consumers {
			cs.collectCounters()
		}
	})
}

func (ch *Channel) collectCounters() {
	b := ch.client.broker
	to := &b.counters[ch.client.protocol]
	ch.counter.Tell(&to.total)
	to.routed.Add(ch.published.routed)
	to.confirmable.Add(ch.published.confirmable)
	b.opts.Traffic.AddSizes(&ch.published.sizes)
	to.addSizes(&ch.published.sizes)
	ch.published = publishCounters{}
	ch.exchange.collectCounters()
}

func (cs *Consumer) collectCounters() {
	c := cs.channel.client
	queueType := max(slices.Index(QueueTypes[:], cs.Queue.Kind), 0)
	cs.counter.Tell(cs.Queue.Tally, &c.broker.counters[c.protocol].byQueueType[queueType])
	c.broker.opts.Traffic.Out(cs.Queue.Stream.ID, int(cs.traffic.Messages), int(cs.traffic.Bytes))
	cs.traffic = counters.Sum{}
}

func (cache *exchangeCache) collectCounters() {
	if cache.exchange != nil && cache.in > 0 {
		cache.exchange.Tally.Add(topology.Published, cache.in)
		cache.exchange.Tally.Add(topology.Routed, cache.out)
	}
	cache.in, cache.out = 0, 0
}

// countRouted counts a message that the channel's cached exchange has routed to a number of queues.
func (p *Publisher) countRouted(m *Message, queues int) {
	ch := p.channel
	p.published++
	ch.counter.One(topology.Published)
	ch.published.routed += uint64(queues)
	ch.published.sizes.One(len(m.Record.Value))
	if m.Mode == Confirmed {
		ch.published.confirmable++
	}
	switch {
	case queues > 0:
	case m.Mandatory:
		ch.counter.One(topology.Returned)
	default:
		ch.counter.One(topology.Dropped)
	}
	ch.exchange.in++
	ch.exchange.out += uint64(queues)
}
