package storage_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/replica"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/storage"
)

// grow commits an entry with exactly the given size.
func grow(r *shardtest.Replica, size int) {
	_ = r.Propose(core.Entry{Kind: core.EntryQueue, Data: make([]byte, size-core.EntryOverhead)})
	r.Commit()
}

// crowd limits all tails to 100,000 bytes, and gives the other shards some tails of the same size.
func crowd(n *shardtest.Node, tails, size int) {
	var others replica.Tails
	for range tails {
		others.Weigh(new(0), size)
	}
	n.Disk.TailBytes, n.Disk.TailsBytes = 1<<20, 100_000
	n.Writer.SetNodeTails(others)
}

func TestSpareTailBytesCountsTheTailsOfAllShards(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	crowd(n, 2, 30_000)
	n.Writer.Tails.Weigh(new(0), 50_000)
	equal(t, "spare bytes", n.Writer.SpareTailBytes(), -10_000)
}

func TestCheckpointIsDueWithTheFirstByteAboveItsLimit(t *testing.T) {
	type change = func(*shardtest.Node, *shardtest.Replica)
	state := func(machine, memory int) change {
		return func(_ *shardtest.Node, r *shardtest.Replica) {
			r.Checkpoint = &core.Checkpoint{Machine: make([]byte, machine), Memory: make([]byte, memory)}
		}
	}
	for name, tt := range map[string]struct {
		metadata bool
		change   change
		limit    int
	}{
		"stream":         {false, state(0, 0), 10_000},
		"small metadata": {true, state(storage.DefaultTailBytes, 0), 10_000},
		"large metadata": {true, state(storage.DefaultTailBytes+1, 0), storage.DefaultTailBytes + 1},
		"followers lag":  {false, func(_ *shardtest.Node, r *shardtest.Replica) { r.Elect() }, 40_000},
		"followers have everything": {false, func(_ *shardtest.Node, r *shardtest.Replica) {
			r.Elect()
			r.Log.Followers[1].Match, r.Log.Followers[2].Match = 1, 1
		}, 10_000},
		"limit of all tails": {false, func(n *shardtest.Node, _ *shardtest.Replica) { crowd(n, 1, 30_000) }, 70_000},
		"share of all tails": {false, func(n *shardtest.Node, _ *shardtest.Replica) { crowd(n, 3, 40_000) }, 25_000},
		"minimum share":      {false, func(n *shardtest.Node, _ *shardtest.Replica) { crowd(n, 100, 2000) }, 4096},
		"checkpoint is larger than the share": {false, func(n *shardtest.Node, r *shardtest.Replica) {
			crowd(n, 3, 40_000)
			state(20_000, 10_000)(n, r)
		}, 30_000},
	} {
		for excess := range 2 {
			n := shardtest.NewNode(t, 3)
			n.Disk.TailBytes = 10_000
			r := n.Follower(mirror, 1, 2, 3)
			if tt.metadata {
				r = n.Metadata
			}
			tt.change(n, r)
			grow(r, tt.limit+excess)
			equal(t, fmt.Sprint(name, ", excess of ", excess), checkpoint(n, r) != nil, excess > 0)
		}
	}
}

func TestCrowdedTailsCauseOneCheckpointPerSecond(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	crowd(n, 3, 40_000)
	checkpointsAfter := func(pause core.Time) bool {
		n.Advance(pause)
		grow(r, 30_000)
		return checkpoint(n, r) != nil
	}
	equal(t, "first checkpoint", checkpointsAfter(0), true)
	equal(t, "checkpoint within a second", checkpointsAfter(core.Second-1), false)
	equal(t, "checkpoint after a second", checkpointsAfter(1), true)
}

func TestCheckpointForgetsOnlyOldSessionsOfEndedProcesses(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	n.Disk.TailBytes, n.Meta.Session = 1, core.SessionOf(50) // a process that has not registered yet
	n.Disk.Start(n.Loop.Now.Mono)
	r := n.Follower(mirror, 2, 1, 3)
	for _, process := range []core.Incarnation{50, 2, 60, 61} {
		_ = r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: shardtest.Batch(core.SessionOf(process), 0, 1, "m")})
	}
	var sessions []int
	for _, pause := range []core.Time{core.Hour, 1} {
		n.Advance(pause)
		r.Add("from an ended process, but recent")
		checkpoint(n, r)
		sessions = append(sessions, r.Memory.Producers())
	}
	equal(t, "sessions in this node's first hour, and afterward", sessions, "[5 3]")
}

