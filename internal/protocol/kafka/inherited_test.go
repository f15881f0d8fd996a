package kafka

import (
	"log/slog"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/protocol/kafka/settings"
)

func TestChangedTopicDefaultsReachExistingTopics(t *testing.T) {
	const hour, week, year = 3_600_000, 168 * 3_600_000, 8760 * 3_600_000
	p := newPeer(t, Config{})
	p.make("inherits", 2, nil)
	p.make("own", 1, map[string]string{"retention.ms": "3600000"})
	key := startedPrefix + "1"
	awaitRecord := func(after core.Revision) core.Revision {
		t.Helper()
		for ctx := within(t); ctx.Err() == nil; time.Sleep(time.Millisecond) {
			if d, ok := p.b.Cluster().Get(key); ok && d.Revision > after {
				return d.Revision
			}
		}
		t.Fatal("the topic defaults were not recorded")
		return 0
	}
	revision := awaitRecord(0)
	restart := func(hours string, want int64) {
		t.Helper()
		f := New(p.b, Config{Now: p.b.Now, Log: slog.New(slog.DiscardHandler),
			Topics: settings.TopicDefaults{"log.retention.hours": hours}})
		defer f.Close()
		revision = awaitRecord(revision)
		for stream, want := range map[string]int64{"kafka/inherits/0": want, "kafka/inherits/1": want, "kafka/own/0": hour} {
			if got := p.b.Streams().Lookup(stream).Keep.MsMax; got != want {
				t.Errorf("log.retention.hours=%s: %s is kept for %d ms, want %d", hours, stream, got, want)
			}
		}
	}
	restart("8760", year)
	restart("168", week)

	// After an upgrade or a restore, the node has no record.
	deleted := make(chan error)
	p.b.Cluster().Put([]core.Change{{Key: key, Expect: revision}}, func(_ core.Revision, err error) { go func() { deleted <- err }() })
	if err := <-deleted; err != nil {
		t.Fatal(err)
	}
	restart("2", week)
}
