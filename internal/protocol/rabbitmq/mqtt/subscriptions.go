package mqtt

import (
	"slices"
	"strings"

	"trine/internal/protocol/rabbitmq/model"
	"trine/internal/protocol/rabbitmq/mqtt/mapping"
	"trine/internal/protocol/rabbitmq/mqtt/topictree"
	"trine/internal/protocol/rabbitmq/mqtt/wire"
	"trine/internal/protocol/rabbitmq/mqtttopic"
)

// The limits of one session's subscriptions.
const (
	subscriptionsMax     = 10_000
	sharedMax            = 1000    // each one can create a quorum queue
	subscriptionBytesMax = 8 << 20 // by their cost
)

// cost estimates the memory for a filter.
func cost(filter string) int { return len(filter) + strings.Count(filter, "/")*topictree.LevelBytes }

// subscription is one of a session's subscriptions. Its messages come from the relay, from a group's queue, or
// otherwise from the session's queue.
type subscription struct {
	wire.Subscription
	id uint32 // the Subscription Identifier, or 0

	importedKey string // its binding key if it was imported, and otherwise empty; see imported.go

	relayed  *relayed
	consumer *model.Consumer // of a group's queue
}

// queued reports whether the subscription is a binding of the session's queue.
func (sub *subscription) queued() bool { return sub.relayed == nil && !isShared(sub.Filter) }

func isShared(filter string) bool { return strings.HasPrefix(filter, mqtttopic.SharedPrefix) }

// subscriptions are those of one session. Most sessions have few, and need no index.
type subscriptions struct {
	list     []*subscription
	index    *topictree.Tree[*subscription] // nil while the list is short
	noLocal  int                            // subscriptions with that option
	bytes    int                            // the cost of all
	shared   int
	imported int
}

const unindexedMax = 8

func (all *subscriptions) get(filter string) *subscription {
	if all.index != nil {
		sub, _ := all.index.Get(filter)
		return sub
	}
	for _, sub := range all.list {
		if sub.Filter == filter {
			return sub
		}
	}
	return nil
}

// put adds a subscription, or changes the one with the same filter.
func (all *subscriptions) put(sub subscription) {
	stored := all.get(sub.Filter)
	if stored == nil {
		stored = &subscription{}
		all.list, all.bytes = append(all.list, stored), all.bytes+cost(sub.Filter)
		all.shared += count(isShared(sub.Filter))
	}
	all.noLocal += count(sub.NoLocal) - count(stored.NoLocal)
	all.imported += count(sub.importedKey != "") - count(stored.importedKey != "")
	*stored = sub
	if all.index != nil {
		all.index.Put(sub.Filter, stored)
	} else if len(all.list) > unindexedMax {
		all.index = &topictree.Tree[*subscription]{}
		for _, sub := range all.list {
			all.index.Put(sub.Filter, sub)
		}
	}
}

func (all *subscriptions) remove(sub *subscription) {
	i := slices.Index(all.list, sub)
	all.list, all.noLocal = slices.Delete(all.list, i, i+1), all.noLocal-count(sub.NoLocal)
	all.shared -= count(isShared(sub.Filter))
	all.imported -= count(sub.importedKey != "")
	if all.bytes -= cost(sub.Filter); all.index != nil {
		all.index.Delete(sub.Filter)
	}
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// match combines the options of the subscriptions that a message matches.
type match struct {
	found             bool
	queued            bool // one of them uses the session's queue
	qos               uint8
	retainAsPublished bool
	ids               []uint32
	topic             string // if set, it replaces the topic of the message
}

func (m *match) add(sub *subscription) {
	m.found, m.queued = true, m.queued || sub.relayed == nil
	m.qos, m.retainAsPublished = max(m.qos, sub.QoS), m.retainAsPublished || sub.RetainAsPublished
	if sub.id != 0 {
		m.ids = append(m.ids, sub.id)
	}
}

// each calls fn for the subscriptions, other than shared ones, that match a topic.
func (all *subscriptions) each(topic string, fn func(*subscription)) {
	if all.index != nil {
		all.index.MatchTopic(topic, func(sub *subscription) {
			if !isShared(sub.Filter) {
				fn(sub)
			}
		})
		return
	}
	for _, sub := range all.list {
		if mqtttopic.Match(sub.Filter, topic) && !isShared(sub.Filter) {
			fn(sub)
		}
	}
}

// match combines the subscriptions that receive a message. own is set if the session has published it.
func (all *subscriptions) match(topic string, own bool) (m match) {
	all.each(topic, func(sub *subscription) {
		if !own || !sub.NoLocal {
			m.add(sub)
		}
	})
	if all.imported > 0 && strings.IndexByte(topic, '.') >= 0 {
		all.matchImported(topic, own, &m)
	}
	return m
}

// matchMessage is like match, for the first of a message's topics that has a subscription.
func (all *subscriptions) matchMessage(m *mapping.Stored, own bool) match {
	to := all.match(m.Topic, own)
	for i := 0; !to.found && i < len(m.Others); i++ {
		if to = all.match(m.Others[i], own); to.found {
			to.topic = m.Others[i]
		}
	}
	return to
}

// matchShared is like matchMessage for one shared subscription. filter is its filter without the group.
func matchShared(sub *subscription, filter string, m *mapping.Stored) (to match) {
	if mqtttopic.Match(filter, m.Topic) {
		to.add(sub)
	} else if i := slices.IndexFunc(m.Others, func(topic string) bool { return mqtttopic.Match(filter, topic) }); i >= 0 {
		to.add(sub)
		to.topic = m.Others[i]
	}
	return to
}
