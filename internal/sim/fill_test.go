package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// clock notes how long appends that come on schedule take.
type clock struct {
	w     *World
	due   map[uint64]core.Time
	delay []core.Time
	t     *testing.T
}

func (c *clock) Appended(token uint64, _ core.Appended, err error) {
	if err != nil {
		c.t.Errorf("append %d: %v", token, err)
	}
	c.delay = append(c.delay, c.w.now-c.due[token])
	delete(c.due, token)
}

// every has a node append 100 bytes on schedule, n times.
func (c *clock) every(d core.Time, n int, node *Node, st core.StreamID) {
	for i := range n {
		c.w.After(core.Time(i)*d, func() {
			c.due[uint64(i)] = c.w.now
			node.Ask(&request.Append{Appends: []core.Append{{Stream: st, Token: uint64(i), To: c,
				Records: []core.Record{{Stamp: -1, Value: make([]byte, 100)}}}}})
		})
	}
}

func (c *clock) at(q float64) core.Time {
	slices.Sort(c.delay)
	return c.delay[int(q*float64(len(c.delay)-1))]
}

// writes has a node append 1,000 bytes every so often until stop says so.
func writes(w *World, n *Node, st *core.Stream, every core.Time, stop *bool) *outcome {
	o := &outcome{}
	var pump func()
	pump = func() {
		if !*stop {
			n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: o,
				Records: []core.Record{{Stamp: -1, Value: make([]byte, 1000)}}}}})
			w.After(every, pump)
		}
	}
	pump()
	return o
}

// bodies gives how many records each copy's disk has.
func bodies(t *testing.T, w *World, st core.StreamID, at ...core.NodeID) (ns []int) {
	t.Helper()
	for _, id := range at {
		n, from := 0, core.Offset(0)
		for {
			es, err := w.Nodes[id-1].j.Load(core.Load{Stream: st, From: from, BytesMax: 1 << 20})
			if err != nil {
				t.Fatalf("node %d: %v", id, err)
			}
			if len(es) == 0 {
				break
			}
			for i := range es {
				if es[i].Base != from {
					t.Fatalf("node %d: %d follows %d", id, es[i].Base, from)
				}
				n, from = n+int(es[i].Count), es[i].Next()
			}
		}
		ns = append(ns, n)
	}
	return ns
}

// TestACopyThatIsOutrunComesNearer: while a stream of 2 MB gains a copy, 40 times as much is
// written as its leader keeps in memory. Each checkpoint brings what the last one lacked.
func TestACopyThatIsOutrunComesNearer(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushLazy), core.Majority(3)} {
		t.Run(p.Mode(), func(t *testing.T) {
			w := NewWorld(1, 4)
			w.opt.TailBytes, w.opt.Copying.TakeBytesMax = 8<<10, 1<<20
			startAll(t, w)
			st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 2, 3}})
			ledEverywhere(w, "s")
			stop := false
			o := writes(w, w.Nodes[0], st, 500*core.Microsecond, &stop)
			w.Run(core.Second)
			stop = true
			w.Run(core.Second)
			stop = false
			more := writes(w, w.Nodes[0], st, 2*core.Millisecond, &stop)
			w.Nodes[0].Ask(&request.Move{Name: "s", To: []core.NodeID{1, 2, 4}, Done: func(error) {}})
			began := w.now
			has := func() bool {
				s := w.Nodes[0].Streams["s"]
				return len(s.Members) == 3 && s.Members[2].Node == 4 && s.InSyncCount() == 3
			}
			if !w.Until(25*core.Second, has) {
				t.Fatalf("the new copy is not there yet; %d bytes were sent: %+v", w.filled, w.Nodes[0].Streams["s"])
			}
			t.Logf("after %d ms, with %d bytes", (w.now-began)/core.Millisecond, w.filled)
			stop = true
			w.Run(8 * core.Second)
			sent := len(o.got) + len(more.got)
			if w.filled > sent*2500 { // a piece may reach above its checkpoint, and come again
				t.Errorf("%d bytes were sent of %d records", w.filled, sent)
			}
			for i, n := range bodies(t, w, st.ID, 1, 4) {
				if n != sent {
					t.Errorf("copy %d has %d of %d records", i, n, sent)
				}
			}
		})
	}
}

