package replica

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3"

	"trine/internal/core"
)

func TestRaftIgnoresMessagesThatAreNotForIt(t *testing.T) {
	for name, m := range map[string]core.Replicate{
		"other generation": {Gen: 2}, "other disk": {To: 3}, "from itself": {From: 2}, "malformed": {Index: -1},
	} {
		r := raftFollower(t, Config{})
		m.Type, m.Epoch = core.RepHeartbeat, 7
		raftExchange(r, m)
		raftEqual(t, name+": epoch", r.Status().Epoch, 2)
	}
}

func TestRaftFollowerCommitsOnlyEntriesThatItHas(t *testing.T) {
	for name, tt := range map[string]struct {
		m    core.Replicate
		want core.Index
	}{
		"heartbeat":                 {core.Replicate{Type: core.RepHeartbeat, Commit: 1}, 1},
		"heartbeat beyond the log":  {core.Replicate{Type: core.RepHeartbeat, Commit: 2}, 0},
		"append of a committed one": {core.Replicate{Type: core.RepAppend, Index: 1, LogEpoch: 2, Entries: raftLog(1, 2), Commit: 2}, 2},
	} {
		r := raftFollower(t, Config{})
		raftExchange(r, tt.m)
		raftEqual(t, name, r.Status().Committed, tt.want)
	}
}

func TestRaftAnswersWaitForTheirOwnWrite(t *testing.T) {
	r := raftFollower(t, Config{})
	var rd Ready
	var writes []uint64
	for last := core.Index(1); last <= 2; last++ {
		raftDeliver(r, core.Replicate{Type: core.RepAppend, Index: last, LogEpoch: 2, Entries: raftLog(last, 2)})
		if !r.Ready(&rd) || len(rd.Writes) != 1 || len(rd.Sends) != 0 {
			t.Fatalf("got %+v, want one write and no answer", rd)
		}
		writes = append(writes, rd.Writes[0].ID)
	}
	raftDeliver(r, core.Replicate{Type: core.RepAppend, Index: 3, LogEpoch: 2})
	raftEqual(t, "answered an empty append before the writes", r.Ready(&rd), false)
	for i, id := range writes {
		if r.Persisted(id); !r.Ready(&rd) || len(rd.Sends) != 1 || rd.Sends[0].Index != core.Index(i+2) {
			t.Errorf("after write %d: got %+v, want an answer for index %d", id, rd, i+2)
		}
	}
}

func TestRaftVoteIsSentOnlyAfterItIsWritten(t *testing.T) {
	for _, epoch := range []core.Epoch{2, 3} {
		r := openRaft(t, Config{Self: 2}, &core.Recovered{State: core.HardState{Epoch: 2}})
		flush(r)
		raftDeliver(r, core.Replicate{Type: core.RepVote, Epoch: epoch})
		var rd Ready
		if r.Ready(&rd); len(rd.Writes) != 1 || len(rd.Sends) != 0 {
			t.Fatalf("epoch %d: got %+v, want one write and no answer", epoch, rd)
		}
		raftEqual(t, "state", rd.Writes[0].State, &core.HardState{Epoch: epoch, Vote: 1})
		raftEqual(t, fmt.Sprint("change reported in epoch ", epoch), rd.Changed, epoch == 3)
	}
}

func TestRaftCommitIndexIsWrittenWithTheNextEntry(t *testing.T) {
	r := raftFollower(t, Config{})
	var rd Ready
	raftDeliver(r, core.Replicate{Type: core.RepHeartbeat, Commit: 1})
	if r.Ready(&rd); len(rd.Writes) != 0 || rd.Changed {
		t.Errorf("after a commit: got %+v, want no write and no change of status", rd)
	}
	for i, want := range []*core.HardState{{Epoch: 2, Commit: 1}, nil} {
		last := core.Index(i + 1)
		raftDeliver(r, core.Replicate{Type: core.RepAppend, Index: last, LogEpoch: 2, Entries: raftLog(last, 2)})
		if r.Ready(&rd); len(rd.Writes) != 1 {
			t.Fatalf("got %+v, want one write", rd)
		}
		raftEqual(t, fmt.Sprint("state written with entry ", last+1), rd.Writes[0].State, want)
	}
}

