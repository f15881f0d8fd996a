package replica

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

// raftWithWitness returns a group whose last voter is a witness that has index 1.
func raftWithWitness(t *testing.T, voters int, cfg Config) *raftCluster {
	c := raftStart(t, voters, cfg, core.DiskID(voters))
	c.tick(1)
	c.sent, c.changed = nil, raftFlags{}
	return c
}

// checkAppends compares the appends that were sent to a disk. Each is written as "(after, last] commit".
func (c *raftCluster) checkAppends(what string, to core.DiskID, want ...string) {
	c.t.Helper()
	var got []string
	for _, m := range c.take(core.RepAppend, to) {
		got = append(got, fmt.Sprintf("(%d, %d] %d", m.Index, m.Index+core.Index(len(m.Entries)), m.Commit))
	}
	raftEqual(c.t, what+": appends", got, want)
}

func TestWitnessOfAHealthyGroupIsUpdatedOncePerTick(t *testing.T) {
	c := raftWithWitness(t, 3, Config{})
	c.write(1)
	c.checkAppends("first write", 3, "(1, 2] 2")
	c.write(1)
	c.write(1)
	c.checkAppends("before the tick", 3)
	c.tick(1)
	c.checkAppends("with the tick", 3, "(2, 4] 4")
	raftEqual(t, "log of the witness", c.replicas[3].Tail().entries, raftLog(0, 1, 1, 1, 1))
	raftEqual(t, "progress", c.progress(3).Match, 4)
	c.tick(2 * electionTicks)
	c.checkAppends("idle", 3)
	raftEqual(t, "lone, changed", []bool{c.leader.Status().Lone, c.changed[1]}, []bool{false, false})
}

func TestWitnessReplacesAFailedOrExcludedReplicaAtOnce(t *testing.T) {
	for _, exclusion := range []Exclusion{Included, Excluded, Suspended} {
		current := Included
		c := raftWithWitness(t, 3, Config{Exclusion: func(core.StreamID, core.DiskID) Exclusion { return current }})
		c.starved[2] = true
		c.write(1)
		c.checkAppends("while the replica counts", 3)
		current, c.failed[2] = exclusion, exclusion == Included
		c.settle()
		c.checkAppends(fmt.Sprint("exclusion ", exclusion), 3, "(1, 2] 1", "(2, 2] 2")
		raftEqual(t, "lone, changed, late", []bool{c.leader.Status().Lone, c.changed[1], c.progress(2).Late}, []bool{true, true, true})

		c.stalled[1] = true
		c.write(1)
		c.checkAppends("before the leader has flushed", 3)
	}
}

func TestWitnessReplacesAReplicaThatHasBlockedCommitsForTooLong(t *testing.T) {
	c := raftWithWitness(t, 3, Config{})
	c.now += core.Minute
	c.starved[2] = true
	c.write(2)
	wait := func(d core.Time, want core.Index) {
		t.Helper()
		c.now += d - TickEvery
		c.tick(1)
		raftEqual(t, "committed", c.leader.Status().Committed, want)
	}
	wait(witnessWait-1, 1)
	c.step(core.Replicate{Type: core.RepAppendAnswer, From: 2, Epoch: 1, Index: 2}) // Progress restarts the wait.
	wait(witnessWait-1, 2)
	wait(1, 3)
}

func TestWitnessIsNotGivenEntriesThatAReplicaWhichCountsLacks(t *testing.T) {
	// A commit needs four of six votes. Disks 5 and 6 are witnesses.
	c := raftStart(t, 6, Config{}, 5, 6)
	c.tick(1)
	c.failed[2], c.cut[2], c.starved[3] = true, true, true
	c.write(1)
	c.tick(1)
	raftEqual(t, "committed while disk 3 counts", c.leader.Status().Committed, 1)
	c.now += witnessWait
	c.tick(1)
	raftEqual(t, "committed without disk 3", c.leader.Status().Committed, 2)
	raftEqual(t, "late: disks 2 and 4", []bool{c.progress(2).Late, c.progress(4).Late}, []bool{true, false})

	c.failed[3], c.failed[4], c.cut[4] = true, true, true
	c.write(1)
	for _, witness := range c.replicas[5:] {
		raftEqual(t, "last index of a witness when no majority is possible", witness.Status().Last, 2)
	}
}

func TestWitnessDoesNotFollowALearner(t *testing.T) {
	c := raftWithWitness(t, 3, Config{})
	c.assign(raftIDs{1, 2, 3}, 4)
	c.tick(beatTicks)
	raftEqual(t, "kind of the change on the witness", c.replicas[3].Tail().Entry(2).Kind, core.EntryMembers)
	c.starved[2] = true
	c.write(1)
	c.tick(1)
	raftEqual(t, "last index of the witness", c.replicas[3].Status().Last, 2)
}

func TestWitnessIsNeededUntilTheReplicaHasAllThatTheWitnessHas(t *testing.T) {
	c := raftWithWitness(t, 3, Config{})
	c.failed[2], c.starved[2] = true, true
	c.write(2)
	c.tick(1)
	c.write(1)
	c.failed[2] = false
	for _, step := range []struct {
		match      core.Index
		late, lone bool
	}{{2, true, true}, {3, false, true}, {4, false, false}} {
		c.step(core.Replicate{Type: core.RepAppendAnswer, From: 2, Epoch: 1, Index: step.match})
		raftEqual(t, fmt.Sprint("late, lone at index ", step.match), []bool{c.progress(2).Late, c.leader.Status().Lone}, []bool{step.late, step.lone})
	}

	c.failed[2] = true
	c.leader.Reconnected(c.now, 2)
	c.settle()
	c.failed[2] = false
	c.settle()
	raftEqual(t, "late while it is being probed", c.progress(2).Late, true)
}

