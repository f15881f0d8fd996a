package model

import (
	"trine/internal/core"
	"trine/internal/protocol/rabbitmq/topology"
)

// applyPolicies changes every queue according to the current policies, if this node is the caretaker.
func (b *Broker) applyPolicies() {
	if !b.isCaretaker() {
		return
	}
	for _, a := range b.view.Alterations() {
		if a.Queue != nil || a.Policy != nil || a.Keep != nil || a.At != nil {
			b.alter(a)
		}
		if a.Dating != nil {
			b.applyTTLIfEmpty(a.Dating)
		}
	}
}

// applyTTLIfEmpty makes a policy's message TTL a setting of the queue, which is possible only while it is empty.
func (b *Broker) applyTTLIfEmpty(q *Queue) {
	b.core.Queue().Inspect(q.Stream.ID, func(info core.QueueInfo, err error) {
		if err != nil || info.Messages() > 0 {
			return
		}
		if a, changed := b.view.Emptied(q); changed {
			b.alter(a)
		}
	})
}

// recheckPolicy applies a policy that was set concurrently with the declaration of a queue.
func (b *Broker) recheckPolicy(vhost, name string) {
	b.core.Cluster().Sync(func(err error) {
		if a, changed := b.view.Alteration(vhost, name); err == nil && changed {
			b.alter(a)
		}
	})
}

func (b *Broker) alter(a topology.Alteration) {
	b.core.Streams().Alter(a.Stream, a.Alteration, func(_ *core.Stream, err error) {
		if core.KindOf(err) == core.Refused { // it would remove the last live replica
			b.deferredPolicies[a.Stream] = true
		}
		if k := core.KindOf(err); err != nil && k != core.NotExist && k != core.NotWritable {
			b.log.Warn("failed to apply policy", "front", "amqp", "stream", a.Stream, "err", err)
		}
	})
}