func TestRaftReadyReportsACommitWithoutMessagesOrWrites(t *testing.T) {
	c := raftStart(t, 1, Config{})
	c.stalled[1] = true
	c.write(1)
	c.leader.Persisted(c.writes[1][0].ID)
	var rd Ready
	raftEqual(t, "ready", c.leader.Ready(&rd), true)
	raftEqual(t, "committed", rd.Committed, 2)
	raftEqual(t, "ready again", c.leader.Ready(&rd), false)
}

func TestRaftFollowerKeepsTheEntriesOfTheLatestLeader(t *testing.T) {
	entry := func(index core.Index, epoch core.Epoch) core.Entry {
		return core.Entry{Index: index, Epoch: epoch, Gen: 1, Kind: core.EntryQueue, Data: fmt.Append(nil, index, epoch)}
	}
	r := raftFollower(t, Config{})
	want := []core.Entry{entry(1, 3), entry(2, 3)}
	raftDeliver(r, core.Replicate{Type: core.RepAppend, From: 3, Epoch: 3, Entries: want})
	raftDeliver(r, core.Replicate{Type: core.RepAppend, Index: 1, LogEpoch: 2, Entries: []core.Entry{entry(2, 2)}})
	var rd Ready
	if r.Ready(&rd); len(rd.Writes) != 1 || rd.Writes[0].Cut != 1 {
		t.Fatalf("got %+v, want a write that truncates the log", rd.Writes)
	}
	raftEqual(t, "entries", rd.Writes[0].Entries, want)
}

func TestRaftLeaderAppendsWithoutTruncating(t *testing.T) {
	c := raftStart(t, 3, Config{})
	c.stalled[1] = true
	c.write(2)
	if w := c.writes[1]; len(w) != 1 || w[0].Cut != 0 || len(w[0].Entries) != 2 || w[0].Entries[0].Kind != core.EntryQueue {
		t.Errorf("got %+v, want one write of the proposed entries", w)
	}
	raftEqual(t, "kind of the first entry of the epoch", c.leader.Tail().Entry(1).Kind, core.EntryEmpty)
}

func TestRaftReplacedLeaderDropsAnEntryThatItHasNotWritten(t *testing.T) {
	c := raftStart(t, 3, Config{})
	if err := c.leader.Propose(c.now, []core.Entry{{Kind: core.EntryQueue}}); err != nil {
		t.Fatal(err)
	}
	c.cut[1] = true
	c.step(core.Replicate{Type: core.RepAppend, From: 2, Epoch: 2, Index: 1, LogEpoch: 1, Entries: raftLog(1, 2)})
	raftEqual(t, "log", c.leader.Tail().entries, raftLog(0, 1, 2))
}

func TestRaftProposalIsRefusedWithTheReason(t *testing.T) {
	c := raftOpen(t, 3, Config{})
	raftEqual(t, "before the election", raftRefusal(t, c.leader).Kind, core.NoLeader)
	c.elect()
	raftEqual(t, "on a follower", *raftRefusal(t, c.replicas[2]), core.Error{Op: "propose", Kind: core.NotLeader, Epoch: 1, Leader: 10})
	c.leader.Yield(c.now, 2)
	raftEqual(t, "during a transfer", raftRefusal(t, c.leader).Kind, core.Unavailable)

	c = raftStart(t, 3, Config{})
	for range 2 * electionTicks {
		c.leader.Tick(c.now)
	}
	raftEqual(t, "between losing the majority and Ready", raftRefusal(t, c.leader).Kind, core.NoLeader)
	raftEqual(t, "last index", c.leader.Status().Last, 1)
}

func TestRaftCompactionKeepsEntriesOnlyForReplicasThatReceiveAppends(t *testing.T) {
	for name, tt := range map[string]struct {
		witnesses raftIDs
		probing   bool
		first     core.Index
	}{"follower": {nil, false, 2}, "probed follower": {nil, true, 5}, "witness": {raftIDs{3}, false, 5}} {
		c := raftStart(t, 3, Config{}, tt.witnesses...)
		c.tick(1)
		c.cut[3] = true
		if c.write(3); tt.probing {
			c.leader.Reconnected(c.now, 3)
		}
		c.compact(0)
		raftEqual(t, name+": first index", c.leader.Tail().First(), tt.first)
	}
}

