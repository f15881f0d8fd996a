package shard

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
	"trine/internal/core/shard/shardtest"
)

func TestRequestsForALogWorkOnEveryNodeWithoutABarrier(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		for _, n := range c.nodes {
			id := c.define(fmt.Sprint("log", n.cfg.Self.Node), mirror2, 1, 2)
			leader, barriers := c.nodes[0], c.nodes[0].barriers+n.barriers
			waiting := c.call(n, &request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: id, From: 1, BytesMax: 1000}}, BytesMin: 1, Wait: core.Minute}})
			c.check("read at the end", waiting, "waiting")
			c.check("append and read", []*result{c.produce(n, id), waiting}, "[1 1]")
			c.check("find", c.call(n, &request.Find{Args: &core.Find{Stream: id, Kind: core.FindEnd}}), 2)
			offsets := []core.Tracked{{Name: "c", Value: 5}}
			c.check("track", c.call(n, &request.Track{Args: &core.TrackRequest{Stream: id, All: true, Update: core.Tracking{Offsets: offsets}}}), offsets)
			c.check("trim", c.call(n, &request.Trim{Args: &core.Trim{Stream: id, Before: 1}}), 1)
			c.check("question", c.call(n, &request.Question{Args: &core.Question{Stream: id, Body: []byte("hello")}}), "hello")
			c.check("sync", c.call(n, &request.Sync{For: id}), "ok")
			c.check("manifest", c.call(leader, &request.Tier{Args: &core.TierRequest{Stream: id, Update: &core.ManifestUpdate{Op: core.ManifestOpen, Directory: "d"}}}), true)
			c.check("tiered streams", c.call(leader, &request.ListTiered{Args: &core.TierPoll{}}), n.cfg.Self.Node)
			c.check("limit", c.call(leader, &request.Limit{Args: &core.WriteLimit{Stream: id, DelayMax: core.Second}}), false)
			delayed := c.produce(n, id)
			c.check("append above the limit", delayed, "waiting")
			c.notify(leader, Event{Kind: Began, ID: uint64(id), Start: 2})
			c.run(core.Second)
			c.check("append after its delay, and start of the follower", []any{delayed, c.nodes[1].Survey(id).Start}, "[2 2]")
			c.check("barriers", leader.barriers+n.barriers, barriers)
			c.checkReplicas(id, 3, 1, 2)
		}
	})
}

func TestRequestsForAQueueWorkOnEveryNodeWithoutABarrier(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		for _, n := range c.nodes {
			id := c.defineQueue(fmt.Sprint("queue", n.cfg.Self.Node), mirror2, 1, 2)
			barriers := c.nodes[0].barriers + n.barriers
			consumer := c.subscribe(n, id, 0)
			c.check("without credit", c.inspect(n, id), "1 0 1")
			c.call(n, &request.Credit{Args: &core.Credit{Stream: id, Consumer: core.ConsumerID(id), Messages: 2}})
			c.check("appends", []*result{c.produce(n, id), c.produce(n, id)}, "[1 2]")
			c.check("with credit", []any{consumer.received, c.inspect(n, id)}, "[[0 1] 1 2 1]")
			c.check("acknowledgment", c.acknowledge(n, id, 0), "ok")
			c.check("detach", c.call(n, &request.Detach{Args: &core.DetachAsk{Stream: id, Consumer: core.Consumer{ID: core.ConsumerID(id)}}}), "ok")
			c.check("afterward", c.inspect(n, id), "2 0 0")
			c.check("purge", c.call(n, &request.Purge{Args: &core.PurgeAsk{Stream: id}}), 2)
			c.check("adoption by a queue that follows no cluster", c.call(n, &request.Adopt{Args: &core.Adoption{Stream: id}}), core.NotWritable)
			c.check("barriers", c.nodes[0].barriers+n.barriers, barriers)
		}
	})
}

