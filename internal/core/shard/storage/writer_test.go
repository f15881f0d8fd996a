package storage_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/storage"
	"trine/internal/core/stream"
)

var (
	equal  = shardtest.Equal
	mirror = core.Definition{Policy: core.InSync(3, 2, core.FlushEach)}
	sole   = core.Definition{Policy: core.Single(core.FlushEach), Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}
	full   = &core.Error{Kind: core.Full}
)

func entries(index core.Index) storage.Write {
	return storage.Write{Write: core.Write{Entries: []core.Entry{{Index: index}}}}
}

func TestFlushedWriteIsReportedToTheLog(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r, done := n.Follower(mirror, 2, 1, 3), 0
	r.Submit(r.Prepare(&core.Write{ID: 7, Entries: make([]core.Entry, 1)}, false))
	r.Submit(storage.Write{Done: func() { done++ }, Write: core.Write{Entries: make([]core.Entry, 1)}})
	r.Submit(storage.Write{})
	r.Submit(storage.Write{})
	writes, start := n.Take().Writes, n.Loop.Now.Mono
	var attention []bool
	for i, w := range append(writes, writes[0]) {
		if i == 3 {
			r.Drop()
		}
		_, ok := n.Writer.Flushed(w.ID)
		attention = append(attention, ok)
		n.Advance(1)
	}
	equal(t, "writes that need attention", attention, []bool{true, false, true, false, false})
	equal(t, "calls of Done", done, 1)
	equal(t, "calls of the log", r.Log.Calls(), []string{"Persisted 7"})
	equal(t, "time of the last client write", n.Writer.ClientAt-start, 0)
}

func TestEachWriteOfABurstIsCompleted(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	for range core.KeptMost + 2 {
		r.Submit(storage.Write{})
	}
	for i, w := range n.Take().Writes {
		if _, ok := n.Writer.Flushed(w.ID); !ok {
			t.Fatalf("write %d is unknown", i)
		}
	}
}

func TestRejectedWritesAreRetriedInOrder(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	n.Disk.TailBytes = 1
	r.Add("m")
	checkpoint(n, r) // it is not one of the ordered writes
	for i := range core.Index(3) {
		r.Submit(entries(i + 1))
	}
	writes := n.Take().Writes
	type result struct{ blocked, first bool }
	fail := func(i int, err error) result {
		blocked, first := n.Writer.Failed(writes[i].ID, err)
		return result{blocked == r.Replica, first}
	}
	equal(t, "first rejection", fail(1, full), result{blocked: true, first: true})
	equal(t, "second rejection", fail(0, &core.Error{Kind: core.Invalid}), result{blocked: true})
	equal(t, "write that has already failed", fail(0, full), result{})
	r.Submit(entries(4))
	r.Submit(storage.Write{Write: core.Write{Fill: true, Entries: make([]core.Entry, 1)}}) // of an abandoned transfer
	n.Advance(core.Second)
	equal(t, "retries while a write is in flight", len(n.Loop.Out.Writes), 0)
	equal(t, "blocked", r.Blocked(), true)
	equal(t, "log entries", len(n.Logged()), 1)
	fail(2, full)
	n.Advance(n.Heartbeat)
	var order []core.Index
	for _, w := range n.Loop.Out.Writes {
		order = append(order, w.Entries[0].Index)
		equal(t, "attempt", w.Attempt, n.Loop.Out.Writes[0].ID)
	}
	equal(t, "order of the retries", order, []core.Index{1, 2, 3, 4})
	equal(t, "blocked after the retry", r.Blocked(), false)
	writes = n.Take().Writes
	fail(0, full)
	equal(t, "logged again", n.Logged(), "[]")
	fail(1, &core.Error{Kind: core.Unknown})
	equal(t, "another error stops the node", n.Loop.Out.Stop != nil, true)
	equal(t, "log entries for that error", len(n.Logged()), 1)
}

func TestRemovalIsRetriedUnlessTheReplicaHasReturned(t *testing.T) {
	for _, replaced := range []bool{true, false} {
		n := shardtest.NewNode(t, 3)
		r := n.Follower(mirror, 2, 1, 3)
		r.Drop()
		n.Writer.Remove(r.Replica)
		blocked, _ := n.Writer.Failed(n.Take().Writes[0].ID, full)
		n.Writer.RetryRemove(blocked, func() bool { return replaced })
		n.Advance(core.Second)
		equal(t, "retried", len(n.Take().Writes) == 1, !replaced)
	}
}

