package storage_test

import (
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/queue"
	"trine/internal/core/shard/shardtest"
)

func TestCheckpointIsDueASecondAfterALargeBacklogHasLeft(t *testing.T) {
	for size, want := range map[int]bool{200_000: false, 300_000: true} {
		n := shardtest.NewNode(t, 1)
		n.Disk.TailBytes, n.Disk.TailsBytes = 100_000, 1<<30
		r := n.Leader(sole, 1)
		r.Add(strings.Repeat("m", size))
		equal(t, "checkpoint with the message", checkpoint(n, r) != nil, true)
		var effects queue.Effects
		r.Queue.Lead(n.Loop.Now)
		r.Queue.Purge()
		r.Queue.Turn(n.Loop.Now, &effects)
		equal(t, "error", r.Propose(core.Entry{Kind: core.EntryQueue, Data: effects.Propose}), nil)
		r.Commit()
		equal(t, "checkpoint at once", checkpoint(n, r) != nil, false)
		n.Advance(core.Second)
		equal(t, "checkpoint after a second", checkpoint(n, r) != nil, want)
		r.Add("m")
		n.Advance(core.Second)
		equal(t, "another checkpoint", checkpoint(n, r) != nil, false)
	}
}
