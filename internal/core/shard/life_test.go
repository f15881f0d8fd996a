package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

// reconnect replaces the connection between two nodes. No time passes.
func (c *testCluster) reconnect(a, b *testNode) {
	c.drop, b.inbox = nil, append(b.inbox, Event{Kind: LinkUp, Peer: a.cfg.Self})
	c.notify(a, Event{Kind: LinkUp, Peer: b.cfg.Self})
}

// disconnect closes the connection between two nodes. No time passes.
func (c *testCluster) disconnect(a, b *testNode) {
	b.inbox = append(b.inbox, Event{Kind: LinkDown, Peer: a.cfg.Self})
	c.notify(a, Event{Kind: LinkDown, Peer: b.cfg.Self})
}

func TestNewConnectionRepeatsWhatThePreviousOneHasLost(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		leader, n := c.nodes[0], c.nodes[2]
		queue, mirrored, moved := c.defineQueue("queue", mirror2, 1, 2), c.define("mirror", mirror3, 1, 2, 3), c.define("moved", core.Majority(2), 2, 1)
		other := c.defineQueue("other", mirror2, 2, 1)
		consumer := c.subscribe(n, queue, 10)
		c.subscribe(n, other, 10)
		c.cutLink(1, 3)
		c.call(leader, &request.Alter{Name: "moved", Args: &core.Alteration{At: []core.NodeID{1, 2}}})
		c.produce(leader, queue)
		results := []*result{c.produce(leader, mirrored), c.call(n, &request.Put{Changes: []core.Change{{Key: "k", Value: []byte{1}, NoWait: true}}}),
			c.call(n, &request.Sync{}), c.produce(n, queue)}
		c.check("before", results, "[waiting waiting waiting waiting]")
		c.reconnect(leader, n)
		c.check("at once", results[:3], "[1 ok ok]")
		c.check("new leader of a Raft group", n.meta.LeaderOf(moved), 1)
		attached := watchMessages(c, func(_, to core.NodeID, r *core.Request) bool { return to == 2 && core.StreamOf(r.Body) == other })
		c.run(30 * core.Millisecond)
		c.check("append, deliveries, and registrations with another leader", []any{results[3], consumer.received, *attached}, "[2 [0 1 2] 0]")
	})
}

func TestEventsOfAnEarlierConnectionAreIgnored(t *testing.T) {
	c := newTestCluster(t, 3)
	n, earlier := c.nodes[0], core.Peer{Node: 2, Disk: 20, Incarnation: 9}
	answers := func(from core.Peer) int {
		return len(sentBy[*core.Response](c.step(n, Event{Kind: Message, Peer: from, Msg: &core.Request{ID: 1, Body: &core.ReadIndex{}}})))
	}
	c.step(n, Event{Kind: LinkDown, Peer: earlier, Gone: true})
	c.check("current, earlier and unknown process", []int{answers(runOf(2)), answers(earlier), answers(runOf(9))}, "[1 0 0]")
	c.step(n, Event{Kind: LinkDown, Peer: runOf(2)}, Event{Kind: Message, Peer: runOf(2), Msg: &core.Leading{Leads: []core.Lead{{Stream: 99, Leader: 2}}}})
	c.check("leaders from a closed connection, and exited", []any{n.meta.LedBy([]core.NodeID{2}), n.peers.Get(2).Gone()}, "[[] false]")
	c.step(n, Event{Kind: Message, Peer: runOf(3), Msg: &core.Suspect{Peer: runOf(1)}})
	c.check("peers after a suspicion of this node", len(n.peers.All), 2)
	c.check("lease with one peer", n.LeaseValid(c.now), true)
	c.step(n, Event{Kind: LinkDown, Peer: runOf(3)})
	c.check("lease without peers", n.LeaseValid(c.now), false)
}