// TestAFillLacksNothingWhereItsCheckpointChanges: while the last piece is on its way to a slow
// disk, the leader begins another epoch and sends a checkpoint that stands for more.
func TestAFillLacksNothingWhereItsCheckpointChanges(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed < 10; seed++ {
		w := NewWorld(seed, 3)
		w.opt.TailBytes = 4 << 10
		startAll(t, w)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Mirror(3, core.FlushEach), At: []core.NodeID{1, 2, 3}})
		ledEverywhere(w, "s")
		stop := false
		o := writes(w, w.Nodes[0], st, core.Millisecond, &stop)
		w.Nodes[2].Kill("test")
		w.Run(800 * core.Millisecond) // until the leader no longer keeps its tail for the node
		if err := w.Nodes[2].Start(); err != nil {
			t.Fatal(err)
		}
		if !w.Until(core.Second, func() bool { return w.filled > 0 }) {
			t.Fatalf("seed %d: nothing is fetched", seed)
		}
		w.Nodes[2].stall = w.now + 300*core.Millisecond
		w.Run(w.between(0, 20*core.Millisecond))
		stop = true
		w.Run(8 * core.Second)
		for i, n := range bodies(t, w, st.ID, 1, 3) {
			if n != len(o.got) {
				t.Errorf("seed %d: copy %d has %d of %d records", seed, i, n, len(o.got))
			}
		}
	}
}

// TestACopyThatHadMoreThanItsNewLeaderKeepsItsBody: an election that may lose what was
// acknowledged takes the end of a copy's log, and nothing of what both had.
func TestACopyThatHadMoreThanItsNewLeaderKeepsItsBody(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 5)
	p := core.Policy{Copies: 3, MinInSync: 1, Commit: core.CommitInSync, Election: core.ElectAny, Flush: core.FlushEach}
	st := define(t, w, w.Nodes[3], core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 2, 3}})
	ledEverywhere(w, "s")
	send := func(n int) {
		var o outcome
		for range n {
			w.Nodes[3].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o,
				Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}}})
			w.Run(core.Millisecond)
		}
		if !w.Until(20*core.Second, func() bool { return len(o.got) == n }) || o.errs[0] != nil {
			t.Fatalf("%d of %d were taken: %v", len(o.got), n, o.errs)
		}
	}
	send(100)
	w.Run(8 * core.Second) // all have a checkpoint
	w.Nodes[2].Kill("test")
	w.Run(2 * core.Second)
	send(100)
	w.Run(8 * core.Second)
	w.Nodes[0].Kill("test")
	w.Nodes[1].Kill("test")
	w.Run(core.Second)
	if err := w.Nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	send(50)
	if l := w.Nodes[3].Streams["s"].Leader; l != 3 {
		t.Fatalf("node %d leads", l)
	}
	w.Run(8 * core.Second)
	for _, n := range w.Nodes[:2] {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	w.Run(20 * core.Second)
	if got := w.Nodes[3].Streams["s"]; got.InSyncCount() != 3 {
		t.Fatalf("%+v", got)
	}
	for i, n := range bodies(t, w, st.ID, 1, 2, 3) {
		if n != 150 {
			t.Errorf("copy %d has %d of 150 records", i+1, n)
		}
	}
}

// TestACopyThatCameBackOutlivesAStart: a stream leaves a node and returns. When the node
// starts, it hears both again.
func TestACopyThatCameBackOutlivesAStart(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Pair(2, 1, core.FlushEach), core.Mirror(2, core.FlushEach), core.Majority(3)} {
		t.Run(p.Mode(), func(t *testing.T) {
			w := start(t, 1, 5)
			st := define(t, w, w.Nodes[4], core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 2, 3}[:p.Copies]})
			ledEverywhere(w, "s")
			stop := false
			o := writes(w, w.Nodes[4], st, 10*core.Millisecond, &stop)
			for _, to := range [][]core.NodeID{{4, 2, 3}, {1, 2, 3}} {
				to = to[:p.Copies]
				w.Nodes[4].Ask(&request.Move{Name: "s", To: to, Done: func(error) {}})
				if !w.Until(10*core.Second, func() bool {
					s := w.Nodes[4].Streams["s"]
					return len(s.Members) == p.Copies && s.InSyncCount() == p.Copies && (p.Raft() || s.Leader == to[0]) &&
						slices.ContainsFunc(s.Members, func(m core.Member) bool { return m.Node == to[0] })
				}) {
					t.Fatalf("it is not at %v: %+v", to, w.Nodes[4].Streams["s"])
				}
			}
			stop = true
			w.Run(5 * core.Second)
			for _, n := range w.Nodes {
				n.Kill("test")
			}
			for _, n := range w.Nodes {
				if err := n.Start(); err != nil {
					t.Fatal(err)
				}
			}
			w.Run(15 * core.Second)
			for i, n := range bodies(t, w, st.ID, []core.NodeID{1, 2, 3}[:p.Copies]...) {
				if n != len(o.got) {
					t.Errorf("copy %d has %d of %d records", i+1, n, len(o.got))
				}
			}
		})
	}
}
