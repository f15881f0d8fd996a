package replica

import (
	"errors"
	"fmt"
	"testing"

	"trine/internal/core"
)

// expectRefusal checks the kind of error with which the replica refuses a proposal, and the leader that it names.
func (s *script) expectRefusal(want core.Error) {
	s.t.Helper()
	var got *core.Error
	err := s.Propose(s.now, []core.Entry{{Kind: core.EntryEmpty}})
	if !errors.As(err, &got) || got.Kind != want.Kind || got.Leader != want.Leader {
		s.t.Fatalf("got the error %#v, want %v with leader %d", err, want.Kind, want.Leader)
	}
}

func TestReplicaLeadsOnlyInAnEpochThatItHasNotUsed(t *testing.T) {
	for _, tt := range []struct {
		name             string
		leader           core.DiskID
		members          int
		stored, logEpoch core.Epoch
		refusal          *core.Error
	}{
		{"new epoch", 1, 2, 2, 2, nil},
		{"restart", 1, 2, 3, 2, &core.Error{Kind: core.NoLeader}},
		{"restart of the only replica", 1, 1, 3, 3, nil},
		{"log from a later epoch", 1, 2, 0, 4, &core.Error{Kind: core.NoLeader}},
		{"no leader", 0, 2, 2, 2, &core.Error{Kind: core.NoLeader}},
		{"other leader", 2, 2, 2, 2, &core.Error{Kind: core.NotLeader, Leader: 2}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			rec := storedLog(0, tt.logEpoch)
			rec.State.Epoch = tt.stored
			s := newScript(t, Config{}, rec)
			s.assignment.Leader, s.assignment.Members = tt.leader, threeMembers[:tt.members]
			s.Assign(s.now, s.assignment)
			if leads := s.Status().Leads; leads != (tt.refusal == nil) {
				t.Fatalf("leads = %v", leads)
			}
			if tt.refusal == nil {
				s.propose(1)
			} else if s.expectRefusal(*tt.refusal); s.Status().Caught || s.Progress(s.now) != nil {
				t.Error("reports the state of a leader")
			}
		})
	}
}

func TestOutdatedAssignmentsAreIgnored(t *testing.T) {
	s := newLeader(t, Config{}, true)
	for _, a := range []Assignment{{Gen: 1, Epoch: 2, Leader: 2}, {Gen: 2, Epoch: 4, Leader: 2}} {
		s.Assign(s.now, a)
		s.expectChanged(false)
	}
	s.assign(true).expect() // The same epoch continues without a new probe.
}

func TestLeaderIsFencedByTheHighestEpochThatAFollowerReports(t *testing.T) {
	s := newLeader(t, Config{}, true)
	s.propose(1)
	for _, step := range []struct {
		epoch   core.Epoch
		changed bool
	}{{2, false}, {5, true}, {5, false}, {4, false}} {
		s.receive(core.Replicate{Type: core.RepAppendAnswer, Epoch: step.epoch, Index: 1, LogEpoch: scriptEpoch})
		s.expectChanged(step.changed)
		s.expectCommitted(0)
	}
	s.assignment.Epoch = 4
	if s.assign(true).expectRefusal(core.Error{Kind: core.NotLeader}); s.Status().Leads {
		t.Error("leads in epoch 4 although epoch 5 has begun")
	}
	s.assignment.Epoch = 5
	s.assign(true).propose(1)
}

func TestLeadershipTransferIsReportedAndCanBeCanceled(t *testing.T) {
	s := newLeader(t, Config{}, true)
	s.tickAfter(TickEvery)
	s.expectChanged(false)
	for _, first := range []bool{true, false} {
		s.Yield(s.now, 2)
		s.expectChanged(first)
	}
	if s.expectRefusal(core.Error{Kind: core.Unavailable}); !s.Yields() {
		t.Error("does not report the transfer")
	}
	s.Yield(s.now, 1)
	if s.expectChanged(true); s.Yields() {
		t.Error("reports a transfer that was canceled")
	}
	s.propose(1)
}

// A leader that restarts must know that followers may have entries of this epoch.
func TestLeaderStoresItsEpochBeforeItSendsEntries(t *testing.T) {
	s := newScript(t, Config{}, storedLog(0, 1))
	s.stalled = true
	s.assign(true).expect("empty after 1")
	s.reject(1, 0, 0)
	s.propose(1)
	s.expect("append 1-1")
	if state := s.writes[0].State; state == nil || state.Epoch != scriptEpoch {
		t.Fatalf("the first write has the state %+v", state)
	}
	s.Persisted(s.writes[0].ID)
	s.expect("append 2-2") // The entry itself is not stored yet.
	if s.assign(true).expect(); len(s.writes) != 2 {
		t.Errorf("got %d writes, want the epoch and the entry", len(s.writes))
	}
}

