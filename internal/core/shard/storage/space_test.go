package storage_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/storage"
)

func TestFullReplicaGetsTheReserveOrRejoinsOnlyIfTheStreamNeedsIt(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	n.Disk.ConsumerState = func(name string) bool { return name == "offsets" }
	r, offsets := n.Leader(mirror, 1, 2, 3), n.Leader(core.Definition{Name: "offsets", Policy: mirror.Policy}, 1, 2, 3)
	raft := n.Leader(core.Definition{Policy: core.Majority(3), Keep: core.Keep{Tier: core.Tiering{Upload: true}}}, 1, 2, 3)
	n.LowOnSpace(2)
	equal(t, "a full follower may rejoin", offsets.MayRejoin(2), false)
	equal(t, "accepts messages with one full follower", raft.CheckAppend(true) == nil, true)
	n.LowOnSpace(3)
	equal(t, "two full followers", raft.CheckAppend(true).Detail, "too few replicas have free disk space")
	r.Def.Members[1].InSync = false
	equal(t, "rejoins with enough in-sync replicas", r.MayRejoin(2), false)
	r.Def.Members[2].InSync = false
	equal(t, "rejoins with too few", r.MayRejoin(2), true)
	n.Peers.SetLowOnSpace(true)
	equal(t, "full leader", r.CheckAppend(true).Detail, "the leader's disk is full")
	n.Disconnect(3)
	n.Metadata.Submit(storage.Write{})
	r.Submit(storage.Write{Write: core.Write{Fill: true}})
	w := n.Take().Writes
	equal(t, "reserve of the metadata, and of a catch-up that is needed to commit",
		[]core.Reserve{w[0].Reserve, w[1].Reserve}, []core.Reserve{core.ReserveNone, core.ReserveHalf})
}

func TestRulesThatDeleteNothingAreWrittenAtOnce(t *testing.T) {
	for keep, want := range map[core.Keep]int{{}: 1, {MsMax: 1}: 0, {BytesMax: 1}: 0, {Compact: true}: 0} {
		n := shardtest.NewNode(t, 3)
		r := n.Follower(core.Definition{Policy: mirror.Policy, Keep: keep}, 2, 1, 3)
		n.Meta.SetMember(false)
		r.WriteRules(0)
		equal(t, fmt.Sprintf("%+v", keep), len(n.Take().Writes), want)
	}
}

// reclaimedAfter returns the second in which the disk is first told to free space, or -1. It calls each before every second.
func reclaimedAfter(n *shardtest.Node, each func(second int)) int {
	for second := range 120 {
		each(second)
		for _, w := range n.Take().Writes {
			n.Writer.Flushed(w.ID)
			if w.Reclaim != nil {
				return second
			}
		}
		n.Advance(core.Second)
	}
	return -1
}

func TestSpaceIsFreedWhenTheLastRequestToKeepItEnds(t *testing.T) {
	type event = func(*shardtest.Node, *shardtest.Replica)
	backup := func(seconds core.Time) event {
		return func(n *shardtest.Node, _ *shardtest.Replica) {
			n.Disk.KeepAcknowledged(n.Loop.Now.Mono + seconds*core.Second)
		}
	}
	link := func(seconds core.Time) event {
		return func(n *shardtest.Node, _ *shardtest.Replica) {
			n.Disk.RetainAcknowledged(n.Loop.Now.Mono, seconds*core.Second)
		}
	}
	for name, tt := range map[string]struct {
		events map[int]event // by second; the checkpoint begins in second 2
		want   int
	}{
		"ended backup":    {map[int]event{0: backup(2)}, 2},
		"backup":          {map[int]event{0: backup(60)}, 60},
		"extended backup": {map[int]event{0: backup(60), 30: backup(60)}, 90},
		"shorter link":    {map[int]event{0: link(60), 1: link(10)}, 60},
		"longer link":     {map[int]event{0: link(10), 1: link(60)}, 61},
		"renewed link":    {map[int]event{0: link(60), 50: link(60)}, 62},
		"shortened link":  {map[int]event{0: link(60), 10: link(100), 40: link(70)}, 72},
		"dropped":         {map[int]event{0: backup(60), 30: func(_ *shardtest.Node, r *shardtest.Replica) { r.Drop() }}, -1},
		"catching up":     {map[int]event{0: backup(60), 30: func(_ *shardtest.Node, r *shardtest.Replica) { r.IsCatchingUp = true }}, -1},
		"freed by a later checkpoint": {map[int]event{0: backup(60), 30: func(n *shardtest.Node, r *shardtest.Replica) {
			backup(0)(n, r)
			r.Add("m")
			equal(t, "in the later checkpoint", checkpoint(n, r).Reclaim != nil, true)
		}}, -1},
	} {
		n := shardtest.NewNode(t, 1)
		n.Disk.TailBytes = 1
		r := n.Leader(sole, 1)
		r.Add("m")
		tt.events[2] = func(*shardtest.Node, *shardtest.Replica) { r.CheckpointIfDue() }
		equal(t, name, reclaimedAfter(n, func(second int) {
			if do := tt.events[second]; do != nil {
				do(n, r)
			}
		}), tt.want)
	}
}

