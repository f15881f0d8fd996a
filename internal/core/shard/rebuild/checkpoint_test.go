package rebuild_test

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/rebuild"
)

// withLargeQueue replaces the fixture's replica with that of a mirrored queue, and returns its checkpoint.
func (f *fixture) withLargeQueue() *core.Checkpoint {
	f.Disk.LargeState = 1
	f.base = f.Follower(core.Definition{Policy: f.r.Def.Policy, Queue: &core.QueueSettings{}}, 2, 1, 3)
	f.r = f.table.Add(f.base.ID, &rebuild.Replica{Replica: f.base.Replica})
	f.base.Rebuild = f.r
	f.base.Add("a", "b")
	cp := f.r.EncodeCheckpoint(func(*core.Checkpoint, *core.Reclaim) {})
	f.Compute()
	f.r.CancelCheckpoint()
	return cp
}

func TestLargeCheckpointIsEncodedOnceForAFollowerThatStillWaits(t *testing.T) {
	for name, tt := range map[string]struct {
		restoring bool
		epoch     core.Epoch
		sends     int
	}{"waiting": {true, 1, 1}, "caught up": {false, 1, 0}, "new epoch": {true, 2, 0}} {
		f := newFixture(t, core.Mirror(3, core.FlushEach), 1, 2, 3)
		cp := f.withLargeQueue()
		follower := &f.base.Log.Followers[2]
		want := cp.Machine
		cp.Machine = nil
		for range 2 {
			f.m.Send(f.r, &core.Replicate{Type: core.RepCheckpoint, To: follower.Disk, Gen: f.r.Gen, Epoch: 1, Checkpoint: cp})
		}
		equal(t, name+": encodings", len(f.Loop.Out.Loads), 1)
		follower.Restoring, f.base.Log.State.Epoch = tt.restoring, tt.epoch
		f.Compute()
		sends := f.Take().Sends
		equal(t, name+": messages", len(sends), tt.sends)
		for _, s := range sends {
			equal(t, name+": state", s.Msg.(*core.Replicate).Checkpoint.Machine, want)
		}
	}
}

func TestLargeCheckpointIsInstalledAfterItIsDecoded(t *testing.T) {
	for canceled, want := range map[bool][]string{false: {"Step"}, true: nil} {
		f := newFixture(t, core.Mirror(3, core.FlushEach), 2, 1, 3)
		cp := f.withLargeQueue()
		f.checkpoint(func(m *core.Replicate) { m.Checkpoint.Machine = cp.Machine })
		_, request := f.fetches()
		f.supply(2, request, core.Entry{Index: f.r.Applied + 1, Epoch: 1, Kind: core.EntryQueue, Base: f.r.Next})
		equal(t, "calls before the decoding", len(f.base.Log.Calls()), 0)
		if canceled {
			f.m.Cancel(f.r)
		}
		f.Compute()
		equal(t, "calls afterward", f.base.Log.Calls(), want)
	}
}
