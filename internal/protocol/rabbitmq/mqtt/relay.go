package mqtt

import (
	"context"
	"encoding/json"
	"strings"
	"sync"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/declare"
	"trine/internal/protocol/rabbitmq/interop"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/topictree"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
	"trine/internal/protocol/rabbitmq/topickey"
	"trine/internal/protocol/rabbitmq/topology"
)

const (
	// Up to exactKeysMax, a relay queue has a binding for each filter. Further filters share one for their first level.
	// Beyond twice that number, the queue receives all messages.
	exactKeysMax = 1000
	// unbindDelay is how long an unused binding is kept, so that a client that reconnects changes no metadata.
	unbindDelay = 30 * core.Second
	// relayBytesMax limits a relay queue's backlog. It then drops its oldest messages.
	relayBytesMax = 256 << 20
)

// relay delivers to the QoS 0 subscriptions of this node's clean sessions in one virtual host. They share one queue,
// so that each costs only memory. While this node's disk is full, that queue is on another node.
type relay struct {
	agent   *agent
	updates rounds

	mu       sync.Mutex
	filters  topictree.Tree[*[]*relayed]
	keys     map[string]*relayKey
	queue    *model.Queue   // nil if there is none
	retired  []*model.Queue // earlier queues; the change that binds the current one deletes them
	sweeping bool           // a sweep is scheduled
	watching bool           // a check of the placement is scheduled

	// The agent's lock guards the remaining fields, which collect one batch of deliveries.
	messages []mapping.Stored
	targets  []*conn
}

// relayKey is a binding key of the relay queue.
type relayKey struct {
	relay    *relay
	key      string
	users    int
	unusedAt core.Time
	bound    bool // and the other nodes know that
}

// relayed is a subscription in a relay.
type relayed struct {
	conn  *conn
	key   *relayKey
	index int // among the subscriptions with the same filter

	active bool // the connection has taken it over; guarded by its lock
}

// add registers a subscription. Call await before relying on it.
func (r *relay) add(c *conn, filter string) *relayed {
	r.mu.Lock()
	defer r.mu.Unlock()
	list, ok := r.filters.Get(filter)
	if !ok {
		list = new([]*relayed)
		r.filters.Put(filter, list)
	}
	sub := &relayed{conn: c, key: r.keyFor(filter), index: len(*list)}
	sub.key.users++
	*list = append(*list, sub)
	return sub
}

func (r *relay) keyFor(filter string) *relayKey {
	key, _ := topickey.Binding(filter)
	if first, _, _ := strings.Cut(filter, "/"); r.keys[key] == nil && len(r.keys) >= exactKeysMax {
		key, _ = topickey.Binding(first + "/#")
		if mqtttopic.HasWildcard(first) || r.keys[key] == nil && len(r.keys) >= 2*exactKeysMax {
			key = "#"
		}
	}
	if r.keys == nil {
		r.keys = map[string]*relayKey{}
	}
	if r.keys[key] == nil {
		r.keys[key] = &relayKey{relay: r, key: key}
	}
	return r.keys[key]
}

// remove takes a subscription out of its relay, which the server has dropped if its virtual host was deleted.
func (sub *relayed) remove(filter string) {
	r := sub.key.relay
	r.mu.Lock()
	defer r.mu.Unlock()
	list, _ := r.filters.Get(filter)
	last := len(*list) - 1
	(*list)[sub.index], (*list)[last].index = (*list)[last], sub.index
	if (*list)[last], *list = nil, (*list)[:last]; last == 0 {
		r.filters.Delete(filter)
	}
	if sub.key.users--; sub.key.users == 0 {
		sub.key.unusedAt = r.agent.Now().Mono
		r.scheduleSweep()
	}
}

// scheduleSweep arranges for unused bindings to be removed. The caller holds r.mu.
func (r *relay) scheduleSweep() {
	if s := r.agent.server; !r.sweeping {
		r.sweeping = true
		s.later(s.clock().Mono+unbindDelay, func() {
			r.mu.Lock()
			r.sweeping = false
			r.mu.Unlock()
			_ = r.updates.join(s.ctx, s, r.update) // after a failure, the bindings stay until the next update
		})
	}
}

// await returns once every node routes the messages of the subscriptions to the relay.
func (r *relay) await(ctx context.Context, subs []*relayed) error {
	s := r.agent.server
	r.mu.Lock()
	ready := true
	for _, sub := range subs {
		ready = ready && sub.key.bound && r.hasBinding(sub.key.key)
	}
	r.mu.Unlock()
	if ready {
		return nil
	}
	return r.updates.join(ctx, s, r.update)
}

// hasBinding reports whether the queue is bound with a key. The caller holds r.mu.
func (r *relay) hasBinding(key string) bool {
	s, vhost := r.agent.server, r.agent.vhost
	return r.queue != nil && s.view.Bound(vhost, topology.BindingKey(vhost, s.settings.Exchange, true, r.queue.Name, key, nil))
}

// update makes the queue and its bindings match the subscriptions. Without any, it deletes the queue.
func (r *relay) update(ctx context.Context) error {
	s := r.agent.server
	used, q := r.forgetUnused()
	if len(used) == 0 {
		return s.change(ctx, func(tx *front.Tx) { tx.Apply(r.removeRetired(tx)...) })
	}
	x := s.view.Exchange(r.agent.vhost, s.settings.Exchange)
	if x == nil {
		return declare.NoExchange(s.settings.Exchange, r.agent.vhost)
	}
	if node, placed := r.placement(q); !placed {
		var err error
		if q, err = r.createQueue(ctx, node); err != nil {
			return err
		}
	}
	// In one change, so that no message is routed to two queues.
	build := func(tx *front.Tx) []core.Change { return append(r.removeRetired(tx), r.bindingChanges(x, q, used)...) }
	if err := s.bind(ctx, q, build); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.queue != q {
		return errUnavailable
	}
	for _, k := range used {
		k.bound = true
	}
	return nil
}

