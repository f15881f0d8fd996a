package shard

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/replica"
	"trine/internal/core/shard/request"
)

func (c *testCluster) figuresOf(n *testNode) (all []core.Figures) {
	c.call(n, &request.Figures{Done: func(f []core.Figures) { all = f }})
	return all
}

func (c *testCluster) surveyOf(n *testNode, a core.SurveyAsk) core.Survey {
	return c.call(n, &request.Survey{Args: &a}).value.(core.Survey)
}

func TestFiguresDescribeTheStreamsThatANodeLeads(t *testing.T) {
	c := newTestCluster(t, 3)
	n, queue := c.nodes[0], c.defineQueue("queue", mirror2, 1, 2)
	log := c.create(core.Definition{Name: "log", Policy: raft3, At: []core.NodeID{1, 2, 3}, Keep: core.Keep{Tier: core.Tiering{Upload: true}}})
	c.defineQueue("follower", mirror2, 2, 1)
	n.copies[c.defineQueue("deleting", mirror2, 1, 2)].delivery.Deleting = true
	c.produce(n, queue, 1, 2, 3)
	c.subscribe(n, queue, 1)
	c.dropReplication(log, 3)
	c.produce(n, log)
	c.run(core.Second / 2)
	all := c.figuresOf(n)
	q, l := all[0], all[1]
	c.check("streams", []any{len(all), q.Stream, l.Stream}, []any{2, queue, log})
	c.check("queue", []any{q.Queue, q.Committed, q.Ready, q.Lent, q.Waiting, q.Consumers, q.Lag, q.Tier}, "[true 2 1 1 3 1 0 <nil>]")
	c.check("log", []any{l.Queue, l.Committed, l.Lag >= core.Second/2, l.Tier.Committed}, "[false 2 true 2]")
	n.copies[queue].Ready = false
	c.check("a leader that is not ready counts its messages", n.copies[queue].figures().Queue, false)
}

func TestMessageThatWaitsForTheDiskCountsAsReady(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.defineQueue("queue", mirror2, 1, 2)
	c.subscribe(n, id, 0)
	n.dropTail(n.copies[id])
	turn := c.step(n, Event{Kind: Asked, Ask: &request.Credit{Args: &core.Credit{Stream: id, Consumer: core.ConsumerID(id), Messages: 1}}})
	f := n.copies[id].figures()
	c.check("loads, ready and unacknowledged messages", []any{len(turn.Loads), f.Ready, f.Lent}, "[1 1 0]")
	c.notify(n, Event{Kind: Failed, ID: turn.Loads[0].ID, Err: errCorrupt})
	c.check("a failed load marks the replica as corrupt", n.copies[id].Corrupt, true)
}

func TestEachStepCollectsTheFiguresThatFitItsBudget(t *testing.T) {
	c := newCrowd(t, 1, 3*ledBatch-1, 1) // with the metadata, there are three full batches
	for budget, want := range map[int]string{2 + ledBatch - 1: "[31] false", 2 + ledBatch: "[31 32] false", 4 + 2*ledBatch: "[31 32 32] true"} {
		c.node.loop.SetBudget(budget, c.node.finish)
		parts, done := []int{}, false
		c.ask(&request.Figures{Add: func(part []core.Figures) { parts = append(parts, len(part)) }, Done: func([]core.Figures) { done = true }})
		c.check(fmt.Sprint("parts and completion with a budget of ", budget), fmt.Sprint(parts, done), want)
		c.runFinely(50*core.Millisecond, nothing)
	}
	c = newCrowd(t, 1, 0, 1)
	c.ask(&request.Figures{Add: func([]core.Figures) { t.Error("got an empty part") }, Done: func([]core.Figures) {}})
}