func TestMetadataChangeIsVisibleOnEveryNodeWhenItIsConfirmed(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		everywhere := func(what string, a request.Request, observe func(*testNode) any, want any) {
			c.t.Helper()
			c.check(what, c.call(c.nodes[1], a), "ok")
			for _, n := range c.nodes {
				c.check(fmt.Sprint(what, " on node ", n.cfg.Self.Node), observe(n), want)
			}
		}
		everywhere("define", &request.Define{Args: &core.Definition{Name: "s", Policy: raft3, At: []core.NodeID{3, 1, 2}}},
			func(n *testNode) any { return n.view.streams["s"].Leader }, 3)
		id := c.nodes[0].view.streams["s"].ID
		c.check("append", c.produce(c.nodes[0], id), 0)
		c.run(core.Second / 10)
		everywhere("alter", &request.Alter{Name: "s", Args: &core.Alteration{Keep: &core.Keep{MsMax: 7}}}, func(n *testNode) any {
			return []int64{n.view.streams["s"].Keep.MsMax, n.lastWrite(id, func(w core.Write) bool { return w.Keep != nil }).Keep.MsMax}
		}, "[7 7]")
		everywhere("put", &request.Put{Changes: []core.Change{{Key: "k", Value: []byte{1}}}}, func(n *testNode) any { return n.view.documents[len(n.view.documents)-1].Key }, "k")
		c.check("removal of another stream with that name", c.call(c.nodes[1], &request.Remove{Name: "s", IfID: id + 1}).err != nil, true)
		reader := c.call(c.nodes[0], &request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: id, From: 1}}, Copy: true, BytesMin: 1, Wait: core.Minute}})
		consumed := c.defineQueue("q", mirror2, 1, 2)
		consumer := c.subscribe(c.nodes[2], consumed, 1)
		everywhere("remove", &request.Remove{Name: "s", IfID: id}, func(n *testNode) any { return []any{n.view.streams["s"], n.indexes(id)} }, "[<nil> []]")
		c.check("reader of the removed stream", reader.err != nil, true)
		c.checkReplicas(id, 0)
		everywhere("define and remove", &request.Put{Changes: []core.Change{{Stream: "q"}, {Define: &core.Definition{Name: "t", Policy: mirror2}}, {Stream: "t"}}},
			func(n *testNode) any { return len(n.view.streams) }, 0)
		c.check("consumer of the removed queue", core.KindOf(consumer.err), core.NotExist)
	})
}

func TestSyncAndConfirmWaitForTheMetadataOfALaggingNode(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		put := &request.Put{Changes: []core.Change{{Key: "k", Value: []byte{1}, NoWait: true, Expect: core.AnyRevision}}}
		c.check("put, and confirmation by another node", []*result{c.call(c.nodes[0], put), c.call(c.nodes[1], &request.Confirm{})}, "[ok ok]")
		c.dropReplication(core.CatalogStream, 3)
		c.call(c.nodes[0], put)
		results := []*result{c.call(c.nodes[2], &request.Sync{}), c.call(c.nodes[2], &request.Sync{For: 99}), c.call(c.nodes[1], &request.Confirm{})}
		c.check("while node 3 lags", results, "[waiting waiting waiting]")
		c.drop = nil
		c.run(core.Second)
		c.check("afterward", results, "[ok ok ok]")
		f := c.nodes[1].view.freshness
		c.check("current, and confirmed revision", []any{f.CurrentUntil > c.now, f.Confirmed}, []any{true, c.nodes[0].agreed.Applied})
	})
}

func TestRequestOfAPeerIsNotForwardedAgain(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.defineQueue("q", mirror2, 1, 2)
	serve := func(body core.Body) any {
		turn := c.step(n, Event{Kind: Message, Peer: runOf(3), Msg: &core.Request{ID: 1, Body: body}})
		responses := sentBy[*core.Response](turn)
		if len(responses) != 1 || len(sentBy[*core.Request](turn)) > 0 {
			return turn.Sends
		}
		return core.KindOf(responses[0].Err.OrNil())
	}
	c.check("find", serve(&core.Find{Stream: id}), core.NotLeader)
	c.check("trim", serve(&core.Trim{Stream: id}), core.NotLeader)
	c.check("survey of the metadata", serve(&core.SurveyAsk{Stream: core.CatalogStream}), core.OK)
	c.check("unknown stream", serve(&core.Find{Stream: 99}), core.Unavailable)
	c.check("consumer", serve(&core.AttachAsk{Attach: core.Attach{Stream: id}}), core.NotLeader)
	n.meta.Node(3).Alive = false
	c.check("consumer on a fenced node", serve(&core.AttachAsk{Attach: core.Attach{Stream: id}}), core.Unavailable)
}