func TestWitnessThatDoesNotAnswerGetsOnlyTheSameEntriesAgain(t *testing.T) {
	c := raftWithWitness(t, 3, Config{})
	c.starved[3] = true
	c.write(2)
	c.checkAppends("first attempt", 3, "(1, 3] 3")
	c.write(1)
	c.tick(int(witnessAgain/TickEvery) - 1)
	c.checkAppends("while waiting", 3)
	c.tick(1)
	c.checkAppends("second attempt", 3, "(1, 3] 3")
	c.starved[3] = false
	c.tick(int(witnessAgain/TickEvery) + 1)
	c.checkAppends("after it has answered", 3, "(1, 3] 3", "(3, 4] 4")
}

func TestWitnessIsSentALostCommitIndexAgain(t *testing.T) {
	c := raftWithWitness(t, 3, Config{})
	c.failed[2], c.cut[2], c.cut[3] = true, true, true
	c.write(1)
	c.step(core.Replicate{Type: core.RepAppendAnswer, From: 3, Epoch: 1, Index: 2})
	c.tick(int(witnessAgain / TickEvery))
	c.checkAppends("without a second answer", 3, "(1, 2] 1", "(2, 2] 2", "(2, 2] 2")
}

func TestWitnessIsProbedFromTheEndOfTheLogAndCatchesUpInBatches(t *testing.T) {
	c := raftStart(t, 2, Config{}, 3)
	c.write(witnessMost)
	c.assign(raftIDs{1, 2, 3})
	c.settle()
	c.checkAppends("when it joins", 3, "(4098, 4098] 4098", "(0, 4096] 4096")
	c.tick(2)
	raftEqual(t, "voters", c.leader.Voters(), raftIDs{1, 2, 3})
	raftEqual(t, "last index of the witness", c.replicas[3].Status().Last, c.leader.Status().Last)

	c.assign(raftIDs{1, 2})
	c.tick(1)
	c.sent, c.failed[2] = nil, true
	c.write(1)
	c.checkAppends("after its removal", 3)
	raftEqual(t, "lone without a witness", c.leader.Status().Lone, false)
}

func TestWitnessKeepsDataOnlyOfTheClusterMetadata(t *testing.T) {
	for _, stream := range []core.StreamID{5, core.CatalogStream} {
		c := raftWithWitness(t, 3, Config{Stream: stream})
		c.starved[3] = true
		c.write(2)
		c.compact(3)
		c.write(1)
		c.starved[3] = false
		c.tick(electionTicks)
		c.write(1)
		c.tick(1)
		witness, metadata := c.replicas[3], stream == core.CatalogStream
		if witness.cp == nil || witness.Status().Last != 5 {
			t.Fatalf("stream %d: the witness has the checkpoint %v and the status %+v", stream, witness.cp, witness.Status())
		}
		raftEqual(t, fmt.Sprint("stream ", stream, ": state in the checkpoint"), len(witness.cp.Machine) > 0, metadata)
		raftEqual(t, fmt.Sprint("stream ", stream, ": data in the entry"), len(witness.Tail().Entry(5).Data) > 0, metadata)
	}
}

func TestWitnessRefusesData(t *testing.T) {
	data := []byte("data")
	checkpoint := func(machine, memory []byte) core.Replicate {
		return core.Replicate{Type: core.RepCheckpoint, Checkpoint: &core.Checkpoint{Index: 2, Epoch: 2, Gen: 1, Members: Alone(2), Machine: machine, Memory: memory}}
	}
	entry := func(kind core.EntryKind, data []byte) core.Replicate {
		return core.Replicate{Type: core.RepAppend, Index: 1, LogEpoch: 2, Entries: []core.Entry{{Index: 2, Epoch: 2, Gen: 1, Kind: kind, Data: data}}}
	}
	for name, tt := range map[string]struct {
		m    core.Replicate
		last core.Index
	}{
		"empty entry":       {entry(core.EntryEmpty, nil), 2},
		"membership change": {entry(core.EntryMembers, encodeChange(remove, 3)), 2},
		"entry with data":   {entry(core.EntryQueue, data), 1},
		"empty checkpoint":  {checkpoint(nil, nil), 2},
		"state of a queue":  {checkpoint(data, nil), 1},
		"state of a stream": {checkpoint(nil, data), 1},
	} {
		witness := raftFollower(t, Config{Witness: true})
		raftExchange(witness, tt.m)
		raftEqual(t, name+": last index", witness.Status().Last, tt.last)
	}
}

func TestWitnessNeverCampaigns(t *testing.T) {
	witness := raftFollower(t, Config{Witness: true})
	raftDeliver(witness, core.Replicate{Type: core.RepTimeoutNow})
	for range 3 * electionTicks {
		witness.Tick(core.Hour)
	}
	raftEqual(t, "campaigned", raftCampaigns(witness, core.Hour), false)
}
