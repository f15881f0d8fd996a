package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// meter publishes to a queue and consumes from it on one node, and records the interruptions.
type meter struct {
	n      *Node
	st     *core.Stream
	sent   core.Time // when the message under way was published
	pauses []core.Time
}

func (m *meter) publish() {
	m.sent = m.n.w.Now()
	m.n.Ask(&request.Append{Appends: []core.Append{{Stream: m.st.ID, To: m,
		Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}}})
}

func (m *meter) Appended(_ uint64, _ core.Appended, err error) {
	if err != nil {
		m.n.w.After(50*core.Millisecond, func() { sent := m.sent; m.publish(); m.sent = sent })
	}
}

func (m *meter) Lent(ls []core.Lend) {
	for _, l := range ls {
		m.n.Ask(&request.Settle{Settles: []core.Settle{{Stream: m.st.ID, Consumer: core.ConsumerID(m.st.ID),
			Verdicts: []core.Verdict{{From: l.Offset, To: l.Offset, Outcome: core.Accept}}}}})
	}
	if m.sent == 0 {
		return
	}
	if took := m.n.w.Now() - m.sent; took > 250*core.Millisecond {
		m.pauses = append(m.pauses, took)
	}
	m.sent = 0
	m.n.w.After(100*core.Millisecond, m.publish)
}

func (m *meter) Drained(core.ConsumerID, int64) {}
func (m *meter) Ended(core.ConsumerID, error)   {}

// longest returns the longest interruption, including one that has not ended.
func (m *meter) longest() core.Time {
	if m.sent != 0 {
		return slices.Max(append(m.pauses, m.n.w.Now()-m.sent))
	}
	return slices.Max(append(m.pauses, 0))
}

// meteredCluster starts a cluster with a queue in every electing mode for each pair of a leader among
// the first three nodes and a client's node.
func meteredCluster(t *testing.T, seed uint64, nodes int) (*World, []*meter) {
	w := start(t, seed, nodes)
	w.Run(3 * core.Second)
	var meters []*meter
	for i, p := range []core.Policy{core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushEach), core.Majority(3)} {
		for _, at := range [][]core.NodeID{{1, 2, 3}, {2, 1, 3}} {
			for _, n := range w.Nodes[:3] {
				name := fmt.Sprintf("mode%d-led%d-client%d", i, at[0], n.ID)
				m := &meter{n: n, st: define(t, w, n, core.Definition{Name: name, Policy: p, At: at, Queue: &core.QueueSettings{}})}
				n.Ask(&request.Attach{Args: &core.Attach{Stream: m.st.ID, Consumer: core.ConsumerID(m.st.ID), Messages: 10, Renew: true},
					Holder: m, Done: func(error) { m.publish() }})
				meters = append(meters, m)
			}
		}
	}
	w.Run(4 * core.Second)
	for _, m := range meters {
		m.pauses = nil
	}
	return w, meters
}

// epochs returns the sum of the epochs of all streams, which rises with every change of leader.
func epochs(n *Node) (sum core.Epoch) {
	for _, st := range n.Streams {
		sum += st.Epoch
	}
	return sum
}

// atHome reports whether every stream has all replicas in sync and its preferred leader.
func atHome(n *Node) bool {
	for _, st := range n.Streams {
		if st.InSyncCount() != len(st.Members) || st.Leader != st.Members[0].Node {
			return false
		}
	}
	return true
}

func TestClientsContinueUnderGrayFailures(t *testing.T) {
	t.Parallel()
	checkGrayFailures(t, 3, basicGrayFailures)
}

type grayFailure struct {
	name   string
	inject func(w *World)
	within core.Time
	shown  func(h core.Health) bool // of node 1
}

// basicGrayFailures has one failure of a disk and one of the network. The release tier adds otherGrayFailures.
var basicGrayFailures = []grayFailure{
	{"stalled disk", func(w *World) { w.Nodes[0].StallDisk() }, 2 * core.Second,
		func(h core.Health) bool { return h.Disk == core.DiskStalled && h.Demoted && h.Moved == 9 }},
	{"1 does not hear 2", func(w *World) { w.Drop(2, 1) }, 2500 * core.Millisecond,
		func(h core.Health) bool { return slices.Equal(h.Unreachable, []core.NodeID{2}) }},
}

