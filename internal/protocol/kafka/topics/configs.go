package topics

import (
	"cmp"
	"errors"
	"maps"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/settings"
)

// Edit returns the settings that replace the current ones, which it may modify.
type Edit = func(current map[string]string) (map[string]string, error)

// PlanConfigs returns the changes that edit a topic's settings, and apply them to its partitions. syncErr is the error that
// has kept this node from updating its metadata.
func (m *Manager) PlanConfigs(tx *front.Tx, name string, edit Edit, syncErr error) ([]core.Change, error) {
	t := m.Read(tx, name)
	var current map[string]string
	if t != nil {
		current = maps.Clone(t.Settings.Written)
	}
	configs, err := edit(current)
	if err != nil {
		return nil, err
	}
	s, err := m.Defaults().Topic(configs)
	switch {
	case err != nil:
		return nil, err
	case t == nil && syncErr != nil:
		return nil, syncErr
	case t == nil:
		return nil, errcode.Errorf(errcode.UnknownTopicOrPartition, "The topic '%s' does not exist.", name)
	case t.CheckMutable() != nil && !settings.EqualExceptThrottles(configs, t.Settings.Written):
		return nil, t.CheckMutable()
	case t.Shared != nil || t.ReadOnly():
		return nil, nil // another protocol or cluster owns the settings, and the lists of throttled replicas have no effect
	}
	if err := m.checkSettings(&s, &t.Settings); err != nil {
		return nil, err
	}
	if first := t.Stream(0); first != nil {
		if err := m.checkMinZones(&s, t.Settings.Written, first.Policy.Copies); err != nil {
			return nil, err
		}
	}
	return append([]core.Change{t.update(len(t.Partitions), configs)}, t.conform(&s, m.findConflict(m.Defaults()))...), nil
}

// PlanBrokerConfigs returns the changes that edit the dynamic settings of a broker, or of all if name is empty. They also
// apply the new defaults to the partitions.
func (m *Manager) PlanBrokerConfigs(name string, edit Edit) ([]core.Change, error) {
	changes, defaults, err := m.brokers.Plan(name, edit)
	if err != nil || defaults == nil {
		return changes, err
	}
	if err := defaults.Defaults().CheckChange(m.Defaults().Defaults()); err != nil {
		return nil, err
	}
	conflict := m.findConflict(defaults)
	for _, t := range m.All() {
		s, err := defaults.Topic(t.Settings.Written)
		if err != nil {
			return nil, err
		}
		if err := defaults.CheckTiering(&s, &t.Settings); err != nil && t.Shared == nil {
			return nil, errcode.Errorf(errcode.InvalidConfig, "Topic '%s' uses tiered storage: %v", t.Name, err)
		}
		changes = append(changes, t.conform(&s, conflict)...)
	}
	return changes, nil
}

// checkSettings returns an error if a topic's settings cannot replace its previous ones.
func (m *Manager) checkSettings(s, previous *settings.Topic) error {
	return cmp.Or(s.CheckChange(previous), m.Defaults().CheckTiering(s, previous))
}

// checkMinZones rejects a minimum number of zones that a topic with so many replicas could never reach.
// old holds the topic's present settings, if it exists.
func (m *Manager) checkMinZones(s *settings.Topic, old map[string]string, factor int) error {
	value, set := s.Written[settings.MinZones]
	if !set || value == old[settings.MinZones] {
		return nil
	}
	policy, cluster := s.Policy(factor), m.node.Cluster()
	problem := core.LayoutOf(cluster.Nodes()).CheckMinZones(policy.MinZones)
	if problem == nil && !errors.As(policy.Check(), &problem) {
		return nil
	}
	return errcode.Errorf(errcode.InvalidConfig, "Invalid value %s for configuration %s: %s", value, settings.MinZones, problem.Detail)
}

// conform returns the changes that apply new settings to a topic's partitions. It keeps what an operator has changed on a
// partition directly, unless the corresponding settings change.
func (t *Topic) conform(to *settings.Topic, conflict *defaultsConflict) []core.Change {
	longest, _, _ := conflict.resolve(to)
	var changes []core.Change
	for _, p := range t.Partitions {
		s := p.Stream.Load()
		if s == nil || t.Shared != nil || s.Role != core.RoleOwn {
			continue
		}
		change := core.Alteration{}
		if policy := to.Policy(s.Policy.Copies); policy != t.Settings.Policy(s.Policy.Copies) {
			change.Policy, change.Labels = &policy, modeOf(to).Applied(s)
		}
		actual := t.withNewOverrides(s.Keep, to)
		keep := reconcile.ChangeRetention(actual, t.Settings.Keep, longest)
		// Only turning tiered storage off deletes remote data. Later changes keep the request, which may be pending.
		keep.Tier.Discard = !to.Tiered && (t.Settings.Tiered || s.Keep.Tier.Discard)
		if to.Keep != t.Settings.Keep || actual != s.Keep || keep.Tier.Discard != s.Keep.Tier.Discard {
			change.Keep = &keep
		}
		if change.Policy != nil || change.Keep != nil {
			changes = append(changes, core.Change{Stream: s.Name, Alter: &change, IfID: s.ID})
		}
	}
	return changes
}

// withNewOverrides returns a partition's retention with the limits that a change sets on the topic itself. Unlike a
// raised default, they replace a longer retention that the partition has kept after a restore.
func (t *Topic) withNewOverrides(keep core.Keep, to *settings.Topic) core.Keep {
	for name, value := range to.Written {
		if value == t.Settings.Written[name] {
			continue
		}
		switch name {
		case "retention.ms":
			keep.MsMax = to.Keep.MsMax
		case "retention.bytes":
			keep.BytesMax = to.Keep.BytesMax
		case "cleanup.policy":
			keep.Compact = to.Keep.Compact
		case "delete.retention.ms":
			keep.TombstoneMs = to.Keep.TombstoneMs
		case "min.compaction.lag.ms":
			keep.CompactLagMs = to.Keep.CompactLagMs
		}
	}
	return keep
}
