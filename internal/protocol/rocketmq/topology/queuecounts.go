package topology

import (
	"slices"

	"trine/internal/front/interop/sharing"
	"trine/internal/protocol/rocketmq/interop"
	"trine/internal/protocol/rocketmq/wire"
)

// DeliveryQueue returns the queue that stores a delayed or committed message that was sent to queue id. That is another
// queue if the number of write queues was lowered meanwhile, because consumers stop reading a removed queue.
func (p *Part) DeliveryQueue(id int) *Queue {
	if id < 0 || id >= p.Write {
		id = max(id, 0) % max(min(p.Read, p.Write), 1)
	}
	return p.Queues[id]
}

// ReadWrite reports whether clients may both send to the part and consume from it.
func (p *Part) ReadWrite() bool { return p.Perm&wire.PermRead != 0 && p.Perm&wire.PermWrite != 0 }

// ReadQueues returns how many queues of a part are assigned to consumers. For a topic that is shared with other
// protocols, this includes the removed queues: partitions cannot be removed, so their producers still write to them.
func (v *View) ReadQueues(t *Topic, p *Part) int {
	sharesTopic := func(s *sharing.View) bool { return s.Owner == interop.Name && s.Of == t.Name }
	if len(p.Queues) > max(p.Read, p.Write) && v.Shares != nil && slices.ContainsFunc(v.Shares.All(), sharesTopic) {
		return len(p.Queues)
	}
	return p.Read
}

// SameQueues reports whether two versions of a topic have the same brokers, queue counts and permissions.
func (t *Topic) SameQueues(other *Topic) bool {
	return slices.EqualFunc(t.Parts, other.Parts, func(a, b *Part) bool {
		return a.Group == b.Group && a.Read == b.Read && a.Write == b.Write && a.Perm == b.Perm
	})
}

// QueueChanges returns how often an existing topic has changed in a way that SameQueues detects.
func (v *View) QueueChanges() uint64 {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.queueChanges
}
