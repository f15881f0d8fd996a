package local_test

import (
	"encoding/binary"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/replica"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/shardtest"
)

var (
	equal  = shardtest.Equal
	mirror = core.Definition{Policy: core.Mirror(2, core.FlushEach)}
	raft   = core.Definition{Policy: core.Majority(3)}
	sole   = core.Definition{Policy: core.Single(core.FlushEach), Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}
)

func trim(o core.Offset) core.Entry {
	return core.Entry{Kind: core.EntryTrim, Data: binary.BigEndian.AppendUint64(nil, uint64(o))}
}

func batch(values ...string) core.Entry {
	return core.Entry{Kind: core.EntryBatch, Count: int32(len(values)), Data: shardtest.Batch(core.SessionOf(7), 0, 1, values...)}
}

func TestReplicaIsProcessedOnceForAllMarks(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	r, calls := n.Leader(mirror, 1, 2), 0
	r.Mark()
	r.Mark()
	n.Group.Process(func(r *local.Replica) { calls++; r.Mark() })
	equal(t, "calls, and marked again", fmt.Sprint(calls, n.Group.Marked(), n.Marked(), n.Group.Marked()), "1 true true false")
	r.AwaitLease()
	for _, want := range []bool{true, false} {
		n.Group.LeaseRenewed()
		equal(t, "marked by a new lease", n.Marked(), want)
	}
	n.Loop.End()
	defer func() { equal(t, "panics outside a step of its shard", recover() != nil, true) }()
	r.Mark()
}

func TestTrimAdvancesTheStartWithinTheLog(t *testing.T) {
	r := shardtest.NewNode(t, 2).Leader(mirror, 1, 2)
	r.Add("a", "b", "c")
	for _, tt := range []struct {
		entry core.Entry
		want  string
	}{{trim(2), "true 2"}, {trim(2), "false 2"}, {trim(1), "false 2"}, {trim(4), "false 2"}, {core.Entry{Kind: core.EntryTrim}, "false 2"}, {trim(3), "true 3"}} {
		tt.entry.Index, tt.entry.Base = r.Applied+1, r.Next
		trimmed := r.Apply(&tt.entry)
		equal(t, "trimmed and start", fmt.Sprint(trimmed, r.FirstOffset()), tt.want)
	}
	r.Apply(&core.Entry{Index: r.Applied + 1, Kind: core.EntryCleaned})
	equal(t, "forgotten", r.Forgotten, 5)
	defer func() { equal(t, "panics at a gap", recover() != nil, true) }()
	r.Apply(&core.Entry{Index: r.Applied + 2})
}

func TestOffsetsOfATieredStream(t *testing.T) {
	r := shardtest.NewNode(t, 2).Leader(mirror, 1, 2)
	r.Add("a", "b", "c")
	r.Upload(3, 2)
	r.SetStart(1)
	equal(t, "first, local and tail", []core.Offset{r.FirstOffset(), r.LocalStart(), r.TailStart()}, "[0 2 0]")
	r.DropTail()
	equal(t, "tail after a checkpoint", r.TailStart(), 3)
}

func TestSoleQueueAppliesEarlyButReadersWait(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	r := n.Leader(sole, 1)
	r.Add("a")
	_ = r.Propose(batch("b"))
	r.ApplyAll()
	equal(t, "applied, committed, readable, stable", fmt.Sprint(r.Applied, r.Committed(), r.Readable(), r.Stable()), "2 1 1 1")
	for name, change := range map[string]func(*shardtest.Replica){
		"follower":     func(r *shardtest.Replica) { r.StepDown() },
		"checkpoint":   func(r *shardtest.Replica) { r.WaitForFlush(true) },
		"sealing":      func(r *shardtest.Replica) { _ = r.Propose(core.Entry{Kind: core.EntrySeal}) },
		"mode change":  func(r *shardtest.Replica) { r.Def.Changing = true },
		"two replicas": func(r *shardtest.Replica) { r.Def.Members = make([]core.Member, 2) },
		"in sync":      func(r *shardtest.Replica) { r.Def.Policy.Commit = core.CommitInSync },
	} {
		r := n.Leader(sole, 1)
		before := r.AppliesEarly()
		change(r)
		equal(t, name, []bool{before, r.AppliesEarly()}, "[true false]")
	}
}

