package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

func TestInvalidConfigurationIsRefused(t *testing.T) {
	self, voters := runOf(1), []core.Member{{Node: 1, Disk: 10, InSync: true}, {Node: 2, Disk: 20, InSync: true}}
	metadata := func(r core.Recovered) core.DiskReport {
		r.Stream = core.CatalogStream
		return core.DiskReport{Streams: []core.Recovered{r}}
	}
	headless := metadata(core.Recovered{Headless: true, Damage: "lost", Checkpoint: &core.Checkpoint{Index: 1}})
	for name, tt := range map[string]struct {
		cfg   Config
		valid bool
	}{
		"no node":                        {Config{Self: core.Peer{Disk: 1, Incarnation: 1}}, false},
		"no disk":                        {Config{Self: core.Peer{Node: 1, Incarnation: 1}}, false},
		"no process":                     {Config{Self: core.Peer{Node: 1, Disk: 1}}, false},
		"negative shards":                {Config{Self: self, Shards: -1}, false},
		"the most shards":                {Config{Self: self, Shards: DataShardsMax}, true},
		"too many shards":                {Config{Self: self, Shards: DataShardsMax + 1}, false},
		"invalid checkpoint":             {Config{Self: self, Disk: metadata(core.Recovered{Checkpoint: &core.Checkpoint{Index: 1}})}, false},
		"lost the only metadata":         {Config{Self: self, Disk: headless}, false},
		"lost metadata that a peer has":  {Config{Self: self, Disk: headless, Peers: []core.NodeID{2}}, true},
		"lost metadata that a voter has": {Config{Self: self, Disk: headless, Voters: voters}, true},
	} {
		if tt.cfg.Voters == nil {
			tt.cfg.Voters = voters[:1]
		}
		_, err := New(tt.cfg)
		shardtest.Equal(t, name, err == nil, tt.valid)
	}
}

func TestClusterRestartsFromItsDisks(t *testing.T) {
	for _, idle := range []core.Time{0, 6 * core.Second} { // the longer time allows for checkpoints
		forEachLayout(t, func(c *testCluster) {
			ids := []core.StreamID{c.define("raft", raft3, 1, 2, 3), c.defineQueue("mirror", mirror3, 2, 1, 3), c.define("single", core.Single(core.FlushEach), 3)}
			c.run(idle)
			c.kill(c.nodes...)
			for _, n := range c.nodes {
				if c.restart(n, nil); idle > 0 {
					c.check("streams before an election", len(n.view.streams), 3)
				}
			}
			sync := c.call(c.nodes[2], &request.Sync{})
			c.run(3 * core.Second)
			for _, id := range ids {
				c.write(c.nodes[1], id)
			}
			c.run(core.Second / 2)
			c.check("sync, streams and version", []any{sync, len(c.nodes[2].view.streams), c.nodes[2].view.version}, []any{"ok", 3, core.ClusterVersion})
			c.check("unused results of the recovery", len(c.nodes[2].recovered), 0)
			c.checkReplicas(ids[0], 2, 1, 2, 3)
			c.checkReplicas(ids[1], 2, 1, 2, 3)
			c.checkReplicas(ids[2], 2, 3)
		})
	}
}

func TestSingleNodeServesInItsFirstSteps(t *testing.T) {
	c := newConfiguredCluster(t, 1, func(cfg *Config) { cfg.Options.StepBudget = 1 })
	n, id := c.nodes[0], c.define("log", core.Single(core.FlushEach), 1)
	c.check("time of the start", n.disk.StartedAt, core.Second+10*core.Millisecond)
	c.restart(n, nil)
	c.check("member and append", []any{n.meta.Member, c.produce(n, id)}, "[true 1]")
}

