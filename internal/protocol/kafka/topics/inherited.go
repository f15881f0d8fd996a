package topics

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/service/monitor"
)

// A partition's stream stores its retention and replication rules, including those that its topic inherits from the
// nodes' configuration. Each node therefore records the topic defaults that it was started with. While these records
// differ, existing topics have the longest retention of any node, and keep their replication rules.
const (
	startedPrefix = "kafka/started/"
	inheritRetry  = core.Second
	// conflictRecheck is how soon a conflict ends after the node that caused it was removed.
	conflictRecheck = 10 * core.Second
)

// defaultsConflict describes nodes that were started with different topic defaults. It is immutable.
type defaultsConflict struct {
	brokers     []*settings.Broker // the settings of each node
	description string
}

// recordStartedDefaults stores this node's topic defaults, and retries until that succeeds. It also stores unchanged
// ones, because the other nodes have ignored them if this node last ran without Kafka.
func (m *Manager) recordStartedDefaults() {
	defaults := maps.Clone(m.Defaults().Started)
	maps.DeleteFunc(defaults, func(name, _ string) bool { return !m.cfg.StartDefaults.Has(name) && name != settings.MinInSync })
	record := core.Change{Key: startedKey(m.node.ID()), NoWait: true}
	record.Value, _ = json.Marshal(defaults) // a map of strings cannot fail
	m.node.Cluster().Put([]core.Change{record}, func(_ core.Revision, err error) {
		if err != nil && core.KindOf(err) != core.Shut {
			m.node.Log.Debug("failed to store topic defaults; retrying", "err", err)
			m.node.After(inheritRetry, m.recordStartedDefaults)
		}
	})
}

func startedKey(n core.NodeID) string { return startedPrefix + strconv.Itoa(int(n)) }

// findConflict compares the topic defaults of all nodes, given this node's settings. It returns nil if they agree.
func (m *Manager) findConflict(own *settings.Broker) *defaultsConflict {
	var nodes []core.NodeID
	var brokers []*settings.Broker
	for _, n := range m.node.Cluster().Nodes() {
		if n.Node == m.node.ID() {
			nodes, brokers = append(nodes, n.Node), append(brokers, own)
		} else if b := m.recordedDefaults(&n, own); b != nil {
			nodes, brokers = append(nodes, n.Node), append(brokers, b)
		}
	}
	var differences []string
	for i := range settings.Topics {
		s := &settings.Topics[i]
		ownValue, _ := s.Value(nil, own)
		for k, b := range brokers {
			if value, _ := s.Value(nil, b); value != ownValue {
				differences = append(differences, fmt.Sprintf("%s is %s on node %d, but %s on node %d", s.Broker, value, nodes[k], ownValue, m.node.ID()))
			}
		}
	}
	if len(differences) == 0 {
		return nil
	}
	return &defaultsConflict{brokers, strings.Join(differences, "; ")}
}

// recordedDefaults returns another node's settings with the cluster-wide defaults of own, or nil if it has none.
func (m *Manager) recordedDefaults(n *core.NodeInfo, own *settings.Broker) (b *settings.Broker) {
	record, ok := m.node.Cluster().Get(startedKey(n.Node))
	if !ok || !env.ServesKafka(n) {
		return nil
	}
	var started map[string]string
	err := json.Unmarshal(record.Value, &started)
	if err == nil {
		b, err = own.With(nil, own.All, started)
	}
	if err != nil {
		m.node.Log.Error("failed to decode the topic defaults of a node", "node", n.Node, "err", err)
	}
	return b
}

// compareDefaults updates m.conflict, and reports any change of it. It runs on the event loop.
func (m *Manager) compareDefaults() {
	now := m.findConflict(m.Defaults())
	before := m.conflict.Swap(now)
	switch {
	case now == nil && before != nil:
		m.node.Log.Info("all nodes have the same topic defaults again")
		m.reconciler.ReviewAll()
	case now != nil && (before == nil || before.description != now.description):
		m.node.Log.Warn("nodes have different topic defaults; existing topics keep the longest retention until they agree",
			"differences", now.description)
		m.reconciler.ReviewAll()
	}
	if now == nil || m.recheckScheduled {
		return
	}
	m.recheckScheduled = true
	m.node.After(conflictRecheck, func() {
		m.node.Cluster().Sync(func(err error) {
			if core.KindOf(err) != core.Shut {
				m.recheckScheduled = false
				m.compareDefaults()
			}
		})
	})
}

// Warnings implements monitor.WarningReporter.
func (m *Manager) Warnings() []monitor.Warning {
	c := m.conflict.Load()
	if c == nil {
		return nil
	}
	return []monitor.Warning{{Kind: "topic_defaults",
		Text: "nodes have different topic defaults (" + c.description + "); restart them with the same Kafka settings"}}
}

// resolve returns the longest retention that any node specifies for a topic, and whether the nodes disagree about the
// topic's retention and about its replication. c may be nil.
func (c *defaultsConflict) resolve(own *settings.Topic) (keep core.Keep, keepDiffers, modeDiffers bool) {
	keep = own.Keep
	if c == nil {
		return keep, false, false
	}
	for _, b := range slices.Backward(c.brokers) { // the first node decides the fields that delete nothing
		if t, err := b.Topic(own.Written); err == nil {
			keep = reconcile.Lengthen(t.Keep, keep)
			keepDiffers = keepDiffers || reconcile.Lengthen(t.Keep, own.Keep) != t.Keep || reconcile.Lengthen(own.Keep, t.Keep) != own.Keep
			modeDiffers = modeDiffers || modeOf(&t) != modeOf(own)
		}
	}
	return keep, keepDiffers, modeDiffers
}
