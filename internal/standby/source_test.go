package standby

import (
	"strings"
	"testing"

	"trine/internal/core"
)

func TestPrimaryRefusesAStandbyWithALowerClusterVersion(t *testing.T) {
	for version, refused := range map[int]bool{0: true, core.ClusterVersion - 1: true, core.ClusterVersion: false} {
		c := newFakeCluster(Primary, nil, nil)
		c.run(core.Second)
		var results []error
		c.worker.Serve(encode(&controlRequest{Poll: &pollRequest{Version: version}}), func(_ []byte, err error) {
			results = append(results, err)
		})
		c.run(core.Second)
		if len(results) != 1 {
			t.Fatalf("version %d: got %d responses, want 1", version, len(results))
		}
		if err := results[0]; (err != nil) != refused || refused && !strings.Contains(err.Error(), "trine cluster raise") {
			t.Errorf("version %d: got error %v, want refused = %v", version, err, refused)
		}
	}
}