func TestLostCheckpointsAreFetchedFromPeers(t *testing.T) {
	c := newTestCluster(t, 3)
	n, raft, mirrored := c.nodes[2], c.define("raft", raft3, 1, 2, 3), c.defineQueue("mirror", mirror3, 1, 2, 3)
	single := c.define("single", core.Single(core.FlushEach), 3)
	c.run(6 * core.Second)
	c.kill(n)
	n.writes = nil
	c.restart(n, func(cfg *Config) {
		for _, r := range n.list {
			cp := r.storage.Checkpoint
			cfg.Disk.Streams = append(cfg.Disk.Streams, core.Recovered{Stream: r.ID, Headless: true, Damage: "lost", State: core.HardState{Epoch: 1},
				Checkpoint: &core.Checkpoint{Index: cp.Index, Epoch: cp.Epoch, Gen: cp.Gen, Next: cp.Next}})
		}
	})
	c.run(5 * core.Second)
	for id, want := range map[core.StreamID]bool{core.CatalogStream: true, raft: true, mirrored: true, single: false} {
		c.check("removed first", n.lastWrite(id, func(w core.Write) bool { return w.Remove }).Remove, want)
	}
	c.check("corrupt", []bool{n.copies[raft].Corrupt, n.copies[mirrored].Corrupt}, "[false false]")
	c.checkReplicas(raft, 1, 1, 2, 3)
	c.checkReplicas(mirrored, 1, 1, 2, 3)
	c.check("append to the only replica", c.produce(n, single), 1)
}

func TestReplicaWithAnInvalidCheckpointIsNotOpened(t *testing.T) {
	c := newTestCluster(t, 1)
	n, id := c.nodes[0], c.define("log", core.Single(core.FlushEach), 1)
	c.restart(n, func(cfg *Config) { recoveredIn(cfg, id).Checkpoint = &core.Checkpoint{Index: 1, Memory: []byte{0xff}} })
	c.check("logged", n.logged("failed to open replica") > 0, true)
}

func TestRestartedNodeFollowsWhatHappenedMeanwhile(t *testing.T) {
	c := newTestCluster(t, 3)
	leader, n := c.nodes[0], c.nodes[2]
	removed, moved, changed := c.define("removed", mirror2, 1, 3), c.define("moved", mirror2, 1, 3), c.define("changed", mirror3, 1, 2, 3)
	kept := c.create(core.Definition{Name: "kept", Policy: mirror2, At: []core.NodeID{1, 3}, Keep: core.Keep{MsMax: 60_000}})
	c.kill(n)
	c.call(leader, &request.Remove{Name: "removed"})
	c.call(leader, &request.Move{Name: "moved", To: []core.NodeID{1, 2}})
	c.call(leader, &request.Alter{Name: "changed", Args: &core.Alteration{Policy: &raft3}})
	c.run(3 * core.Second)
	c.write(leader, changed)
	written := len(n.writes)
	c.restart(n, nil)
	c.run(3 * core.Second)
	c.checkReplicas(removed, 0)
	c.checkReplicas(moved, 1, 1, 2)
	c.checkReplicas(changed, 2, 1, 2, 3)
	c.check("entries on the disk", [][]core.Index{n.indexes(removed), n.indexes(moved)}, "[[] []]")
	c.check("rules are written again", slices.ContainsFunc(n.writes[written:], func(w core.Write) bool { return w.Stream == kept && w.Keep != nil }), true)
}

func TestRestartedPrimaryPausesUntilItIsResumed(t *testing.T) {
	for name, resume := range map[string]request.Request{"forced": &request.Resume{}, "document deleted": &request.Put{Changes: []core.Change{{Key: "pause", Expect: core.AnyRevision}}}} {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		queue := c.create(core.Definition{Name: "q", Policy: core.Single(core.FlushEach), At: []core.NodeID{1},
			Queue: &core.QueueSettings{TTLMs: 1000, DeliveryLimit: -1, ForwardTo: []byte("x")}})
		log := c.create(core.Definition{Name: "log", Policy: core.Single(core.FlushEach), At: []core.NodeID{1}, Keep: core.Keep{MsMax: 1000}})
		c.call(n, &request.Put{Changes: []core.Change{{Key: "pause", Value: []byte{1}}}})
		c.restart(n, func(cfg *Config) { cfg.Options.PauseKey, n.writes = "pause", nil })
		c.run(2 * core.Second)
		state := func() []any {
			return []any{len(n.forwards), n.lastWrite(log, func(w core.Write) bool { return w.Keep != nil }).Keep != nil}
		}
		c.check("dead letters and retention while paused", state(), "[0 false]")
		c.call(n, resume)
		c.check(name, state(), "[1 true]")
		c.check(name+": append", c.produce(n, queue), 1)
	}
}

