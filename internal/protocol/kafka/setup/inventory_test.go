package setup

import (
	"slices"
	"strings"
	"testing"

	"trine/internal/protocol/kafka/settings"
	"trine/tests/support/inventory"
)

// A setting is served if a user can set it under Kafka's name, and it has an effect. The tests of package settings
// compare the descriptions with the effects, and tests/failure/settings observes those with clients.
func TestEverySettingIsServedOrListedAsUnsupported(t *testing.T) {
	settable := map[string]bool{}
	for _, s := range settings.Topics {
		settable["topic "+s.Name] = true
	}
	for _, s := range settings.ShowGroup(nil, nil, settings.Asked{}) {
		settable["group "+s.Name] = true
	}
	for _, s := range settings.Brokers {
		settable["broker "+s.Name] = s.Scope != settings.Fixed
	}
	for _, name := range new(rules).names() {
		if ownKeys[name] == "" {
			settable["broker "+name] = true
		}
	}
	entries := inventory.Check(t, "../testdata/inventory/settings.txt", func(entry string) bool {
		_, name, _ := strings.Cut(entry, " ")
		return settable[entry] && !strings.Contains(settings.Text(name), "has no effect")
	})
	for entry := range settable {
		if !slices.Contains(entries, entry) && !strings.HasPrefix(entry, "topic trine.") {
			t.Errorf("%q is missing from the inventory", entry)
		}
	}
}