func TestWriteIsDelayedOnlyIfNoClientWaitsForIt(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r, w := n.Leader(sole, 1), &core.Write{}
	r.ExpectAck(3, core.AckLeader, false)
	r.ExpectAck(4, core.AckCommit, true)
	equal(t, "may delay the write of an impatient producer", r.MayDelay(w, false), false)
	equal(t, "may delay the next write", r.MayDelay(w, false), true)
	equal(t, "index acknowledged early", r.AckedEarly, 3)
	_ = r.ProposeUrgent(nil)
	equal(t, "after no urgent entry", r.MayDelay(w, false), true)
	_ = r.ProposeUrgent([]core.Entry{trim(0)})
	equal(t, "after an urgent entry", r.MayDelay(w, false), false)
	equal(t, "other writes", []bool{r.MayDelay(w, true), r.MayDelay(&core.Write{Cut: 1}, false), r.MayDelay(&core.Write{State: &core.HardState{}}, false),
		r.MayDelay(&core.Write{Install: &core.Checkpoint{}}, false)}, "[false false false false]")
	one := core.Definition{Policy: core.Majority(1)}
	equal(t, "Raft", []bool{n.Leader(one, 1).MayDelay(w, false), n.Follower(one, 1).MayDelay(w, false), n.Leader(raft, 1, 2, 3).MayDelay(w, false)},
		"[true false false]")
	one.Queue = sole.Queue
	equal(t, "Raft queue", n.Leader(one, 1).MayDelay(w, false), false)
}

func TestCheckpointRestoresTheAppliedState(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	r := n.Leader(sole, 1)
	r.Add("a", "b")
	r.SetStart(1)
	cp, other := r.BeginCheckpoint(), n.Follower(sole, 1).Base()
	state := func(r *local.Replica) string {
		return fmt.Sprint(r.Applied, r.Next, r.Start, r.Queue.Next(), r.Memory.Producers())
	}
	equal(t, "error", other.Restore(cp), nil)
	equal(t, "restored", state(other), state(r.Base()))
	equal(t, "error at the beginning", other.Restore(&core.Checkpoint{}), nil)
	r.Reset()
	equal(t, "beginning and reset", []string{state(other), state(r.Base())}, "[0 0 1 0 0 0 0 1 0 0]")
	equal(t, "invalid", other.Restore(&core.Checkpoint{Index: 1, Memory: []byte{0xff}}) != nil, true)
	witness := n.Group.Open(r.ID, r.Def, true)
	equal(t, "witness", fmt.Sprint(witness.Restore(&core.Checkpoint{Index: 3, Start: 2}), witness.Applied, witness.Start, witness.Queue), "<nil> 3 0 <nil>")
}

func TestLeaderIsReadyOnceItHasAppliedItsPredecessorsEntries(t *testing.T) {
	r := shardtest.NewNode(t, 3).Follower(raft, 1, 2, 3)
	_ = r.Propose(batch("a"))
	r.Elect()
	equal(t, "with an unapplied entry", fmt.Sprint(r.Steady(), r.Appended().Producers(), r.Memory.Producers()), "false 1 0")
	r.Commit()
	r.Log.State.Caught = false
	equal(t, "before its first commit", r.BecomeReady(), false)
	r.Log.State.Caught = true
	equal(t, "afterward", []bool{r.BecomeReady(), r.BecomeReady(), r.Steady()}, "[true false true]")
	r.SetTransfer(&local.Transfer{})
	r.Transfer.Propose(7)
	equal(t, "during a transfer", []any{r.Steady(), r.Transfer.Proposed, r.Transfer.Through}, "[false true 7]")
	_ = r.Propose(core.Entry{Kind: core.EntrySeal})
	r.StepDown()
	equal(t, "after stepping down", fmt.Sprint(r.Leads, r.Ready, r.Sealing, r.Transfer), "false false false <nil>")
	r.Elect()
	r.Commit()
	equal(t, "with its predecessor's seal", []bool{r.Sealing, r.Sealed}, "[true true]")
	r.Redefine(&core.Stream{Gen: 1, Definition: mirror})
	equal(t, "same generation", []bool{r.Raft, r.Sealed}, "[true true]")
	r.Redefine(&core.Stream{Gen: 2, Definition: mirror})
	equal(t, "next generation", fmt.Sprint(r.Raft, r.Sealed, r.Gen), "false false 2")
}