func TestMessagesOfALostConsumerAreDeliveredAgain(t *testing.T) {
	for name, tt := range map[string]struct {
		lose   func(*testCluster, *testNode)
		within core.Time
	}{
		"exited":       {func(c *testCluster, n *testNode) { c.kill(n) }, 0},
		"restarted":    {func(c *testCluster, n *testNode) { c.restart(n, nil) }, 0},
		"silent":       {func(c *testCluster, _ *testNode) { c.cutNode(3) }, 2 * core.Second},
		"disconnected": {func(c *testCluster, n *testNode) { c.disconnect(c.nodes[0], n) }, 3 * core.Second},
		"unreachable":  {func(c *testCluster, _ *testNode) { c.cutLink(1, 3) }, 5 * core.Second},
		"restarted, but not connected to the leader": {func(c *testCluster, n *testNode) {
			c.disconnect(c.nodes[0], n)
			c.nodes[0].down = true
			c.restart(n, nil)
			c.nodes[0].down = false
		}, 2 * core.Second},
	} {
		c := newTestCluster(t, 3)
		id := c.defineQueue("queue", core.Single(core.FlushEach), 1)
		c.subscribe(c.nodes[2], id, 1)
		standby := c.subscribe(c.nodes[1], id, 1)
		tt.lose(c, c.nodes[2])
		c.check(name+": at once", len(standby.received) == 1, tt.within == 0)
		c.run(tt.within)
		c.check(name, standby.received, "[0]")
	}
}

func TestExitedLeaderIsReplacedAtOnce(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		old, n := c.nodes[0], c.nodes[2]
		raft, mirrored := c.defineQueue("raft", raft3, 1, 2, 3), c.defineQueue("mirror", mirror3, 1, 2, 3)
		consumers := []*testConsumer{c.subscribe(n, raft, 10), c.subscribe(n, mirrored, 10)}
		old.down = true
		var results []*result
		for _, n := range c.nodes[1:] {
			results = append(results, c.call(n, &request.Sync{}), c.call(n, &request.Put{Changes: []core.Change{{Key: "k", Value: []byte{1}, Expect: core.AnyRevision, NoWait: true}}}))
		}
		results = append(results, c.produce(n, raft), c.produce(n, mirrored))
		c.kill(old)
		c.run(60 * core.Millisecond)
		c.check("results", results, "[ok ok ok ok 1 1]")
		c.check("deliveries", [][]core.Offset{consumers[0].received, consumers[1].received}, "[[0 1] [0 1]]")
		c.check("log", []int{n.logged("node declared failed"), n.logged("became metadata leader"), c.nodes[1].logged("became metadata leader")}, "[1 0 1]")
		c.check("alive, and leads the metadata", []bool{n.view.nodes[0].Alive, n.view.nodes[0].Leads, n.view.nodes[1].Leads}, "[false false true]")
	})
}

func TestSilentNodeIsFencedAndRejoins(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		old, other := c.nodes[0], c.nodes[1]
		raft, mirrored, queue := c.define("raft", raft3, 1, 2, 3), c.define("mirror", mirror3, 1, 2, 3), c.defineQueue("queue", mirror2, 1, 2)
		c.subscribe(old, queue, 1)
		c.cutNode(1)
		own := []*result{c.produce(old, mirrored), c.acknowledge(old, queue, 0), c.call(old, &request.Trim{Args: &core.Trim{Stream: mirrored, Before: 1}})}
		question := c.call(other, &request.Question{Args: &core.Question{Stream: mirrored}})
		c.run(3 * core.Second)
		c.check("question to the silent leader", question, core.Unknown)
		c.check("views", []bool{other.view.nodes[0].Suspended, other.view.nodes[0].Silent, old.view.nodes[0].Doubted, old.view.freshness.Stale}, "[true true true true]")
		c.drop = nil
		c.run(2 * core.Second)
		c.check("requests of the old leader", own, []any{1, "ok", core.Unknown})
		c.check("log", []int{other.logged("node is reachable again"), old.logged("this node was declared failed; rejoining"), old.logged("joined the cluster")}, "[1 1 2]")
		c.check("views", []bool{other.view.nodes[0].Alive, other.view.nodes[0].Silent, old.view.nodes[0].Doubted, old.view.freshness.Stale}, "[true false false false]")
		c.check("in sync again", other.copies[mirrored].InSync(10), true)
		c.run(15 * core.Second)
		c.check("preferred leaders", []core.NodeID{other.meta.LeaderOf(raft), other.meta.LeaderOf(mirrored)}, "[1 1]")
		c.checkReplicas(mirrored, 2, 1, 2, 3)
	})
}