func TestRulesThatDeleteRecordsWaitForTheRegistration(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(core.Definition{Policy: mirror.Policy, Keep: core.Keep{MsMax: 5000}}, 2, 1, 3)
	type write struct {
		deletes bool
		cut     core.Index
	}
	written := func() (list []write) {
		for _, w := range n.Take().Writes {
			list = append(list, write{w.Keep != nil && w.Keep.MsMax > 0, w.Cut})
		}
		return list
	}
	n.Meta.SetMember(false)
	r.WriteRules(0)
	r.WriteRules(4)
	equal(t, "before", written(), []write{{cut: 4}})
	n.Meta.SetMember(true)
	r.WritePendingRules()
	r.WritePendingRules()
	r.Update(new(*r.Def))
	equal(t, "after", written(), []write{{deletes: true}})
	r.Add("m")
	r.Upload(1, 0)
	r.FollowManifest()
	r.FollowManifest()
	equal(t, "with objects", written(), []write{{deletes: false}})
}

func TestFirstWriteCarriesTheRules(t *testing.T) {
	tiered := func(local int64) core.Tiering { return core.Tiering{Upload: true, LocalBytes: local} }
	for name, tt := range map[string]struct {
		def                    core.Definition
		bytesMax, segmentBytes int64
	}{
		"plain":                 {core.Definition{Keep: core.Keep{BytesMax: 9, SegmentBytes: 5}}, 9, 5},
		"fenced":                {core.Definition{Keep: core.Keep{BytesMax: 9, SegmentBytes: 5}, Role: core.RoleFenced}, 0, 5},
		"tiered":                {core.Definition{Keep: core.Keep{BytesMax: 9, Tier: tiered(0)}}, 9, 64 << 20},
		"small local retention": {core.Definition{Keep: core.Keep{Tier: tiered(8 << 20)}}, 0, 2 << 20},
		"tiny local retention":  {core.Definition{Keep: core.Keep{Tier: tiered(8)}}, 0, 1 << 20},
	} {
		n := shardtest.NewNode(t, 1)
		r, _ := n.Writer.Open(new(n.Group.Open(5, &core.Stream{Definition: tt.def}, false)), nil, nil)
		n.Writer.Remove(&r)
		equal(t, "removals of an empty replica", len(n.Take().Writes), 0)
		first, second := r.Prepare(&core.Write{}, false), r.Prepare(&core.Write{}, false)
		equal(t, name+": maximum bytes", first.Keep.BytesMax, tt.bytesMax)
		equal(t, name+": segment size", first.Keep.SegmentBytes, tt.segmentBytes)
		equal(t, name+": rules in the second write", second.Keep, nil)
	}
}

func TestFullDisksRejectMessagesButKeepTheReserveForConsumers(t *testing.T) {
	const none, half, most = core.ReserveNone, core.ReserveHalf, core.ReserveThreeQuarters
	tiered := core.Definition{Policy: mirror.Policy, Keep: core.Keep{Tier: core.Tiering{Upload: true}}}
	offsets := core.Definition{Name: "offsets", Policy: mirror.Policy}
	for name, tt := range map[string]struct {
		def             core.Definition
		low             []core.NodeID
		stalled, accept bool
		write, fetched  core.Reserve
		rejoins         bool // node 2
	}{
		"enough space":           {mirror, nil, false, true, none, none, true},
		"one follower":           {mirror, []core.NodeID{2}, false, true, none, none, false},
		"both followers":         {mirror, []core.NodeID{2, 3}, false, false, none, none, false},
		"all disks":              {mirror, []core.NodeID{1, 2, 3}, false, false, half, none, false},
		"offsets":                {offsets, nil, false, true, half, half, true},
		"offsets on all disks":   {offsets, []core.NodeID{1, 2, 3}, false, true, most, most, true},
		"tiered":                 {tiered, nil, true, true, half, none, true},
		"tiered, one follower":   {tiered, []core.NodeID{2}, false, true, half, none, false},
		"tiered, no uploads":     {tiered, []core.NodeID{2}, true, false, half, none, false},
		"tiered, both followers": {tiered, []core.NodeID{2, 3}, false, false, half, none, false},
		"tiered, the leader":     {tiered, []core.NodeID{1}, false, false, half, none, true},
	} {
		n := shardtest.NewNode(t, 3)
		n.Disk.ConsumerState = func(name string) bool { return name == "offsets" }
		n.Disk.SetUploadsStalled(tt.stalled)
		r := n.Leader(tt.def, 1, 2, 3)
		for _, id := range tt.low {
			if id == 1 {
				n.Peers.SetLowOnSpace(true)
			} else {
				n.LowOnSpace(id)
			}
		}
		r.Submit(storage.Write{})
		r.Submit(storage.Write{Write: core.Write{Fill: true}})
		w := n.Take().Writes
		equal(t, name+": accepts messages", r.CheckAppend(true) == nil, tt.accept)
		equal(t, name+": accepts other entries", r.CheckAppend(false) == nil, true)
		equal(t, name+": reserve", w[0].Reserve, tt.write)
		equal(t, name+": reserve for fetched entries", w[1].Reserve, tt.fetched)
		equal(t, name+": may rejoin", r.MayRejoin(2), tt.rejoins)
		r.FillDisk()
		equal(t, name+", blocked", r.CheckAppend(false).Kind, core.Full)
		n.Disk.SetCongested(true)
		equal(t, name+", congested", r.CheckAppend(false).Kind, core.Unavailable)
	}
}

