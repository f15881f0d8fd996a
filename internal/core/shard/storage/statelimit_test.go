package storage_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/storage"
)

func reviewStates(n *shardtest.Node) int {
	return n.Writer.ReviewStates([]*storage.States{n.Writer.States})
}

func TestOnlyLargeStatesAreBlockedAndThenRejected(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	large, small := n.Leader(sole, 1), n.Leader(sole, 1)
	addBacklog(large, 100_000)
	addBacklog(small, 10)
	large.WeighState()
	small.WeighState()
	equal(t, "counted bytes", reviewStates(n), large.StateBytes()+small.StateBytes())
	for _, tt := range []struct {
		percent          int
		listed, rejected bool
	}{{78, false, false}, {82, true, false}, {98, true, false}, {102, true, true}, {98, true, true}, {78, true, false}, {73, false, false}} {
		n.Disk.StatesBytes = func() int { return large.StateBytes() * 100 / tt.percent }
		reviewStates(n)
		n.Advance(core.Second)
		var listed []core.StreamID
		if tt.listed {
			listed = append(listed, large.ID)
		}
		at := fmt.Sprint(tt.percent, "%: ")
		equal(t, at+"listed", n.Peers.Own().LargeStates, listed)
		equal(t, at+"large queue rejects", large.CheckState(-1) != nil, tt.rejected)
		equal(t, at+"small queue rejects", small.CheckState(-1) != nil, false)
	}
	n.Writer.Remove(large.Replica)
	equal(t, "counted bytes after a removal", reviewStates(n), small.StateBytes())
}

func TestFollowerWithoutMemoryStopsOnlyNewProducers(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Leader(mirror, 1, 2, 3)
	const known, unknown = 7, 8
	_ = r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: shardtest.Batch(known, 0, 1, "m")})
	report := *n.Peers.Get(2).Report()
	report.LargeStates, report.StateFull = []core.StreamID{r.ID}, true
	n.Peers.ReceiveHeartbeat(n.Peers.Get(2), &core.Beat{Wall: n.Loop.Now.Wall, Health: report})
	equal(t, "published", n.Take().View.Nodes[1].Health.StateFull, true)
	reviewStates(n)
	equal(t, "rejects at once", r.CheckState(unknown) != nil, false)
	n.Advance(core.Second)
	reviewStates(n)
	for producer, want := range map[int64]bool{known: false, unknown: true, -1: false} {
		equal(t, fmt.Sprint("rejects producer ", producer), r.CheckState(producer) != nil, want)
	}
}