func TestNodeThatCannotReachTheMetadataLeaderUsesARelay(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[2], c.define("log", core.Majority(2), 2, 1)
	c.cutLink(1, 3)
	c.run(3 * core.Second)
	put := c.call(n, &request.Put{Changes: []core.Change{{Key: "k", Value: []byte{1}, NoWait: true}}})
	c.check("put and sync", []*result{put, c.call(n, &request.Sync{})}, "[ok ok]")
	c.check("unreachable in the view of the relay", c.nodes[1].view.nodes[2].Health.Unreachable, "[1]")
	c.notify(c.nodes[1], Event{Kind: Message, Peer: runOf(1), Msg: &core.Leading{Leads: []core.Lead{{Stream: id, Gen: 1, Epoch: 9, Leader: 1}}}})
	c.check("announced leader", n.meta.LeaderOf(id), 1)
}

func TestSuspendedProcessDoesNotSuspectItsPeers(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	c.now += 10 * core.Second
	turn := c.step(n)
	c.check("suspicions, and time of the next heartbeat", []any{sentBy[*core.Suspect](turn), turn.WakeAt - c.now}, []any{"[]", 100 * core.Millisecond})
	c.now += 100*core.Millisecond - 1
	c.check("early heartbeats", len(sentBy[*core.Beat](c.step(n))), 0)
	c.now++
	c.check("heartbeats", len(sentBy[*core.Beat](c.step(n))), 2)
	n.loop.After(1, func() {})
	c.check("an earlier timer", c.step(n).WakeAt-c.now, 1)
}

func TestLongerFailureTimeoutDelaysTheFailover(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	c.check("set", c.call(n, &request.Operate{Args: &core.Operation{FailureTimeoutMs: 3000}}), "ok")
	c.run(3 * core.Second)
	c.cutNode(3)
	c.run(2 * core.Second)
	c.check("lease and suspicion after 2 s", []bool{c.nodes[2].LeaseValid(c.now), n.peers.Get(3).Failed()}, "[true false]")
	c.run(3 * core.Second)
	c.check("after 5 s", []bool{c.nodes[2].LeaseValid(c.now), n.peers.Get(3).Failed()}, "[false true]")
	before := n.lease.SupportsForLong(2)
	c.step(n, Event{Kind: LinkUp, Peer: core.Peer{Node: 2, Disk: 20, Incarnation: 9}})
	c.check("long support before and after a restart", []bool{before, n.lease.SupportsForLong(2)}, "[true false]")
}

func TestNodeWithAStalledDiskGivesUpItsLeaderships(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, raft, mirrored := c.nodes[0], c.define("raft", raft3, 1, 2, 3), c.define("mirror", mirror3, 1, 2, 3)
		followed := c.define("followed", mirror2, 2, 1)
		n.dropTail(n.copies[followed])
		n.ignoresLoads = true
		read := c.call(n, &request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: followed, BytesMax: 1}}, Copy: true}})
		for range 20 {
			c.notify(n, Event{Kind: Measured, Disk: &core.DiskStats{Pending: 5 * core.Second}})
			penalized := n.peers.Verdict.Penalty > 0
			if c.run(core.Second / 10); penalized {
				c.check("leads one heartbeat after its penalty", n.copies[raft].Leads, false)
			}
		}
		c.check("leads", []bool{n.agreed.Leads, n.copies[raft].Leads, n.copies[mirrored].Leads}, "[false false false]")
		c.check("answers to the read, and the state in a peer's view", []any{read.calls, c.nodes[1].view.nodes[0].Health.Disk}, []any{1, core.DiskStalled})
		c.check("moved leaderships", n.view.nodes[0].Health.Moved, 2)
		c.produce(c.nodes[1], followed)
		c.run(core.Second / 5)
		c.check("still in sync", c.nodes[1].copies[followed].InSync(10), false)
	})
}

func TestHeartbeatTimesOutTheAppendsOfClients(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		id := c.define("log", raft3, 1, 2, 3)
		c.dropReplication(id, 2, 3)
		a := core.Append{Stream: id, Ack: core.AckCommit, WaitMax: core.Second / 4, Records: []core.Record{{Value: make([]byte, 5000)}}}
		gathered := c.call(c.nodes[1], &request.Append{Appends: []core.Append{a}})
		a.Records, a.Batch = nil, shardtest.Batch(-1, 0, 1, "m")
		own := c.call(c.nodes[0], &request.Append{Appends: []core.Append{a}})
		c.run(core.Second / 2)
		c.check("results", []*result{gathered, own}, []core.Kind{core.Unknown, core.Unknown})
		for i, n := range c.nodes[:2] {
			c.check("only the leader keeps the batch in memory", c.stepShard(n, n.Router().Of(id)).Held > 5000, i == 0)
		}
	})
}

