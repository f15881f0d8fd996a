package standby

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// rejoinNode is a node whose progress reports a test controls.
type rejoinNode struct {
	Env
	info    core.NodeInfo
	streams []core.Progress // of the next report only
	delay   core.Time
	err     error
	asked   []uint64 // the cursors of the requests
}

func (n *rejoinNode) Self() core.Peer { return n.info.Peer }

func (n *rejoinNode) Progress(a core.ProgressAsk, done func(core.ProgressReport, error)) {
	n.asked = append(n.asked, a.Since)
	report := core.ProgressReport{Cursor: uint64(len(n.asked)), Streams: n.streams}
	n.streams = nil
	n.After(n.delay, func() { done(report, n.err) })
}

func (n *rejoinNode) leads(id core.StreamID, epoch core.Epoch, end core.Offset) {
	n.streams = append(n.streams, core.Progress{Stream: id, Leads: true, Epoch: epoch, Committed: end})
}

// rejoinNodes is the first of three nodes, with its tracker.
type rejoinNodes struct {
	*rejoinNode
	c       *rejoinCluster
	all     []*rejoinNode
	tracker *tracker
	changed []core.StreamID
}

func newRejoinNodes(t *testing.T) *rejoinNodes {
	n := &rejoinNodes{c: newRejoinCluster(t, State{})}
	for id := core.NodeID(1); id <= 3; id++ {
		info := core.NodeInfo{Peer: core.Peer{Node: id, Incarnation: 1}, Self: id == 1, Alive: true}
		n.all = append(n.all, &rejoinNode{Env: n.c, info: info, delay: core.Millisecond})
	}
	n.rejoinNode, n.tracker = n.all[0], newTracker(n, func(id core.StreamID) { n.changed = append(n.changed, id) })
	return n
}

func (n *rejoinNodes) Nodes() []core.NodeInfo {
	return []core.NodeInfo{n.all[0].info, n.all[1].info, n.all[2].info}
}

func (n *rejoinNodes) CallNode(id core.NodeID, request []byte, done func([]byte, error)) {
	n.c.expect("calls itself", id == 1, false)
	ServeProgress(n.all[id-1], request, done)
}

// refresh refreshes the tracker, and returns how long that took.
func (n *rejoinNodes) refresh() (took core.Time) {
	start := n.c.now
	n.changed = nil
	n.tracker.refresh(func() { took += n.c.now - start })
	n.c.run(nodeWait)
	return took
}

// end returns the committed end of a stream with an epoch in the catalog, or -1 if it has no known leader.
func (n *rejoinNodes) end(id core.StreamID, epoch core.Epoch) core.Offset {
	if p := n.tracker.lookup(&core.Stream{ID: id, Epoch: epoch}); p.Leads {
		return p.Committed
	}
	return -1
}

func TestTrackerFollowsTheNewestLeader(t *testing.T) {
	n := newRejoinNodes(t)
	a, b := n.all[1], n.all[2]
	resign := func(node *rejoinNode, id core.StreamID) { node.streams = []core.Progress{{Stream: id}} }
	for _, step := range []struct {
		name    string
		do      func()
		end     core.Offset
		changed bool
	}{
		{"unknown", func() { resign(a, 7) }, -1, false},
		{"first report", func() { a.leads(7, 2, 10); b.leads(8, 1, 5) }, 10, true},
		{"no report", func() {}, 10, false},
		{"same epoch", func() { a.leads(7, 2, 11) }, 11, true},
		{"new leader", func() { b.leads(7, 3, 12) }, 12, true},
		{"deposed leader", func() { a.leads(7, 2, 13) }, 12, false},
		{"deposed leader resigns", func() { resign(a, 7) }, 12, false},
		{"other node restarts", func() { a.info.Incarnation++ }, 12, false},
		{"leader fails to answer", func() { b.err = errRejoinInjected }, -1, true},
		{"leader answers again", func() { b.err = nil }, 12, true},
		{"leader resigns", func() { resign(b, 7) }, -1, true},
		{"leader returns", func() { b.leads(7, 4, 14) }, 14, true},
		{"leader restarts", func() { b.info.Incarnation++ }, -1, true},
	} {
		step.do()
		n.refresh()
		n.c.expect(step.name+": end", n.end(7, 2), step.end)
		n.c.expect(step.name+": reported as changed", slices.Contains(n.changed, 7), step.changed)
		n.c.expect(step.name+": end if the catalog has a later epoch", n.end(7, 5), -1)
	}
}

func TestTrackerAsksEachProcessOnlyForChanges(t *testing.T) {
	n := newRejoinNodes(t)
	n.refresh()
	n.refresh()
	n.all[1].info.Incarnation++
	n.refresh()
	n.c.expect("cursors", n.all[2].asked, "[0 1 2]")
	n.c.expect("cursors with a restart", n.all[1].asked, "[0 1 0]")
	err := n.c.await(func(done func(error)) { ServeProgress(n, []byte{0xff}, func(_ []byte, err error) { done(err) }) })
	n.c.expectError(err, "malformed request")
}

func TestTrackerSkipsWitnessesAndUnreachableNodes(t *testing.T) {
	n := newRejoinNodes(t)
	n.all[0].info.Alive, n.all[1].info.Witness, n.all[2].info.Silent = false, true, true
	n.c.expect("duration", n.refresh(), core.Millisecond)
	n.c.expect("requests", []int{len(n.all[0].asked), len(n.all[1].asked), len(n.all[2].asked)}, "[1 0 0]")
}

func TestTrackerWaitsForASlowNodeOnceAndKeepsItsLateReport(t *testing.T) {
	n := newRejoinNodes(t)
	slow := n.all[1]
	slow.leads(7, 1, 10)
	slow.delay = 5 * nodeWait
	n.c.expect("first refresh", n.refresh(), nodeWait)
	n.c.expect("second refresh", n.refresh(), core.Millisecond)
	n.c.settle()
	n.c.expect("end from a late report", n.end(7, 1), -1)
	slow.delay = nodeWait / 2
	n.c.expect("third refresh", n.refresh(), nodeWait/2)
	n.c.expect("end", n.end(7, 1), 10)
}

func TestRefreshesDuringARefreshShareTheNextOne(t *testing.T) {
	n := newRejoinNodes(t)
	var ends []core.Offset
	for end := range core.Offset(3) {
		n.leads(7, 1, end)
		n.tracker.refresh(func() { ends = append(ends, n.end(7, 1)) })
	}
	n.c.settle()
	n.c.expect("ends", ends, "[0 2 2]")
	n.c.expect("requests", len(n.asked), 2)
}

func TestTrackerForgetsARemovedStreamButNotARenamedOne(t *testing.T) {
	n := newRejoinNodes(t)
	n.leads(7, 1, 10)
	n.leads(8, 1, 20)
	n.refresh()
	n.tracker.streamChanged(7, true)
	n.tracker.streamChanged(8, true)
	n.tracker.streamChanged(8, false)
	n.tracker.prune(n.c.now + forgetAfter)
	n.c.expect("just removed", n.end(7, 1), 10)
	n.tracker.prune(n.c.now + forgetAfter + 1)
	n.c.expect("removed", n.end(7, 1), -1)
	n.c.expect("renamed", n.end(8, 1), 20)
}