// checkpoint calls CheckpointIfDue, and completes and returns the resulting write, if there is one.
func checkpoint(n *shardtest.Node, r *shardtest.Replica) *core.Write {
	r.CheckpointIfDue()
	r.CheckpointIfDue()
	for _, w := range n.Take().Writes {
		n.Writer.Flushed(w.ID)
		return &w
	}
	return nil
}

func TestCheckpointIntervalOfAQueueGrowsWithItsState(t *testing.T) {
	for state, want := range map[int]int{0: 1_000_000, 1 << 19: 1_000_000, 1 << 20: 2_000_000, 8 << 20: 3_000_000, 30 << 20: 4_000_000} {
		n := shardtest.NewNode(t, 1)
		n.Disk.TailBytes, n.Disk.TailsBytes = 1_000_000, 6_000_000
		r, published := n.Leader(sole, 1), 0
		for r.Checkpoint = (&core.Checkpoint{Machine: make([]byte, state)}); checkpoint(n, r) == nil; published += 500_000 {
			r.Add(string(make([]byte, 500_000)))
		}
		equal(t, fmt.Sprint("published bytes with a state of ", state), published, want)
		equal(t, fmt.Sprint("checkpoint index with a state of ", state), r.Checkpointed(), r.Applied)
	}
}

func TestOldTailCausesACheckpoint(t *testing.T) {
	for name, tt := range map[string]struct {
		keep   core.Keep
		leader bool // with a lagging follower
		want   core.Time
	}{
		"no limit":        {core.Keep{}, false, 5 * core.Minute},
		"compacted":       {core.Keep{Compact: true}, false, 15 * core.Second},
		"short segments":  {core.Keep{SegmentMs: 20_000}, false, 10 * core.Second},
		"tiny segments":   {core.Keep{SegmentMs: 1000}, false, 5 * core.Second},
		"a follower lags": {core.Keep{Compact: true}, true, 75 * core.Second},
	} {
		n := shardtest.NewNode(t, 3)
		r := n.Follower(core.Definition{Policy: mirror.Policy, Keep: tt.keep}, 1, 2, 3)
		if tt.leader {
			r.Elect()
		}
		checkpoint(n, r)
		n.Advance(core.Hour)
		r.Add("m")
		checkpoint(n, r)
		n.Advance(tt.want - 1)
		equal(t, name+", too early", checkpoint(n, r), nil)
		n.Advance(1)
		equal(t, name, checkpoint(n, r) != nil, true)
	}
}

func TestCheckpointIsDueIfAllTailsAreTooLarge(t *testing.T) {
	for name, tt := range map[string]struct {
		size, others int
		leader, want bool
	}{
		"below the limit": {60_000, 0, false, false}, "above its share": {60_000, 50_000, false, true}, "small": {1000, 200_000, false, false},
		"a follower lags": {60_000, 300_000, true, false}, "far above the limit": {60_000, 400_000, true, true},
	} {
		n, others := shardtest.NewNode(t, 3), replica.Tails{}
		n.Disk.TailsBytes = 100_000
		others.Weigh(new(0), tt.others)
		n.Writer.SetNodeTails(others)
		r := n.Follower(mirror, 1, 2, 3)
		r.Add(string(make([]byte, tt.size)))
		if tt.leader {
			r.Elect()
		}
		equal(t, name, checkpoint(n, r) != nil, tt.want)
	}
}

