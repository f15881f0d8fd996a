package shard

import (
	"cmp"
	"slices"
	"sort"
	"testing"
	"testing/cryptotest"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// testCluster connects shards whose messages and writes take no time. It is for tests of single decisions that
// clients can hardly observe. Tests of what clients observe belong in the simulator.
type testCluster struct {
	t     testing.TB
	now   core.Time
	nodes []*testNode // by ID - 1
	drop  func(from core.NodeID, s Send) bool

	stepped func(n *testNode, events int, turn *Turn) // may be nil
}

type testNode struct {
	*Shard
	inbox  []Event
	log    []string
	stored map[core.StreamID]storedLog

	writes   []core.Write           // all that the disk has accepted
	refuse   func(core.Write) error // may be nil
	view     publishedView
	forwards []core.Forward
	barriers int // counts the events that have paused the data shards

	down, ignoresLoads bool
}

// publishedView is the metadata as the front ends see it.
type publishedView struct {
	version   int
	streams   map[string]*core.Stream
	documents []core.Document
	nodes     []core.NodeInfo
	freshness *Freshness
}

func (p *publishedView) update(v *View) {
	for _, def := range v.Gone {
		delete(p.streams, def.Name)
	}
	for _, def := range v.Streams {
		p.streams[def.Name] = def
	}
	if v.Nodes != nil {
		p.nodes = v.Nodes
	}
	p.version, p.documents, p.freshness = cmp.Or(v.Version, p.version), append(p.documents, v.Documents...), cmp.Or(v.Freshness, p.freshness)
}

// storedLog is what a disk has of one stream.
type storedLog struct {
	entries []core.Entry
	fetched []core.Entry // these take effect when a checkpoint is installed
}

func (l storedLog) after(w core.Write) storedLog {
	upTo := func(last core.Index) []core.Entry {
		return slices.DeleteFunc(l.entries, func(e core.Entry) bool { return e.Index > last })
	}
	switch {
	case w.Remove:
		l = storedLog{}
	case w.Fill && w.Anew:
		return storedLog{l.entries, slices.Clone(w.Entries)}
	case w.Fill:
		return storedLog{l.entries, append(l.fetched, w.Entries...)}
	case w.Install != nil:
		l = storedLog{entries: append(upTo(w.Above), l.fetched...)}
	case w.Cut != 0:
		l.entries = upTo(w.Cut - 1)
	}
	return storedLog{append(l.entries, w.Entries...), l.fetched}
}

// batches returns the result of a load by offset.
func (l storedLog) batches(from core.Offset, bytesMax int) (found []core.Entry) {
	i := sort.Search(len(l.entries), func(i int) bool { return l.entries[i].Next() > from })
	for ; i < len(l.entries) && bytesMax > 0; i++ {
		if e := l.entries[i]; e.Kind == core.EntryBatch {
			found, bytesMax = append(found, e), bytesMax-e.Size()
		}
	}
	return found
}

// indexes returns the indexes of a stream's entries on the node's disk.
func (n *testNode) indexes(id core.StreamID) (list []core.Index) {
	for _, e := range n.stored[id].entries {
		list = append(list, e.Index)
	}
	return list
}

// newTestCluster returns a running cluster in which all nodes vote. Node n has the disk 10n.
// zones is empty, or has the zone of each node.
func newTestCluster(t testing.TB, size int, zones ...string) *testCluster {
	return newConfiguredCluster(t, size, func(cfg *Config) {
		if len(zones) > 0 {
			cfg.Rack = zones[cfg.Self.Node-1]
		}
	})
}

// newConfiguredCluster is like newTestCluster, but lets configure change the configuration of each node.
func newConfiguredCluster(t testing.TB, size int, configure func(*Config)) *testCluster {
	if t, ok := t.(*testing.T); ok {
		cryptotest.SetGlobalRandom(t, 1) // Raft takes its election timeouts from crypto/rand
	}
	c := &testCluster{t: t, now: core.Second}
	var voters []core.Member
	for id := core.NodeID(1); int(id) <= size; id++ {
		voters = append(voters, core.Member{Node: id, Disk: diskID(id), InSync: true})
	}
	for _, v := range voters {
		cfg := Config{Self: runOf(v.Node), Cluster: 1, Voters: voters, Born: core.ClusterVersion, Seed: uint64(v.Disk)}
		configure(&cfg)
		n := &testNode{inbox: []Event{{Kind: Tick}}, stored: map[core.StreamID]storedLog{}, view: publishedView{streams: map[string]*core.Stream{}}}
		for _, other := range voters {
			if other != v {
				cfg.Peers, n.inbox = append(cfg.Peers, other.Node), append(n.inbox, Event{Kind: LinkUp, Peer: runOf(other.Node)})
			}
		}
		var err error
		if n.Shard, err = New(cfg); err != nil {
			t.Fatal(err)
		}
		c.nodes = append(c.nodes, n)
	}
	c.run(3 * core.Second)
	if slices.ContainsFunc(c.nodes, func(n *testNode) bool { return !n.meta.Member }) {
		t.Fatal("the cluster did not form")
	}
	return c
}

func diskID(n core.NodeID) core.DiskID { return core.DiskID(10 * n) }

func runOf(n core.NodeID) core.Peer {
	return core.Peer{Node: n, Disk: diskID(n), Incarnation: core.Incarnation(n)}
}

// step passes events to a node, and returns its actions without performing them.
func (c *testCluster) step(n *testNode, events ...Event) *Turn {
	turn := c.stepShard(n, Control, events...)
	n.loop.Begin(n.loop.Now, &Turn{}) // for tests that call the node's methods directly
	return turn
}

func (c *testCluster) stepShard(n *testNode, index int, events ...Event) *Turn {
	turn := &Turn{}
	n.loop.End()
	n.Data(index).Step(core.Now{Mono: c.now, Wall: core.Stamp(c.now / core.Millisecond)}, events, turn)
	if c.stepped != nil {
		c.stepped(n, len(events), turn)
	}
	return turn
}

// process empties a node's inbox. A data shard steps only if it has an event, or if it has asked for that.
func (c *testCluster) process(n *testNode) {
	events := n.inbox
	if n.inbox = nil; n.down {
		return
	}
	if n.cfg.Shards == 0 {
		c.perform(n, c.step(n, events...))
		return
	}
	for _, e := range events {
		n.Router().Route(e, func(to int, e Event) {
			if to == Barrier {
				n.barriers++
			}
			c.perform(n, c.stepShard(n, max(to, Control), e))
		})
	}
	for i, d := range n.shards {
		if at := d.WakeAt(); at != 0 && at <= c.now {
			c.perform(n, c.stepShard(n, i))
		}
	}
}

// settle runs the nodes until no event is left. No time passes.
func (c *testCluster) settle() {
	for busy := true; busy; {
		for _, n := range c.nodes {
			c.process(n)
		}
		busy = slices.ContainsFunc(c.nodes, func(n *testNode) bool { return len(n.inbox) > 0 })
	}
}

func (c *testCluster) run(d core.Time) {
	for end := c.now + d; c.now < end; {
		c.now += 10 * core.Millisecond
		c.settle()
	}
}

func (c *testCluster) perform(n *testNode, turn *Turn) {
	if turn.Stop != nil {
		c.t.Fatalf("node %d stopped: %v", n.cfg.Self.Node, turn.Stop)
	}
	n.view.update(&turn.View)
	n.inbox, n.forwards = append(n.inbox, turn.Posts...), append(n.forwards, turn.Forwards...)
	for _, q := range turn.Questions { // the front end repeats the request
		n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Answer{Args: &Answered{Question: q, Body: q.Body}}})
	}
	for _, l := range turn.Loads {
		if l.Compute != nil {
			l.Compute()
			n.inbox = append(n.inbox, Event{Kind: Loaded, ID: l.ID})
			continue
		}
		if n.ignoresLoads {
			break
		}
		if all := n.stored[l.Stream].entries; l.Cleaned { // the disk compacts at once
			n.inbox = append(n.inbox, Event{Kind: Loaded, ID: l.ID, Found: []core.Entry{{Base: all[len(all)-1].Next()}}})
			continue
		}
		if !l.ByIndex {
			n.inbox = append(n.inbox, Event{Kind: Loaded, ID: l.ID, Found: n.stored[l.Stream].batches(l.From, l.BytesMax)})
			continue
		}
		found := slices.DeleteFunc(slices.Clone(n.stored[l.Stream].entries), func(e core.Entry) bool { return e.Index < l.Index })
		n.inbox = append(n.inbox, Event{Kind: Loaded, ID: l.ID, Found: found})
	}
	for _, w := range turn.Writes {
		if n.refuse != nil && n.refuse(w) != nil {
			n.inbox = append(n.inbox, Event{Kind: Failed, ID: w.ID, Err: n.refuse(w)})
			continue
		}
		n.stored[w.Stream], n.writes = n.stored[w.Stream].after(w), append(n.writes, w)
		n.inbox = append(n.inbox, Event{Kind: Flushed, ID: w.ID})
	}
	for _, s := range turn.Sends {
		if to := c.nodes[s.To-1]; c.drop == nil || !c.drop(n.cfg.Self.Node, s) {
			to.inbox = append(to.inbox, Event{Kind: Message, Peer: n.cfg.Self, Msg: s.Msg})
		}
	}
	for _, note := range turn.Log {
		n.log = append(n.log, note.Text)
	}
	for _, a := range turn.Answers {
		a.Deliver()
	}
	for i := range turn.Lends {
		turn.Lends[i].Deliver()
	}
}

