package topics

import (
	"log/slog"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/settings"
)

// ruleRecorder is a Broker that only records local rules.
type ruleRecorder struct {
	front.Broker
	rules map[core.StreamID]core.LocalRules
}

func (r ruleRecorder) SetLocalRules(id core.StreamID, rules core.LocalRules) { r.rules[id] = rules }

func TestTopicAndBrokerSettingsReachTheDisk(t *testing.T) {
	disk := ruleRecorder{rules: map[core.StreamID]core.LocalRules{}}
	log := slog.New(slog.DiscardHandler)
	m := NewRegistry(&env.Node{Core: disk, Log: log}, settings.NewBrokerStore(1, map[string]string{}, log), noObserver)
	m.ApplyStream(&core.Stream{ID: 9, Definition: core.Definition{Name: StreamName("t", 0)}}, false)
	m.ApplyDocuments([]core.Document{{Key: DocumentKey("t"), Revision: 1,
		Value: Encode([16]byte{1}, 1, map[string]string{"max.compaction.lag.ms": "3000"})}})
	if got, want := disk.rules[9], (core.LocalRules{MaxCompactionLagMs: 3000}); got != want {
		t.Errorf("after the topic was created: got %+v, want %+v", got, want)
	}
	m.brokers.Take([]core.Document{{Key: settings.BrokerPrefix + "all", Revision: 2,
		Value: []byte(`{"version":1,"settings":{"log.flush.interval.ms":"500"}}`)}})
	m.applyDefaults()
	if got, want := disk.rules[9], (core.LocalRules{MaxCompactionLagMs: 3000, FlushMs: 500}); got != want {
		t.Errorf("after the broker default changed: got %+v, want %+v", got, want)
	}
}
