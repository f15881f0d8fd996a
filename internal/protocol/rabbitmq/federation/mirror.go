package federation

import (
	"context"
	"encoding/binary"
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

const (
	// boundFromArgument is the binding argument to which each link prepends a table.
	boundFromArgument = "x-bound-from"

	// A link alternates between two internal exchanges.
	suffixA, suffixB = "A", "B"

	// repairInterval is how often a link restores bindings that were removed on the upstream.
	repairInterval = 90 * time.Second
	// syncPause limits the work that frequent changes of the topology cause.
	syncPause = 20 * time.Millisecond
)

// binding is a binding from the upstream exchange to the internal exchange.
type binding struct{ key, arguments string }

// mirror keeps the bindings of an internal exchange on the upstream equal to those of the local exchange.
type mirror struct {
	*exchangeLink
	session         *session
	commands        *client.Channel
	upstreamCluster string
	queue           string
	oldQueue        string           // a queue with earlier arguments, which must be drained first; or ""
	outdated        bool             // queue has earlier arguments too
	suffix          string           // of the internal exchange in use
	bound           map[binding]bool // its bindings
}

func (m *mirror) internalExchange(suffix string) string {
	return m.internalName(m.queueName(m.session.upstream), suffix, m.mayShare)
}

// declare creates what the link needs on the upstream. AMQP cannot list bindings, so the link removes outdated ones
// by replacing its internal exchange. It binds the new exchange before it deletes the old one, and misses no message.
func (m *mirror) declare(ctx context.Context) error {
	if err := m.declareSource(ctx); err != nil {
		return fmt.Errorf("declare exchange %q on the upstream: %w", m.remote, err)
	}
	if err := m.declareQueue(ctx); err != nil {
		return fmt.Errorf("declare queue %q on the upstream: %w", m.queue, err)
	}
	hasA, err := m.session.exists(ctx, &wire.ExchangeDeclare{Exchange: m.internalExchange(suffixA), Passive: true})
	if err != nil {
		return err
	}
	hasB, err := m.session.exists(ctx, &wire.ExchangeDeclare{Exchange: m.internalExchange(suffixB), Passive: true})
	if err != nil {
		return err
	}
	if hasA && hasB {
		// A replacement was interrupted, so either exchange may lack bindings. Complete one to free the other.
		if err := m.switchTo(ctx, suffixB, suffixA); err != nil {
			return err
		}
		hasA = false
	}
	next, old := suffixA, suffixB
	if hasA {
		next, old = old, next
	}
	if err := m.declareInternal(ctx, m.internalExchange(next)); err != nil {
		return fmt.Errorf("declare exchange %q on the upstream: %w", m.internalExchange(next), err)
	}
	return m.switchTo(ctx, next, old)
}

// declareQueue selects the link's queue, and creates it if necessary. A queue's arguments cannot change, so the link then
// uses its other name. Replacing the internal exchange unbinds the old queue.
func (m *mirror) declareQueue(ctx context.Context) error {
	conn := m.session.upstream
	declare := func(name string) error {
		_, err := conn.Try(ctx, &wire.QueueDeclare{Queue: name, Durable: true, Arguments: m.queueArguments()})
		return err
	}
	var current, old, missing []string
	for _, name := range m.queueNames(conn) {
		exists, err := m.session.exists(ctx, &wire.QueueDeclare{Queue: name, Passive: true})
		if exists {
			err = declare(name)
		}
		switch {
		case exists && client.IsCode(err, wire.PreconditionFailed):
			old = append(old, name)
		case err != nil:
			return err
		case exists:
			current = append(current, name)
		default:
			missing = append(missing, name)
		}
	}
	if existing := slices.Concat(current, old); len(existing) == 2 {
		m.queue, m.oldQueue, m.outdated = existing[0], existing[1], len(current) == 0
	} else if m.queue = slices.Concat(current, missing)[0]; len(old) > 0 {
		m.oldQueue = old[0]
	}
	if m.oldQueue != "" {
		if _, err := transfer.AwaitUnused(ctx, conn, m.oldQueue); err != nil {
			return fmt.Errorf("replace queue %q, which has other arguments: %w", m.oldQueue, err)
		}
	}
	if slices.Contains(missing, m.queue) {
		return declare(m.queue)
	}
	return nil
}

// declareInternal creates an internal exchange. If the upstream lacks the type x-federation-upstream, it uses a
// fanout exchange, and only the link filters the messages.
func (m *mirror) declareInternal(ctx context.Context, name string) error {
	declare := &wire.ExchangeDeclare{Exchange: name, Type: route.FederationUpstreamType, Durable: true, AutoDelete: true,
		Internal: true, Arguments: wire.Table{}.
				PutString(topology.PurposeArgument, "federation").
				PutInt(route.MaxHopsArgument, m.maxHops).
				PutString(route.DownstreamNameArgument, m.cluster).
				PutString(route.DownstreamVHostArgument, m.vhost)}
	// RabbitMQ 3 closes the whole connection if it does not know a type, so try on a separate one.
	probe, err := m.session.run.Dial(ctx, []client.URI{m.session.upstream.URI}, m.connectionName())
	if err != nil {
		return err
	}
	defer probe.Close()
	_, err = probe.Try(ctx, declare)
	if client.IsCode(err, wire.PreconditionFailed) || client.IsCode(err, wire.CommandInvalid) {
		declare.Type = "fanout"
		_, err = m.commands.Call(ctx, declare)
	}
	return err
}

// declareSource creates the upstream exchange like the local one, unless it exists.
func (m *mirror) declareSource(ctx context.Context) error {
	found, err := m.session.exists(ctx, &wire.ExchangeDeclare{Exchange: m.remote, Passive: true})
	x := m.front.View().Exchange(m.vhost, m.local)
	if found || err != nil || x == nil {
		return err
	}
	_, err = m.commands.Call(ctx, &wire.ExchangeDeclare{Exchange: m.remote, Type: x.Type, Durable: x.Durable,
		AutoDelete: x.AutoDelete, Arguments: x.Arguments})
	return err
}

// switchTo binds the internal exchange with the suffix next, and then deletes the one with the suffix old.
func (m *mirror) switchTo(ctx context.Context, next, old string) error {
	m.suffix, m.bound = next, map[binding]bool{}
	if err := m.repair(ctx); err != nil {
		return err
	}
	// The reply also shows that the upstream has processed the bindings that were sent without waiting.
	_, err := m.commands.Call(ctx, &wire.ExchangeDelete{Exchange: m.internalExchange(old)})
	return err
}

// follow mirrors changes of the local bindings until ctx ends or the upstream fails.
func (m *mirror) follow(ctx context.Context) error {
	repair := time.NewTicker(repairInterval)
	defer repair.Stop()
	for {
		changed := m.front.View().Changed()
		if err := m.sync(ctx, false); err != nil {
			return err
		}
		if ctxtime.Sleep(ctx, syncPause) != nil {
			return ctx.Err()
		}
		select {
		case <-changed:
		case <-repair.C:
			if err := m.repair(ctx); err != nil {
				return err
			}
		case <-m.commands.Done():
			return m.commands.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// repair creates all of the link's bindings, including those that it has created before.
func (m *mirror) repair(ctx context.Context) error {
	if _, err := m.commands.Call(ctx, &wire.QueueBind{Queue: m.queue, Exchange: m.internalExchange(m.suffix)}); err != nil {
		return fmt.Errorf("bind queue %q on the upstream: %w", m.queue, err)
	}
	return m.sync(ctx, true)
}

// sync creates the missing bindings, or all of them, and then removes those that are no longer needed.
func (m *mirror) sync(ctx context.Context, all bool) error {
	wanted := map[binding]bool{}
	for _, rule := range m.front.View().BindingRules(m.vhost, m.local) {
		if args, ok := m.propagate(rule.Arguments); ok {
			wanted[binding{rule.Key, string(args)}] = true
		}
	}
	internal := m.internalExchange(m.suffix)
	for b := range wanted {
		if m.bound[b] && !all {
			continue
		}
		err := m.send(ctx, &wire.ExchangeBind{Source: m.remote, Destination: internal, RoutingKey: b.key,
			Arguments: wire.Table(b.arguments), NoWait: m.bindNoWait})
		if err != nil {
			return fmt.Errorf("bind exchange %q with key %q on the upstream: %w", m.remote, b.key, err)
		}
	}
	for b := range m.bound {
		if wanted[b] {
			continue
		}
		err := m.send(ctx, &wire.ExchangeUnbind{Source: m.remote, Destination: internal, RoutingKey: b.key,
			Arguments: wire.Table(b.arguments), NoWait: m.bindNoWait})
		if err != nil {
			return fmt.Errorf("unbind exchange %q with key %q on the upstream: %w", m.remote, b.key, err)
		}
	}
	m.bound = wanted
	return nil
}

func (m *mirror) send(ctx context.Context, method wire.Method) error {
	if m.bindNoWait {
		m.commands.Send(method)
		return nil
	}
	_, err := m.commands.Call(ctx, method)
	return err
}

// propagate returns the arguments that a local binding has on the upstream. It returns false for another link's
// binding that has no hops left or has come from this upstream.
func (m *mirror) propagate(args wire.Table) (wire.Table, bool) {
	hops := m.maxHops
	earlier := pathOf(args, boundFromArgument)
	if latest, _, ok := earlier.Next(); ok {
		var left int64
		if hop, ok := latest.Table(); ok {
			left = hop.Int("hops", 0)
		}
		if left <= 1 || route.Visited(earlier, m.upstreamCluster, m.session.upstream.URI.VHost) {
			return nil, false
		}
		hops = min(hops, left-1)
	}
	hop := wire.Table{}.PutString("cluster-name", m.cluster).PutString("vhost", m.vhost).
		PutString("exchange", m.vhost+":"+m.local+" "+m.suffix).
		Put("hops", wire.Value{Type: wire.TypeInt16, Raw: binary.BigEndian.AppendUint16(nil, uint16(hops))})
	return withPath(args, boundFromArgument, hop, earlier), true
}
