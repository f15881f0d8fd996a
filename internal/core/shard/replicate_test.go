package shard

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/peers"
)

func TestFollowerProcessesOnlyAdmissibleMessages(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[1]
	raft := n.copies[c.define("raft", core.Majority(3), 1, 2, 3)]
	mirror := n.copies[c.define("mirror", core.Mirror(3, core.FlushEach), 1, 2, 3)]
	checkpoint := &core.Checkpoint{Index: 1000, Memory: raft.Memory.Encode()}
	type message = core.Replicate
	for _, tt := range []struct {
		name    string
		replica *copyOf
		from    core.NodeID
		m       message
		flag    *bool // set during the test
		want    bool
	}{
		{"append", raft, 1, message{Type: core.RepAppend}, nil, true},
		{"append to a congested disk", raft, 1, message{Type: core.RepAppend}, &n.disk.Congested, false},
		{"heartbeat to a congested disk", raft, 1, message{Type: core.RepHeartbeat}, &n.disk.Congested, true},
		{"mirror on a congested disk", mirror, 1, message{Type: core.RepAppend}, &n.disk.Congested, true},
		{"entries of a mirror on a congested disk", mirror, 1, message{Type: core.RepAppend, Entries: make([]core.Entry, 1)}, &n.disk.Congested, false},
		{"metadata on a congested disk", n.agreed, 1, message{Type: core.RepAppend}, &n.disk.Congested, true},
		{"replica has left its group", raft, 1, message{Type: core.RepAppend}, &raft.modechange.Forced, false},
		{"later generation", raft, 1, message{Type: core.RepAppend, Gen: raft.Gen + 1}, nil, false},
		{"the leader asks for a vote", raft, 1, message{Type: core.RepVote}, nil, true},
		{"vote during the leader's lease", raft, 3, message{Type: core.RepVote}, nil, false},
		{"pre-vote during the leader's lease", raft, 3, message{Type: core.RepPreVote}, nil, false},
		{"append of a new leader", raft, 3, message{Type: core.RepAppend}, nil, true},
		{"checkpoint of the metadata", n.agreed, 1, message{Type: core.RepCheckpoint, Checkpoint: checkpoint}, nil, true},
		{"checkpoint that needs a catch-up", raft, 1, message{Type: core.RepCheckpoint, Checkpoint: checkpoint}, nil, false},
	} {
		group := spyOn(tt.replica)
		if tt.flag == nil {
			tt.flag = new(bool)
		}
		tt.m.Stream, tt.m.From, tt.m.Epoch = tt.replica.ID, diskID(tt.from), group.status.Epoch
		*tt.flag = true
		n.replicate(n.peers.Get(tt.from), &tt.m)
		if *tt.flag = false; (group.steps == 1) != tt.want {
			t.Errorf("%s: processed %d times, want processed = %v", tt.name, group.steps, tt.want)
		}
	}
}

func TestFollowerReceivesTheEntriesThatItIgnoredWhileCongested(t *testing.T) {
	for _, duration := range []core.Time{core.Second, core.Minute} {
		c := newTestCluster(t, 3)
		follower, id := c.nodes[1], c.define("mirror", core.Mirror(3, core.FlushEach), 1, 2, 3)
		c.notify(follower, Event{Kind: Congested, Gone: true})
		c.produce(c.nodes[0], id, 1)
		c.run(duration)
		c.check("end of the congested follower's log", follower.copies[id].Log.Tail().Next(), 1)
		c.notify(follower, Event{Kind: Congested})
		c.run(5 * core.Second)
		c.checkReplicas(id, 2, 1, 2, 3)
	}
}

func TestEarlyMessageIsDeliveredWhenItsStreamIsCreated(t *testing.T) {
	for _, tt := range []struct {
		name   string
		wait   core.Time
		change func(sender *peers.Peer)
		want   int
	}{
		{"in time", core.Second - 1, func(*peers.Peer) {}, 1},
		{"too late", core.Second, func(*peers.Peer) {}, 0},
		{"sender is disconnected", 0, func(p *peers.Peer) { p.Up = false }, 0},
		{"sender has restarted", 0, func(p *peers.Peer) { p.ID.Incarnation++ }, 0},
	} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[1], c.define("log", core.Majority(3), 1, 2, 3)
		replica := n.copies[id]
		group := spyOn(replica)
		delete(n.copies, id)
		n.replicate(n.peers.Get(1), &core.Replicate{Stream: id, Gen: replica.Gen, Type: core.RepAppend, From: diskID(1)})
		n.loop.Now.Mono += tt.wait
		n.lateDelivery()
		n.copies[id] = replica
		tt.change(n.peers.Get(1))
		if n.lateDelivery(); group.steps != tt.want || len(n.earlies) > 0 {
			t.Errorf("%s: delivered %d messages and kept %d, want %d and 0", tt.name, group.steps, len(n.earlies), tt.want)
		}
	}
}

func TestOldestEarlyMessageIsDroppedAtTheLimit(t *testing.T) {
	n := newTestCluster(t, 3).nodes[0]
	for i := range core.Index(earliesMax + 1) {
		n.replicate(n.peers.Get(2), &core.Replicate{Stream: 99, Index: i})
	}
	if len(n.earlies) != earliesMax || n.earlies[0].m.Index != 1 {
		t.Errorf("kept %d messages from number %d on, want %d from number 1 on", len(n.earlies), n.earlies[0].m.Index, earliesMax)
	}
}