func TestRequestStartsOnlyTheWaitingAppendsThatItMayDependOn(t *testing.T) {
	for _, shards := range []int{0, 2} {
		c := newConfiguredCluster(t, 1, func(cfg *Config) { cfg.Shards, cfg.Options.StepBudget = shards, 1 })
		n, ids := c.nodes[0], []core.StreamID{}
		for len(ids) < 3 { // of one shard
			if id := c.define(queueName(len(n.list)), core.Single(core.FlushEach), 1); n.Router().Of(id) == min(shards, 1) {
				ids = append(ids, id)
			}
		}
		for name, tt := range map[string]struct {
			ask     request.Request
			started string // the first stream fits into the budget
		}{
			"define":   {&request.Define{Args: &core.Definition{}}, "[1 0 0]"},
			"sync":     {&request.Sync{}, "[1 0 0]"},
			"confirm":  {&request.Confirm{}, "[1 0 0]"},
			"figures":  {&request.Figures{Done: func([]core.Figures) {}}, "[1 0 0]"},
			"surveys":  {&request.SurveyLed{Each: func(*core.Stream, *core.Survey) {}}, "[1 0 0]"},
			"progress": {&request.Progress{Args: &core.ProgressAsk{}}, "[1 0 0]"},
			"tiered":   {&request.ListTiered{Args: &core.TierPoll{}}, "[1 0 0]"},
			"find":     {&request.Find{Args: &core.Find{Stream: ids[2]}}, "[1 0 1]"},
			"alter":    {&request.Alter{Name: n.copies[ids[1]].Name(), Args: &core.Alteration{}}, "[1 1 0]"},
			"operate":  {&request.Operate{Args: &core.Operation{}}, "[1 1 1]"},
		} {
			n.writes = nil
			n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Append{Appends: []core.Append{{Stream: ids[0], Records: make([]core.Record, 1)},
				{Stream: ids[1], Records: make([]core.Record, 1)}, {Stream: ids[2], Records: make([]core.Record, 1)}}}})
			c.call(n, tt.ask)
			var started []int
			for _, id := range ids {
				started = append(started, len(n.lastWrite(id, func(w core.Write) bool { return w.Entries != nil }).Entries))
			}
			c.check(fmt.Sprint(name, " with ", shards, " data shards"), started, tt.started)
			c.run(core.Second / 5)
		}
	}
}

func TestDeadLetterIsKeptUntilTheFrontEndHasStoredIt(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n := c.nodes[0]
		id := c.create(core.Definition{Name: "q", Policy: mirror2, At: []core.NodeID{1, 2},
			Queue: &core.QueueSettings{TTLMs: 100, DeliveryLimit: -1, ForwardTo: []byte("x"), ForwardRetry: true}})
		c.run(core.Second / 5)
		c.check("dead letters, and those in progress", []any{len(n.forwards), c.figuresOf(n)[0].Forwarding}, "[1 1]")
		barriers := n.barriers
		c.call(n, &request.Forwarded{Args: &ForwardDone{Stream: id}})
		c.check("in progress afterward, and barriers", []any{c.figuresOf(n)[0].Forwarding, n.barriers}, []any{0, barriers})
	})
}

func TestBackupOrLinkKeepsTheSpaceOfAcknowledgedMessages(t *testing.T) {
	for name, a := range map[string]request.Request{"": &request.Sync{}, "backup": &request.KeepSettled{For: 7 * core.Second},
		"link": &request.Progress{Args: &core.ProgressAsk{Retain: 7 * core.Second}}} {
		c := newTestCluster(t, 1)
		n, id := c.nodes[0], c.defineQueue("q", core.Single(core.FlushEach), 1)
		c.check(name+": answers", c.call(n, a).calls, 1)
		for _, want := range []bool{name == "", true} {
			c.run(6 * core.Second)
			c.check(name+": freed", n.lastWrite(id, func(w core.Write) bool { return w.Reclaim != nil }).ID != 0, want)
		}
	}
}