// raftRestoring returns a group in which disk 3 needs a checkpoint, and that checkpoint, which has not arrived.
func raftRestoring(t *testing.T) (*raftCluster, *core.Replicate) {
	c := raftStart(t, 3, Config{})
	c.starved[3] = true
	c.write(2)
	c.compact(3)
	c.leader.Reconnected(c.now, 3)
	c.settle()
	sent := c.take(core.RepCheckpoint, 3)
	if len(sent) != 1 || !c.progress(3).Restoring || !c.progress(3).CatchingUp {
		t.Fatalf("sent %d checkpoints with the progress %+v, want one that is being restored", len(sent), c.progress(3))
	}
	c.starved[3] = false
	return c, sent[0]
}

func TestRaftFollowerGetsTheNextCheckpointIfTheTailHasMovedOn(t *testing.T) {
	c, checkpoint := raftRestoring(t)
	c.write(2)
	c.compact(5)
	c.step(core.Replicate{Type: core.RepAppendAnswer, From: 3, Epoch: 1, Index: 1})
	raftEqual(t, "checkpoints sent before the first is installed", len(c.take(core.RepCheckpoint, 3)), 0)
	c.replicas[3].Step(c.now, checkpoint)
	c.settle()
	raftEqual(t, "progress", c.progress(3), Progress{Disk: 3, Match: 5, InSync: true})
}

func TestRaftLeaderResendsALostCheckpointToAReachableFollower(t *testing.T) {
	for silence, resent := range map[core.Time]bool{beatTicks * TickEvery: true, heardWithin: true, heardWithin + 1: false} {
		c, _ := raftRestoring(t)
		c.tick(int(installAfter/TickEvery) - 1)
		raftEqual(t, "checkpoints sent early", len(c.take(core.RepCheckpoint, 3)), 0)
		c.now += silence - beatTicks*TickEvery
		c.tick(1 + beatTicks)
		raftEqual(t, fmt.Sprint("caught up after a silence of ", silence), c.progress(3).Match == 3, resent)
	}
}

// raftCompacted returns disk 2 with a checkpoint at index 5 and the entries 6 to 8, of which 7 is committed.
func raftCompacted(t *testing.T) *group {
	return openRaft(t, Config{Self: 2}, &core.Recovered{State: core.HardState{Epoch: 2, Commit: 7},
		Checkpoint: &core.Checkpoint{Index: 5, Epoch: 1, Gen: 1}, Tail: raftLog(5, 2, 2, 2)}).(*group)
}

func TestRaftStorageServesExactlyTheTail(t *testing.T) {
	s := storage{raftCompacted(t)}
	for index, want := range map[uint64]error{4: raft.ErrCompacted, 5: nil, 8: nil, 9: raft.ErrUnavailable} {
		_, err := s.Term(index)
		raftEqual(t, fmt.Sprint("term at ", index), err, want)
	}
	for _, tt := range []struct {
		lo, hi uint64
		n      int
		err    error
	}{{5, 7, 0, raft.ErrCompacted}, {6, 7, 1, nil}, {6, 9, 3, nil}, {6, 10, 0, raft.ErrUnavailable}} {
		if es, err := s.Entries(tt.lo, tt.hi, 1<<20); len(es) != tt.n || err != tt.err {
			t.Errorf("entries [%d, %d): got %d and %v, want %d and %v", tt.lo, tt.hi, len(es), err, tt.n, tt.err)
		}
	}
	for index, want := range map[core.Index]error{4: raft.ErrSnapshotTemporarilyUnavailable, 5: nil} {
		s.c.cp.Index = index
		_, err := s.Snapshot()
		raftEqual(t, fmt.Sprint("snapshot at ", index), err, want)
	}
	_, err := storage{raftFollower(t, Config{}).(*group)}.Snapshot()
	raftEqual(t, "snapshot without a checkpoint", err, raft.ErrSnapshotTemporarilyUnavailable)
}