// define creates a stream with one record on some nodes. The first of them leads it.
func (c *testCluster) define(name string, p core.Policy, at ...core.NodeID) core.StreamID {
	return c.create(core.Definition{Name: name, Policy: p, At: at})
}

func (c *testCluster) create(d core.Definition) core.StreamID {
	var id core.StreamID
	n := c.nodes[d.At[0]-1]
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Define{Args: &d,
		Done: func(s *core.Stream, err error) {
			if err != nil {
				c.t.Fatal(err)
			}
			id = s.ID
		}}})
	c.run(200 * core.Millisecond)
	c.write(n, id)
	if replica := n.copies[id]; replica == nil || !replica.Leads {
		c.t.Fatalf("node %d does not lead %s", d.At[0], d.Name)
	}
	return id
}

func (c *testCluster) write(n *testNode, id core.StreamID, value ...byte) {
	records := []core.Record{{Stamp: -1, Value: value}}
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Append{Appends: []core.Append{{Stream: id, Records: records}}}})
	c.run(50 * core.Millisecond)
}

// exited returns the events from which a node learns that a peer's process has ended, and that a third node agrees.
func exited(peer, third core.NodeID) []Event {
	return []Event{{Kind: LinkDown, Peer: runOf(peer), Gone: true},
		{Kind: Message, Peer: runOf(third), Msg: &core.Suspect{Peer: runOf(peer), Evidence: true}}}
}

// dropTail removes all applied entries of a replica from memory, as a checkpoint does.
func (n *testNode) dropTail(c *copyOf) {
	cp := c.storage.BeginCheckpoint()
	c.storage.CancelCheckpoint()
	c.storage.Checkpoint = cp
	c.Log.Compact(cp, cp.Index)
}

// sentBy returns the messages of one type in a turn.
func sentBy[M core.Message](turn *Turn) (list []M) {
	for _, s := range turn.Sends {
		if m, ok := s.Msg.(M); ok {
			list = append(list, m)
		}
	}
	return list
}
