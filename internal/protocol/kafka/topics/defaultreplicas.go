package topics

import (
	"bytes"
	"maps"
	"strconv"

	"trine/internal/core"
	"trine/internal/front/interop"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/protocol/kafka/settings"
)

// The cluster's default number of replicas supplies default.replication.factor and min.insync.replicas, unless those
// are configured. It also adds replicas to existing partitions that have fewer, and removes only those that have not
// caught up yet.

// nodeCountCheck is how often the minimum of in-sync replicas is compared with the number of nodes.
const nodeCountCheck = 2 * core.Second

// explicitReplicas are the labels of a partition whose replication factor a client or an operator has specified.
const explicitReplicas = `{"explicit_replicas":true}`

func hasExplicitReplicas(s *core.Stream) bool {
	return bytes.Contains(s.Labels, []byte(`"explicit_replicas"`))
}

// ReplicationFactor returns the replication factor of the topic's partitions, or 0 if they differ. It also reports whether
// all of them keep it when the cluster's default changes.
func (t *Topic) ReplicationFactor() (factor int, explicit bool) {
	explicit = true
	for _, p := range t.Partitions {
		s := p.Stream.Load()
		if s == nil {
			continue
		}
		if factor != 0 && factor != s.Policy.Copies {
			return 0, false
		}
		factor, explicit = s.Policy.Copies, explicit && (t.Internal() || hasExplicitReplicas(s))
	}
	return factor, explicit && factor != 0
}

// MinReplicas returns the configured minimum for the replication factor of a new topic, or 0.
func (m *Manager) MinReplicas() int { return m.cfg.MinReplicas }

// clusterDefaults returns the broker settings that follow from the cluster's default number of replicas. The minimum of
// in-sync replicas always lets one node fail, so it is 1 in a cluster with fewer than three nodes that store messages.
func (m *Manager) clusterDefaults() map[string]string {
	n, _ := replicas.Get(m.node.Cluster())
	if n == 1 {
		return nil
	}
	defaults := map[string]string{}
	if m.cfg.DefaultReplicas == 0 {
		defaults[settings.Copies] = strconv.Itoa(n)
	}
	if m.cfg.MinInSync == 0 {
		nodes, _ := reconcile.StorageNodes(m.node.Cluster().Nodes())
		defaults[settings.MinInSync] = strconv.Itoa(max(1, min(n, nodes)-1))
	}
	return defaults
}

// applyClusterDefaults runs on the event loop when the default number of replicas or the number of nodes has changed.
func (m *Manager) applyClusterDefaults() {
	m.brokers.SetCluster(m.clusterDefaults())
	m.applyDefaults()
	m.compareDefaults()
	m.reconciler.ReviewAll()
	if m.Defaults().Cluster != nil && !m.checksNodeCount {
		m.checksNodeCount = true
		m.scheduleNodeCountCheck()
	}
}

func (m *Manager) scheduleNodeCountCheck() {
	m.node.After(nodeCountCheck, func() {
		if maps.Equal(m.clusterDefaults(), m.Defaults().Cluster) {
			m.scheduleNodeCountCheck()
			return
		}
		m.node.Cluster().Sync(func(err error) { // leads to the event loop
			if core.KindOf(err) != core.Shut {
				m.applyClusterDefaults()
				m.scheduleNodeCountCheck()
			}
		})
	})
}

// replicasByDefault returns the replication factor that the cluster's setting gives partitions without an explicit one.
// It returns 1 if the setting is off, or if default.replication.factor overrides it with 1.
func (m *Manager) replicasByDefault() int {
	if m.Defaults().Cluster == nil {
		return 1
	}
	return m.defaultReplicas()
}

// applyMinimum raises the replication factor of a new topic. Frameworks request one replica without their users' knowledge,
// so a topic that requests fewer than the cluster's default follows that default instead. On a single node, it then gets
// its other replicas when the cluster grows.
func (m *Manager) applyMinimum(c *Creation) {
	if m.cfg.MinReplicas != 0 || c.ByOperator || c.Assignment != nil {
		c.Replicas = max(c.Replicas, m.cfg.MinReplicas)
		return
	}
	minimum := replicas.Intended(m.node.Cluster())
	if m.hasConfiguredFactor() {
		minimum = min(minimum, m.defaultReplicas())
	}
	if c.Replicas < minimum {
		c.Replicas, c.explicit = max(c.Replicas, min(minimum, m.defaultReplicas())), false
	}
}

