package shard

import (
	"bytes"
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

func TestEndOfALeadershipFailsItsRequestsAndIsAnnounced(t *testing.T) {
	for _, removed := range []bool{false, true} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[0], c.defineQueue("queue", raft3, 1, 2, 3)
		c.dropReplication(id, 2, 3)
		own := c.call(n, &request.Append{Appends: []core.Append{{Stream: id, Ack: core.AckCommit, Batch: shardtest.Batch(-1, 0, 1, "m")}}})
		if removed {
			c.call(n, &request.Remove{Name: "queue"})
		} else {
			c.notify(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Replicate{Stream: id, Gen: 1, Type: core.RepHeartbeat, From: 20, To: 10, Epoch: 9}})
			c.check("queue in use", n.copies[id].delivery.InUse() || n.copies[id].delivery.CheckLimit(1, 1) == nil, false)
		}
		c.check("append, and the leader on another node", []any{own, c.nodes[2].meta.LeaderOf(id)}, []any{core.Unknown, 0})
	}
}

func TestNewLeaderGetsTheAppendsInFlightAndDoesNotWaitForAFailedNode(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.define("log", mirror2, 2, 1)
	queue := c.defineQueue("queue", mirror2, 2, 1)
	elect := func(name string) {
		c.call(n, &request.Operate{Args: &core.Operation{Elect: &core.Elect{Stream: name, Node: 1}}})
	}
	c.cutLink(2, 3)
	appended := c.produce(c.nodes[2], id)
	elect("log")
	c.check("append", appended, 1)
	consumer := c.subscribe(n, queue, 0)
	c.drop, c.nodes[2].down = nil, true
	elect("queue")
	c.call(n, &request.Credit{Args: &core.Credit{Stream: queue, Consumer: core.ConsumerID(queue), Messages: 1}})
	c.check("while node 3 may have consumers", consumer.received, "[]")
	c.kill(c.nodes[2])
	c.check("after its failure", consumer.received, "[0]")
}

func TestTransferContinuesWithTheSuccessorsAcknowledgment(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", mirror2, 2, 1)
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Append{Appends: []core.Append{{Stream: id, Records: make([]core.Record, 1)}}}})
	c.process(n)
	c.perform(n, c.step(n, Event{Kind: Harmed, ID: uint64(id), Err: errCorrupt}))
	c.settle()
	c.check("leader", n.meta.LeaderOf(id), 1)
}

func TestChangeOfAnotherNodeKeepsTheConsumers(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.defineQueue("queue", mirror2, 1, 2)
	c.subscribe(c.nodes[1], id, 1)
	c.call(n, &request.Operate{Args: &core.Operation{Drain: &core.Draining{Node: 3}}})
	c.check("ready, unacknowledged and consumers", c.inspect(n, id), "0 1 1")
}

func TestCompactedStreamForgetsAbortedTransactionsAfterACheckpoint(t *testing.T) {
	c := newTestCluster(t, 1)
	n := c.nodes[0]
	r := n.copies[c.create(core.Definition{Name: "log", Policy: core.Single(core.FlushEach), At: []core.NodeID{1}, Keep: core.Keep{Compact: true}})]
	for producer := range int64(8) {
		batch := shardtest.Batch(-1, 0, 1, "m")
		record.SetProducer(batch, producer, 0, 0, true)
		_ = r.Propose(core.Entry{Kind: core.EntryBatch, Count: 1, Data: batch}, core.Entry{Kind: core.EntryBatch, Count: 1, Data: record.NewMarker(record.Abort, producer, 0, 0, 1)})
	}
	for _, want := range []int{8, 0} {
		c.run(3 * core.Second)
		c.check("aborted transactions", r.Memory.AbortedBelow(r.Next), want)
	}
}

