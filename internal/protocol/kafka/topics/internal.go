package topics

import (
	"maps"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/settings"
)

// InternalReplicasMin is the lowest replication factor of the internal topics. As in Kafka, it is above the default of
// other topics.
const InternalReplicasMin = 3

// internalConfigs are the settings of the internal topics. A coordinator loads its whole partition before it serves, so
// they are compacted early: in small segments, and with markers and tombstones that last no longer than a load.
var internalConfigs = map[string]string{"cleanup.policy": "compact", "trine.mode": "majority",
	"segment.bytes": "4194304", "delete.retention.ms": "3600000"}

func (m *Manager) internalSettings() settings.Topic {
	s, err := m.Defaults().Topic(maps.Clone(internalConfigs))
	core.Assert(err == nil, "invalid settings for internal topic: %v", err)
	return s
}

// CreateInternal creates an internal topic unless it exists, and calls done on the event loop.
func (m *Manager) CreateInternal(name string, done func(error)) {
	partitions := m.cfg.OffsetsPartitions
	if name == TransactionState {
		partitions = m.cfg.TransactionPartitions
		m.upgradeOffsetsTopic()
	}
	m.create(name, func(tx *front.Tx) error {
		m.planCreation(tx, &Creation{settings: m.internalSettings(), NewTopic: NewTopic{Name: name, Partitions: partitions,
			Replicas: max(InternalReplicasMin, m.defaultReplicas()), Configs: internalConfigs}})
		return nil
	}, func(err error) {
		if core.KindOf(err) == core.Exist {
			err = nil
		}
		done(err)
	})
}

// upgradeOffsetsTopic applies the current settings to the offsets topic of an earlier release, because applications that
// commit in transactions write far more to it.
func (m *Manager) upgradeOffsetsTopic() {
	front.Update(m.node.Cluster(), func(tx *front.Tx) error {
		if t := m.Read(tx, ConsumerOffsets); t != nil && t.Settings.Keep.SegmentBytes > 16<<20 {
			tx.Apply(t.update(len(t.Partitions), internalConfigs))
			tx.Apply(t.conform(new(m.internalSettings()), m.findConflict(m.Defaults()))...)
		}
		return nil
	}, func(_ core.Revision, err error) {
		if err != nil { // the topic also works with its old settings
			m.node.Log.Warn("failed to update settings of internal topic", "topic", ConsumerOffsets, "err", err)
		}
	})
}

// Waiter is a request that can wait for the cluster metadata. *conn.Request implements it.
type Waiter interface {
	SyncMetadata(known bool, then func(syncErr error))
	Resume(do func())
}

// EnsureInternal calls then with an internal topic, which it creates if necessary. then runs with the request's lock held,
// and gets nil if the topic could not be created.
func (m *Manager) EnsureInternal(w Waiter, name string, then func(*Topic)) {
	w.SyncMetadata(m.Exists(name), func(syncErr error) {
		if t := m.Get(name); syncErr != nil || t != nil {
			then(t)
			return
		}
		m.CreateInternal(name, func(error) { w.Resume(func() { then(m.Get(name)) }) })
	})
}