func TestRaftRelaySendsOnlyCommittedEntriesInTheNameOfTheLeader(t *testing.T) {
	r := raftCompacted(t)
	none := func(what string, from Copy, to core.DiskID, after core.Index) {
		t.Helper()
		if m, _ := Relay(from, to, after); m != nil {
			t.Errorf("%s: relayed %+v", what, m)
		}
	}
	none("without a leader", r, 3, 5)
	raftExchange(r, core.Replicate{Type: core.RepHeartbeat})
	none("to the leader", r, 1, 5)
	none("to a member that has all committed entries", r, 3, 7)
	none("without Raft", NewFollowing(Config{Self: 2}, nil), 3, 5)
	for after, want := range map[core.Index]core.Replicate{
		4: {Type: core.RepCheckpoint, Index: 5, LogEpoch: 1, Checkpoint: r.cp},
		5: {Type: core.RepAppend, Index: 5, LogEpoch: 1, Entries: raftLog(5, 2, 2), Commit: 7},
		6: {Type: core.RepAppend, Index: 6, LogEpoch: 2, Entries: raftLog(6, 2), Commit: 7},
	} {
		want.Stream, want.Gen, want.From, want.To, want.Epoch = 5, 1, 1, 3, 2
		m, reached := Relay(r, 3, after)
		raftEqual(t, fmt.Sprint("message after ", after), m, &want)
		raftEqual(t, fmt.Sprint("index reached after ", after), reached, max(want.Index, want.Commit))
	}
}

func TestRaftAcknowledgmentsWaitForTheRequiredZones(t *testing.T) {
	// Disks 1 and 2 are in one zone. Disk 3 and the witness are in the other.
	c := raftOpen(t, 4, Config{QuietAfter: core.Minute}, 4)
	c.asg.Policy.MinZones, c.asg.Zone = 2, func(n core.NodeID) string { return fmt.Sprint(n > 20) }
	c.leader.Assign(c.now, c.asg)
	c.elect()
	check := func(what string, few bool, zoned, committed core.Index) {
		t.Helper()
		s := c.leader.Status()
		raftEqual(t, what+": FewZones, Zoned, Committed", []any{s.FewZones, s.Zoned, s.Committed}, []any{few, zoned, committed})
	}
	check("healthy", false, 1, 1)
	c.cut[3], c.failed[3] = true, true
	c.write(1)
	check("without the second zone", true, 1, 2)
	c.cut[3], c.failed[3], c.cut[2], c.failed[2] = false, false, true, true
	c.tick(beatTicks)
	c.write(1)
	check("with one replica in each zone", false, 3, 3)
	c.cut[2], c.failed[2] = false, false
	c.tick(beatTicks)
	c.sleep()
	check("asleep", false, 3, 3)
}

func TestRaftAndLeaderFollowerCountZonesOfTheirReplicas(t *testing.T) {
	zone := func(n core.NodeID) string { return fmt.Sprint(n) }
	// Only disks 1 and 2 count. The others are out of sync, or witnesses under Raft.
	members := []core.Member{{Node: 1, Disk: 1}, {Node: 2, Disk: 2, InSync: true}, {Node: 3, Disk: 3}, {Node: 4, Disk: 4}}
	for minZones, want := range map[int]bool{2: false, 3: true} {
		policy := core.Mirror(3, core.FlushEach)
		policy.MinZones = minZones
		asg := Assignment{Gen: 1, Epoch: 3, Leader: 1, Members: members, Policy: policy, Zone: zone, Witnesses: raftIDs{3, 4}}
		for _, r := range []Copy{NewFollowing(Config{Self: 1, Gen: 1, Policy: policy, Members: members}, nil),
			openRaft(t, Config{Self: 1, First: 1, Born: true}, nil)} {
			r.Assign(core.Hour, asg)
			raftEqual(t, fmt.Sprintf("%T: fewer than %d zones", r, minZones), r.Status().FewZones, want)
		}
	}
}

func TestOnlyLargeMetadataKeepsItsTailAfterACheckpoint(t *testing.T) {
	state := make([]byte, largeMetadataBytes+1)
	for name, tt := range map[string]struct {
		stream      core.StreamID
		state       []byte
		drop, first core.Index
	}{
		"large metadata":   {core.CatalogStream, state, 0, 1},
		"required removal": {core.CatalogStream, state, 2, 3},
		"small metadata":   {core.CatalogStream, state[1:], 0, 5},
		"large queue":      {5, state, 0, 5},
	} {
		c := raftStart(t, 3, Config{Stream: tt.stream})
		c.write(3)
		cp := &core.Checkpoint{Machine: tt.state}
		c.leader.Checkpoint(cp)
		c.leader.Compact(cp, tt.drop)
		raftEqual(t, name+": first index", c.leader.Tail().First(), tt.first)
	}
}