// forgetUnused returns the keys that must be bound, and the queue. Without keys, it also retires the queue.
func (r *relay) forgetUnused() (used map[string]*relayKey, q *model.Queue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	used, now := map[string]*relayKey{}, r.agent.Now().Mono
	for key, k := range r.keys {
		if k.users == 0 && now-k.unusedAt >= unbindDelay {
			delete(r.keys, key)
			continue
		}
		if used[key] = k; k.users == 0 {
			r.scheduleSweep()
		}
	}
	if q = r.queue; len(used) == 0 {
		r.setQueue(nil)
	}
	return used, q
}

func (r *relay) bindingChanges(x *model.Exchange, q *model.Queue, keys map[string]*relayKey) (changes []core.Change) {
	bound := map[string]bool{}
	for _, b := range r.agent.server.view.QueueBindings(q) {
		if bound[b.Key] = true; keys[b.Key] == nil {
			changes = append(changes, unbind(q, &b))
		}
	}
	for key := range keys {
		if !bound[key] {
			changes = append(changes, topology.AddBinding(x, q, key, nil))
		}
	}
	return changes
}

// createQueue creates the relay queue on a node, and starts to consume it.
func (r *relay) createQueue(ctx context.Context, node core.NodeID) (*model.Queue, error) {
	a, s := r.agent, r.agent.server
	name := s.broker.GenerateName(interop.MQTTRelayPrefix)
	labels, err := json.Marshal(topology.Label{Exclusive: true, Kind: topology.Classic, Reply: true, Relay: true, Node: node})
	if err != nil {
		return nil, err
	}
	if err := s.change(ctx, func(tx *front.Tx) {
		if !topology.HostExists(tx, a.vhost) || s.view.Queue(a.vhost, name) != nil {
			return
		}
		tx.Apply(core.Change{Define: &core.Definition{Name: topology.StreamName(a.vhost, name), Labels: labels,
			Policy: core.Single(core.FlushLazy), At: []core.NodeID{node}, Owner: processOwner(s.core.Self()),
			Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, DropHead: true, BytesMax: relayBytesMax}}})
	}); err != nil {
		return nil, err
	}
	q := s.view.Queue(a.vhost, name)
	if q == nil {
		return nil, errUnavailable
	}
	r.mu.Lock()
	r.setQueue(q)
	r.mu.Unlock()
	var consumer *model.Consumer
	options := model.ConsumerOptions{Attach: core.Attach{Messages: -1, Settled: true}, NoAck: true, CancelOnLoss: true,
		OnCancel: func(error) { r.lose(q) },
		OnMessage: func(l *core.Lend) {
			consumer.Skipped(l) // each subscriber counts its own deliveries
			r.collect(l, q)
		}}
	err = front.AwaitDone(ctx, func(done func(error)) { a.locked(func() { consumer = a.channel.Consume(q, options, done) }) })
	if err != nil {
		r.lose(q)
	}
	return q, err
}

// lose closes the subscribers of a queue that has failed. They subscribe again when they reconnect.
func (r *relay) lose(q *model.Queue) {
	var conns []*conn
	r.mu.Lock()
	if r.queue == q {
		r.setQueue(nil)
		r.filters.Each(func(list *[]*relayed) {
			for _, sub := range *list {
				conns = append(conns, sub.conn)
			}
		})
	}
	r.mu.Unlock()
	for _, c := range conns {
		c.locked(func() { c.close(wire.UnspecifiedError, "the node's queue for QoS 0 subscriptions was deleted") })
	}
}

// collect adds a message to the current batch of each connection that it matches.
func (r *relay) collect(l *core.Lend, q *model.Queue) {
	n := len(r.messages)
	r.messages = append(r.messages, mapping.Stored{})
	r.messages[n].Load(&l.Record, q.Name)
	r.mu.Lock()
	defer r.mu.Unlock()
	var routed map[*[]*relayed]bool // the message may be here only because of another client's filter
	if topics := r.messages[n].Routed; topics != nil {
		routed = r.matchingAny(topics)
	}
	add := func(list *[]*relayed) {
		if routed != nil && !routed[list] {
			return
		}
		for _, sub := range *list {
			c := sub.conn
			if len(c.relayBatch) == 0 {
				r.targets = append(r.targets, c)
			} else if c.relayBatch[len(c.relayBatch)-1] == int32(n) {
				continue
			}
			c.relayBatch = append(c.relayBatch, int32(n))
		}
	}
	r.filters.MatchTopic(r.messages[n].Topic, add)
	for _, topic := range r.messages[n].Others {
		r.filters.MatchTopic(topic, add)
	}
}

// matchingAny returns the subscriptions of the filters that match one of the topics. r.mu must be held.
func (r *relay) matchingAny(topics []string) map[*[]*relayed]bool {
	lists := map[*[]*relayed]bool{}
	for _, topic := range topics {
		r.filters.MatchTopic(topic, func(list *[]*relayed) { lists[list] = true })
	}
	return lists
}

// flush sends the current batch.
func (r *relay) flush() {
	for _, c := range r.targets {
		c.sendRelayed(r.messages, c.relayBatch)
		if c.relayBatch = c.relayBatch[:0]; cap(c.relayBatch) > 64 {
			c.relayBatch = nil
		}
	}
	clear(r.targets)
	clear(r.messages)
	r.targets, r.messages = r.targets[:0], r.messages[:0]
}
