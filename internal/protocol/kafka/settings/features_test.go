package settings

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestAFeatureBeginsWithItsClusterVersion: before it, the feature looks as in a Kafka cluster that has it at
// level 0, and its requests are not announced.
func TestAFeatureBeginsWithItsClusterVersion(t *testing.T) {
	was := features
	t.Cleanup(func() { features = was })
	features = []feature{{"metadata.version", 27, 27, 0}, {"share.version", 0, 0, 3}, {"transaction.version", 0, 2, 3}}
	for _, c := range []struct {
		cluster   int
		finalized string
		serves    bool
	}{{2, "metadata.version", false}, {3, "metadata.version transaction.version", true}} {
		a := kmsg.ApiVersionsResponse{Version: levelZeroFrom}
		WithFeatures(&a, c.cluster)
		var names []string
		for _, f := range a.FinalizedFeatures {
			names = append(names, f.Name)
		}
		if got := strings.Join(names, " "); got != c.finalized || len(a.SupportedFeatures) != 2 {
			t.Errorf("version %d: finalized %s, supported %+v", c.cluster, got, a.SupportedFeatures)
		}
		if Serves(26, c.cluster) != c.serves || Serves(78, c.cluster) || !Serves(0, c.cluster) {
			t.Errorf("version %d: EndTxn %v, ShareFetch %v, Produce %v", c.cluster, Serves(26, c.cluster),
				Serves(78, c.cluster), Serves(0, c.cluster))
		}
		for level, ok := range map[int16]bool{0: !c.serves, 1: false, 2: c.serves, 3: false} {
			if why := refuseFeature("transaction.version", level, c.cluster); (why == "") != ok {
				t.Errorf("version %d, to level %d: %q", c.cluster, level, why)
			}
		}
	}
}
