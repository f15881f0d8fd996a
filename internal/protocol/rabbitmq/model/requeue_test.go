package model

import (
	"testing"

	"trine/internal/core"
)

func TestRequeueBeforeTheRaiseNamesTheRequiredClusterVersion(t *testing.T) {
	run(t, func(f *fixture, c *conn) {
		c.must("queue q x-queue-type=quorum")
		f.failNext("purge", core.NeedsVersion("requeue messages", core.SafeDefaultsVersion))
		c.do("requeue-set-aside q", "PRECONDITION_FAILED - *requires cluster version 19*")
	})
}
