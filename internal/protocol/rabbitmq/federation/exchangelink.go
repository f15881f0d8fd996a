package federation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"trine/internal/protocol/rabbitmq/client"
	"trine/internal/protocol/rabbitmq/route"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/protocol/rabbitmq/transfer"
	"trine/internal/protocol/rabbitmq/wire"
	"trine/internal/util/ctxtime"
)

// exchangeLink copies the messages of an upstream exchange that match the bindings of a local exchange:
//
//	upstream exchange ──mirrored bindings──▶ internal exchange ──▶ queue ──link──▶ local exchange
type exchangeLink struct {
	link
	cluster string // this cluster's unique name

	// mayShare is set if another upstream of the exchange reads from an exchange with the same name. Their URIs can
	// lead to the same broker, where they share a queue, but must not replace each other's internal exchange.
	mayShare bool
}

// exchangeSpec returns the link to one of all the upstreams of an exchange.
func exchangeSpec(base link, all []source) transfer.Spec {
	l := &exchangeLink{link: base, cluster: base.front.UniqueName()}
	l.remote = cmp.Or(l.exchange, l.local)
	l.mayShare = slices.ContainsFunc(all, func(other source) bool {
		return other.upstreamName != l.upstreamName && cmp.Or(other.exchange, l.local) == l.remote
	})
	spec := transfer.Spec{
		// The upstream's queue cannot be renamed or redeclared, so different settings replace the link and its queue.
		Name: l.id("exchange", l.cluster, l.expires, l.messageTTL, l.queueType),
		Info: map[string]any{"type": "exchange", "exchange": l.local, "upstream_exchange": l.remote},
		Run:  l.run,

		Version: fmt.Sprint(l.mayShare),
	}
	if !l.keepResources {
		spec.Cleanup = l.cleanup
	}
	return spec
}

// queueName returns RabbitMQ's name for the link's queue on an upstream.
func (l *exchangeLink) queueName(conn *client.Conn) string {
	name := "federation: " + l.remote + " -> " + l.cluster
	switch {
	case conn.URI.VHost != l.vhost:
		return name + ":" + l.vhost + ":" + l.local
	case l.remote != l.local:
		return name + ":" + l.local
	}
	return name
}

// queueNames returns the two names between which the link's queue alternates when its arguments change.
func (l *exchangeLink) queueNames(conn *client.Conn) [2]string {
	return [2]string{l.queueName(conn), l.queueName(conn) + " 2"}
}

func clusterName(conn *client.Conn) string {
	name, _ := conn.ServerProperties.Get("cluster_name")
	text, _ := name.Text()
	return string(text)
}

// internalName returns the name of an internal exchange: RabbitMQ's, or with private, one that only this link uses.
func (l *exchangeLink) internalName(queue, suffix string, private bool) string {
	if private {
		return queue + " " + suffix + " " + l.id()[8:]
	}
	return queue + " " + suffix
}

// deleteInternal deletes both internal exchanges with one form of name.
func (l *exchangeLink) deleteInternal(ctx context.Context, conn *client.Conn, private bool) error {
	for _, suffix := range []string{suffixA, suffixB} {
		if name := l.internalName(l.queueName(conn), suffix, private); len(name) <= wire.ShortMax {
			if _, err := conn.Try(ctx, &wire.ExchangeDelete{Exchange: name}); err != nil {
				return fmt.Errorf("delete exchange %q on the upstream: %w", name, err)
			}
		}
	}
	return nil
}

func (l *exchangeLink) run(ctx context.Context, run *transfer.Run) error {
	s, err := l.connect(ctx, run, l.local)
	if err != nil {
		return err
	}
	m := &mirror{exchangeLink: l, session: s, queue: l.queueName(s.upstream), commands: s.mover.Source}
	if length := len(m.internalExchange(suffixA)); length > wire.ShortMax {
		return fmt.Errorf("the name of the upstream queue %q exceeds %d bytes; use a shorter exchange or cluster name",
			m.queue, wire.ShortMax-length+len(m.queue))
	}
	m.upstreamCluster = clusterName(s.upstream)
	if !l.singleChannel {
		if m.commands, err = s.upstream.Channel(ctx); err != nil {
			return err
		}
	}
	if err := m.declare(ctx); err != nil {
		return err
	}
	// These remain from before another upstream was added or removed. A failure only leaves outdated bindings.
	_ = l.deleteInternal(ctx, s.upstream, !l.mayShare)
	s.mover.Transform = l.forwarder(s.upstream.URI, m.upstreamCluster)
	consume := func(ctx context.Context) error {
		return run.Consume(ctx, s.mover, m.queue, "federation-link-"+l.id(), nil)
	}
	if m.oldQueue == "" {
		if err := consume(ctx); err != nil {
			return err
		}
		return s.move(ctx, m.follow)
	}
	return s.move(ctx, m.follow, func(ctx context.Context) error {
		if err := run.Drain(ctx, s.mover, m.oldQueue); err != nil {
			return err
		}
		if m.outdated {
			return fmt.Errorf("queue %q on the upstream has earlier arguments; reconnecting to replace it", m.queue)
		}
		if err := consume(ctx); err != nil {
			return err
		}
		<-ctx.Done()
		return ctx.Err()
	})
}

