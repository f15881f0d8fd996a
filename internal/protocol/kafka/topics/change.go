package topics

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/util/english"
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
	if err := m.ReservePartitions(nil, name, count-current); err != nil {
		return nil, err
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

// Alteration is a request to change several properties of a topic at once.
type Alteration struct {
	Name       string
	Edit       Edit
	Partitions int // 0 keeps the number
	Replicas   int // 0 keeps the replication factor
}

// PlanAlteration adds an alteration to a transaction, or nothing if any part of it is invalid. It skips what the topic
// already has, and returns the topic's new settings.
func (m *Manager) PlanAlteration(tx *front.Tx, a Alteration) (map[string]string, error) {
	t := m.Read(tx, a.Name)
	if t == nil {
		return nil, ErrUnknown
	}
	configs, err := a.Edit(maps.Clone(t.Settings.Written))
	next := *t
	var changes []core.Change
	if err == nil && !maps.Equal(configs, t.Settings.Written) {
		changes, err = m.PlanConfigs(tx, a.Name, a.Edit, nil)
		next.Settings, _ = m.Defaults().Topic(configs) // PlanConfigs has validated them
	}
	if err == nil && a.Replicas != 0 {
		changes, err = m.withReplicas(changes, &next, a.Replicas)
	}
	if err != nil {
		return nil, err
	}
	if current := len(t.Partitions); a.Partitions != 0 && a.Partitions != current {
		added, err := m.PlanPartitions(&next, a.Name, a.Partitions, nil)
		if err == nil {
			err = m.ReservePartitions(tx, a.Name, a.Partitions-current)
		}
		if err != nil {
			return nil, err
		}
		for i := 1; i < len(added) && a.Replicas != 0; i++ {
			added[i].Define = m.define(a.Name, int32(current+i-1), &next.Settings, a.Replicas, true, nil)
		}
		changes = append(added, slices.DeleteFunc(changes, func(c core.Change) bool { return c.Key == DocumentKey(a.Name) })...)
	}
	tx.Apply(changes...)
	return configs, nil
}

// withReplicas merges a replication factor into the changes that give t its settings. The topic then no longer follows the
// cluster's default.
func (m *Manager) withReplicas(changes []core.Change, t *Topic, factor int) ([]core.Change, error) {
	if current, explicit := t.ReplicationFactor(); current == factor && explicit {
		return changes, nil
	}
	if t.Shared != nil {
		return nil, t.CheckMutable()
	}
	if nodes, _ := reconcile.StorageNodes(m.node.Cluster().Nodes()); factor > nodes {
		return nil, errcode.Errorf(errcode.InvalidReplicationFactor, "invalid replication factor %d: the cluster has only %s", factor,
			english.Count(nodes, "node that stores messages", "nodes that store messages"))
	}
	planned := map[string]*core.Alteration{}
	for _, c := range changes {
		planned[c.Stream] = c.Alter
	}
	for _, p := range t.Partitions {
		s := p.Stream.Load()
		if s == nil || s.Policy.Copies == factor && hasExplicitReplicas(s) {
			continue
		}
		alter, altered := planned[s.Name], *s
		if alter == nil {
			alter = new(core.Alteration)
			changes = append(changes, core.Change{Stream: s.Name, IfID: s.ID, Alter: alter})
		}
		altered.Policy = *cmp.Or(alter.Policy, &s.Policy)
		if alter.Labels != nil {
			altered.Labels = alter.Labels
		}
		resized := m.resize(t, &altered, factor)
		if invalid, ok := errors.AsType[*core.Error](resized.Policy.Check()); ok {
			return nil, errcode.Errorf(errcode.InvalidReplicationFactor, "partition %d cannot have %s: %s", p.Index,
				english.Count(factor, "replica"), invalid.Detail)
		}
		alter.Policy, alter.Labels = resized.Policy, resized.Labels
	}
	return changes, nil
}