func TestOnlyAnElectedLeaderNeedsNoConfirmation(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(raft, 1, 2, 3)
	r.Lead(&replica.Status{}, 7)
	equal(t, "initial leader", r.ConfirmedFor(7), false)
	r.Lead(&replica.Status{Last: 1}, 7)
	equal(t, "elected leader", []bool{r.ConfirmedFor(7), r.ConfirmedFor(8)}, "[true false]")
	for range 500 {
		new(n.Group.Open(9, nil, false)).AwaitLease()
	}
	r.Confirm(8, core.Second)
	n.Advance(2*core.Second - 1)
	equal(t, "repeated while many groups wait", r.MayConfirm(), false)
	n.Advance(1)
	equal(t, "repeated later", r.MayConfirm(), true)
}

func TestCommitWaitIsAnsweredOnce(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	r, got := n.Leader(mirror, 1, 2), []string{}
	wait := func(name string, w local.CommitWait) {
		w.Done = func(err *core.Error) { got = append(got, fmt.Sprint(name, "=", err == nil)) }
		r.WhenCommitted(w)
	}
	wait("past", local.CommitWait{})
	wait("next", local.CommitWait{Index: 1, Timeout: 1})
	wait("zoned", local.CommitWait{Index: 1, Zoned: true})
	wait("late", local.CommitWait{Index: 2, Timeout: 1})
	wait("lost", local.CommitWait{Index: 2})
	r.Add("a")
	r.AnswerCommitWaits()
	n.Advance(1)
	r.Log.State.Zoned = 1
	r.AnswerCommitWaits()
	r.FailCommitWaits()
	equal(t, "results", got, "[past=true next=true late=false zoned=true lost=false]")
}

func TestLeaderRecordsANewRoleBeforeItAcceptsItsWrites(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	r := n.Leader(mirror, 1, 2)
	check := func(role core.Role, revision core.Revision) core.Kind {
		return core.KindOf(r.CheckRole("op", role, revision).OrNil())
	}
	equal(t, "own", fmt.Sprint(r.Writable(), check(core.RoleOwn, 9), check(core.RoleFollowing, 0)), fmt.Sprint(true, core.OK, core.NotWritable))
	r.Def.Role, r.Def.RoleRevision = core.RoleFollowing, 9
	r.Assign(replica.Assignment{})
	r.Log.Refusal = core.Fail("test", core.NotLeader, "")
	r.RecordRole()
	r.Log.Refusal = nil
	r.RecordRole()
	equal(t, "pending", fmt.Sprint(r.Writable(), check(core.RoleOwn, 0), check(core.RoleFollowing, 9)), fmt.Sprint(false, core.NotWritable, core.Unavailable))
	n.Advance(1)
	r.RecordRole()
	equal(t, "recorded", fmt.Sprint(r.RoleIndex, check(core.RoleFollowing, 9), check(core.RoleFollowing, 8)), fmt.Sprint(1, core.OK, core.NotWritable))
	r.Def.Role, r.Def.RoleRevision, r.Role = core.RoleOwn, 0, core.RoleOwn
	r.Elect()
	equal(t, "with outdated metadata", r.Role, core.RoleFollowing)
}

