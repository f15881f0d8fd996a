package server

import (
	"slices"
	"testing"
)

func TestSettingsWithoutEffectInARoleAreReported(t *testing.T) {
	for role, want := range map[string][]string{roleNode: nil, roleWitness: {"kafka.replicas"}, roleNameServer: {"kafka.replicas", "rack"}} {
		c := preset()
		err := c.environment([]string{"TRINE_ROLES=" + role, "TRINE_RACK=a", "TRINE_KAFKA_REPLICAS=2", "TRINE_LOG_LEVEL=debug", "TRINE_AMQP_LISTEN=off"})
		if got := c.unusedSettings(); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %v, %v, want %v", role, got, err, want)
		}
	}
}