func TestIdleStreamsCauseNoWorkAndUseNoMemory(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		ids := []core.StreamID{c.define("raft", raft3, 1, 2, 3), c.defineQueue("mirror", mirror3, 1, 2, 3), c.defineQueue("queue", raft3, 1, 2, 3)}
		appended := c.nodes[0].copies[ids[1]].Appended()
		c.run(4 * core.Second)
		c.check("early checkpoint", c.nodes[0].copies[ids[0]].storage.Checkpointed(), 0)
		c.run(8 * core.Second)
		messages := watchMessages(c, func(_, _ core.NodeID, m *core.Replicate) bool { return m.Stream != core.CatalogStream })
		var logs []*countedLog
		for _, n := range c.nodes {
			for _, id := range ids {
				r := n.copies[id]
				c.check("checkpoint and tail", []any{r.storage.Checkpointed(), r.Log.Tail().Bytes()}, []any{r.Applied, 0})
				logs = append(logs, &countedLog{Copy: r.Log})
				r.Log = logs[len(logs)-1]
			}
		}
		c.run(core.Second)
		c.check("messages, and visits of a log", []any{*messages, slices.ContainsFunc(logs, func(l *countedLog) bool { return l.visits > 0 })}, "[0 false]")
		c.run(core.Minute)
		c.check("keeps a copy of its state", c.nodes[0].copies[ids[1]].Appended() == appended, false)
		epoch := c.nodes[0].copies[ids[2]].Epoch
		own := core.Append{Stream: ids[0], Ack: core.AckCommit, Batch: shardtest.Batch(-1, 0, 1, "m")}
		results := []*result{c.call(c.nodes[0], &request.Append{Appends: []core.Append{own}}), c.produce(c.nodes[1], ids[1]), c.produce(c.nodes[1], ids[2])}
		c.run(core.Second / 5)
		c.check("appends, and the epoch of the queue with a message", []any{results, c.nodes[0].copies[ids[2]].Epoch}, []any{"[1 1 1]", epoch})
	})
}

// countedLog counts how often a log is asked for its status.
type countedLog struct {
	replica.Copy
	visits int
}

func (l *countedLog) Status() replica.Status {
	l.visits++
	return l.Copy.Status()
}

func TestMessagesOfDataShardsCountAsSignsOfLife(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, id := c.nodes[0], c.define("log", mirror3, 1, 2, 3)
		c.drop = func(from core.NodeID, s Send) bool {
			return from == 2 && s.To == 1 && (Router{2}).messageDestination(s.Msg) <= Control
		}
		for range 30 {
			c.write(n, id)
		}
		c.check("unheard nodes", n.peers.Own().Unheard, "[]")
	})
}

func TestNodeWithAFullDiskGetsTheMetadataFromARelay(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[2]
	c.drop = func(from core.NodeID, s Send) bool {
		if b, ok := s.Msg.(*core.Beat); ok && from == 1 {
			b.OffersRelay = false
		}
		_, replicates := s.Msg.(*core.Replicate)
		return replicates && from == 1 && s.To == 3
	}
	c.notify(n, Event{Kind: Measured, Disk: &core.DiskStats{Full: true}})
	c.run(core.Second / 2)
	c.check("put", c.call(c.nodes[0], &request.Put{Changes: []core.Change{{Key: "k", Value: []byte{1}}}}), "ok")
}

func TestRestoredContactRepeatsRegistrationsAndAnnouncements(t *testing.T) {
	c := newTestCluster(t, 3)
	leader, n, id := c.nodes[0], c.nodes[2], c.defineQueue("queue", core.Single(core.FlushEach), 1)
	c.define("raft", core.Majority(1), 1)
	consumer := c.subscribe(n, id, 10)
	c.acknowledge(n, id, 0)
	c.cutLink(1, 3)
	c.run(5 * core.Second)
	c.check("after the grace period", c.inspect(leader, id), "0 0 0")
	announced := watchMessages(c, func(from, to core.NodeID, _ *core.Leading) bool { return from == 1 && to == 3 })
	for range 300 {
		if c.run(1); !leader.peers.Get(3).Silent() {
			break
		}
	}
	c.check("announcements, and support at once", []any{*announced, c.supports(leader, n)}, "[1 false]")
	c.run(core.Second)
	c.produce(leader, id)
	c.check("deliveries and support", []any{consumer.received, c.supports(leader, n)}, "[[0 1] true]")
}

