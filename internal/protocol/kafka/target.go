package kafka

import (
	"strings"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/protocol/kafka/settings"
)

// newReconciler returns the reconciler that applies topic settings and defaults to existing partitions.
func (f *Front) newReconciler() *reconcile.Reconciler {
	return reconcile.New(f.core, reconcile.Options{Target: f.target, Sources: f.targetSources, Serves: servesKafka, Log: f.log,
		After: func(delay core.Time, do func()) { f.cfg.Later(f.cfg.Now().Mono+delay, do) }})
}

// modeOf identifies a topic's replication settings. The replication factor is not one of them, so it uses the highest.
func modeOf(t *settings.Topic) reconcile.Mode { return reconcile.ModeOf(t.Policy(7)) }

// target returns what the settings of its topic specify for a partition.
func (f *Front) target(s *core.Stream) reconcile.Target {
	name, index, ok := splitStream(s.Name)
	t := f.topics.get(name)
	if !ok || t.part(index) == nil || t.shared != nil {
		return reconcile.Target{}
	}
	keep, keepDiffers, modeDiffers := f.conflict.Load().resolve(&t.settings)
	keep.Tier.Discard = !t.settings.Tiered && s.Keep.Tier.Discard // see topic.conform
	target := reconcile.Target{Keep: &keep, Inherited: true, Disputed: keepDiffers}
	if !modeDiffers {
		f.setReplication(&target, t, s)
	}
	return target
}

func (f *Front) targetSources(s *core.Stream) []string {
	name, _, _ := splitStream(s.Name)
	return []string{topicKey(name), settings.ClusterDefaultsKey, replicas.Key}
}

func (f *Front) streamChanged(s *core.Stream, deleted bool) {
	f.topics.stream(s, deleted)
	f.trackCopy(s, deleted)
	f.reconciler.StreamChanged(s, deleted)
}

func (f *Front) topicsChanged(ds []core.Document) {
	f.topics.documents(ds)
	for _, d := range ds {
		if t := f.topics.get(strings.TrimPrefix(d.Key, topicPrefix)); t != nil {
			for _, p := range t.parts {
				f.reconciler.Review(p.stream.Load())
			}
		}
	}
}

func (f *Front) brokerSettingsChanged(ds []core.Document) {
	f.brokersTold(ds)
	f.scheduleProducerExpiry()
	f.compareDefaults()
	f.reconciler.ReviewAll()
}
