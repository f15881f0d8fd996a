package model

import "trine/internal/protocol/rabbitmq/topology"

// SavedRoute has the queues to which a message of a transaction was routed when it arrived. See Message.SaveRoute.
type SavedRoute struct{ to topology.Resolved }

// Size returns the memory that the route uses in addition to its own struct.
func (r *SavedRoute) Size() int { return 8 * (len(r.to.Queues) + len(r.to.Stores)) }

// PublishSaved publishes a message to the queues of a saved route, even if its exchange or bindings have changed since.
// It omits the queues that were deleted. If none is left, the message is unroutable.
func (p *Publisher) PublishSaved(m *Message, r *SavedRoute) {
	view := p.channel.client.broker.view
	p.channel.cachedExchange(m.Exchange) // selects the exchange whose counters include the message
	to := r.to
	to.Queues, to.Stores, to.Delayed = currentQueues(view, to.Queues), currentQueues(view, to.Stores), to.Missing
	for _, store := range to.Stores {
		to.Delayed = to.Delayed || store.Store == topology.Delays
	}
	if err := p.publishTo(m, &to, false); err != nil {
		p.opts.OnError(m.Tag, err)
	}
}

// currentQueues returns the current versions of the queues that still exist. It does not modify its argument, which
// the route cache shares.
func currentQueues(view *topology.View, queues []*Queue) []*Queue {
	current, changed := queues, false
	for i, saved := range queues {
		q := view.Current(saved)
		if q != saved && !changed {
			current, changed = queues[:i:i], true
		}
		if changed && q != nil {
			current = append(current, q)
		}
	}
	return current
}
