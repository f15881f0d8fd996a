package model

import (
	"cmp"
	"sync"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front"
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

// eventPublisher stores events in the bound queues, in order and at most once. It is safe for concurrent use.
type eventPublisher struct {
	core      front.Core
	view      *topology.View
	forwarder *forwarder
	clock     func() core.Now
	frameMax  int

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
	b.events = eventPublisher{core: b.core, view: b.view, forwarder: &b.forwarder, clock: b.opts.Clock, frameMax: b.opts.FrameMax,
		vhost: cmp.Or(b.opts.Events.VHost, b.DefaultVHost())}
	b.view.AddEventExchange(b.events.vhost)
	b.opts.Audit.Subscribe(b.events.publishFailedLogin) // for the lifetime of the node
}

// DroppedEvents returns the number of events that did not reach a bound queue, and whether the exchange is enabled.
func (b *Broker) DroppedEvents() (n uint64, enabled bool) {
	return b.events.dropped.Load(), b.events.vhost != ""
}

// wanted reports whether anything is bound to the event exchange. Call it before building an event.
func (p *eventPublisher) wanted() bool {
	return p.vhost != "" && p.view.Used(p.view.Exchange(p.vhost, topology.EventExchange))
}

// publishChange publishes an event about a change of definitions. It never blocks, and can be called with any
// connection's lock held or on an event loop.
func (p *eventPublisher) publishChange(e event) { p.publish(e, maxPendingEventBytes) }

// publishActivity is like publishChange, for events about logins, connections, channels and consumers. They get only
// half of the memory, so that a flood of them cannot push out the changes.
func (p *eventPublisher) publishActivity(key string, headers wire.Table) {
	p.publish(event{key, headers}, maxPendingEventBytes/2)
}

func (p *eventPublisher) publish(e event, limit int) {
	now := p.clock().Wall
	fields := wire.Fields{Flags: wire.HasHeaders | wire.HasDeliveryMode | wire.HasTimestamp, DeliveryMode: 2,
		Timestamp: uint64(now / 1000), Headers: e.headers.PutInt("timestamp_in_ms", int64(now))}
	to := p.view.Resolve(p.vhost, p.view.Exchange(p.vhost, topology.EventExchange),
		&route.Message{Key: []byte(e.key), Fields: &fields, Draw: p.forwarder.random.next(), Event: true})
	if len(to.Queues) == 0 {
		return
	}
	routed := routedEvent{bytes: len(fields.Headers) + eventOverhead*len(to.Queues)}
	p.mu.Lock()
	defer p.mu.Unlock()
	// A consumer can only receive headers that fit into one frame.
	if p.pendingBytes+routed.bytes > limit || len(fields.Headers) > p.frameMax-eventOverhead {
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
		go p.send()
	}
}

// send returns when the queue is empty. It does not wait for results, so an unavailable queue delays no other.
func (p *eventPublisher) send() {
	for {
		p.mu.Lock()
		batch := p.queue
		p.queue, p.sending = nil, len(batch) > 0
		p.mu.Unlock()
		if len(batch) == 0 {
			return
		}
		for _, e := range batch {
			p.forwarder.publishOnce(e.targets, func(err error) {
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