func TestIdleReplicaWritesACheckpointOfWhatIsFlushed(t *testing.T) {
	for name, change := range map[string]func(*shardtest.Replica){
		"":            func(*shardtest.Replica) {},
		"unflushed":   func(r *shardtest.Replica) { r.Log.State.Committed = 0 },
		"catching up": func(r *shardtest.Replica) { r.IsCatchingUp = true },
		"sealed":      func(r *shardtest.Replica) { r.Sealed = true },
	} {
		n := shardtest.NewNode(t, 1)
		r, now := n.Leader(sole, 1), n.Loop.Now.Mono
		equal(t, "empty", r.CheckpointIfIdle(0, now), 0)
		r.Add("m")
		change(r)
		n.Advance(5 * core.Second)
		equal(t, "due with an unapplied entry", r.CheckpointIfIdle(2, now), 0)
		equal(t, "delay", r.CheckpointIfIdle(1, now)-now, 5*core.Second)
		equal(t, "checkpointing before it is due", r.Checkpointing, false)
		n.Advance(1)
		r.CheckpointIfIdle(1, now)
		equal(t, name+": checkpointing", r.Checkpointing, name == "")
		equal(t, name+": applies early", r.AppliesEarly(), name != "unflushed")
	}
}

func TestSpaceOfAcknowledgedMessagesIsKeptOnRequest(t *testing.T) {
	for name, keep := range map[string]func(d *storage.Disk, now core.Time){
		"":       func(*storage.Disk, core.Time) {},
		"backup": func(d *storage.Disk, now core.Time) { d.KeepAcknowledged(now + core.Minute) },
		"link": func(d *storage.Disk, now core.Time) {
			d.RetainAcknowledged(now, core.Minute)
			d.RetainAcknowledged(now, 1)
		},
	} {
		n := shardtest.NewNode(t, 1)
		n.Disk.TailBytes = 1
		r := n.Leader(sole, 1)
		keep(&n.Disk, n.Loop.Now.Mono)
		for range 3 {
			r.Add("m")
			equal(t, name+": in the checkpoint", checkpoint(n, r).Reclaim != nil, name == "")
		}
		if name == "" {
			n.Writer.ReclaimAfterRestart(r.Replica, 1<<20)
			n.Writer.ReclaimAfterRestart(r.Replica, 2<<20)
		}
		r.IsReplacing = true
		n.Advance(core.Minute)
		equal(t, name+": during a repair", len(n.Take().Writes), 0)
		r.IsReplacing = false
		n.Advance(core.Second)
		equal(t, name+": afterward", len(n.Take().Writes), map[bool]int{true: 1, false: 2}[name == ""])
	}
}

func TestInstalledCheckpointReplacesTheState(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	source := n.Leader(mirror, 1, 2, 3)
	source.Add("a", "b")
	source.Upload(2, 1)
	for kept, start := range []core.Offset{1, 2} {
		r := n.Follower(mirror, 2, 1, 3)
		r.SetStart(2)
		w := r.Prepare(&core.Write{Install: source.BeginCheckpoint()}, false)
		r.Install(&w, core.Index(kept))
		r.Submit(w)
		equal(t, "applied index", r.Applied, 4)
		equal(t, "start", r.Start, start)
		equal(t, "replaces the log", w.Replaces, kept == 0)
		equal(t, "has rules", w.Keep != nil, true)
		equal(t, "installing", r.Installing(), true)
		equal(t, "the source is installing", source.Installing(), false)
		r.Applied++
		r.Rewind(5)
		equal(t, "rewound", r.Applied, 4)
	}
	source.Rewind(1)
	equal(t, "rewound without a checkpoint", source.Applied, 0)
}

func TestFullDiskDeletesUploadedRecords(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	r.Add("a")
	r.DropTail()
	r.Add("b")
	r.Upload(2, 2)
	r.FillDisk()
	n.Advance(core.Second)
	equal(t, "trim", n.Take().Writes[0].Trim, 1)
	equal(t, "start", r.Start, 1)
}

