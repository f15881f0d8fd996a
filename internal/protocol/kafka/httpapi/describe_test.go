package httpapi

import (
	"strings"
	"testing"

	"trine/internal/protocol/kafka/settings"
)

func TestStoredValueThatIsTooLongForAResponseIsDescribedWithAWarning(t *testing.T) {
	const name = "leader.replication.throttled.replicas"
	broker, err := settings.NewBroker(nil, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	written := map[string]string{name: strings.Repeat("0:1,", 10_000) + "0:1"}
	configs := broker.ShowTopic(written, settings.Asked{Names: []string{name}, Synonyms: true, Texts: true})
	if s := settingOf(&configs[0]); s.Value != "" || !s.Overridden || !strings.Contains(s.Warning, "too long") {
		t.Errorf("got %+v, want an override without a value, and a warning", s)
	}
}
