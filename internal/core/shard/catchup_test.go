package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catchup"
)

func TestLaggingFollowerFetchesOnlyTheEntriesThatItLacks(t *testing.T) {
	for _, policy := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach)} {
		c := newTestCluster(t, 3)
		leader, follower, id := c.nodes[0], c.nodes[2], c.define("log", policy, 1, 2, 3)
		c.run(core.Second / 2)
		next := follower.copies[id].done + 1
		c.drop = func(_ core.NodeID, s Send) bool {
			m, ok := s.Msg.(*core.Replicate)
			return ok && m.Stream == id && s.To == 3
		}
		c.write(leader, id)
		c.write(leader, id)
		for i := 0; leader.copies[id].done <= next && i < 20; i++ { // a mirror commits once the follower is out of sync
			c.run(core.Second)
		}
		leader.dropTail(leader.copies[id])
		var requests []core.Index
		c.drop = func(_ core.NodeID, s Send) bool {
			if m, ok := s.Msg.(*core.Fill); ok {
				requests = append(requests, m.From)
			}
			return false
		}
		leader.copies[id].rep.Reconnected(c.now, diskID(3))
		c.write(leader, id)
		c.run(core.Second)
		if got, want := follower.indexes(id), leader.indexes(id); !slices.Equal(got, want) || !slices.Equal(requests, []core.Index{next}) {
			t.Errorf("%s: stored %v after requests from %v, want %v after one from %d", policy.Mode(), got, requests, want, next)
		}
	}
}

// checkpointTest is a follower on node 2 that receives checkpoints from node 1.
type checkpointTest struct {
	*testNode
	replica *copyOf
	group   *spy
}

func newCheckpointTest(t *testing.T, p core.Policy) checkpointTest {
	c := newTestCluster(t, 2)
	n, id := c.nodes[1], c.define("log", p, 1, 2)
	c.run(core.Second / 2)
	return checkpointTest{n, n.copies[id], spyOn(n.copies[id], c.now)}
}

// receive delivers a checkpoint that is one entry ahead of the replica, and reports whether that causes a request.
func (f checkpointTest) receive(change func(*core.Replicate)) bool {
	m := &core.Replicate{Type: core.RepCheckpoint, Epoch: f.group.status.Epoch,
		Checkpoint: &core.Checkpoint{Index: f.replica.done + 1, Memory: f.replica.mem.Encode()}}
	if change != nil {
		change(m)
	}
	f.out = &Turn{}
	f.beginCatchUp(f.peers[1], f.replica, m)
	return len(sentBy[*core.Fill](f.out)) > 0
}

func TestCheckpointStartsACatchUpOnlyIfEntriesAreMissing(t *testing.T) {
	raft, mirror := core.Majority(2), core.Mirror(2, core.FlushEach)
	for _, tt := range []struct {
		name             string
		policy           core.Policy
		change           func(*core.Replicate)
		fetches, applied bool
	}{
		{"entries are missing", mirror, nil, true, false},
		{"none is missing", mirror, func(m *core.Replicate) { m.Checkpoint.Index-- }, false, true},
		{"the leader rejects the log", mirror, func(m *core.Replicate) { m.Checkpoint.Index--; m.Reject = true }, true, false},
		{"empty log", mirror, func(m *core.Replicate) { m.Checkpoint.Index, m.Reject = 0, true }, false, true},
		{"former leader", mirror, func(m *core.Replicate) { m.Epoch-- }, false, true},
		{"leader that the metadata does not show yet", mirror, func(m *core.Replicate) { m.Epoch++ }, false, false},
		{"new Raft leader", raft, func(m *core.Replicate) { m.Epoch++ }, true, false},
		{"invalid", mirror, func(m *core.Replicate) { m.Checkpoint.Memory = []byte{0xff} }, false, false},
	} {
		f := newCheckpointTest(t, tt.policy)
		f.receive(tt.change)
		if fetches, applied := f.replica.filling != nil, f.group.steps > 0; fetches != tt.fetches || applied != tt.applied {
			t.Errorf("%s: fetches = %v and passed on = %v, want %v and %v", tt.name, fetches, applied, tt.fetches, tt.applied)
		}
	}
}

func TestRepeatedCheckpointRenewsTheRequestOnlyIfItIsOutdated(t *testing.T) {
	for _, tt := range []struct {
		name              string
		change            func(checkpointTest)
		requests, restart bool
	}{
		{"short silence", func(f checkpointTest) { f.now.Mono += catchUpSilenceMax }, false, false},
		{"long silence", func(f checkpointTest) { f.now.Mono += catchUpSilenceMax + 1 }, true, false},
		{"new epoch", func(f checkpointTest) { f.group.status.Epoch++ }, true, false},
		{"the kept entries are corrupt", func(f checkpointTest) { f.replica.hurt = true }, true, true},
		{"the transfer has failed", func(f checkpointTest) { f.receiver.Disconnected(1); f.pollCatchUp() }, true, false},
	} {
		f := newCheckpointTest(t, core.Majority(2))
		f.receive(nil)
		first := f.replica.filling.transfer
		tt.change(f)
		requests := f.receive(nil)
		restart, logged := f.replica.filling.transfer != first, len(f.out.Log) > 0
		if requests != tt.requests || restart != tt.restart || logged != tt.restart || f.group.steps > 0 {
			t.Errorf("%s: requests = %v, restart = %v, logged = %v, installs = %d", tt.name, requests, restart, logged, f.group.steps)
		}
	}
}

func TestReplicaKeepsItsEntriesOnlyIfTheTransferReachesTheCheckpoint(t *testing.T) {
	f := newCheckpointTest(t, core.Majority(2))
	last := f.replica.done
	for index, want := range map[core.Index]core.Index{last: last, last + 1: 0} {
		f.receive(nil)
		transfer := f.replica.filling.transfer
		if got := f.endCatchUp(f.replica, &core.Checkpoint{Index: index}); got != want || transfer.Running() {
			t.Errorf("checkpoint %d: kept %d entries, want %d; still running = %v", index, got, want, transfer.Running())
		}
	}
	if got := f.endCatchUp(f.replica, &core.Checkpoint{Index: last}); got != 0 {
		t.Errorf("kept %d entries without a transfer", got)
	}
}

func TestEndOfAnAbandonedTransferOnlyCausesAnotherPoll(t *testing.T) {
	f := newCheckpointTest(t, core.Majority(2))
	abandoned := []*catchup.Transfer{catchup.NewTransfer(f.now.Mono, f.replica.id), catchup.NewTransfer(f.now.Mono, 99)}
	if !f.carryOut(catchup.Actions{Failed: abandoned}) {
		t.Error("no poll follows a failure")
	}
	f.receive(nil)
	if !f.carryOut(catchup.Actions{Finished: abandoned}) || f.replica.filling == nil || f.group.steps > 0 {
		t.Error("no poll follows a completion, or the running catch-up has ended")
	}
}

func TestNodeIsBusyForALimitedTimeAfterAClientsWrite(t *testing.T) {
	c := newTestCluster(t, 1)
	n := c.nodes[0]
	c.define("log", core.Single(core.FlushEach), 1)
	for after, want := range map[core.Time]bool{diskBusyFor - 1: true, diskBusyFor: false} {
		if n.now.Mono = n.liveAt + after; n.clientsWrote(diskBusyFor) != want {
			t.Errorf("after %v: busy = %v, want %v", after, !want, want)
		}
	}
}
