package rebuild_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/shardtest"
	"trine/internal/core/shard/storage"
)

// marksReplica reports whether an event makes the shard process the replica.
func (f *fixture) marksReplica(event func()) bool {
	f.Marked()
	event()
	return f.Marked()
}

// startedRepair returns a corrupt leader that has requested its only entry from node 2, that entry and the request.
func startedRepair(t *testing.T) (*fixture, core.Entry, *core.Fill) {
	f := newFixture(t, mirror, 1, 2, 3)
	first := *f.r.Log.Tail().Entry(1)
	f.base.DropTail()
	equal(t, "marked by the failed read", f.marksReplica(func() { f.m.ReadFailed(f.r.Base(), errCorrupt) }), true)
	equal(t, "log", f.Logged(), "[local replica is corrupt]")
	f.m.Tick(f.r)
	_, request := f.fetches()
	return f, first, request
}

// startedBackfill is like startedRepair for a follower that lacks an uploaded entry.
func startedBackfill(t *testing.T) (*fixture, core.Entry, *core.Fill) {
	f, first, surveys := partial(t)
	offerAll(surveys)
	_, request := f.fetches()
	return f, first, request
}

func TestSourceFollowsAcknowledgmentsAndItsRateLimit(t *testing.T) {
	serve := func(window, limit int) (*fixture, []*core.Filled) {
		f := newFixture(t, mirror, 1, 2, 3)
		for range 8 {
			f.base.Add(string(make([]byte, 32<<10)))
		}
		f.m.SetLimits(core.Copying{GiveBytesMax: limit})
		f.m.Receive(2, &core.Fill{Stream: f.r.ID, ID: 1, From: 2, Through: f.r.Applied, Window: window})
		return f, shardtest.Sent[*core.Filled](f.Take())
	}
	f, pieces := serve(1, 0)
	f.m.Receive(2, &core.FillAck{Stream: f.r.ID, Piece: pieces[0].Piece, Window: 1})
	equal(t, "pieces before and after the acknowledgment", []int{len(pieces), len(f.Take().Sends)}, "[1 1]")
	f.m.Disconnected(2)
	equal(t, "memory after the disconnection", f.m.Bytes(), 0)

	f, _ = serve(1<<20, 8<<10)
	f.m.Start()
	f.Advance(2 * core.Second)
	equal(t, "continues by itself", len(f.Take().Sends) > 0, true)
	equal(t, "idle since the start", f.m.Usage(f.Loop.Now.Mono, 0).Idle, 2*core.Second)
}

func TestCanceledTransferRejectsItsNextPiece(t *testing.T) {
	repair, first, request := startedRepair(t)
	catchUp := newFixture(t, raft, 2, 1, 3)
	catchUp.checkpoint(nil)
	_, other := catchUp.fetches()
	for f, request := range map[*fixture]*core.Fill{repair: request, catchUp: other} {
		f.m.Cancel(f.r)
		_, polls := f.Loop.Timers.Next() // for the transfers that have waited for this one
		first.Index = request.From
		f.m.Receive(2, &core.Filled{Stream: f.r.ID, ID: request.ID, Piece: 1, Entries: []core.Entry{first}, Next: request.From + 1})
		turn := f.Take()
		equal(t, "poll, writes and canceled request", []any{polls, len(turn.Writes), shardtest.Sent[*core.FillAck](turn)[0].Cancel}, []any{true, 0, request.ID})
	}
}

func TestCatchUpReportsItsResultToTheReplica(t *testing.T) {
	f := newFixture(t, raft, 2, 1, 3)
	equal(t, "marked by a checkpoint that it has", f.marksReplica(func() { f.checkpoint(func(m *core.Replicate) { m.Checkpoint.Index-- }) }), true)
	f.checkpoint(func(m *core.Replicate) { m.Checkpoint.Memory = nil })
	equal(t, "log", f.Logged(), "[failed to read checkpoint]")
	f.checkpoint(nil)
	equal(t, "marked and interrupted", []bool{f.marksReplica(func() { f.m.Disconnected(2) }), f.r.Interrupted()}, "[true true]")

	f.r.SetCorrupt(true)
	f.m.Tick(f.r)
	f.r.Empty = true
	f.m.Advance(f.r)
	equal(t, "interrupted and without rules after a repair has begun to write", []bool{f.r.Interrupted(), f.r.Empty}, "[false false]")
}

