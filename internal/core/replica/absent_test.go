package replica

import (
	"testing"

	"trine/internal/core"
)

func TestGroupQuiescesWithoutAFailedMemberOnlyIfAllNodesSupportIt(t *testing.T) {
	for _, supported := range []bool{false, true} {
		c := raftStart(t, 3, Config{QuietAfter: core.Second, QuiesceWithoutFailed: func() bool { return supported }})
		c.cut[3], c.failed[3] = true, true
		c.write(1)
		c.tick(200)
		raftEqual(t, "quiet", c.leader.Status().Quiet, supported)
	}
}
