package settings

import (
	"log/slog"
	"maps"
	"testing"

	"trine/internal/core"
)

func TestTopicFlushesUnlessAFlushSettingIsSet(t *testing.T) {
	type values = map[string]string
	const current = core.SafeDefaultsVersion
	for name, c := range map[string]struct {
		version        int
		started, topic values
		flush          core.Flush
		byDefault      bool
		shown          string // as flush.messages
	}{
		"nothing set":               {current, nil, nil, core.FlushEach, true, "1"},
		"during an upgrade":         {current - 1, nil, nil, core.FlushLazy, false, forever},
		"each record":               {current, nil, values{flushMessages: "1"}, core.FlushEach, false, "1"},
		"interval on the topic":     {current, nil, values{flushInterval: "1000"}, core.FlushLazy, false, forever},
		"Kafka's default, on topic": {current, nil, values{flushMessages: forever}, core.FlushLazy, false, forever},
		"Kafka's default, on node":  {current, values{brokerFlushMessages: forever}, nil, core.FlushLazy, false, forever},
		"interval on the node":      {current, values{brokerFlushInterval: "1000"}, nil, core.FlushLazy, false, forever},
	} {
		started := values{}
		maps.Copy(started, c.started)
		store := NewBrokerStore(1, started, slog.New(slog.DiscardHandler))
		store.SetVersion(c.version)
		store.SetCluster(values{Copies: "3"})
		topic, err := store.Now().Topic(c.topic)
		if err != nil {
			t.Fatal(err)
		}
		if flush := topic.Policy(3).Flush; flush != c.flush || topic.FlushesByDefault != c.byDefault {
			t.Errorf("%s: flush policy %d (by default: %t), want %d (%t)", name, flush, topic.FlushesByDefault, c.flush, c.byDefault)
		}
		if c.byDefault && topic.Local.FlushRecords != 0 {
			t.Errorf("%s: records with acks=1 would wait for a flush", name)
		}
		if shown, _ := FindTopic(flushMessages).Value(c.topic, store.Now()); shown != c.shown {
			t.Errorf("%s: flush.messages is shown as %s, want %s", name, shown, c.shown)
		}
	}
}
