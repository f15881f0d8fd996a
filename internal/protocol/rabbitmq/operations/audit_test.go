package operations

import (
	"testing"

	"trine/internal/protocol/rabbitmq/topology"
)

func TestRemovalOfTheProtectionIsAudited(t *testing.T) {
	effect := &topology.Effect{Kind: topology.VHostObject, Name: "shop", Existed: true}
	for old, want := range map[string]string{`{}`: "", `{"protected_from_deletion":true}`: "false"} {
		got := definitionRecords(effect, []byte(old))[0].Details[ProtectedKey]
		if got != want {
			t.Errorf("after %s, the record has the value %q, want %q", old, got, want)
		}
	}
}