func TestModeChangesKeepTheLogAndItsClients(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[2], c.defineQueue("q", mirror3, 1, 2, 3)
		consumer := c.subscribe(n, id, 10)
		for i, p := range []core.Policy{raft3, core.Mirror(3, core.FlushLazy), raft3, mirror3} {
			epoch := n.copies[id].Log.Status().Epoch
			c.check("alter", c.call(n, &request.Alter{Name: "q", Args: &core.Alteration{Policy: &p}}), "ok")
			appended := c.produce(n, id)
			c.run(150 * core.Millisecond)
			r := n.copies[id]
			c.check("append, generation and mode", []any{appended, r.Gen, r.Raft, r.Def.Changing}, []any{i + 1, i + 2, p.Raft(), false})
			c.check("higher epoch", r.Log.Status().Epoch > epoch, true)
			c.check("flush", n.lastWrite(id, func(w core.Write) bool { return w.Keep != nil }).Road, p.Flush)
			c.checkReplicas(id, core.Offset(i+2), 1, 2, 3)
		}
		c.check("deliveries", consumer.received, "[0 1 2 3 4]")
		c.restart(n, nil)
		c.run(3 * core.Second)
		c.checkReplicas(id, 5, 1, 2, 3)
	})
}

func TestReplicasMoveToOtherNodes(t *testing.T) {
	for _, p := range []core.Policy{mirror2, core.Majority(2)} {
		forEachLayout(t, func(c *testCluster) {
			old, id := c.nodes[0], c.defineQueue("q", p, 1, 2)
			c.run(6 * core.Second) // the new replica needs a checkpoint
			c.check("voters", len(old.copies[id].Log.Voters()), map[bool]int{true: 2}[p.Raft()])
			c.check("move", c.call(old, &request.Move{Name: "q", To: []core.NodeID{3, 2}}), "ok")
			c.run(6 * core.Second)
			c.write(old, id)
			c.run(core.Second / 2)
			c.checkReplicas(id, 2, 2, 3)
			c.check("entries on the old disk, and deliveries", []any{old.indexes(id), c.subscribe(old, id, 2).received}, "[[] [0 1]]")
		})
	}
}

func TestCatchUpFollowsItsRateLimit(t *testing.T) {
	c := newConfiguredCluster(t, 3, func(cfg *Config) { cfg.Options.Copying.TakeBytesMax, cfg.Options.TailBytes = 1, 1000 })
	leader, n, id := c.nodes[0], c.nodes[2], c.define("log", mirror2, 1, 2)
	for range 8 {
		c.write(leader, id, make([]byte, 500<<10)...)
	}
	c.call(leader, &request.Move{Name: "log", To: []core.NodeID{1, 3}})
	c.run(2 * core.Second)
	usage := c.surveyOf(n, core.SurveyAsk{Stream: core.CatalogStream, Here: true, Usage: true}).Usage
	c.check("catching up, and listed", []any{n.copies[id].rebuild.CatchingUp(), len(usage.Rebuilds)}, "[true 1]")
	c.call(n, &request.LimitCopying{Args: &core.Copying{}})
	c.check("end without a limit", n.copies[id].Next, 9)
}

func TestDrainedNodeGivesUpItsReplicasAndIsRemoved(t *testing.T) {
	c := newTestCluster(t, 3)
	leader, n, id := c.nodes[0], c.nodes[2], c.define("log", mirror2, 3, 1)
	pinned := c.define("raft", raft3, 3, 1, 2)
	c.check("drain", c.call(leader, &request.Operate{Args: &core.Operation{Drain: &core.Draining{Node: 3}}}), "ok")
	c.check("replicas left", c.call(leader, &request.Leaving{Node: 3}), 2)
	c.run(5 * core.Second)
	c.check("replicas left, and leads", []any{c.call(leader, &request.Leaving{Node: 3}), n.copies[pinned].Leads}, "[1 false]")
	c.checkReplicas(id, 1, 1, 2)
	n.meta.Node(3).Former = []core.DiskID{30}
	n.nodesChanged()
	c.check("the removed disk stops its node", core.KindOf(n.loop.Out.Stop), core.Denied)
}

