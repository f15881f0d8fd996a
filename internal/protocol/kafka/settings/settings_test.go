package settings

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

func broker(t *testing.T, all, started map[string]string) *Broker {
	t.Helper()
	b, err := NewBroker(nil, all, started)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestTablesAreInOrder(t *testing.T) {
	if !slices.IsSortedFunc(Topics, func(a, b Setting) int { return strings.Compare(a.Name, b.Name) }) {
		t.Error("topics' settings are found by their names' order")
	}
	for i := 1; i < len(Brokers); i++ {
		if Brokers[i-1].Name == Brokers[i].Name {
			t.Errorf("%s stands there twice", Brokers[i].Name)
		}
	}
}

func TestEveryDefaultIsRight(t *testing.T) {
	for i := range Topics {
		if _, err := Topics[i].parse(Topics[i].Name, Topics[i].def); err != nil {
			t.Error(err)
		}
	}
	for i := range Brokers {
		if _, err := Brokers[i].parse(Brokers[i].Name, Brokers[i].def); err != nil && Brokers[i].def != "" {
			t.Error(err)
		}
	}
}

func TestATopicTakesFromItsBrokersWhatItWasNotTold(t *testing.T) {
	b := broker(t, map[string]string{"log.retention.ms": "5000", "min.insync.replicas": "2"},
		map[string]string{"min.insync.replicas": "3", "message.max.bytes": "70"})
	topic, err := b.Topic(map[string]string{"retention.ms": "9000"})
	if err != nil {
		t.Fatal(err)
	}
	if topic.Keep.MsMax != 9000 || topic.RecordsMax != 70 || topic.Policy(3) != core.InSync(3, 2, core.FlushLazy) ||
		topic.Keep.SegmentBytes != 0 {
		t.Errorf("%+v, %+v", topic, topic.Policy(3))
	}
	if p := topic.Policy(1); p.MinInSync != 1 {
		t.Errorf("one copy waits for %d", p.MinInSync)
	}
}

func TestACompactedTopicIsKeptWhateverItsAge(t *testing.T) {
	b := broker(t, map[string]string{"log.retention.bytes": "100"}, nil)
	for policy, want := range map[string]core.Keep{"compact": {Compact: true}, "delete": {MsMax: 604800000, BytesMax: 100},
		"compact,delete": {Compact: true, MsMax: 604800000, BytesMax: 100}} {
		topic, err := b.Topic(map[string]string{"cleanup.policy": policy})
		k := topic.Keep
		if got := (core.Keep{Compact: k.Compact, MsMax: k.MsMax, BytesMax: k.BytesMax}); err != nil || got != want {
			t.Errorf("%s: %+v, %v", policy, got, err)
		}
	}
}

func TestWhatNoBrokerMayBeToldIsRefused(t *testing.T) {
	for name, value := range map[string]string{"broker.id": "7", "no.such": "1", "log.retention.ms": "x"} {
		var refused *errcode.Error
		if err := CheckBroker(map[string]string{name: value}, false); !errors.As(err, &refused) ||
			refused.Code != errcode.InvalidRequest {
			t.Errorf("%s=%s: %v", name, value, err)
		}
	}
	one := map[string]string{"log.retention.ms": "1"}
	if CheckBroker(one, true) == nil || CheckBroker(one, false) != nil {
		t.Error("what topics take is for all brokers")
	}
}

func TestTopicsTakeWhatTheirNodeIsStartedWith(t *testing.T) {
	for _, c := range []struct {
		name, value string
		want        int64
		of          func(Topic) int64
	}{
		{"log.retention.hours", "48", 48 * hourMs, func(t Topic) int64 { return t.Keep.MsMax }},
		{"log.retention.minutes", "5", 300_000, func(t Topic) int64 { return t.Keep.MsMax }},
		{"log.retention.hours", "-1", 0, func(t Topic) int64 { return t.Keep.MsMax }},
		{"log.retention.bytes", "4096", 4096, func(t Topic) int64 { return t.Keep.BytesMax }},
		{"log.roll.hours", "1", hourMs, func(t Topic) int64 { return t.Keep.SegmentMs }},
		{"message.max.bytes", "5000000", 5_000_000, func(t Topic) int64 { return int64(t.RecordsMax) }},
	} {
		var d TopicDefaults
		if !d.Has(c.name) {
			t.Errorf("%s is not known", c.name)
			continue
		}
		if err := d.Set(c.name, c.value); err != nil {
			t.Error(err)
		}
		topic, err := broker(t, nil, d.Shown()).Topic(nil)
		if got := c.of(topic); err != nil || got != c.want {
			t.Errorf("%s=%s: topics have %d, want %d, %v", c.name, c.value, got, c.want, err)
		}
	}
}

func TestTheFinestOfTheUnitsHolds(t *testing.T) {
	var d TopicDefaults
	for name, value := range map[string]string{"log.retention.hours": "48", "log.retention.minutes": "30", "log.retention.ms": "1000"} {
		if err := d.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	if got := d.Shown()["log.retention.ms"]; got != "1000" {
		t.Errorf("log.retention.ms is %s", got)
	}
	delete(d, "log.retention.ms")
	if got := d.Shown()["log.retention.ms"]; got != "1800000" {
		t.Errorf("log.retention.ms is %s", got)
	}
	if err := d.Set("log.retention.hours", "two"); err == nil {
		t.Error("a number of hours is a number")
	}
}
