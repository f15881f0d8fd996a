package topics

import (
	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/errcode"
)

// ErrUnknown is Kafka's error for a topic or partition that does not exist.
var ErrUnknown = errcode.Errorf(errcode.UnknownTopicOrPartition, "This server does not host this topic-partition.")

// PlanDeletion adds the deletion of a topic to a transaction. The topic may have changed, but a new one with the same name
// is never deleted.
func (m *Manager) PlanDeletion(tx *front.Tx, old *Topic) error {
	t := m.Read(tx, old.Name)
	if t == nil || t.ID != old.ID {
		return ErrUnknown
	}
	tx.Apply(core.Change{Key: DocumentKey(t.Name), Expect: t.Revision})
	for _, p := range t.Partitions {
		if s := p.Stream.Load(); s != nil {
			tx.Apply(core.Change{Stream: s.Name, IfID: s.ID})
		}
	}
	if key := nameLock(t.Name); key != "" {
		tx.Delete(key)
	}
	return t.CheckMutable()
}

// PlanPartitions returns the changes that raise a topic's number of partitions to count: its document, and one for each new
// partition. assignment has the nodes of the new partitions, or is nil. t is nil if the topic does not exist.
func (m *Manager) PlanPartitions(t *Topic, name string, count int, assignment [][]int32) ([]core.Change, error) {
	if t == nil {
		return nil, errcode.Errorf(errcode.UnknownTopicOrPartition, "The topic '%s' does not exist.", name)
	}
	current := len(t.Partitions)
	switch err := t.CheckMutable(); {
	case err != nil:
		return nil, err
	case count == current:
		return nil, errcode.Errorf(errcode.InvalidPartitions, "Topic already has %d partition(s).", current)
	case count < current:
		return nil, errcode.Errorf(errcode.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", name, current, count)
	case count > PartitionsMax:
		return nil, errTooManyPartitions
	case assignment != nil && len(assignment) != count-current:
		return nil, errcode.Errorf(errcode.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.", count-current, len(assignment))
	}
	factor, explicit := m.defaultReplicas(), false
	for _, p := range t.Partitions {
		if s := p.Stream.Load(); s != nil {
			factor, explicit = s.Policy.Copies, hasExplicitReplicas(s)
			break
		}
	}
	changes := []core.Change{t.update(count, t.Settings.Written)}
	for i := current; i < count; i++ {
		var nodes []int32
		if assignment != nil {
			nodes = assignment[i-current]
			if err := m.checkNodes(int32(i), nodes, factor); err != nil {
				return nil, err
			}
		}
		changes = append(changes, core.Change{Define: m.define(name, int32(i), &t.Settings, factor, explicit, nodes)})
	}
	return changes, nil
}