func TestCheckpointOfTheMetadataRestoresItsStreams(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	before := n.Define(mirror, 1, 2, 3)
	w := storage.Write{Write: core.Write{Install: n.Metadata.BeginCheckpoint()}}
	after := n.Define(mirror, 1, 2, 3)
	n.Metadata.Install(&w, 0)
	equal(t, "error", n.Take().Stop, nil)
	equal(t, "has the earlier stream", n.Meta.Catalog.Stream(before.ID) != nil, true)
	equal(t, "has the later stream", n.Meta.Catalog.Stream(after.ID) != nil, false)
	w.Install.Machine = []byte{0xff}
	n.Metadata.Install(&w, 0)
	equal(t, "an invalid checkpoint stops the node", n.Take().Stop != nil, true)
}

func TestCheckpointIsWrittenAndChargedByItsSize(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	r, values := n.Leader(sole, 1), record.Builder{}
	values.Reset(-1, 0, 1)
	for i := range core.Stamp(2000) {
		values.Add(&core.Record{Stamp: -1, Expires: 1<<40 + i*i})
	}
	_ = r.Propose(core.Entry{Kind: core.EntryBatch, Count: 2000, Data: values.Finish()})
	r.Commit()
	r.WaitForFlush(true)
	equal(t, "checkpoint below the limit", checkpoint(n, r), nil)
	equal(t, "applies early again", r.AppliesEarly(), true)
	n.Disk.TailBytes = 1
	cp := checkpoint(n, r).Checkpoint
	equal(t, "large", len(cp.Machine) > 2<<10, true)
	equal(t, "cost", n.Loop.FullBudget()-n.Loop.Budget(), 8+len(cp.Machine)>>10)
	equal(t, "bytes in the tail", r.Log.Tail().Bytes(), 0)
	r.BeginCheckpoint()
	r.CancelCheckpoint()
	r.Add("m")
	equal(t, "after a canceled one", checkpoint(n, r) != nil, true)
}

func TestMetadataIsMarkedOnceItsPostponedCheckpointIsEncoded(t *testing.T) {
	for _, postponed := range []bool{false, true} {
		n := shardtest.NewNode(t, 1)
		n.Disk.TailBytes = 1
		n.Metadata.Add("m")
		n.Marked()
		if postponed {
			n.Loop.Spend(n.Loop.FullBudget())
		}
		n.Metadata.CheckpointIfDue()
		equal(t, "encoding", n.Metadata.Encoding(), postponed)
		n.Advance(core.Second)
		equal(t, "encoding afterward", n.Metadata.Encoding(), false)
		equal(t, "marked afterward", n.Marked(), postponed)
		equal(t, "writes afterward", len(n.Take().Writes), 1)
	}
}

func TestTrimAndManifestReachTheDisk(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 2, 1, 3)
	r.Add("a", "b")
	_ = r.Propose(core.Entry{Kind: core.EntryTrim, Data: []byte{7: 1}})
	r.Commit()
	equal(t, "trim", n.Take().Writes[0].Trim, 1)
	r.Upload(2, 0)
	cp := checkpoint(n, r).Checkpoint
	opened, _ := n.Writer.Open(new(n.Group.Open(r.ID, r.Def, false)), r, &core.Recovered{Checkpoint: cp})
	installed, w := n.Follower(mirror, 2, 1, 3), storage.Write{Write: core.Write{Install: cp}}
	installed.Install(&w, 0)
	equal(t, "has objects after a restart", opened.HasObjects, true)
	equal(t, "has objects after a catch-up", installed.HasObjects, true)
}

func TestCheckpointOfTheMetadataWithAnInvalidStreamStateIsRefused(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	w := storage.Write{Write: core.Write{Install: n.Metadata.BeginCheckpoint()}}
	w.Install.Memory = []byte{0xff}
	n.Metadata.Install(&w, 0)
	equal(t, "stopped", n.Loop.Out.Stop != nil, true)
	equal(t, "log", n.Logged(), []string{"failed to read checkpoint"})
}

func TestLargeTailIsDroppedAtOnceFarAboveTheLimit(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(mirror, 1, 2, 3)
	r.Elect() // its followers lag
	crowd(n, 100, 1<<20)
	for range 3 {
		grow(r, 100_000)
		equal(t, "checkpoint", checkpoint(n, r) != nil, true)
	}
	grow(r, 1000)
	equal(t, "checkpoint of a small tail", checkpoint(n, r) != nil, false)
}