// checkGrayFailures checks that each gray failure of node 1 interrupts the clients only briefly.
func checkGrayFailures(t *testing.T, nodes int, failures []grayFailure) {
	for _, c := range failures {
		t.Run(fmt.Sprintf("%s/%d nodes", c.name, nodes), func(t *testing.T) {
			t.Parallel()
			w, meters := meteredCluster(t, uint64(nodes), nodes)
			c.inject(w)
			w.Run(5 * core.Second)
			settled := epochs(w.Nodes[2])
			for _, m := range meters {
				if m.longest() > c.within {
					t.Errorf("%s: interrupted for %d ms", m.st.Name, m.longest()/core.Millisecond)
				}
				m.pauses = nil
			}
			w.Run(15 * core.Second)
			for _, m := range meters {
				if m.longest() > 250*core.Millisecond {
					t.Errorf("%s: interrupted again, for %d ms", m.st.Name, m.longest()/core.Millisecond)
				}
			}
			if now := epochs(w.Nodes[2]); now != settled {
				t.Errorf("%d leaderships moved while nothing changed", now-settled)
			}
			for _, n := range []*Node{w.Nodes[0], w.Nodes[2]} {
				if i := n.info(1); !i.Alive || i.Leads || !c.shown(i.Health) {
					t.Errorf("node %d shows node 1 as %+v", n.ID, i)
				}
			}
			for _, n := range w.Nodes { // the metadata can be changed through every node
				define(t, w, n, core.Definition{Name: fmt.Sprint("new", n.ID), Policy: core.Majority(3), At: []core.NodeID{3, 2, 1}})
			}
			w.Repair()
			if !w.Until(30*core.Second, func() bool { return atHome(w.Nodes[2]) && w.Nodes[2].info(1).Health.Penalty == 0 }) {
				t.Errorf("not healthy 30 s after the repair: %+v", w.Nodes[2].info(1).Health)
			}
		})
	}
}

func TestNodeThatIsHeardButHearsNobodyIsFenced(t *testing.T) {
	t.Parallel()
	w, meters := meteredCluster(t, 1, 3)
	w.Drop(2, 1)
	w.Drop(3, 1)
	w.Run(10 * core.Second)
	for _, m := range meters {
		if m.n.ID != 1 && m.longest() > 2500*core.Millisecond {
			t.Errorf("%s: interrupted for %d ms", m.st.Name, m.longest()/core.Millisecond)
		}
	}
	if w.Nodes[1].info(1).Alive || !w.Nodes[0].info(1).Health.Isolated {
		t.Errorf("node 1 is %+v, and by its own account %+v", w.Nodes[1].info(1), w.Nodes[0].info(1).Health)
	}
}

func TestSlowReplicaStaysInSyncIfItIsTheSecond(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	n := w.Nodes[1]
	st := define(t, w, n, core.Definition{Name: "two", Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{1, 2}})
	define(t, w, n, core.Definition{Name: "all", Policy: core.InSync(3, 3, core.FlushEach), At: []core.NodeID{1, 2, 3}})
	w.Nodes[0].SlowDisk(300 * core.Millisecond)
	for end := w.Now() + 8*core.Second; w.Now() < end; {
		if err := serves(w, n, st, 2*core.Second); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"two", "all"} {
		if st := n.Streams[name]; st.Leader == 1 || st.InSyncCount() != len(st.Members) {
			t.Errorf("%s: leader %d, members %+v", name, st.Leader, st.Members)
		}
	}
	w.Nodes[0].StallDisk()
	w.Run(2 * core.Second)
	if err := serves(w, n, st, core.Second); err != nil || n.Streams["two"].InSyncCount() != 1 {
		t.Errorf("with a stalled mirror: %v, members %+v", err, n.Streams["two"].Members)
	}
}