func TestOnlyARaftQueueWithMessagesKeepsItsEpoch(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r, single := n.Leader(core.Definition{Policy: raft.Policy, Queue: sole.Queue}, 1, 2, 3), n.Leader(sole, 1)
	empty := r.HasLiveMessages()
	r.Add("a")
	single.Add("a")
	equal(t, "empty, used, not Raft", []bool{empty, r.HasLiveMessages(), single.HasLiveMessages()}, "[false true false]")
	r.SetCorrupt(true)
	single.SetCorrupt(true)
	equal(t, "skips damage", []bool{r.SkipsDamage(), single.SkipsDamage()}, "[false true]")
	equal(t, "in sync", []bool{r.InSync(30), r.InSync(40)}, "[true false]")
}

func TestCheckpointRestoresTheStateOfEachKindOfStream(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	r := n.Leader(mirror, 1, 2)
	r.Add("a")
	r.DropTail()
	other := n.Follower(mirror, 2, 1)
	equal(t, "error, producers and forgotten", fmt.Sprint(other.Restore(r.Checkpoint), other.Memory.Producers(), other.Forgotten), fmt.Sprint(nil, r.Memory.Producers(), 1))
	equal(t, "state without an index", other.Restore(&core.Checkpoint{Memory: []byte{0xff}}) != nil, true)
	equal(t, "metadata", fmt.Sprintln(n.Metadata.Base().Restore(&core.Checkpoint{}), n.Metadata.Name(), other.Name()), fmt.Sprintln(nil, "catalog", other.Def.Name))
}

func TestQueueAdoptsItsSettingsAndLogsInvalidEntries(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	r := n.Leader(sole, 1)
	r.Queue.Lead(n.Loop.Now)
	r.Add("a")
	r.Shrink()
	r.Def.Queue = &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, LengthMax: 1}
	r.Assign(replica.Assignment{})
	equal(t, "full, and log entries", fmt.Sprint(r.Queue.Full(1, 1), len(n.Logged())), "true 0")
	_ = r.Propose(core.Entry{Kind: core.EntryQueue, Data: []byte{0xff}})
	r.Commit()
	equal(t, "log", n.Logged(), "[failed to apply queue entry]")
	plain := n.Leader(mirror, 1, 2)
	plain.Def.Queue = r.Def.Queue
	plain.Assign(replica.Assignment{})
	plain.Shrink()
	n.Metadata.Elect()
	n.Metadata.Assign(replica.Assignment{})
}

func TestTakeoverIsRecordedOnlyInItsEpochAndBeforeASeal(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Leader(raft, 1, 2, 3)
	r.Def.RoleRevision, r.Def.Takeover = 99, &core.Takeover{Revision: 99}
	r.Def.Takeover.EpochMin, r.Def.Takeover.Redeliver = 2, true
	r.Assign(replica.Assignment{})
	for _, tt := range []struct {
		epoch             core.Epoch
		sealing, writable bool
	}{{1, false, false}, {2, true, false}, {2, false, true}} {
		r.Epoch, r.Sealing = tt.epoch, tt.sealing
		r.RecordRole()
		equal(t, fmt.Sprint(tt), r.Writable(), tt.writable)
	}
}

func TestConfirmationsSlowDownWhenManyGroupsWait(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Leader(raft, 1, 2, 3)
	for range 500 {
		new(n.Group.Open(r.ID, r.Def, false)).AwaitLease()
	}
	r.Confirm(1, n.Heartbeat)
	for _, after := range []core.Time{2*n.Heartbeat - 1, 1} {
		n.Advance(after)
		equal(t, "may confirm", r.MayConfirm(), after == 1)
	}
}

func TestCallsOfTheLogMarkTheReplica(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Leader(raft, 1, 2, 3)
	r.Log.Refusal = &core.Error{}
	for i, call := range []func(){func() { _ = r.Propose(batch("a")) }, func() { r.Confirm(1, 1) }, func() { r.Assign(replica.Assignment{}) },
		func() { r.AwaitLease(); n.Group.LeaseRenewed() }, func() { r.AwaitLease(); n.Group.LeaseRenewed() }} {
		call()
		equal(t, fmt.Sprint("call ", i), n.Marked(), true)
	}
	r.SetCorrupt(true)
	equal(t, "calls", r.Log.Calls(), "[Confirm Hurt true]")
}