func TestForcedElectionContinuesARaftGroupWithoutItsMajority(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.define("log", core.Majority(2), 1, 3)
	c.check("other voters", c.call(n, &request.Remains{Name: "log"}), "[3]")
	c.kill(c.nodes[2])
	c.run(core.Second)
	c.check("elect", c.call(n, &request.Operate{Args: &core.Operation{Elect: &core.Elect{Stream: "log", Node: 1, Force: true}}}), "ok")
	c.run(2 * core.Second)
	c.check("append, and Raft", []any{c.produce(n, id), n.copies[id].Raft}, "[1 true]")
}

func TestUncleanElectionRewindsAFollower(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", core.Primary(3, core.FlushEach), 1, 2, 3)
	c.dropReplication(id, 3)
	c.write(n, id, 1)
	c.kill(c.nodes[0])
	c.drop = nil
	c.check("elect", c.call(n, &request.Operate{Args: &core.Operation{Elect: &core.Elect{Stream: "log", Node: 3}}}), "ok")
	c.run(core.Second)
	c.check("log", []int{n.logged("new leader may be missing acknowledged messages"), n.logged("truncating applied entries to match the leader's shorter log")}, "[1 1]")
	c.checkReplicas(id, 1, 2, 3)
}

func TestStreamOfAMasterWithAnEmptyDiskIsPromoted(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[2], c.define("log", core.Primary(2, core.FlushEach), 3, 2)
	c.dropReplication(id, 2)
	c.write(n, id)
	c.run(11 * core.Second) // the follower leaves the in-sync set
	c.kill(n)
	c.drop = nil
	n.stored, n.writes = map[core.StreamID]storedLog{}, nil
	c.restart(n, func(cfg *Config) { cfg.Self.Disk++ })
	c.run(10 * core.Second)
	c.check("append, and member", []any{c.produce(c.nodes[0], id), n.meta.Member}, "[1 true]")
}

func TestLongestReplicaLeadsAfterAPowerFailure(t *testing.T) {
	c := newTestCluster(t, 3)
	id := c.define("log", core.Mirror(2, core.FlushLazy), 2, 3)
	c.kill(c.nodes...)
	for _, n := range c.nodes {
		c.restart(n, func(cfg *Config) {
			for i := range cfg.Disk.Streams {
				cfg.Disk.Streams[i].Unflushed = cfg.Disk.Streams[i].Stream == id
			}
			if cfg.Disk.Clean, cfg.Disk.Owes = true, true; cfg.Self.Node == 2 { // an earlier process has lost its page cache
				recoveredIn(cfg, id).Tail, n.stored[id] = nil, storedLog{}
			}
		})
	}
	c.run(4 * core.Second)
	c.checkReplicas(id, 1, 2, 3)
}

func TestFencedQueueEndsItsConsumersAndResumesAsWritable(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[2], c.defineQueue("q", mirror2, 1, 2)
	consumer := c.subscribe(n, id, 1)
	setRole := func(role core.Role) {
		c.check("alter", c.call(n, &request.Alter{Name: "q", Args: &core.Alteration{Role: &core.RoleChange{Role: role}}}), "ok")
	}
	setRole(core.RoleFenced)
	c.check("consumer and append", []any{core.KindOf(consumer.err), c.produce(n, id)}, []core.Kind{core.NotWritable, core.NotWritable})
	setRole(core.RoleOwn)
	c.check("append afterward", c.produce(c.nodes[0], id), 1)
}

func TestClusterVersionIsRaisedOnceAllNodesAreUpgraded(t *testing.T) {
	c := newConfiguredCluster(t, 1, func(cfg *Config) { cfg.Knows, cfg.Options.RaiseAfter = core.ClusterVersion-1, core.Second })
	n, runs := c.nodes[0], core.DiskRuns{}.Begin(1)
	c.restart(n, func(cfg *Config) { cfg.Knows, cfg.Born, cfg.Disk.Runs = 0, 0, runs })
	for _, want := range []int{core.ClusterVersion - 1, core.ClusterVersion} {
		c.run(700 * core.Millisecond)
		c.check("version", n.view.version, want)
	}
	runs = runs.Begin(2)
	c.call(n, &request.SetDiskRuns{Args: &runs})
	c.check("run of the disk", n.meta.Node(1).DiskRun, runs.Now())
}