func TestStalledNodeGivesUpQuiescedStreams(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	n := w.Nodes[1]
	var streams []*core.Stream
	for i := range 200 {
		p := []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushEach)}[i%2]
		streams = append(streams, define(t, w, n, core.Definition{Name: fmt.Sprint("s", i), Policy: p, At: []core.NodeID{1, 2, 3}}))
		if i < 100 { // the others have never had an entry
			if err := serves(w, n, streams[i], core.Second); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.Run(20 * core.Second)
	w.Nodes[0].StallDisk()
	if err := serves(w, n, streams[1], 2*core.Second); err != nil {
		t.Fatal(err)
	}
	w.Run(core.Second)
	for _, st := range streams {
		if v := n.Streams[st.Name]; v.Leader < 2 {
			t.Errorf("%s is led by node %d", v.Name, v.Leader)
		} else if err := serves(w, w.Nodes[0], st, 500*core.Millisecond); err != nil {
			t.Error(err)
		}
	}
}

// Raft sends a follower 256 unacknowledged messages at most, and a checkpoint replaces older entries.
func TestStalledNodeFollowsTheMetadataIndefinitely(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	stalled, healthy := w.Nodes[0], w.Nodes[1]
	stalled.StallDisk()
	for i := range 400 {
		define(t, w, stalled, core.Definition{Name: fmt.Sprint("s", i), Policy: core.Single(core.FlushEach), At: []core.NodeID{2}})
	}
	w.Isolate(1)
	w.Run(2 * core.Second)
	define(t, w, healthy, core.Definition{Name: "missed", Policy: core.Single(core.FlushEach), At: []core.NodeID{2}})
	w.Run(8 * core.Second)
	w.Reconnect(1, 2)
	w.Reconnect(1, 3)
	if !w.Until(3*core.Second, func() bool { return stalled.Streams["missed"] != nil && healthy.info(1).Alive }) {
		t.Fatalf("the stalled node has %d of %d streams, and is %+v", len(stalled.Streams), len(healthy.Streams), healthy.info(1))
	}
	stalled.RepairDisk()
	w.Run(2 * core.Second)
	stalled.PowerCut()
	stalled.Start()
	if !w.Until(5*core.Second, func() bool { return stalled.Member && len(stalled.Streams) == len(healthy.Streams) }) {
		t.Errorf("after a restart it has %d of %d streams", len(stalled.Streams), len(healthy.Streams))
	}
}

func TestStalledFollowerIsExcludedAfterAChangeOfMode(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.Majority(3), 2, 1, 3)
	n, mirror := w.Nodes[1], core.Mirror(3, core.FlushEach)
	n.Ask(&request.Alter{Name: st.Name, Args: &core.Alteration{Policy: &mirror}, Done: func(*core.Stream, error) {}})
	if !w.Until(5*core.Second, func() bool { v := n.Streams[st.Name]; return v.Policy == mirror && v.InSyncCount() == 3 }) {
		t.Fatalf("the mode did not change: %+v", n.Streams[st.Name])
	}
	w.Nodes[0].StallDisk()
	if err := serves(w, n, st, 2*core.Second); err != nil {
		t.Error(err)
	}
}

func TestMoveToAPenalizedNodeTransfersLeadershipOnce(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 5)
	n := w.Nodes[0]
	st := define(t, w, n, core.Definition{Name: "s", Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{1, 2}})
	w.Disconnect(2, 5)
	w.Run(3 * core.Second)
	w.Nodes[3].StallDisk() // the new replica does not catch up, so the move lasts
	w.Run(core.Second)
	n.Ask(&request.Move{Name: st.Name, To: []core.NodeID{2, 4}, Done: func(error) {}})
	if err := serves(w, n, st, 3*core.Second); err != nil {
		t.Error(err)
	}
	if w.Run(3 * core.Second); n.Streams["s"].Epoch > st.Epoch+2 {
		t.Errorf("%d leadership transfers", n.Streams["s"].Epoch-st.Epoch)
	}
}
