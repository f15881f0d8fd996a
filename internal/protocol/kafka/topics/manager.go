package topics

import (
	"strings"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/interop"
	"trine/internal/protocol/kafka/settings"
)

// Config has the settings of a Manager.
type Config struct {
	MinReplicas     int // the lowest replication factor of a new topic, whatever its creator requests; 0 follows the cluster
	DefaultReplicas int // 0 follows the cluster's default number of replicas
	MinInSync       int // the default of min.insync.replicas; 0 likewise

	OffsetsPartitions     int // of ConsumerOffsets and ShareGroupState
	TransactionPartitions int // of TransactionState

	StartDefaults     settings.TopicDefaults // that this node was started with
	RetentionInterval core.Time              // log.retention.check.interval.ms
}

// Manager plans the changes of topics, and applies changed defaults to their partitions. Its planning methods are safe for
// concurrent use.
type Manager struct {
	*Registry
	cfg      Config
	conflict atomic.Pointer[defaultsConflict] // nil while all nodes have the same topic defaults

	// Only the event loop uses these.
	reconciler       *reconcile.Reconciler
	recheckScheduled bool
	checksNodeCount  bool
}

// NewManager returns the manager of a registry's topics.
func NewManager(registry *Registry, cfg Config) *Manager {
	m := &Manager{Registry: registry, cfg: cfg}
	m.reconciler = reconcile.New(m.node.Core, reconcile.Options{Target: m.target, Sources: targetSources,
		Serves: env.ServesKafka, Log: m.node.Log, After: m.node.After})
	return m
}

// WatchTopics loads the topics and follows their changes, except for their streams. settingsChanged is called on the event
// loop after each change of the dynamic broker settings.
func (m *Manager) WatchTopics(settingsChanged func()) {
	cluster := m.node.Cluster()
	m.node.Core.OnVersion(m.versionChanged)
	replicas.Watch(cluster, func(int) { m.applyClusterDefaults() })
	cluster.Watch(settings.BrokerPrefix, func(documents []core.Document) {
		if m.brokers.Take(documents) {
			m.applyDefaults()
		}
		settingsChanged()
		m.compareDefaults()
		m.reconciler.ReviewAll()
	})
	cluster.Watch(startedPrefix, func([]core.Document) { m.compareDefaults() })
	cluster.Watch(DocumentPrefix, m.documentsChanged)
	sharing.Follow(m.node.Core, interop.Name, m.node.Log, m.ApplyShared)
}

// WatchStreams loads the partitions' streams and follows their changes, which starts the coordinators. It must follow
// WatchTopics, because the transaction coordinators must already know the shared topics.
func (m *Manager) WatchStreams() {
	m.node.Core.Streams().Watch(StreamPrefix, func(s *core.Stream, deleted bool) {
		m.ApplyStream(s, deleted)
		m.reconciler.StreamChanged(s, deleted)
	})
}

// Start starts the periodic check of retention, and publishes this node's topic defaults.
func (m *Manager) Start() {
	m.scheduleRetention()
	m.recordStartedDefaults()
}

func (m *Manager) versionChanged(version int) {
	m.brokers.SetVersion(version)
	m.applyDefaults()
	m.compareDefaults()
	m.reconciler.ReviewAll()
}

func (m *Manager) documentsChanged(documents []core.Document) {
	m.ApplyDocuments(documents)
	for _, d := range documents {
		if t := m.Get(strings.TrimPrefix(d.Key, DocumentPrefix)); t != nil {
			for _, p := range t.Partitions {
				m.reconciler.Review(p.Stream.Load())
			}
		}
	}
}

// modeOf identifies a topic's replication settings. The replication factor is not one of them, so it uses the highest.
func modeOf(t *settings.Topic) reconcile.Mode { return reconcile.ModeOf(t.Policy(ReplicasMax)) }

// target returns what the settings of its topic specify for a partition.
func (m *Manager) target(s *core.Stream) reconcile.Target {
	name, index, ok := SplitStreamName(s.Name)
	t := m.Get(name)
	if !ok || t.Partition(index) == nil || t.Shared != nil {
		return reconcile.Target{}
	}
	keep, keepDiffers, modeDiffers := m.conflict.Load().resolve(&t.Settings)
	keep.Tier.Discard = !t.Settings.Tiered && s.Keep.Tier.Discard // see Topic.conform
	target := reconcile.Target{Keep: &keep, Inherited: true, Disputed: keepDiffers}
	if !modeDiffers {
		m.setReplication(&target, t, s)
	}
	return target
}

func targetSources(s *core.Stream) []string {
	name, _, _ := SplitStreamName(s.Name)
	return []string{DocumentKey(name), settings.ClusterDefaultsKey, replicas.Key}
}