func (l *exchangeLink) queueArguments() wire.Table {
	args := wire.Table{}.PutString(topology.PurposeArgument, "federation").PutString("x-queue-type", l.queueType)
	if l.expires > 0 {
		args = args.PutInt("x-expires", l.expires)
	}
	if l.messageTTL >= 0 {
		args = args.PutInt("x-message-ttl", l.messageTTL)
	}
	return args
}

// forwarder returns the function that records this hop in a message, and drops messages that must not make it.
// The upstream's internal exchange drops the same messages, unless it runs on a node of an earlier release.
func (l *exchangeLink) forwarder(uri client.URI, upstreamCluster string) func(*client.Message) bool {
	limit := route.HopLimit{MaxHops: l.maxHops, Cluster: l.cluster, VHost: l.vhost}
	origin := wire.Table{}.PutString("uri", uri.String()).PutString("exchange", l.remote).PutString("vhost", uri.VHost)
	if upstreamCluster != "" {
		origin = origin.PutString("cluster-name", upstreamCluster)
	}
	origin = slices.Clip(origin)
	return func(m *client.Message) bool {
		m.Exchange = l.local
		return l.rewrite(m, func(headers wire.Table) (wire.Table, bool) {
			hop := origin.PutBool("redelivered", m.Redelivered)
			earlier := pathOf(headers, route.ReceivedFromHeader)
			return withPath(headers, route.ReceivedFromHeader, hop, earlier), limit.Allows(headers)
		})
	}
}

// cleanup deletes the queue and the internal exchanges of a link that was removed.
func (l *exchangeLink) cleanup(ctx context.Context, run *transfer.Run) {
	// Wait until the upstream has removed this link's consumer, and a new link has added its own.
	if ctxtime.Sleep(ctx, time.Second) != nil {
		return
	}
	keepQueue := l.queueIsNeeded()
	if keepQueue && (!l.mayShare || l.isSelected()) {
		return
	}
	conn, err := l.dialUpstream(ctx, run)
	if err == nil {
		err = l.deleteUnused(ctx, run, conn, keepQueue)
	}
	if err != nil {
		l.log.Warn("failed to delete the upstream queue of a removed federation link", "front", "amqp",
			"vhost", l.vhost, "exchange", l.local, "upstream", l.upstreamName, "err", err)
	}
}

// queueIsNeeded reports whether a current link of the exchange may take over the queue of this removed link, even if
// it has not connected yet. That happens when an upstream is renamed, gets other queue arguments, or is replaced
// with one that cannot run.
func (l *exchangeLink) queueIsNeeded() bool {
	federated := l.front.View().Federated(l.vhost)
	i := slices.IndexFunc(federated, func(o topology.Federated) bool { return o.Queue == nil && o.Name == l.local })
	if i < 0 {
		return false
	}
	if federated[i].Key == topology.UpstreamSetKey && setIsInvalid(l.front.View(), l.vhost, federated[i].Value) {
		return true // the corrected set may select this upstream again
	}
	return slices.ContainsFunc(l.sources(l.vhost, federated[i].Key, federated[i].Value), func(next source) bool {
		if next.upstreamName != l.upstreamName && !client.ShareAddress(next.uris, l.uris) {
			return false
		}
		return next.stopped != "" || l.cluster == l.front.UniqueName() && cmp.Or(next.exchange, l.local) == l.remote
	})
}

// isSelected reports whether the exchange's policy selects the upstream of this removed link again.
func (l *exchangeLink) isSelected() bool {
	return slices.ContainsFunc(l.front.View().Federated(l.vhost), func(o topology.Federated) bool {
		return o.Queue == nil && o.Name == l.local && slices.ContainsFunc(l.sources(l.vhost, o.Key, o.Value),
			func(next source) bool { return next.upstreamName == l.upstreamName })
	})
}

// deleteUnused deletes the link's queues, and with them the internal exchanges, which are auto-delete. If another link
// consumes from a queue, it deletes only the link's private exchanges.
func (l *exchangeLink) deleteUnused(ctx context.Context, run *transfer.Run, conn *client.Conn, keepQueue bool) error {
	for _, queue := range l.queueNames(conn) {
		reply, err := conn.Try(ctx, &wire.QueueDeclare{Queue: queue, Passive: true})
		switch state, exists := reply.(*wire.QueueDeclareOk); {
		case exists && state.Consumers > 0:
			err = l.deleteInternal(ctx, conn, true)
		case !exists || keepQueue:
		case l.isSelected(): // the upstream was changed, not removed
			err = l.drain(ctx, run, queue)
		default:
			_, err = conn.Try(ctx, &wire.QueueDelete{Queue: queue})
		}
		if err != nil && !client.IsCode(err, wire.NotFound) {
			return err
		}
	}
	return nil
}

// drain unbinds a queue of this removed link, copies its remaining messages, and deletes it.
func (l *exchangeLink) drain(ctx context.Context, run *transfer.Run, queue string) error {
	s, err := l.connect(ctx, run, l.local)
	if err != nil {
		return err
	}
	if err := l.deleteInternal(ctx, s.upstream, l.mayShare); err != nil {
		return err
	}
	s.mover.Transform = l.forwarder(s.upstream.URI, clusterName(s.upstream))
	return run.MoveWhile(ctx, s.mover, func(ctx context.Context) error { return run.Drain(ctx, s.mover, queue) })
}
