package mqtt

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/util/ticks"
)

// relayNode returns the node for a relay queue that is on the node current. That is this node unless its disk is full.
func relayNode(nodes []core.NodeInfo, self, current core.NodeID) core.NodeID {
	best := self
	for i := range nodes {
		switch n := &nodes[i]; {
		case n.Node == self && !n.Cramped:
			return self
		case n.Cramped || !n.Reachable() || n.Witness || n.Draining || n.Leaving:
		case best == self || n.Node == current:
			best = n.Node
		}
	}
	return best
}

// placement returns the node that should store the relay's queue, and whether q is there. q may be nil.
func (r *relay) placement(q *model.Queue) (node core.NodeID, placed bool) {
	s, current := r.agent.server, core.NodeID(0)
	if q != nil {
		current = q.Node
	}
	node = relayNode(s.core.Cluster().Nodes(), s.view.Here, current)
	return node, node == current
}

// watchPlacement replaces the queue whenever it should be on another node, until the relay has no queues. The caller
// holds r.mu.
func (r *relay) watchPlacement() {
	s := r.agent.server
	if r.watching || r.queue == nil && len(r.retired) == 0 {
		return
	}
	r.watching = true
	s.later(s.clock().Mono+core.Time(ticks.Until()), func() {
		r.mu.Lock()
		q, unfinished := r.queue, len(r.retired) > 0
		r.mu.Unlock()
		if _, placed := r.placement(q); unfinished || q != nil && !placed {
			_ = r.updates.join(s.ctx, s, r.update) // the next check repeats it after a failure
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.watching = false
		r.watchPlacement()
	})
}

// setQueue retires the current queue, and replaces it with q, which may be nil. The caller holds r.mu.
func (r *relay) setQueue(q *model.Queue) {
	if r.queue != nil {
		r.retired = append(r.retired, r.queue)
	}
	r.queue = q
	for _, k := range r.keys {
		k.bound = false
	}
	r.watchPlacement()
}

// removeRetired returns the changes that delete the retired queues, and forgets those that are already deleted.
func (r *relay) removeRetired(tx *front.Tx) (changes []core.Change) {
	view := r.agent.server.view
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retired = slices.DeleteFunc(r.retired, func(q *model.Queue) bool { return view.Queue(q.VHost, q.Name) == nil })
	for _, q := range r.retired {
		changes = append(changes, view.RemoveQueue(tx, q)...)
	}
	return changes
}
