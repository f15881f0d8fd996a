package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestANewGroupNeedsNoFlushOfItsOwn: a client declares one queue after the other, and waits
// for each. Under Raft it waits for the catalog as long as for any other kind.
func TestANewGroupNeedsNoFlushOfItsOwn(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	w.even, w.Trace = true, nil
	for _, n := range w.Nodes {
		n.device = &device{first: 300 * core.Microsecond, rate: 400e6}
	}
	w.Run(core.Second)
	const many = 100
	for _, n := range w.Nodes {
		took, flushes := map[core.Commit]core.Time{}, 0
		for _, p := range []core.Policy{core.Single(core.FlushEach), core.Majority(3)} {
			began := w.now
			flushes = -w.flushes()
			for i := range many {
				define(t, w, n, core.Definition{Name: fmt.Sprintf("%s%d.%d", p.Mode(), n.ID, i), Policy: p,
					At: []core.NodeID{n.ID}, Queue: &core.QueueSettings{TTLMs: -1}})
			}
			took[p.Commit] = (w.now - began) / many
			w.Run(50 * core.Millisecond)
			flushes += w.flushes()
			t.Logf("%s at node %d: %d us each, %.1f flushes", p.Mode(), n.ID, took[p.Commit]/core.Microsecond,
				float64(flushes)/many)
		}
		if flushes > 31*many/10 { // the catalog's, on each of three nodes
			t.Errorf("node %d: a queue under Raft costs %.1f flushes", n.ID, float64(flushes)/many)
		}
	}
}

func (w *World) flushes() (n int) {
	for _, x := range w.Nodes {
		n += x.device.flushes
	}
	return n
}

// TestANewGroupServesWhateverBecameOfItsFirstLeader: a stream is made whose first leader is
// not there any more, or not yet. It never leads again what an earlier run of it may have led,
// and others lead soon.
func TestANewGroupServesWhateverBecameOfItsFirstLeader(t *testing.T) {
	t.Parallel()
	for _, how := range []struct {
		name   string
		before func(w *World, first *Node) // the stream is made
		after  func(w *World, first *Node)
	}{
		{"it lives", nil, nil},
		{"it is dead, and nobody has noticed", func(_ *World, f *Node) { f.Kill("test") }, nil},
		{"it stands still", func(_ *World, f *Node) { f.Pause() }, func(w *World, f *Node) {
			w.After(3*core.Second, f.Resume)
		}},
		{"it stands still for a moment", func(_ *World, f *Node) { f.Pause() }, func(w *World, f *Node) {
			w.After(300*core.Millisecond, f.Resume)
		}},
		{"it is started again before it heard of it", func(w *World, f *Node) {
			f.Kill("test")
			w.After(core.Millisecond, func() { _ = f.Start() })
		}, nil},
		{"it is started again", nil, func(_ *World, f *Node) {
			f.Kill("test")
			_ = f.Start()
		}},
		{"the power goes everywhere", nil, func(w *World, _ *Node) {
			for _, n := range w.Nodes {
				n.PowerCut()
			}
			for _, n := range w.Nodes {
				_ = n.Start()
			}
		}},
		{"it is cut off", func(w *World, f *Node) {
			for _, n := range w.Nodes {
				if n != f {
					l := w.wire(f.ID, n.ID)
					l.cutAB, l.cutBA = true, true
				}
			}
		}, func(w *World, _ *Node) {
			w.After(4*core.Second, func() {
				for _, l := range w.links {
					l.heal()
				}
			})
		}},
	} {
		for seed := uint64(1); seed <= 8; seed++ {
			firstLeads(t, seed, how.name, how.before, how.after)
		}
	}
}

func firstLeads(t *testing.T, seed uint64, name string, before, after func(*World, *Node)) {
	w := start(t, seed, 3)
	w.Trace = nil
	first := w.Nodes[0] // not the catalog's leader: that one's death delays the making itself
	for _, n := range w.Nodes {
		if !w.Nodes[0].info(n.ID).Leads {
			first = n
		}
	}
	via := w.Nodes[first.ID%3]
	if before != nil {
		before(w, first)
	}
	st := define(t, w, via, core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{first.ID},
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	if after != nil {
		after(w, first)
	}
	began := w.now
	for i := range 3 {
		n := w.Nodes[(int(first.ID)+i)%3]
		if !w.Until(10*core.Second, func() bool { return n.runs() && n.Member || n == first }) {
			t.Fatalf("%s, seed %d: node %d does not come back", name, seed, n.ID)
		}
		if n != first {
			if err := serves(w, n, st, 8*core.Second); err != nil {
				t.Fatalf("%s, seed %d: entered at node %d: %v", name, seed, n.ID, err)
			}
		}
	}
	t.Logf("%s, seed %d: it serves after %d ms", name, seed, (w.now-began)/core.Millisecond)
	w.Run(5 * core.Second)
	if first.up {
		if err := serves(w, first, st, 8*core.Second); err != nil {
			t.Fatalf("%s, seed %d: entered at its first leader: %v", name, seed, err)
		}
	}
	w.Run(core.Second)
	for _, n := range w.Nodes {
		if n.up {
			w.check(n)
		}
	}
	if len(w.diverged) > 0 {
		t.Errorf("%s, seed %d: %q", name, seed, w.diverged)
	}
}

// TestUnusedGroupsDoNotHoldUpANodeThatLeaves: it hands them over although nobody ever spoke
// to them.
func TestUnusedGroupsDoNotHoldUpANodeThatLeaves(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	w.Trace = nil
	n := w.Nodes[2]
	for i := range 100 {
		define(t, w, w.Nodes[0], core.Definition{Name: "s" + string(rune('a'+i)), Policy: core.Majority(3), At: []core.NodeID{3}})
	}
	w.Run(core.Second)
	began, left := w.now, false
	n.Ask(&request.Stop{Done: func(error) { left = true }})
	if !w.Until(5*core.Second, func() bool { return left }) {
		t.Fatal("it never left")
	}
	t.Logf("it left after %d ms", (w.now-began)/core.Millisecond)
	if w.now-began > core.Second {
		t.Errorf("it left after %d ms", (w.now-began)/core.Millisecond)
	}
	w.Run(100 * core.Millisecond)
	led := 0
	for _, v := range w.Nodes[0].Streams {
		if v.Leader != 0 && v.Leader != n.ID {
			led++
		}
	}
	if led < 100 {
		t.Errorf("%d of 100 are led by others", led)
	}
}