// hasConfiguredFactor reports whether a flag or a dynamic broker setting specifies default.replication.factor.
func (m *Manager) hasConfiguredFactor() bool {
	return m.cfg.DefaultReplicas != 0 || !m.Defaults().IsDefault(settings.Copies)
}

// partitionMode is like modeOf, but also changes with replicasByDefault if that applies to the partition.
func (m *Manager) partitionMode(t *settings.Topic, explicit bool) reconcile.Mode {
	if n := m.replicasByDefault(); n > 1 && !explicit {
		return reconcile.ModeOf(t.Policy(n))
	}
	return modeOf(t)
}

// setReplication fills in the replication of a partition's target.
func (m *Manager) setReplication(target *reconcile.Target, t *Topic, s *core.Stream) {
	explicit, factor := t.Internal() || hasExplicitReplicas(s), s.Policy.Copies
	switch byDefault := m.replicasByDefault(); {
	case explicit:
	case factor < min(byDefault, replicas.Recommended):
		factor = byDefault
	case m.defaultReplicas() == 1 && reconcile.InInterimMode(s): // the setting was taken back before the replicas had caught up
		factor = max(s.InSyncCount(), len(s.Members)-len(s.Copying))
	}
	target.Mode, target.Policy = m.partitionMode(&t.Settings, explicit), t.Settings.Policy(factor)
	target.FlushesByDefault = t.Settings.FlushesByDefault
	if m.Defaults().Cluster == nil {
		return
	}
	without := t.Settings.WithoutClusterDefaults()
	target.Unreplicated.Mode, target.Unreplicated.Policy = modeOf(&without), without.Policy(s.Policy.Copies)
	target.Gradual = !target.Policy.Raft() && (t.Settings.MinInSyncFromCluster || !explicit) || factor != s.Policy.Copies
}

// ReplicaSubject describes Kafka's partitions to the cluster's default number of replicas.
func (m *Manager) ReplicaSubject() replicas.Subject {
	return replicas.Subject{Name: "Kafka partitions", KeepsReplicas: true, Source: m.replicaSource, Target: m.target, Resize: m.Resize}
}

func (m *Manager) replicaSource(s *core.Stream) replicas.Source {
	name, index, ok := SplitStreamName(s.Name)
	t := m.Get(name)
	switch {
	case !ok || t.Partition(index) == nil || t.Shared != nil || t.Internal():
		return replicas.Unrelated
	case hasExplicitReplicas(s) || m.defaultReplicas() == 1 && m.hasConfiguredFactor():
		return replicas.Explicit
	}
	return replicas.Default
}

// Resize returns the alteration that gives a partition an explicit replication factor. That factor limits the minimum of
// in-sync replicas. If the minimum rises, the reconciler applies it when the new replicas have caught up.
func (m *Manager) Resize(s *core.Stream, factor int) core.Alteration {
	name, _, _ := SplitStreamName(s.Name)
	return m.resize(m.Get(name), s, factor)
}

// resize is like Resize for a partition of t, which may be nil.
func (m *Manager) resize(t *Topic, s *core.Stream, factor int) core.Alteration {
	p := s.Policy
	p.Copies, p.MinInSync = factor, min(p.MinInSync, factor)
	labels := s.Labels
	if len(labels) == 0 {
		labels = []byte("{}")
	}
	labels = interop.Edit(labels, func(fields interop.Fields) { fields.Set("explicit_replicas", true) })
	if t == nil {
		return core.Alteration{Policy: &p, Labels: labels}
	}
	if s.Policy != t.Settings.Policy(s.Policy.Copies) && !reconcile.InInterimMode(s) { // an operator's choice stays
		target := m.target(s)
		p.MinInSync = s.Policy.MinInSync
		return core.Alteration{Policy: &p, Labels: target.Choose(labels)}
	}
	goal := t.Settings.Policy(factor)
	if goal.MinInSync <= max(p.MinInSync, 1) {
		return core.Alteration{Policy: &goal, Labels: labels}
	}
	return core.Alteration{Policy: &p, Labels: reconcile.Follow(s, labels)}
}