func TestCatchUpOfATieredReplicaPreparesEarly(t *testing.T) {
	f := newFixture(t, mirror, 2, 1, 3)
	f.r.SetStart(2)
	entries := f.offer(1, 1)
	f.m.ProposeMarks()
	equal(t, "marks requested before the entries arrive", len(f.Commands), 1)
	f.complete(entries, 0)
	equal(t, "while it waits for the mark", f.calls, "[wake false]")

	for low, want := range map[bool]core.Offset{false: 0, true: 2} {
		f = newFixture(t, mirror, 2, 1, 3)
		f.base.DropTail()
		f.Peers.SetLowOnSpace(low)
		f.offer(3, 3)
		equal(t, fmt.Sprint("start with little space = ", low), f.r.Start, want)
	}
}

func TestRepairIsProcessedAfterEachStep(t *testing.T) {
	f, first, request := startedRepair(t)
	equal(t, "marked by the last piece", f.marksReplica(func() {
		f.m.Receive(2, &core.Filled{Stream: f.r.ID, ID: request.ID, Piece: 1, Entries: []core.Entry{first}, Next: 2, Start: 1, Done: true})
		f.flush()
	}), true)
	equal(t, "progress", f.m.Progress(), []core.Rebuild{{Stream: f.r.ID, Reached: 2}})
	equal(t, "marked by a tick", f.marksReplica(func() { f.m.Tick(f.r) }), true)

	second := f.base.Add("c")
	f.base.DropTail()
	f.m.Advance(f.r)
	requests, request := f.fetches()
	equal(t, "requests for what has left the tail", requests, "[2:2]")
	f.supply(2, request, second)
	f.base.Add("d")
	f.m.Advance(f.r)
	equal(t, "marked by the write of the tail, and start", []any{f.marksReplica(func() { f.flush() }), f.r.Start}, "[true 1]")
}

func TestRepairTriesTheNextSourceAfterAFailure(t *testing.T) {
	f, _, _ := startedRepair(t)
	f.m.Disconnected(2)
	f.m.Tick(f.r)
	requests, _ := f.fetches()
	equal(t, "requests", requests, "[3:1]")
}

func TestBackfillEndsIfItIsOverruledOrNoLongerNeeded(t *testing.T) {
	for name, event := range map[string]func(*fixture){
		"catch-up":     func(f *fixture) { f.checkpoint(nil) },
		"corruption":   func(f *fixture) { f.m.ReadFailed(f.r.Base(), errCorrupt) },
		"replaced log": func(f *fixture) { f.m.Replaced(f.r, &storage.Write{}) },
		"complete":     func(f *fixture) { f.r.SetStart(0); f.m.Tick(f.r) },
	} {
		f, _, _ := startedBackfill(t)
		event(f)
		equal(t, name, f.r.Replacing(), false)
	}
}

func TestBackfillResumesOnlyWithEntriesOfTheSameLog(t *testing.T) {
	for epoch, want := range map[core.Epoch]string{1: "[[] [replica has copied its local retention]]", 9: "[[2:1] []]"} {
		f, first, request := startedBackfill(t)
		first.Epoch = epoch
		f.supply(2, request, first)
		equal(t, "marked by a tick", f.marksReplica(func() { f.m.Tick(f.r) }), true)
		f.r.Def.Epoch++
		f.m.Tick(f.r)
		f.Advance(2 * core.Second)
		offerAll(f.surveys(f.r))
		requests, _ := f.fetches()
		for range 2 {
			f.m.Advance(f.r)
			f.flush()
		}
		equal(t, "requests and log", [][]string{requests, f.Logged()}, want)
	}
}

func TestInconclusiveSurveyIsRepeated(t *testing.T) {
	f, _, surveys := partial(t)
	f.r.SetStart(1)
	offerAll(surveys)
	f.Disconnect(2)
	f.r.Def.Partial = []core.DiskID{30}
	surveys = f.surveys(f.r) // at once, because the replica has changed
	surveys[0].Reply(&core.Survey{LocalStart: 1})
	equal(t, "lacks records that the unreachable replica may have", f.m.LacksLocalRecords(f.r.Base()), true)
}
