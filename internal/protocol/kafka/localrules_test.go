package kafka

import (
	"log/slog"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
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
	f := &Front{core: disk, log: log, brokers: settings.NewBrokerStore(1, map[string]string{}, log)}
	f.topics = newTopics(f)
	f.topics.streams[streamName("t", 0)] = &core.Stream{ID: 9}
	f.topics.document(core.Document{Key: topicKey("t"), Revision: 1,
		Value: encodeTopic([16]byte{1}, 1, map[string]string{"max.compaction.lag.ms": "3000"})})
	if got, want := disk.rules[9], (core.LocalRules{MaxCompactionLagMs: 3000}); got != want {
		t.Errorf("after the topic was created: got %+v, want %+v", got, want)
	}
	f.brokersTold([]core.Document{{Key: settings.BrokerPrefix + "all", Revision: 2,
		Value: []byte(`{"version":1,"settings":{"log.flush.interval.ms":"500"}}`)}})
	if got, want := disk.rules[9], (core.LocalRules{MaxCompactionLagMs: 3000, FlushMs: 500}); got != want {
		t.Errorf("after the broker default changed: got %+v, want %+v", got, want)
	}
}
