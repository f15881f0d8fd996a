package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/ctxtime"
)

// A queue link polls the state of its queue. The interval doubles from pollMin to pollMax while nothing changes.
const (
	pollMin = 5 * time.Millisecond
	pollMax = 250 * time.Millisecond
)

// queueLink moves messages from an upstream queue while the consumers of a local queue have nothing to do.
type queueLink struct {
	link
	target *topology.Queue
	tag    string
}

func queueSpec(base link, q *topology.Queue) transfer.Spec {
	l := &queueLink{link: base, target: q, tag: cmp.Or(base.consumerTag, "federation-link-"+base.upstreamName)}
	l.tag = l.tag[:min(len(l.tag), wire.ShortMax)]
	l.remote = cmp.Or(l.queue, l.local)
	return transfer.Spec{
		Name:    l.id("queue"),
		Version: fmt.Sprint(q.Stream.ID),
		Node:    q.Stream.Leader,
		Info:    map[string]any{"type": "queue", "queue": l.local, "upstream_queue": l.remote, "consumer_tag": l.tag},
		Run:     l.run,
	}
}

func (l *queueLink) run(ctx context.Context, run *transfer.Run) error {
	s, err := l.connect(ctx, run, "")
	if err != nil {
		return err
	}
	if !hasConsumerPriorities(s.upstream.ServerProperties) {
		return errors.New("the upstream does not support consumer priorities")
	}
	found, err := s.exists(ctx, &wire.QueueDeclare{Queue: l.remote, Passive: true})
	if err == nil && !found {
		_, err = s.mover.Source.Call(ctx, &wire.QueueDeclare{Queue: l.remote, Durable: l.target.Durable,
			AutoDelete: l.target.AutoDelete, Arguments: l.target.Arguments})
	}
	if err != nil {
		return fmt.Errorf("declare queue %q on the upstream: %w", l.remote, err)
	}
	delivered := make(chan struct{}, 1)
	uri := s.upstream.URI.String()
	s.mover.Mandatory = func(*client.Message) bool { return true } // the local queue may be deleted while messages are in flight
	s.mover.Transform = func(m *client.Message) bool {
		select {
		case delivered <- struct{}{}:
		default:
		}
		l.rewrite(m, func(headers wire.Table) (wire.Table, bool) { return recordVisit(headers, m, uri, l.remote), true })
		m.Exchange, m.RoutingKey = "", l.local
		return true
	}
	return s.move(ctx, func(ctx context.Context) error { return l.consumeOnDemand(ctx, s, delivered) })
}

func hasConsumerPriorities(serverProperties wire.Table) bool {
	v, _ := serverProperties.Get("capabilities")
	capabilities, ok := v.Table()
	return ok && capabilities.Bool("consumer_priorities")
}

// consumeOnDemand starts and cancels the upstream consumer as the local queue's demand changes. A signal on
// delivered makes it check at once, so that the link moves little more than the consumers can take.
func (l *queueLink) consumeOnDemand(ctx context.Context, s *session, delivered <-chan struct{}) error {
	// With a negative priority, the link gets only messages that the upstream's own consumers cannot take.
	arguments := wire.Table{}.PutInt("x-priority", -1)
	consuming, interval, lastReady := false, pollMin, int64(0)
	for {
		info, err := l.inspect(ctx)
		demand := err == nil && HasDemand(info) // a queue without a leader has no demand
		if demand != consuming || info.Ready != lastReady {
			interval = pollMin
		}
		switch {
		case demand && !consuming:
			if err := s.run.Consume(ctx, s.mover, l.remote, l.tag, arguments); err != nil {
				return err
			}
		case !demand && consuming:
			if _, err := s.mover.Source.Call(ctx, &wire.BasicCancel{Tag: l.tag}); err != nil {
				return err
			}
		}
		consuming, lastReady = demand, info.Ready
		if ctxtime.Sleep(ctx, pollMin) != nil {
			return ctx.Err()
		}
		select {
		case <-delivered:
			interval = pollMin
		case <-time.After(interval - pollMin):
			interval = min(2*interval, pollMax)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (l *queueLink) inspect(ctx context.Context) (core.QueueInfo, error) {
	return front.Await(ctx, func(done func(core.QueueInfo, error)) { l.front.Core().Queue().Inspect(l.target.Stream.ID, done) })
}

// HasDemand reports whether a queue is empty and has a consumer that can take a message. Consumers with a negative
// priority do not count: they are other clusters' links, and two clusters would pass messages back and forth.
func HasDemand(info core.QueueInfo) bool {
	return info.Ready == 0 && slices.ContainsFunc(info.Consumers, func(c core.ConsumerInfo) bool {
		return c.Active && c.Priority >= 0 && c.Credit != 0
	})
}

// recordVisit returns the headers of a message that leaves a queue on the upstream with the given URI. A message can
// move any number of times, so x-received-from has one entry with a counter for each queue.
func recordVisit(headers wire.Table, m *client.Message, uri, queue string) wire.Table {
	path := pathOf(headers, route.ReceivedFromHeader)
	if path == nil {
		headers = slices.Clip(headers.Without("x-original-exchange", "x-original-routing-key")).
			PutString("x-original-exchange", m.Exchange).PutString("x-original-routing-key", m.RoutingKey)
	}
	if cc, ok := headers.Get("CC"); ok { // the default exchange would copy the message to the queues that CC names
		headers = slices.Clip(headers.Without("CC", "x-original-cc")).Put("x-original-cc", cc)
	}
	var others wire.Array
	var visits int64
	for v, rest, ok := path.Next(); ok; v, rest, ok = rest.Next() {
		if hop, isTable := v.Table(); isTable && hasText(hop, "uri", uri) && hasText(hop, "queue", queue) {
			visits = hop.Int("visit-count", 0)
		} else {
			others = others.Put(v)
		}
	}
	hop := wire.Table{}.PutString("uri", uri).PutString("queue", queue).
		PutBool("redelivered", m.Redelivered).PutInt("visit-count", visits+1)
	return withPath(headers, route.ReceivedFromHeader, hop, others)
}

func hasText(t wire.Table, name, want string) bool {
	v, _ := t.Get(name)
	text, ok := v.Text()
	return ok && string(text) == want
}