// supports reports whether a node answers the heartbeat of another.
func (c *testCluster) supports(n, other *testNode) bool {
	beat := &core.Beat{Sent: c.now, Health: *other.peers.Own()}
	return len(sentBy[*core.BeatAnswer](c.step(n, Event{Kind: Message, Peer: other.cfg.Self, Msg: beat}))) > 0
}

func TestWithdrawnSuspicionDelaysTheSupportOfALease(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	turn := c.step(n, Event{Kind: LinkDown, Peer: runOf(3), Gone: true})
	c.check("suspicions", len(sentBy[*core.Suspect](turn)), 1)
	c.now += core.Second / 2
	turn = c.step(n, Event{Kind: LinkUp, Peer: runOf(3)})
	c.check("announcements without a Raft group, and support", []any{len(sentBy[*core.Leading](turn)), c.supports(n, c.nodes[2])}, "[0 false]")
}

func TestPeerFailsWithTheLastEvidenceAndRecoversWithItsConnection(t *testing.T) {
	c := newTestCluster(t, 3)
	n, events := c.nodes[1], exited(3, 1)
	c.perform(n, c.step(n, events[1]))
	c.perform(n, c.step(n, events[0]))
	c.check("failed, and silent in the view", []bool{n.peers.Get(3).Failed(), n.view.nodes[2].Silent}, "[true true]")
	c.step(n, Event{Kind: LinkUp, Peer: core.Peer{Node: 3, Disk: 30, Incarnation: 9}})
	c.check("failed after a restart", n.peers.Get(3).Failed(), false)
}

func TestReportOfAPeerIsPublishedAndActedOnAtOnce(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	report := core.Health{Reported: true, Penalty: 1, Unheard: []core.NodeID{3}, Unreachable: []core.NodeID{3}}
	turn := c.step(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Beat{Health: report}})
	c.check("published, and announcements without a leader on node 3", []any{turn.View.Nodes != nil, len(sentBy[*core.Leading](turn))}, "[true 0]")
	c.now += 100 * core.Millisecond
	c.check("indexes in the next heartbeat", sentBy[*core.Beat](c.step(n))[0].Others, []core.AppliedIndex{{Node: 3, Index: n.agreed.Applied}})
}

func TestNewLeaseContinuesWhatHasWaitedForIt(t *testing.T) {
	for _, p := range []core.Policy{mirror3, raft3} {
		c := newTestCluster(t, 3)
		n, id := c.nodes[0], c.defineQueue("queue", p, 1, 2, 3)
		consumer := c.subscribe(n, id, 10)
		c.drop = func(_ core.NodeID, s Send) bool { _, answer := s.Msg.(*core.BeatAnswer); return answer && s.To == 1 }
		n.lease.Disconnected(2)
		n.lease.Disconnected(3)
		c.produce(n, id)
		sync := c.call(n, &request.Sync{})
		c.run(core.Second / 10)
		state := func() []any { return []any{consumer.received, sync, n.view.nodes[0].Doubted} }
		c.check("without a lease", state(), "[[0] waiting true]")
		c.notify(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.BeatAnswer{Sent: c.now, Applied: n.agreed.Applied}})
		c.check("with a lease", state(), "[[0 1] ok false]")
	}
}

func TestRefusedCommandIsRepeatedWithTheNextHeartbeat(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[1]
	c.drop = func(_ core.NodeID, s Send) bool {
		r, ok := s.Msg.(*core.Request)
		if ok {
			n.inbox = append(n.inbox, Event{Kind: Message, Peer: runOf(1), Msg: &core.Response{ID: r.ID, Err: &core.Error{Kind: core.Unavailable}}})
		}
		return ok
	}
	results := []*result{c.call(n, &request.Put{Changes: []core.Change{{Key: "k", Value: []byte{1}}}}), c.call(n, &request.Sync{})}
	c.drop = nil
	c.run(core.Second / 10)
	c.check("results", results, "[ok ok]")
}