func TestEachStepAppliesTheCommandsThatFitItsBudget(t *testing.T) {
	c := newCrowd(t, 1, 0, 1)
	for round := range 2 {
		var asks []request.Request
		for i := range 5 {
			asks = append(asks, &request.Put{Changes: []core.Change{{Key: fmt.Sprint(round, i), Value: []byte{1}}}, Done: func(core.Revision, error) {}})
		}
		before := c.node.agreed.Applied
		c.ask(asks...)
		c.process(c.node)
		c.check("applied at once", c.node.agreed.Applied-before, smallBudget/commandCost)
		c.runFinely(8*core.Millisecond, nothing)
		c.check("applied later", c.node.agreed.Applied-before, 5)
	}
}

func TestStreamThatIsCreatedAndRemovedInOneStepIsNotPublished(t *testing.T) {
	c := newTestCluster(t, 1)
	n := c.nodes[0]
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Define{Args: &core.Definition{Name: "s", Policy: core.Majority(1)}, Done: func(*core.Stream, error) {}}})
	c.check("removal, and streams", []any{c.call(n, &request.Remove{Name: "s"}), len(n.view.streams)}, "[ok 0]")
}

func TestRestartedQueueFreesItsUnusedSpace(t *testing.T) {
	c := newTestCluster(t, 1)
	n, id := c.nodes[0], c.defineQueue("queue", core.Single(core.FlushEach), 1)
	c.run(6 * core.Second)
	c.restart(n, func(cfg *Config) { recoveredIn(cfg, id).Bytes, n.writes = 2<<20, nil })
	c.now += core.Minute
	c.settle()
	c.check("freed", n.lastWrite(id, func(w core.Write) bool { return w.Reclaim != nil }).ID != 0, true)
}

func TestRegistrationReportsWhatTheDiskMayHaveLost(t *testing.T) {
	for _, disk := range []core.DiskReport{{}, {Clean: true}, {SameBoot: true}, {Clean: true, SameBoot: true, Owes: true}} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[2], c.define("log", mirror2, 1, 3)
		want := catalog.Registration{Clean: disk.Clean && !disk.Owes, Itemized: true, Newest: core.ClusterVersion, Damaged: []core.StreamID{id}}
		sent := watchMessages(c, func(_, _ core.NodeID, r *core.Request) bool {
			p, ok := r.Body.(*core.Propose)
			return ok && bytes.HasSuffix(p.Command, catalog.RegisterRun(n.cfg.Self, want))
		})
		c.restart(n, func(cfg *Config) {
			cfg.Disk.Clean, cfg.Disk.SameBoot, cfg.Disk.Owes, recoveredIn(cfg, id).Damage = disk.Clean, disk.SameBoot, disk.Owes, "lost"
		})
		c.check(fmt.Sprintf("%+v: registered, member and lease at once", want), []bool{*sent > 0, n.meta.Member, n.LeaseValid(c.now)}, "[true true true]")
	}
}

func TestVoteOfAnEarlierProcessSurvivesTheReplayOfAModeChange(t *testing.T) {
	for age, want := range []core.DiskID{20, 0} { // an older epoch belongs to the previous mode
		c := newTestCluster(t, 3)
		n, id := c.nodes[2], c.define("log", mirror3, 1, 2, 3)
		c.dropReplication(id, 3)
		c.kill(n)
		c.call(c.nodes[0], &request.Alter{Name: "log", Args: &core.Alteration{Policy: &raft3}})
		c.run(core.Second / 2)
		c.restart(n, func(cfg *Config) {
			recoveredIn(cfg, id).State = core.HardState{Epoch: c.nodes[0].meta.Catalog.Stream(id).Epoch - core.Epoch(age), Vote: 20}
		})
		c.run(core.Second / 2)
		c.check("vote", n.lastWrite(id, func(w core.Write) bool { return w.State != nil && w.Keep != nil }).State.Vote, want)
	}
}

func TestMemberDoesNotReportUncommittedMetadataAsApplied(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	c.dropReplication(core.CatalogStream, 2, 3)
	c.call(n, &request.Put{Changes: []core.Change{{Key: "k", Value: []byte{1}}}})
	turn := c.step(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Beat{Sent: c.now, Health: *c.nodes[1].peers.Own()}})
	c.check("applied index", sentBy[*core.BeatAnswer](turn)[0].Applied, n.agreed.Log.Status().Last-1)
}