func TestOnlyReplicaWritesNothingButItsEntries(t *testing.T) {
	s := newScript(t, Config{Policy: core.Single(core.FlushEach)}, nil)
	s.assignment.Members, s.stalled = threeMembers[:1], true
	s.Assign(s.now, s.assignment)
	if s.propose(1); len(s.writes) != 1 || s.writes[0].State != nil {
		t.Fatalf("got the writes %+v, want only the entry", s.writes)
	}
	s.expectCommitted(0)
	s.Persisted(s.writes[0].ID)
	s.expectCommitted(1)
}

func TestNewLeaderKnowsEarlierCommitsOnceItsLogIsCommitted(t *testing.T) {
	s := newScript(t, Config{}, storedLog(0, 1, 1)).assign(true).skip()
	for index, want := range []bool{false, false, true} {
		if s.ack(core.Index(index)); s.Status().Caught != want {
			t.Errorf("with %d of two entries acknowledged: got %v, want %v", index, !want, want)
		}
	}
}

func TestStatusReportsWhetherInSyncReplicasSpanEnoughZones(t *testing.T) {
	for inSync, zoned := range map[bool]core.Index{true: 1, false: 0} {
		policy := core.Mirror(2, core.FlushEach)
		policy.MinZones = 2
		s := newScript(t, Config{Policy: policy}, storedLog(1, 1))
		s.assignment.Zone = func(node core.NodeID) string { return fmt.Sprint(node) }
		if got := s.assign(inSync).Status(); got.FewZones == inSync || got.Zoned != zoned {
			t.Errorf("follower in sync = %v: got %+v", inSync, got)
		}
	}
}

func TestCheckpointDescribesTheLastAppliedEntry(t *testing.T) {
	s := newFollower(t, storedLog(1, 1, 2))
	for _, want := range entriesIn(1, 2) {
		s.Applied(want.Index)
		var cp core.Checkpoint
		if s.Checkpoint(&cp); cp.Index != want.Index || cp.Epoch != want.Epoch || cp.Next != want.Next() {
			t.Errorf("got %+v after the entry %+v", cp, want)
		}
	}
}

func TestCompactionKeepsEntriesForAFollowerWithinLimits(t *testing.T) {
	for _, tt := range []struct {
		name        string
		entriesMax  int
		silence     core.Time
		drop, first core.Index
	}{
		{"follower lags", 3, 0, 0, 2},
		{"tail is too large", 2, 0, 0, 3},
		{"entries after the checkpoint stay", 0, 0, 0, 4},
		{"caller needs memory", 3, 0, 2, 3},
		{"follower is silent", 3, retryAfter, 0, 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newLeader(t, Config{TailBytesMax: max(1, tt.entriesMax*core.EntryOverhead)}, true)
			s.propose(4)
			s.ack(1)
			s.assign(false).tickAfter(tt.silence)
			if s.compactTo(3, tt.drop); s.Tail().First() != tt.first {
				t.Errorf("the tail begins at %d, want %d", s.Tail().First(), tt.first)
			}
		})
	}
	s := newFollower(t, storedLog(0, 1, 1, 1))
	if s.compactTo(2, 0); s.Tail().First() != 3 {
		t.Errorf("a follower's tail begins at %d after a checkpoint at 2", s.Tail().First())
	}
}

func TestTickIsDueUnlessTheReplicaIsQuiet(t *testing.T) {
	for _, tt := range []struct {
		status Status
		want   bool
	}{
		{Status{}, true},
		{Status{Quiet: true}, false},
		{Status{Quiet: true, TickAt: core.Second}, true},
		{Status{Quiet: true, TickAt: core.Second + 1}, false},
	} {
		if tt.status.Due(core.Second) != tt.want {
			t.Errorf("quiet = %v, next tick at %v: want due = %v", tt.status.Quiet, tt.status.TickAt, tt.want)
		}
	}
}

func TestDefaultsApplyOnlyToUnsetLimits(t *testing.T) {
	limits := func(c Config) [6]int64 {
		c.defaults()
		return [...]int64{int64(c.LagMax), int64(c.InflightBytesMax), int64(c.MessageBytesMax), int64(c.TailBytesMax),
			int64(c.QuietAfter), int64(c.SleepAfter)}
	}
	set := Config{LagMax: 1, InflightBytesMax: 2, MessageBytesMax: 3, TailBytesMax: 4, QuietAfter: 5, SleepAfter: 6}
	if got := limits(set); got != [...]int64{1, 2, 3, 4, 5, 6} {
		t.Errorf("the limits 1 to 6 became %v", got)
	}
	for i, limit := range limits(Config{Stream: 5}) {
		if limit <= 0 {
			t.Errorf("limit %d defaults to %d", i, limit)
		}
	}
	metadata := Config{Stream: core.CatalogStream}
	if metadata.defaults(); metadata.SleepAfter >= 0 {
		t.Error("the metadata's group frees its Raft state when it is idle")
	}
}
