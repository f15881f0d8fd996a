package kafka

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

// clusterDefaults returns the broker settings that follow from the cluster's default number of replicas. The minimum of
// in-sync replicas always lets one node fail, so it is 1 in a cluster with fewer than three nodes that store messages.
func (f *Front) clusterDefaults() map[string]string {
	n, _ := replicas.Get(f.core.Cluster())
	if n == 1 {
		return nil
	}
	defaults := map[string]string{}
	if f.cfg.DefaultCopies == 0 {
		defaults[settings.Copies] = strconv.Itoa(n)
	}
	if f.cfg.MinInSync == 0 {
		nodes, _ := reconcile.StorageNodes(f.core.Cluster().Nodes())
		defaults[settings.MinInSync] = strconv.Itoa(max(1, min(n, nodes)-1))
	}
	return defaults
}

// applyClusterDefaults runs on the event loop when the default number of replicas or the number of nodes has changed.
func (f *Front) applyClusterDefaults() {
	f.brokers.SetCluster(f.clusterDefaults())
	f.topics.reread()
	f.compareDefaults()
	f.reconciler.ReviewAll()
	if f.brokers.Now().Cluster != nil && !f.checksNodeCount {
		f.checksNodeCount = true
		f.scheduleNodeCountCheck()
	}
}

func (f *Front) scheduleNodeCountCheck() {
	f.cfg.Later(f.cfg.Now().Mono+nodeCountCheck, func() {
		if maps.Equal(f.clusterDefaults(), f.brokers.Now().Cluster) {
			f.scheduleNodeCountCheck()
			return
		}
		f.core.Cluster().Sync(func(err error) { // leads to the event loop
			if core.KindOf(err) != core.Shut {
				f.applyClusterDefaults()
				f.scheduleNodeCountCheck()
			}
		})
	})
}

// replicasByDefault returns the replication factor that the cluster's setting gives partitions without an explicit one.
// It returns 1 if the setting is off, or if default.replication.factor overrides it with 1.
func (f *Front) replicasByDefault() int {
	if f.brokers.Now().Cluster == nil {
		return 1
	}
	return f.copies()
}

// partitionMode is like modeOf, but also changes with replicasByDefault if that applies to the partition.
func (f *Front) partitionMode(t *settings.Topic, explicit bool) reconcile.Mode {
	if n := f.replicasByDefault(); n > 1 && !explicit {
		return reconcile.ModeOf(t.Policy(n))
	}
	return modeOf(t)
}

// setReplication fills in the replication of a partition's target.
func (f *Front) setReplication(target *reconcile.Target, t *topic, s *core.Stream) {
	explicit, copies := t.internal() || hasExplicitReplicas(s), s.Policy.Copies
	switch byDefault := f.replicasByDefault(); {
	case explicit:
	case copies < min(byDefault, replicas.Recommended):
		copies = byDefault
	case f.copies() == 1 && reconcile.InInterimMode(s): // the setting was taken back before the replicas had caught up
		copies = max(s.InSyncCount(), len(s.Members)-len(s.Copying))
	}
	target.Mode, target.Policy = f.partitionMode(&t.settings, explicit), t.settings.Policy(copies)
	if f.brokers.Now().Cluster == nil {
		return
	}
	without := t.settings.WithoutClusterDefaults()
	target.Unreplicated.Mode, target.Unreplicated.Policy = modeOf(&without), without.Policy(s.Policy.Copies)
	target.Gradual = !target.Policy.Raft() && (t.settings.MinInSyncFromCluster || !explicit) || copies != s.Policy.Copies
}

// ReplicaSubject describes Kafka's partitions to the cluster's default number of replicas.
func (f *Front) ReplicaSubject() replicas.Subject {
	return replicas.Subject{Name: "Kafka partitions", Source: f.replicaSource, Target: f.target, Resize: f.resize}
}

func (f *Front) replicaSource(s *core.Stream) replicas.Source {
	name, index, ok := splitStream(s.Name)
	t := f.topics.get(name)
	switch {
	case !ok || t.part(index) == nil || t.shared != nil || t.internal():
		return replicas.Unrelated
	case hasExplicitReplicas(s) || f.copies() == 1 && (f.cfg.DefaultCopies != 0 || !f.brokers.Now().IsDefault(settings.Copies)):
		return replicas.Explicit
	}
	return replicas.Default
}

// resize returns the alteration that gives a partition an explicit replication factor. That factor limits the minimum of
// in-sync replicas. If the minimum rises, the reconciler applies it when the new replicas have caught up.
func (f *Front) resize(s *core.Stream, copies int) core.Alteration {
	p := s.Policy
	p.Copies, p.MinInSync = copies, min(p.MinInSync, copies)
	labels := s.Labels
	if len(labels) == 0 {
		labels = []byte("{}")
	}
	labels = interop.Edit(labels, func(fields interop.Fields) { fields.Set("explicit_replicas", true) })
	name, _, _ := splitStream(s.Name)
	t := f.topics.get(name)
	if t == nil {
		return core.Alteration{Policy: &p, Labels: labels}
	}
	if s.Policy != t.settings.Policy(s.Policy.Copies) && !reconcile.InInterimMode(s) { // an operator's choice stays
		target := f.target(s)
		p.MinInSync = s.Policy.MinInSync
		return core.Alteration{Policy: &p, Labels: target.Choose(labels)}
	}
	goal := t.settings.Policy(copies)
	if goal.MinInSync <= max(p.MinInSync, 1) || f.core.Cluster().Version() < core.DefaultReplicasVersion {
		return core.Alteration{Policy: &goal, Labels: labels}
	}
	return core.Alteration{Policy: &p, Labels: reconcile.Follow(s, labels)}
}