func TestTieredStreamNeedsAllDisksWhileUploadsAreStalled(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	id := c.create(core.Definition{Name: "s", Policy: mirror3, At: []core.NodeID{1, 2, 3}, Keep: core.Keep{Tier: core.Tiering{Upload: true}}})
	c.notify(c.nodes[2], Event{Kind: Room, Gone: true})
	c.run(core.Second / 5)
	c.check("with uploads", c.produce(n, id), 1)
	c.call(n, &request.ListTiered{Args: &core.TierPoll{Stalled: true}})
	c.check("without uploads", c.produce(n, id), core.Full)
}

func TestProgressReportFollowsCommitsLeadershipsAndRemovals(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, log, queue := c.nodes[0], c.define("log", mirror2, 1, 2), c.defineQueue("queue", core.Single(core.FlushEach), 1)
		var cursor uint64
		describe := func(r *result) (streams []string) {
			report := r.value.(core.ProgressReport)
			for _, p := range report.Streams {
				streams = append(streams, fmt.Sprint(map[core.StreamID]string{log: "log", queue: "queue"}[p.Stream], ":", p.Committed))
			}
			cursor = report.Cursor
			return streams
		}
		report := func() *result { return c.call(n, &request.Progress{Args: &core.ProgressAsk{Since: cursor}}) }
		c.check("first", describe(report()), "[log:1 queue:1]")
		for _, want := range []string{"[log:2]", "[log:3]"} {
			c.produce(n, log)
			c.check("after an append", describe(report()), want)
		}
		n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Append{Appends: []core.Append{{Stream: queue, Records: make([]core.Record, 1)}}}})
		c.process(n)
		flushes := n.inbox
		n.inbox = nil
		unflushed := report()
		c.check("before the flush", unflushed, "waiting")
		c.notify(n, flushes...)
		c.check("after it", describe(unflushed), "[queue:2]")
		c.produce(n, queue)
		c.call(n, &request.Remove{Name: "queue"})
		c.call(n, &request.Operate{Args: &core.Operation{Elect: &core.Elect{Stream: "log", Node: 2}}})
		c.check("after a removal and an election", describe(report()), "[log:0]")
	})
}

func TestShutdownTransfersLeadershipsAndStoresCommitIndexes(t *testing.T) {
	forEachLayout(t, func(c *testCluster) {
		n, mirrored, raft := c.nodes[0], c.define("mirror", mirror2, 1, 2), c.define("raft", raft3, 1, 2, 3)
		single := c.define("single", core.Single(core.FlushEach), 1)
		stop := c.call(n, &request.Stop{})
		c.check("results of two requests", []*result{stop, c.call(n, &request.Stop{})}, []any{"ok", core.Shut})
		c.check("still leads", []bool{n.agreed.Leads, n.copies[mirrored].Leads, n.copies[raft].Leads}, "[false false false]")
		c.check("commit index", n.lastWrite(single, func(w core.Write) bool { return w.State != nil }).State.Commit, n.copies[single].Applied)
		c.check("appends", []*result{c.produce(c.nodes[2], mirrored), c.produce(c.nodes[2], raft)}, "[1 1]")
		c.cutNode(1)
		c.run(3 * core.Second)
		c.drop = nil
		c.run(2 * core.Second)
		c.check("registered again after it was fenced", c.nodes[1].meta.Alive(n.cfg.Self), false)
	})
}

func TestLargeRecordsAreEncodedBeforeTheyReachTheLoop(t *testing.T) {
	requests := []core.Append{{Records: []core.Record{{Value: make([]byte, 1<<20)}}}}
	EncodeLarge(requests, func() core.Stamp { return 1 })
	shardtest.Equal(t, "encoded", len(requests[0].Batch) > 1<<20, true)
}
