package shard

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/local"
	"trine/internal/core/shard/request"
)

// defineMany creates streams on three nodes, each of which leads a third of them.
func (c *testCluster) defineMany(prefix string, count int, p core.Policy) {
	var changes []core.Change
	for i := range core.NodeID(count) {
		at := []core.NodeID{1 + i%3, 1 + (i+1)%3, 1 + (i+2)%3}
		changes = append(changes, core.Change{Define: &core.Definition{Name: fmt.Sprint(prefix, i), Policy: p, At: at}})
	}
	for batch := range slices.Chunk(changes, 500) {
		created := c.call(c.nodes[0], &request.Put{Changes: batch})
		c.run(core.Second)
		c.check("creation", created, "ok")
	}
}

// countStreams counts the published streams that match.
func (n *testNode) countStreams(match func(*core.Stream) bool) (count int) {
	for _, s := range n.view.streams {
		if match(s) {
			count++
		}
	}
	return count
}

func TestFailoverAndRestartAreDividedIntoSteps(t *testing.T) {
	const budget, streams, actionsMax = 32, 600, 128
	for _, shards := range []int{0, 2} {
		c := newConfiguredCluster(t, 3, func(cfg *Config) { cfg.Shards, cfg.Options.StepBudget = shards, budget })
		c.defineMany("raft", streams, raft3)
		c.defineMany("mirror", streams, mirror3)
		c.run(10 * core.Second)
		survivor, failed, most := c.nodes[0], c.nodes[2], 0
		c.stepped = func(n *testNode, events int, turn *Turn) {
			if n != failed || n.meta.Alive(n.cfg.Self) { // before that, it opens its replicas
				most = max(most, len(turn.Sends)-2*events, len(turn.View.Streams)-events)
			}
		}
		c.kill(failed)
		c.run(8 * core.Second)
		c.check("streams with a running leader", survivor.countStreams(func(s *core.Stream) bool { return s.Leader == 1 || s.Leader == 2 }), 2*streams)
		awake := survivor.countStreams(func(s *core.Stream) bool { return !s.Policy.Raft() && !survivor.copies[s.ID].Log.Status().Quiet })
		c.check("leader-follower streams that still need ticks", awake, 0)
		c.restart(failed, nil)
		c.run(60 * core.Second)
		c.check("streams in sync", failed.countStreams(func(s *core.Stream) bool { return s.Leader != 0 && s.InSyncCount() == 3 }), 2*streams)
		c.check("returned leaders", survivor.countStreams(func(s *core.Stream) bool { return s.Leader == 3 }), 2*streams/3)
		if most > actionsMax {
			t.Errorf("with %d data shards, a step had %d actions that its events do not explain, want at most %d", shards, most, actionsMax)
		}
	}
}

func TestNoticesReachEachReplicaOnceAndBeforeItsUse(t *testing.T) {
	c := newConfiguredCluster(t, 3, func(cfg *Config) { cfg.Options.StepBudget = 1 })
	c.defineMany("s", 60, raft3)
	c.run(5 * core.Second)
	n, received := c.nodes[0], map[*copyOf][]int{}
	existing, last := slices.Clone(n.list), n.list[len(n.list)-1]
	for i := range 2 {
		n.notify(func(r *copyOf) { received[r] = append(received[r], i) })
	}
	c.check("notices of the metadata", received[n.agreed], []int{0, 1})
	c.check("notices of the last replica", len(received[last]), 0)
	n.get(last.ID)
	c.check("notices before its use", received[last], []int{0, 1})
	c.defineMany("later", 3, raft3)
	c.run(core.Second)
	for _, r := range existing {
		c.check("notices", received[r], []int{0, 1})
	}
	c.check("notified replicas", len(received), len(existing))
	c.check("pending notices", len(n.notices.pending), 0)
}

func TestRepeatedWalksAreCombinedAndSurviveRemovals(t *testing.T) {
	c := newConfiguredCluster(t, 3, func(cfg *Config) { cfg.Options.StepBudget = 1 })
	c.defineMany("s", 60, raft3)
	c.run(5 * core.Second)
	n, visits, completions := c.nodes[0], map[*copyOf]int{}, 0
	for range 10 {
		n.walk(local.Task{Name: "test"}, func(r *copyOf) { visits[r]++ }, func() { completions++ })
	}
	c.call(n, &request.Put{Changes: []core.Change{{Stream: "s40"}, {Stream: "s1"}, {Stream: "s2"}}})
	c.run(2 * core.Second)
	c.check("replicas", len(n.list[1:]), 57)
	for _, r := range n.list[1:] {
		c.check("dropped", r.Dropped, false)
		c.check("visits", visits[r], 2)
	}
	c.check("completions", completions, 1)
}

func TestGroupQuiescesWithoutAFailedMemberUntilItReturns(t *testing.T) {
	for _, killed := range []bool{true, false} {
		c := newTestCluster(t, 3)
		leader, failed, id := c.nodes[0], c.nodes[2], c.define("log", raft3, 1, 2, 3)
		c.run(3 * core.Second)
		c.cutNode(3)
		if killed {
			c.kill(failed)
		}
		c.run(2 * core.Second)
		c.write(leader, id)
		c.run(20 * core.Second)
		st := leader.copies[id].Log.Status()
		c.check("quiesced", st.Quiet, true)
		c.check("active voters", st.InSync, 2)
		c.drop = nil
		if killed {
			c.restart(failed, nil)
		}
		c.run(3 * core.Second)
		c.check("records of the returned member", failed.copies[id].Next, 2)
		c.check("epoch", leader.copies[id].Epoch, st.Epoch)
	}
}

func TestMemberThatMissedOnlyAnElectionNeedsNoCheckpoint(t *testing.T) {
	c := newTestCluster(t, 3)
	failed, id := c.nodes[0], c.define("log", raft3, 1, 2, 3)
	c.run(20 * core.Second)
	c.kill(failed)
	c.run(20 * core.Second)
	checkpoints := watchMessages(c, func(_, _ core.NodeID, m *core.Replicate) bool {
		return m.Stream == id && m.Type == core.RepCheckpoint
	})
	c.restart(failed, nil)
	c.run(3 * core.Second)
	c.check("applied entries", failed.copies[id].Applied, c.nodes[1].copies[id].Applied)
	c.check("checkpoints", *checkpoints, 0)
}

func TestDormantReplicasFindIdleLeadersWithoutVotes(t *testing.T) {
	c := newTestCluster(t, 3)
	c.defineMany("s", 3000, raft3)
	leader, n := c.nodes[0], c.nodes[2]
	complete, lost := c.define("complete", raft3, 1, 2, 3), c.define("lost", raft3, 1, 2, 3)
	c.run(20 * core.Second)
	c.kill(n)
	c.run(2 * core.Second)
	votes := watchMessages(c, func(_, _ core.NodeID, m *core.Replicate) bool {
		return m.Stream == complete && m.Type == core.RepPreVote
	})
	delete(n.stored, lost)
	c.restart(n, func(cfg *Config) {
		cfg.Disk.Streams = slices.DeleteFunc(cfg.Disk.Streams, func(r core.Recovered) bool { return r.Stream == lost })
	})
	c.run(8 * core.Second)
	c.check("requests for votes", *votes, 0)
	c.check("known leader", n.copies[complete].Log.Status().Leader, diskID(1))
	c.check("records of the replica that was lost", n.copies[lost].Next, 1)
	c.kill(leader)
	c.run(4 * core.Second)
	c.check("offset after a failover", c.produce(n, complete), 1)
}