func TestReplicaWithoutItsCheckpointKeepsItsVoteOrItsRecords(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	rec := &core.Recovered{Damage: "lost", State: core.HardState{Epoch: 3, Vote: 20, Commit: 5}, Checkpoint: &core.Checkpoint{Index: 5, Next: 9}}
	left := n.Writer.Salvage(n.Define(mirror, 1, 2, 3), rec)
	equal(t, "one of three: state", left.State, core.HardState{Epoch: 3, Vote: 20})
	equal(t, "one of three: checkpoint", left.Checkpoint, nil)
	equal(t, "one of three: data is removed", n.Take().Writes[0].Remove, true)
	def := n.Define(sole, 1)
	r, err := n.Writer.Open(new(n.Group.Open(def.ID, def, false)), nil, n.Writer.Salvage(def, rec))
	equal(t, "the only one: error", err, nil)
	equal(t, "the only one: corrupt", r.Corrupt, true)
	equal(t, "the only one: applied index", r.Applied, 5)
	equal(t, "the only one: next offset", r.Queue.Next(), 9)
	equal(t, "the only one: writes", len(n.Take().Writes), 0)
	left = n.Writer.Salvage(n.Define(core.Definition{Policy: core.Majority(1)}, 1), rec)
	equal(t, "the only voter", n.Logged(), "[the only replica lost its checkpoint; messages may be redelivered]")
	equal(t, "its group", left.Checkpoint.Members, replica.Alone(n.Self.Disk))
}

func TestDiskRecordsTheVersionAndTheCommitIndex(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	for version, want := range map[int]int{core.ClusterVersion: core.ClusterVersion, core.ClusterVersion + 1: 0} {
		raise := core.Entry{Kind: core.EntryCatalog, Data: stream.Enclose(n.Meta.Session, 1, catalog.Raise(core.Raise{To: version}))}
		n.Metadata.Prepare(&core.Write{Entries: []core.Entry{raise}}, false)
		equal(t, "version", n.Take().Mark, want)
	}
	r := n.Leader(mirror, 1, 2, 3)
	n.Writer.SaveCommit(r.Replica)
	r.Add("m")
	n.Metadata.Add("m")
	n.Writer.SaveCommit(n.Metadata.Replica)
	n.Writer.SaveCommit(r.Replica)
	writes := n.Take().Writes
	equal(t, "writes", len(writes), 1)
	equal(t, "stored state", *writes[0].State, core.HardState{Epoch: 1, Vote: 10, Commit: 1})
}

func TestModeChangeCutsTheLogAndReportsEarlierWrites(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	r.Add("m")
	r.Submit(r.Prepare(&core.Write{ID: 7}, false))
	r.Log.Calls()
	n.Writer.ChangeMode(r.Replica, r.Def, &core.HardState{}, 1)
	n.Writer.ChangeMode(r.Replica, r.Def, &core.HardState{}, 0)
	writes := n.Take().Writes
	n.Writer.Flushed(writes[0].ID)
	equal(t, "cut at the end of the log", writes[1].Cut, 0)
	equal(t, "cut before the end", writes[2].Cut, 1)
	equal(t, "calls of the log for the earlier write", r.Log.Calls(), []string{"Persisted 7"})
}

func TestRejectedWriteIsRetriedAfterAModeChangeWithAWriteInFlight(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	r.Submit(entries(1))
	n.Writer.ChangeMode(r.Replica, r.Def, &core.HardState{}, 0)
	for _, w := range n.Take().Writes {
		n.Writer.Flushed(w.ID)
	}
	r.Submit(entries(1))
	n.Writer.Failed(n.Take().Writes[0].ID, full)
	n.Advance(core.Second)
	equal(t, "retried writes", len(n.Take().Writes), 1)
	equal(t, "blocked", r.Blocked(), false)
}

func TestModeChangeFollowsRejectedEntriesAndAbandonsTheCheckpoint(t *testing.T) {
	for _, rejectedBefore := range []bool{true, false} {
		n := shardtest.NewNode(t, 3)
		n.Disk.TailBytes = 1
		r := n.Follower(mirror, 2, 1, 3)
		r.Add("m")
		r.Submit(r.Prepare(&core.Write{ID: 7, Entries: make([]core.Entry, 1)}, false))
		r.CheckpointIfDue()
		equal(t, "checkpointing", r.Checkpointing, true)
		rejectAll := func() {
			for _, w := range n.Take().Writes {
				n.Writer.Failed(w.ID, full)
			}
		}
		if rejectedBefore {
			rejectAll()
		}
		n.Writer.ChangeMode(r.Replica, r.Def, &core.HardState{}, 0)
		rejectAll()
		n.Advance(core.Second)
		writes := n.Take().Writes
		if len(writes) != 2 {
			t.Fatalf("retried %+v, want the entry and the mode change", writes)
		}
		equal(t, "entries in the first write", len(writes[0].Entries), 1)
		equal(t, "cut in the second write", writes[1].Cut, 1)
		r.Log.Calls()
		n.Writer.Flushed(writes[0].ID)
		equal(t, "calls of the new log", r.Log.Calls(), []string{"Persisted 7"})
	}
}
