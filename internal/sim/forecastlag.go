package sim

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/pace"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

// These faults leave a follower without the latest entries while its node is healthy and exchanges heartbeats.
// Only the leaders' reports can reveal them. The seed selects one, so that a few seeds cover all.
const (
	lagNone    = ""
	lagBacklog = "follower restarts with a backlog"
	lagStalled = "follower's bulk connections stall"
)

func lagFaultOf(seed uint64) string {
	return [...]string{lagNone, lagStalled, lagBacklog, lagBacklog, lagNone}[seed%5]
}

const (
	// backlogBandwidth makes a backlog of backlogBytes outlast the observation, even if two nodes send it.
	backlogBandwidth = 20_000
	backlogBytes     = 1 << 20

	// stallDelay is how long status may take to show a stall: a client must write, and the leader must wait.
	stallDelay = core.StallLimit + statusDelay
)

// openExtremes adds the two streams whose forecasts depend on their mode alone: one that loses messages with its
// leader, and one that needs all of its replicas.
func (c *statusRun) openExtremes() bool {
	w := c.w
	async := []core.Policy{core.Primary(2, core.FlushLazy), core.Primary(2, core.FlushEach), core.Primary(3, core.FlushLazy)}
	strict := []core.Policy{core.InSync(2, 2, core.FlushEach), core.InSync(2, 2, core.FlushLazy), core.Pair(2, 2, core.FlushEach)}
	if !c.openMeteredStream(async[w.rng.IntN(len(async))]) || !c.openMeteredStream(strict[w.rng.IntN(len(strict))]) {
		return false
	}
	c.async, c.strict = c.subjects[meteredStreams], c.subjects[meteredStreams+1]
	return c.awaitHealth(20*core.Second, "after its start")
}

// planLag schedules the seed's lag fault for a follower of the Raft stream, and returns the time until the moment.
func (c *statusRun) planLag(kind string) core.Time {
	w, s := c.w, c.subjects[0]
	v := newestView(w.Nodes, s)
	followers := slices.DeleteFunc(slices.Clone(v.Members), func(m core.Member) bool { return m.Node == v.Leader })
	c.laggard = w.Nodes[followers[w.rng.IntN(len(followers))].Node-1]
	w.Fired[kind]++
	c.history = append(c.history, fmt.Sprintf("node %d: %s", c.laggard.ID, kind))
	if kind == lagStalled {
		c.stallBulk(c.laggard, w.chance(50))
		return stallDelay + w.between(0, 2*core.Second)
	}
	// The outage is usually shorter than core.LagLimit, so the age of the missing entries does not reveal them.
	outage := &lastingFault{kind: faultKilled, node: c.laggard}
	c.inject(outage)
	for _, o := range w.Nodes {
		if o != c.laggard {
			w.SetBandwidth(o.ID, c.laggard.ID, backlogBandwidth)
		}
	}
	w.After(100*core.Millisecond, func() { writeBacklog(w.Nodes[v.Leader-1], s.id, backlogBytes) })
	end := w.between(300*core.Millisecond, core.Second)
	w.After(end, func() { c.repair(outage) })
	c.repaired = true
	return end + w.between(500*core.Millisecond, 1500*core.Millisecond)
}

// spareVoters returns the leader of the Raft stream and as many other replicas as may fail, sparing the laggard.
// Without them, every commit needs the laggard.
func (c *statusRun) spareVoters() []core.NodeID {
	v := newestView(c.w.Nodes, c.subjects[0])
	voters := len(v.Members)
	if v.Witness.Disk != 0 {
		voters++
	}
	var nodes []core.NodeID
	if v.Leader != 0 {
		nodes = append(nodes, v.Leader)
	}
	for _, m := range v.Members {
		if m.Node != v.Leader && m.Node != c.laggard.ID && len(nodes) < (voters-1)/2 {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// sharesBacklogLink reports whether a backlog of another stream may be what has stopped a stream. That is not the case
// for the stream that needs all replicas, if one of them was destroyed.
func (c *statusRun) sharesBacklogLink(s *subject, destroyed []core.NodeID) bool {
	if c.laggard == nil || lagFaultOf(c.w.Seed) != lagBacklog || s == c.subjects[0] {
		return false
	}
	return s != c.strict || !slices.ContainsFunc(newestView(c.w.Nodes, s).Members, func(m core.Member) bool {
		return slices.Contains(destroyed, m.Node)
	})
}

// stallBulk stalls the bulk connections to a node, and optionally those from it. It also changes the metadata,
// because status cannot notice a stall on a stream without writes.
func (c *statusRun) stallBulk(n *Node, bothWays bool) {
	w := c.w
	for _, o := range w.Nodes {
		for connection := 1; o != n && connection <= pace.BulkMax; connection++ {
			if w.StallConnection(o.ID, n.ID, connection); bothWays {
				w.StallConnection(n.ID, o.ID, connection)
			}
		}
	}
	n.Ask(&request.Put{Changes: []core.Change{{Key: "stall", Value: []byte{1}}}, Done: func(core.Revision, error) {}})
}

// writeBacklog appends about size bytes to a stream that a node leads. The messages are delayed, because a follower
// need not fetch those that a queue has delivered.
func writeBacklog(n *Node, id core.StreamID, size int) {
	const recordBytes = 8 << 10
	for range size / recordBytes {
		var b record.Builder
		b.Reset(0, 0, n.now().Wall)
		b.Add(&core.Record{Stamp: -1, Value: make([]byte, recordBytes), NotBefore: n.now().Wall + hourMs})
		n.Ask(&request.Append{Appends: []core.Append{{Stream: id, Batch: b.Finish()}}})
	}
}

// lastWritesTime is the time before the moment in which publishLast runs.
const lastWritesTime = 20 * core.Millisecond

// publishLast has the leader of each stream accept a message that is still on its way to the followers at the
// moment. A mode that acknowledges such a message loses it with the leader.
func (c *statusRun) publishLast() {
	w := c.w
	delay := func(d core.Time) {
		for i, n := range w.Nodes {
			for _, o := range w.Nodes[:i] {
				w.wire(n.ID, o.ID).late += d
			}
		}
	}
	delay(2 * lastWritesTime)
	for _, s := range c.subjects {
		leader := newestView(w.Nodes, s).Leader
		for _, p := range s.makers {
			if p.n.ID == leader && p.n.runs() && p.n.run == p.run && (!s.rests || s == c.async) {
				p.send()
			}
		}
	}
	w.Run(lastWritesTime)
	delay(-2 * lastWritesTime)
}
