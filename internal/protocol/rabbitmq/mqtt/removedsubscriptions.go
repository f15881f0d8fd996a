package mqtt

import (
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/session"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
)

// The messages that were queued for a subscription are still delivered after UNSUBSCRIBE. A queue does not record which
// binding a message has matched, so the session remembers the subscription until those messages have been sent.

// removedBytesMax limits the cost of a session's removed subscriptions, because each commit of its state includes them.
const removedBytesMax = 64 << 10

// removedSubscriptions is session.State.Removed with an index. Its slice is never modified, because requests share it.
type removedSubscriptions struct {
	list  []session.RemovedSubscription
	index *subscriptions // of list; nil until it is needed
}

// queueEnd returns the offset after the last committed message of a queue.
func (s *Server) queueEnd(ctx context.Context, q *model.Queue) (end core.Offset, err error) {
	err = retry(ctx, func() error {
		found, err := front.Await(ctx, func(done func(core.Found, error)) {
			s.core.Log().Find(core.Find{Stream: q.Stream.ID, Kind: core.FindEnd}, done)
		})
		end = found.Offset
		return err
	})
	return end, err
}

// add remembers subscriptions for the messages below end. Beyond removedBytesMax, it merges the filters that a wildcard
// covers, which can deliver more messages, but not fewer.
func (r *removedSubscriptions) add(subs []*subscription, end core.Offset) {
	list, bytes := slices.Clone(r.list), 0
	for _, sub := range subs {
		list = append(list, session.RemovedSubscription{Filter: sub.Filter, Options: sub.Options(), ID: sub.id,
			ImportedKey: sub.importedKey, End: end})
	}
	for _, sub := range list {
		bytes += cost(sub.Filter) + len(sub.ImportedKey)
	}
	if bytes > removedBytesMax {
		list = mergeRemoved(list, end)
	}
	*r = removedSubscriptions{list: list}
}

// mergeRemoved replaces subscriptions with one for all topics. It keeps those for topics that start with $, as far as
// they fit into half of removedBytesMax.
func mergeRemoved(list []session.RemovedSubscription, end core.Offset) (merged []session.RemovedSubscription) {
	all, bytes := wire.Subscription{Filter: "#"}, 0
	for _, sub := range slices.Backward(list) {
		if sub.Filter[0] != '$' {
			all.QoS = max(all.QoS, wire.NewSubscription(sub.Filter, sub.Options).QoS)
		} else if bytes += cost(sub.Filter); bytes <= removedBytesMax/2 {
			sub.End = end
			merged = append(merged, sub)
		}
	}
	return append(merged, session.RemovedSubscription{Filter: all.Filter, Options: all.Options(), End: end})
}

// advance forgets the subscriptions whose messages all precede an offset. The list is in the order of End.
func (r *removedSubscriptions) advance(current core.Offset) {
	for len(r.list) > 0 && r.list[0].End <= current {
		*r = removedSubscriptions{list: r.list[1:]}
	}
}

// match is like subscriptions.matchMessage. Call advance with the message's offset first.
func (r *removedSubscriptions) match(m *mapping.Stored, own bool) match {
	if r.index == nil {
		r.index = &subscriptions{}
		for _, sub := range slices.Backward(r.list) { // of equal filters, the one that was removed first applies
			r.index.put(subscription{Subscription: wire.NewSubscription(sub.Filter, sub.Options), id: sub.ID, importedKey: sub.ImportedKey})
		}
	}
	return r.index.matchMessage(m, own)
}
