package replica

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestEpochEndsListEachEpochDownToTheCheckpoint(t *testing.T) {
	tail := recoverTail(storedLog(0, 1, 1, 3, 4, 4, 4))
	if got, want := tail.EpochEnds(), []EpochEnd{{4, 6}, {3, 3}, {1, 2}, {0, 0}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFollowerDiscardsCommittedEntriesOnlyIfTheyAreUnprotected(t *testing.T) {
	different := []core.Entry{{Index: 2, Epoch: 2, Gen: 1, Kind: core.EntryTrim}}
	for _, c := range []struct {
		name          string
		protectedFrom core.Epoch
		leaderEnd     core.Index
		entries       []core.Entry
		last          core.Index
		conflict      bool
	}{
		{"shorter leader", 1, 1, nil, 3, true},
		{"diverged leader", 1, 2, different, 3, true},
		{"uncommitted entry", 1, 2, nil, 2, false},
		{"election with a recorded loss", 2, 1, nil, 1, false},
		{"mode without protection", 0, 1, nil, 1, false},
	} {
		stored := storedLog(0, 1, 1, 1)
		stored.State.Commit = 2
		follower := NewFollowing(Config{Self: 2, Gen: 1}, stored)
		follower.Assign(0, Assignment{Gen: 1, Epoch: 3, Leader: 1, ProtectedFrom: c.protectedFrom})
		follower.Step(0, &core.Replicate{Type: core.RepAppend, Gen: 1, From: 1, To: 2, Epoch: 3, Index: 1, LogEpoch: 1,
			Hint: c.leaderEnd, Entries: c.entries})
		var rd Ready
		follower.Ready(&rd)
		conflict := slices.Contains(rd.InSync, InSyncChange{Epoch: 3, Disk: 2, Conflict: true})
		if last := follower.Status().Last; last != c.last || conflict != c.conflict {
			t.Errorf("%s: the log ends at %d, want %d; conflict: %v, want %v", c.name, last, c.last, conflict, c.conflict)
		}
	}
}

func TestCommitIndexBeyondATruncatedLogIsCorrectedOnDisk(t *testing.T) {
	stored := storedLog(0, 1)
	stored.State = core.HardState{Epoch: 2, Vote: 2, Commit: 5}
	var rd Ready
	NewFollowing(Config{Self: 2, Gen: 1}, stored).Ready(&rd)
	if want := (core.HardState{Epoch: 2, Vote: 2, Commit: 1}); len(rd.Writes) != 1 || *rd.Writes[0].State != want {
		t.Errorf("got the writes %+v, want one with %+v", rd.Writes, want)
	}
}
