package appender_test

import (
	"testing"

	"trine/internal/core"
)

// Before core.SafeDefaultsVersion, the policy FlushEach is always a user's choice, and a node of the previous release
// forwards batches without the flag Flush.
func TestChosenFlushAppliesToAllBatchesDuringAnUpgrade(t *testing.T) {
	f := newFixture(t, mirror)
	f.Meta.Version = core.SafeDefaultsVersion - 1
	f.base.Log.State.Caught = true
	f.submit(-1, 0, core.Append{Ack: core.AckLeader})
	equal(t, "write path", f.r.Flush, core.FlushEach)
}