func TestWitnessVotesInPlaceOfAFailedReplica(t *testing.T) {
	c := newConfiguredCluster(t, 3, func(cfg *Config) { cfg.Witness = cfg.Self.Node == 3 })
	n, witness, id := c.nodes[0], c.nodes[2], c.define("log", core.Majority(2), 1, 2)
	for _, p := range []core.Policy{mirror2, core.Majority(2)} {
		c.call(n, &request.Alter{Name: "log", Args: &core.Alteration{Policy: &p}})
		c.run(2 * core.Second)
	}
	d := witness.Digests()[1]
	c.check("bare, state, generation and tail limit", []any{d.Bare, d.Sum, witness.copies[id].Gen, witness.opt.TailBytes}, []any{true, 0, 3, 256 << 10})
	c.nodes[1].down = true
	appended := c.produce(n, id)
	c.kill(c.nodes[1])
	c.check("append, and lone", []any{appended, n.Survey(id).Lone}, "[1 true]")
	for _, replaced := range []bool{false, true} {
		before := witness.copies[id]
		def := *before.Def
		if replaced {
			def.Gen++
		}
		witness.follow(&def)
		c.check("log is replaced, and replicas", []any{witness.copies[id] != before, witness.copies[id].Gen, len(witness.list)}, []any{replaced, def.Gen, 2})
	}
}

func TestFullDiskLeavesTheStreamToTheOtherReplicas(t *testing.T) {
	for _, full := range []int{0, 2} {
		forEachLayout(t, func(c *testCluster) {
			n, other, id := c.nodes[full], c.nodes[1], c.define("log", mirror3, 1, 2, 3)
			n.refuse = func(w core.Write) error { return map[bool]error{true: errDiskFull}[w.Stream == id] }
			appended := c.produce(other, id)
			c.run(core.Second / 5)
			c.check("append, in sync, and leads", []any{appended, other.copies[id].InSync(n.cfg.Self.Disk), n.copies[id].Leads}, "[1 false false]")
			c.call(other, &request.Remove{Name: "log"})
			c.check("entries remain while the disk is full", n.indexes(id) != nil, true)
			n.refuse = nil
			c.run(core.Second)
			c.check("entries afterward", n.indexes(id), "[]")
		})
	}
}

func TestEventsOfTheNodeChangeItsState(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.define("log", mirror2, 1, 2)
		c.notify(n, Event{Kind: Congested, Gone: true})
		appended := c.call(n, &request.Append{Appends: []core.Append{{Stream: id, Batch: shardtest.Batch(-1, 0, 1, "m")}}})
		c.check("append to a congested disk", appended, core.Unavailable)
		c.notify(n, Event{Kind: Congested}, Event{Kind: Harmed, ID: 99, Err: errCorrupt}, Event{Kind: Harmed, ID: uint64(id), Err: errCorrupt})
		c.run(10 * core.Millisecond)
		c.check("the corrupt replica leads", n.copies[id].Leads, false)
		c.run(2 * core.Second)
		c.check("repaired", n.logged("repaired corrupt replica"), 1)
		c.disconnect(n, c.nodes[2])
		for range 30 {
			c.notify(n, Event{Kind: ProbeFailed, Peer: runOf(3)})
			c.run(core.Second / 10)
		}
		c.check("large packets are lost to", n.peers.Own().LargePacketsLost, "[3]")
	})
}

func TestDiskKeepsTheRecordsOfAStreamWithObjects(t *testing.T) {
	c := newTestCluster(t, 1)
	n := c.nodes[0]
	id := c.create(core.Definition{Name: "log", Policy: core.Single(core.FlushEach), At: []core.NodeID{1}, Keep: core.Keep{MsMax: 60_000, Tier: core.Tiering{Upload: true}}})
	r := n.copies[id]
	for _, u := range []core.ManifestUpdate{{Op: core.ManifestOpen}, {Op: core.ManifestAdd, LastIndex: r.Applied, LastEpoch: r.Epoch, Object: &core.TierObject{ID: 1, Next: 1, Bytes: 9}}} {
		u.Directory = "d"
		c.check("update", c.call(n, &request.Tier{Args: &core.TierRequest{Stream: id, Update: &u}}), true)
	}
	c.check("retention on the disk", n.lastWrite(id, func(w core.Write) bool { return w.Keep != nil }).Keep.MsMax, 0)
	c.check("checkpoint", r.storage.Checkpointed(), r.Applied)
}
