package interop

import (
	"encoding/json"
	"strings"

	"trine/internal/core"
	"trine/internal/protocol/kafka/settings"
)

// checkSettingsVersion returns an error if the document of a topic, a group or a broker has a setting that requires a
// higher cluster version.
func checkSettingsVersion(version int, key string, value []byte) error {
	if !strings.HasPrefix(key, "kafka/") {
		return nil
	}
	var doc struct {
		Settings map[string]string `json:"settings"`
	}
	_ = json.Unmarshal(value, &doc) // other documents have no settings
	if err := settings.CheckVersion(doc.Settings, version); err != nil {
		return core.Fail("restore "+key, core.Invalid, "%v", err)
	}
	return nil
}
