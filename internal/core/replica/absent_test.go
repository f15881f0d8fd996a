package replica

import (
	"testing"

	"trine/internal/core"
)

func TestGroupQuiescesWithoutAFailedMember(t *testing.T) {
	c := raftStart(t, 3, Config{QuietAfter: core.Second})
	c.cut[3], c.failed[3] = true, true
	c.write(1)
	c.tick(200)
	raftEqual(t, "quiet", c.leader.Status().Quiet, true)
}
