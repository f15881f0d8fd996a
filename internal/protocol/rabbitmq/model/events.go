package model

import (
	"cmp"
	"sync"
	"sync/atomic"

	"trine/internal/protocol/rabbitmq/message"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/service/forward"
)

// EventOptions configures the exchange amq.rabbitmq.event.
type EventOptions struct {
	Enabled bool
	VHost   string // default is the default virtual host
}

// maxPendingEventBytes limits the memory of the events that no queue has stored yet.
const maxPendingEventBytes = 16 << 20

// eventOverhead is what a pending event costs for each of its queues, besides its headers.
const eventOverhead = 256

// event is a message for topology.EventExchange.
type event struct {
	key     string
	headers wire.Table
}

// eventPublisher stores events in the bound queues, in order and at most once.
type eventPublisher struct {
	vhost   string // empty if the exchange is disabled
	dropped atomic.Uint64

	mu           sync.Mutex
	queue        []routedEvent
	pendingBytes int  // of the queued events, and those being stored
	sending      bool // a goroutine empties the queue
}

type routedEvent struct {
	targets []forward.Target
	bytes   int
}

// enableEvents creates the event exchange if it is configured.
func (b *Broker) enableEvents() {
	if !b.opts.Events.Enabled {
		return
	}
	b.events.vhost = cmp.Or(b.opts.Events.VHost, b.DefaultVHost())
	b.view.AddEventExchange(b.events.vhost)
	b.opts.Audit.Subscribe(b.publishFailedLogin) // for the lifetime of the node
}

// DroppedEvents returns the number of events that did not reach a bound queue, and whether the exchange is enabled.
func (b *Broker) DroppedEvents() (n uint64, enabled bool) {
	return b.events.dropped.Load(), b.events.vhost != ""
}

// eventsWanted reports whether anything is bound to the event exchange. Call it before building an event.
func (b *Broker) eventsWanted() bool {
	return b.events.vhost != "" && b.view.Used(b.view.Exchange(b.events.vhost, topology.EventExchange))
}

// publishChange publishes an event about a change of definitions. It never blocks, and can be called with any
// connection's lock held or on an event loop.
func (b *Broker) publishChange(e event) { b.publishEvent(e, maxPendingEventBytes) }

// publishActivity is like publishChange, for events about logins, connections, channels and consumers. They get only
// half of the memory, so that a flood of them cannot push out the changes.
func (b *Broker) publishActivity(key string, headers wire.Table) {
	b.publishEvent(event{key, headers}, maxPendingEventBytes/2)
}

func (b *Broker) publishEvent(e event, limit int) {
	p, now := &b.events, b.opts.Clock().Wall
	fields := wire.Fields{Flags: wire.HasHeaders | wire.HasDeliveryMode | wire.HasTimestamp, DeliveryMode: 2,
		Timestamp: uint64(now / 1000), Headers: e.headers.PutInt("timestamp_in_ms", int64(now))}
	to := b.view.Resolve(p.vhost, b.view.Exchange(p.vhost, topology.EventExchange),
		&route.Message{Key: []byte(e.key), Fields: &fields, Draw: b.forwarder.random.next(), Event: true})
	if len(to.Queues) == 0 {
		return
	}
	routed := routedEvent{bytes: len(fields.Headers) + eventOverhead*len(to.Queues)}
	p.mu.Lock()
	defer p.mu.Unlock()
	// A consumer can only receive headers that fit into one frame.
	if p.pendingBytes+routed.bytes > limit || len(fields.Headers) > b.opts.FrameMax-eventOverhead {
		p.dropped.Add(1)
		return
	}
	r := message.NewRecord([]byte(topology.EventExchange), []byte(e.key), &fields)
	for _, q := range to.Queues {
		routed.targets = append(routed.targets, targetOf(q, r, now))
	}
	p.queue, p.pendingBytes = append(p.queue, routed), p.pendingBytes+routed.bytes
	if !p.sending {
		p.sending = true
		go b.sendEvents()
	}
}

// sendEvents returns when the queue is empty. It does not wait for results, so an unavailable queue delays no other.
func (b *Broker) sendEvents() {
	p := &b.events
	for {
		p.mu.Lock()
		batch := p.queue
		p.queue, p.sending = nil, len(batch) > 0
		p.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		for _, e := range batch {
			b.forwarder.publishOnce(e.targets, func(err error) {
				if err != nil {
					p.dropped.Add(1)
				}
				p.mu.Lock()
				defer p.mu.Unlock()
				p.pendingBytes -= e.bytes
			})
		}
	}
}