func TestSurveyReportsWhatItIsAskedFor(t *testing.T) {
	c := newConfiguredCluster(t, 3, func(cfg *Config) {
		cfg.Usage = func(id core.StreamID) core.DiskUsage { return core.DiskUsage{Reserved: 1 + int64(id)} }
	})
	leader, follower, id := c.nodes[0], c.nodes[1], c.defineQueue("queue", mirror2, 1, 2)
	for range 3 {
		c.produce(leader, id)
	}
	c.subscribe(leader, id, 10)
	c.acknowledge(leader, id, 1)
	c.run(core.Second / 10)
	describe := func(s core.Survey) string {
		return fmt.Sprint(s.Leads, s.Lone, s.Leader, s.Committed, len(s.Copies), s.Usage != nil, s.Unsettled, s.Known, s.Lent)
	}
	c.check("leader", describe(leader.Survey(id)), "true false 10 4 2 false [] 0 []")
	c.check("follower", describe(follower.Survey(id)), "false false 10 4 0 false [] 0 []")
	c.check("all ranges", describe(c.surveyOf(leader, core.SurveyAsk{Stream: id, Unsettled: 9})), "true false 10 4 2 false [{0 0} {2 3}] 4 [{0 0} {2 3}]")
	first := c.surveyOf(leader, core.SurveyAsk{Stream: id, Unsettled: 1})
	c.check("first range", []any{first.Unsettled, first.Lent}, "[[{0 0}] [{0 0}]]")
	c.check("usage of a stream", c.surveyOf(leader, core.SurveyAsk{Stream: id, Usage: true}).Usage.Reserved, 1+int64(id))
	c.check("usage of the disk", c.surveyOf(follower, core.SurveyAsk{Stream: core.CatalogStream, Here: true, Usage: true}).Usage.Reserved, 1)
	c.check("compaction", c.call(leader, &request.Survey{Args: &core.SurveyAsk{Stream: id, Cleaned: true}}), core.Survey{Cleaned: 4})
	c.check("without a replica", c.call(c.nodes[2], &request.Survey{Args: &core.SurveyAsk{Stream: id}}), core.NotLeader)
	for _, n := range []*testNode{leader, follower} {
		for _, here := range []bool{false, true} {
			s := c.surveyOf(n, core.SurveyAsk{Stream: core.CatalogStream, Here: here, Unsettled: 1})
			c.check("the metadata leader answers", s.Leads, n == leader || !here)
		}
	}
	c.kill(leader, c.nodes[2])
	c.check("metadata without a leader", c.surveyOf(follower, core.SurveyAsk{Stream: core.CatalogStream}).Held, follower.agreed.Applied)
}

// fixedProgress is a log that reports the given progress of its followers.
type fixedProgress struct {
	replica.Copy
	followers []replica.Progress
}

func (l fixedProgress) Progress(core.Time) []replica.Progress { return l.followers }

func TestFollowerCatchesUpIfItMayHaveMissedEntries(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	r := n.copies[c.define("log", mirror3, 1, 2, 3)]
	n.peers.Disconnect(n.peers.Get(3))
	connected := c.now - n.peers.Get(2).FirstSeen
	for name, tt := range map[string]struct {
		p     replica.Progress
		flush core.Flush
		last  core.Index
		want  []any // catching up, lag, and stall
	}{
		"reachable":       {replica.Progress{Disk: 20, InSync: true, Lag: 1, Stalled: 2}, core.FlushLazy, 1, []any{false, 1, 2}},
		"reported":        {replica.Progress{Disk: 20, CatchingUp: true}, core.FlushEach, 0, []any{true, 0, 0}},
		"late":            {replica.Progress{Disk: 20, Late: true, Stalled: core.Hour}, core.FlushEach, 0, []any{false, core.LagLimit, connected}},
		"down":            {replica.Progress{Disk: 30, InSync: true}, core.FlushEach, 1, []any{true, 0, 0}},
		"out of sync":     {replica.Progress{Disk: 30}, core.FlushEach, 1, []any{false, 0, 0}},
		"flushed":         {replica.Progress{Disk: 30, InSync: true, Match: 1}, core.FlushEach, 1, []any{false, 0, 0}},
		"unflushed":       {replica.Progress{Disk: 30, InSync: true, Match: 1}, core.FlushLazy, 1, []any{true, 0, 0}},
		"nothing to lose": {replica.Progress{Disk: 30, InSync: true}, core.FlushLazy, 0, []any{false, 0, 0}},
	} {
		r.Log, r.Flush = fixedProgress{r.Log, []replica.Progress{tt.p}}, tt.flush
		s := n.replicaStates(r, tt.last)[0]
		c.check(name, []any{s.CatchingUp, s.Lag, s.Stalled}, tt.want)
	}
}

func TestDigestsDifferIfReplicasHaveAppliedDifferentEntries(t *testing.T) {
	c := newTestCluster(t, 3)
	id := c.defineQueue("queue", raft3, 1, 2, 3)
	c.dropReplication(id, 3)
	c.write(c.nodes[0], id)
	c.run(core.Second / 5)
	a, b, lagging := c.nodes[0].Digests()[1], c.nodes[1].Digests()[1], c.nodes[2].Digests()[1]
	c.check("leads, ends and equal states", []any{a.Leads, b.Leads, a.Next, lagging.Next, a.Sum == b.Sum, a.Sum == lagging.Sum}, "[true false 2 1 true false]")
}