func TestRefusedEntriesLeaveNoTrace(t *testing.T) {
	r := shardtest.NewNode(t, 2).Leader(sole, 1)
	r.Add("a")
	producers := r.Appended().Producers()
	r.Log.Refusal = &core.Error{}
	_ = r.ProposeForRole([]core.Entry{batch("b"), {Kind: core.EntrySeal}})
	equal(t, "producers, sealing, role index, and patient", []any{r.Appended().Producers(), r.Sealing, r.RoleIndex, r.MayDelay(&core.Write{}, false)},
		[]any{producers, false, 0, true})
	r.Log.Refusal = nil
	_ = r.Propose(batch("b"))
	equal(t, "producers after an accepted entry", r.Appended().Producers(), producers+1)
}

func TestLeaderReplacesItsAppendedStateWhenIdleOrOutdated(t *testing.T) {
	r := shardtest.NewNode(t, 2).Leader(mirror, 1, 2)
	write := func(producer int64, transactional bool) {
		e := batch("m")
		record.SetProducer(e.Data, producer, 0, 0, transactional)
		_ = r.Propose(e)
	}
	for _, step := range []struct {
		name     string
		do       func()
		replaced bool
	}{
		{"transaction", func() { write(0, true) }, false},
		{"abort", func() {
			_ = r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: record.NewMarker(record.Abort, 0, 0, 0, 1)})
		}, false},
		{"trim within the aborted transaction", func() { _ = r.Propose(trim(1)) }, false},
		{"trim of the aborted transaction", func() { _ = r.Propose(trim(2)) }, true},
		{"many new producers", func() {
			for producer := range int64(600) {
				write(producer+1, false)
			}
		}, true},
		{"expiration", func() { _ = r.Propose(r.Memory.ExpiryEntries(core.Now{Wall: 1}, 1)...) }, true},
		{"idle", r.Shrink, true},
	} {
		before := r.Appended()
		step.do()
		r.Commit()
		equal(t, step.name+": replaced", r.Appended() != before, step.replaced)
	}
}

func TestTrimForgetsOldTransactionsAndOpenOnesOnlyInACopiedLog(t *testing.T) {
	for role, want := range map[core.Role]core.Offset{core.RoleOwn: 2, core.RoleFollowing: 4} {
		r := shardtest.NewNode(t, 2).Leader(core.Definition{Policy: mirror.Policy, Role: role}, 1, 2)
		for producer := range int64(2) {
			e := batch("m")
			record.SetProducer(e.Data, producer, 0, 0, true)
			if _ = r.Propose(e); producer == 0 {
				_ = r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: record.NewMarker(record.Abort, 0, 0, 0, 1)})
			}
		}
		r.Add("m")
		r.Appended()
		_ = r.Propose(trim(3))
		r.Commit()
		equal(t, "aborted transactions, and stable offsets", []any{r.Memory.AbortedBelow(4), r.Memory.Stable(4), r.Appended().Stable(4)}, []any{0, want, want})
	}
}

func TestTakeoverFlagsTheMessagesOfAQueueOnlyOnRequest(t *testing.T) {
	var entries []core.Index
	for _, redeliver := range []bool{false, true} {
		r := shardtest.NewNode(t, 2).Leader(sole, 1)
		r.Add("a")
		r.Def.RoleRevision, r.Def.Takeover = 99, &core.Takeover{Revision: 99, RoleChange: core.RoleChange{Redeliver: redeliver}}
		r.Assign(replica.Assignment{})
		r.RecordRole()
		entries = append(entries, r.Log.Tail().Last())
	}
	equal(t, "additional entries", entries[1]-entries[0], 1)
}

func TestReplicaKeepsItsLogIfTheNextOneCannotBeOpened(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	r := n.Follower(raft, 1, 2, 3)
	before := r.Base().Log
	err := r.OpenLog(replica.Config{Self: 10, Gen: 1, Policy: raft.Policy}, &core.Recovered{Checkpoint: &core.Checkpoint{Index: 1, Members: []byte{0xff}}})
	equal(t, "error, and previous log", []bool{err != nil, r.Base().Log == before}, "[true true]")
}