func TestRestartedQueueFreesItsSpaceIfMuchOfItIsUnused(t *testing.T) {
	for name, tt := range map[string]struct {
		checkpoint bool
		unused     int64
		want       int
	}{"much": {true, 1<<20 + 1, 60}, "little": {true, 1 << 20, -1}, "no checkpoint": {false, 2 << 20, -1}} {
		n := shardtest.NewNode(t, 1)
		r := n.Leader(sole, 1)
		r.Add("m")
		if tt.checkpoint {
			r.DropTail()
		}
		_, live := r.Queue.Live()
		n.Writer.ReclaimAfterRestart(r.Replica, live+tt.unused)
		equal(t, name, reclaimedAfter(n, func(int) {}), tt.want)
	}
}

func TestQueueThatHasCaughtUpFreesTheSpaceOfItsEarlierMessages(t *testing.T) {
	for name, largeState := range map[string]int{"small queue": 1 << 20, "large queue": 0} {
		n := shardtest.NewNode(t, 1)
		n.Disk.LargeState = largeState
		leader := n.Leader(sole, 1)
		leader.Add("m")
		install := storage.Write{Write: core.Write{Install: leader.BeginCheckpoint()}}
		n.Follower(sole, 1).Install(&install, 1)
		n.Compute()
		n.Take()
		n.Advance(core.Minute)
		writes := n.Take().Writes
		if len(writes) != 1 || writes[0].Reclaim == nil {
			t.Fatalf("%s: got writes %+v, want one reclaim", name, writes)
		}
		equal(t, name, *writes[0].Reclaim, core.Reclaim{Below: 1, Keep: []core.OffsetRange{{From: 0, To: 0}}})
	}
}

// retried lets the disk reject some writes, and returns them as they are retried.
func retried(n *shardtest.Node, r *shardtest.Replica, writes ...storage.Write) (again []core.Write) {
	for _, w := range writes {
		r.Submit(w)
	}
	for _, w := range n.Take().Writes {
		n.Writer.Failed(w.ID, full)
	}
	n.Advance(core.Second)
	for _, w := range n.Take().Writes {
		if w.Attempt != 0 {
			again = append(again, w)
		}
	}
	return again
}

func TestFetchedEntriesAreRetriedOnlyWhileTheirTransferCanComplete(t *testing.T) {
	for _, state := range []string{"abandoned", "catching up", "interrupted", "replacing", "installing"} {
		n := shardtest.NewNode(t, 3)
		r, fetched, last := n.Follower(mirror, 2, 1, 3), entries(1), storage.Write{}
		r.IsCatchingUp, r.IsInterrupted, r.IsReplacing = state == "catching up", state == "interrupted", state == "replacing"
		fetched.Fill = true
		if state == "installing" {
			last.Install = &core.Checkpoint{}
		}
		discard := storage.Write{Write: core.Write{Fill: true, Anew: true}}
		equal(t, state, len(retried(n, r, fetched, discard, last)), map[bool]int{true: 2, false: 3}[state == "abandoned"])
	}
}

func TestEntriesBelowAnUploadedCheckpointMayUseMoreOfTheReserve(t *testing.T) {
	for name, tt := range map[string]struct {
		earlierCheckpoint, checkpointFirst bool
		released, base                     core.Offset
		want                               bool // for the entry below the checkpoint
	}{
		"uploaded":                      {true, false, 3, 2, true},
		"first checkpoint":              {false, false, 3, 2, true},
		"checkpoint was rejected first": {true, true, 3, 2, true},
		"not released":                  {true, false, 2, 2, false},
		"the disk ends at a checkpoint": {true, false, 3, 1, false},
	} {
		n := shardtest.NewNode(t, 3)
		r := n.Follower(mirror, 2, 1, 3)
		r.Add("a")
		if tt.earlierCheckpoint {
			r.DropTail()
		}
		r.Add("b", "c")
		r.Upload(3, tt.released)
		writes := []storage.Write{entries(3), {Snapshot: &core.Checkpoint{Index: 3, Next: 3}}, entries(4)}
		writes[0].Entries[0].Base = tt.base
		if tt.checkpointFirst {
			writes[0], writes[1] = writes[1], writes[0]
		}
		var got []bool
		for _, w := range retried(n, r, writes...) {
			if len(w.Entries) > 0 {
				got = append(got, w.Reserve == core.ReserveThreeQuarters)
			}
		}
		equal(t, name+": retried entries", len(got), 2)
		equal(t, name+": below the checkpoint", got[0], tt.want)
		equal(t, name+": above the checkpoint", got[1], false)
	}
}

func TestFullDiskIsLoggedOncePerMinuteUnlessTheReplicaWasDropped(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	type result struct {
		blocked bool
		logged  int
	}
	reject := func(after core.Time, dropped bool) result {
		n.Advance(after)
		r := n.Follower(mirror, 2, 1, 3)
		r.Submit(entries(1))
		if dropped {
			r.Drop()
		}
		blocked, _ := n.Writer.Failed(n.Take().Writes[0].ID, full)
		return result{blocked != nil, len(n.Logged())}
	}
	equal(t, "dropped replica", reject(0, true), result{})
	equal(t, "first rejection", reject(0, false), result{blocked: true, logged: 1})
	equal(t, "within a minute", reject(core.Minute-1, false), result{blocked: true})
	equal(t, "after a minute", reject(1, false), result{blocked: true, logged: 1})
}

func TestChangedRulesAreWrittenWithoutTheTieringSettings(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	def := *r.Def
	def.Keep = core.Keep{MsMax: 60_000, Tier: core.Tiering{Upload: true}}
	r.Update(&def)
	equal(t, "rules", *n.Take().Writes[0].Keep, core.Keep{MsMax: 60_000, SegmentBytes: 64 << 20, SegmentMs: def.Keep.SegmentAgeMs()})
}
