package shard

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

// checkLosses waits for announcements, and checks the recorded losses and the log entries of the running processes.
func (c *testCluster) checkLosses(recorded, logged core.LossCounts) {
	c.t.Helper()
	c.run(3 * core.Second)
	for _, n := range c.nodes {
		if !n.down {
			c.check("recorded losses", n.meta.Catalog.LossHistory().Total, recorded)
			c.check("errors", n.logged("acknowledged messages were lost"), logged.Certain)
			c.check("warnings", n.logged("new leader may be missing acknowledged messages"), logged.Possible)
		}
	}
}

// restartAll kills all nodes, and starts them with what change makes of their disks.
func (c *testCluster) restartAll(change func(*Config)) {
	c.kill(c.nodes...)
	for _, n := range c.nodes {
		c.restart(n, change)
	}
}

func TestLossAtTheStartOfAllNodesIsLoggedOnce(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		for i := range 20 {
			c.define(fmt.Sprint("log", i), core.Single(core.FlushLazy), 2)
		}
		c.restartAll(func(cfg *Config) {
			for i := range cfg.Disk.Streams {
				r := &cfg.Disk.Streams[i]
				r.Unflushed = r.Road == core.FlushLazy
			}
		})
		c.checkLosses(core.LossCounts{Possible: 20}, core.LossCounts{Possible: 1})
		c.restartAll(func(cfg *Config) { cfg.Disk.Clean = true })
		c.checkLosses(core.LossCounts{Possible: 20}, core.LossCounts{})
	})
}

func TestCorruptionOfTheOnlyReplicaIsReportedOnce(t *testing.T) {
	c := newTestCluster(t, 1)
	n, id := c.nodes[0], c.define("log", core.Single(core.FlushEach), 1)
	c.write(n, id, 1)
	c.notify(n, Event{Kind: Harmed, ID: uint64(id), Err: errCorrupt})
	c.checkLosses(core.LossCounts{Certain: 1}, core.LossCounts{Certain: 1})
	c.restartAll(func(cfg *Config) { recoveredIn(cfg, id).Damage = "checksum mismatch" })
	c.checkLosses(core.LossCounts{Certain: 1}, core.LossCounts{})
}

func TestTruncationConfirmsALoss(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", core.Primary(3, core.FlushEach), 1, 2, 3)
	c.dropReplication(id, 3)
	c.write(n, id, 1)
	c.kill(c.nodes[0])
	c.drop = nil
	c.check("elect", c.call(n, &request.Operate{Args: &core.Operation{Elect: &core.Elect{Stream: "log", Node: 3}}}), "ok")
	both := core.LossCounts{Certain: 1, Possible: 1}
	c.checkLosses(both, both)
}

func TestFailoverIsALossOnlyIfTheLeaderAcknowledgedAlone(t *testing.T) {
	for ack, want := range map[core.Ack]core.LossCounts{core.AckLeader: {Certain: 1, Possible: 1}, core.AckCommit: {}, core.AckNone: {}} {
		forEachLayout(t, func(c *testCluster) {
			n, id := c.nodes[2], c.define("log", mirror2, 3, 2)
			c.dropReplication(id, 2)
			c.call(n, &request.Append{Appends: []core.Append{{Stream: id, Ack: ack, Batch: shardtest.Batch(-1, 0, 1, "m")}}})
			c.run(300 * core.Millisecond)
			c.cutNode(3)
			c.run(3 * core.Second)
			c.check("leader", c.nodes[0].meta.LeaderOf(id), 2)
			c.drop = nil
			c.run(5 * core.Second)
			c.check("losses", n.meta.Stream(id).Losses, want)
		})
	}
}
