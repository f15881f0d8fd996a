package settings

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/core"
)

func TestFeaturesAreFixedAtTheirHighestLevel(t *testing.T) {
	a := kmsg.ApiVersionsResponse{Version: levelZeroFrom}
	WithFeatures(&a, core.OldestVersion)
	levels := map[string]int16{}
	for _, f := range a.FinalizedFeatures {
		levels[f.Name] = f.MaxVersionLevel
	}
	want := map[string]int16{"group.version": 1, "metadata.version": 27, "share.version": 1, "transaction.version": 2}
	if !maps.Equal(levels, want) || len(a.SupportedFeatures) != len(want) || a.FinalizedFeaturesEpoch != core.OldestVersion {
		t.Errorf("finalized %v in epoch %d, supported %+v", levels, a.FinalizedFeaturesEpoch, a.SupportedFeatures)
	}
	for level, ok := range map[int16]bool{0: false, 1: false, 2: true, 3: false} {
		if why := refuseFeature("transaction.version", level); (why == "") != ok {
			t.Errorf("to level %d: %q", level, why)
		}
	}
}
