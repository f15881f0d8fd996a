package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestAVoteUnderTheNextKindIsKept: a stream becomes one under Raft, and a voter ends once it
// has voted, before it has any entry of that kind. Started again it goes through the making
// and the change of the stream anew, and must not vote for another in the same epoch.
func TestAVoteUnderTheNextKindIsKept(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 10; seed++ {
		w := start(t, seed, 3)
		w.Trace = nil
		other := w.Nodes[0] // leads the catalog
		for _, n := range w.Nodes {
			if w.Nodes[0].info(n.ID).Leads {
				other = n
			}
		}
		first, voter := w.Nodes[other.ID%3], w.Nodes[(other.ID+1)%3]
		st := define(t, w, other, core.Definition{Name: "s", Policy: core.InSync(3, 2, core.FlushEach),
			At: []core.NodeID{first.ID, voter.ID, other.ID}})
		if err := serves(w, other, st, core.Second); err != nil {
			t.Fatal(err)
		}
		kind := core.Majority(3)
		other.Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: &kind}, Done: func(*core.Stream, error) {}})
		shows := func(lead core.NodeID) func() bool {
			return func() bool { v := first.Streams["s"]; return v.Gen == 2 && (lead == 0 || v.Leader == lead) }
		}
		if !w.Until(core.Second, shows(0)) {
			t.Fatalf("seed %d: its kind is not changed", seed)
		}
		l := w.wire(first.ID, other.ID) // which never hears who stands
		l.cutAB, l.cutBA = l.a == first, l.b == first
		if !w.Until(core.Second, shows(first.ID)) {
			t.Fatalf("seed %d: node %d does not lead: %+v", seed, first.ID, first.Streams["s"])
		}
		l = w.wire(first.ID, voter.ID)
		l.cutAB, l.cutBA = true, true
		voter.Kill("it has voted")
		if err := voter.Start(); err != nil {
			t.Fatal(err)
		}
		if !w.Until(10*core.Second, func() bool { v := other.Streams["s"]; return v.Leader != 0 && v.Leader != first.ID }) {
			t.Fatalf("seed %d: nobody else leads", seed)
		}
		t.Logf("seed %d: first %d/%d, then %d/%d", seed, first.Streams["s"].Leader, first.Streams["s"].Epoch,
			other.Streams["s"].Leader, other.Streams["s"].Epoch)
		if len(w.diverged) > 0 {
			t.Errorf("seed %d: %q", seed, w.diverged)
		}
	}
}

// Node 3 hears only node 2, with which it has a majority of its group. Its messages still reach both followers, and do
// so sooner than they can elect a successor.
func TestFailedLeaderThatStillSendsIsReplaced(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 5)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), At: []core.NodeID{3, 2, 5}})
	if err := serves(w, w.Nodes[1], st, core.Second); err != nil {
		t.Fatal(err)
	}
	w.wire(2, 5).slow = 60 * core.Millisecond
	w.wire(1, 3).cutAB, w.wire(3, 4).cutBA, w.wire(3, 5).cutBA = true, true, true
	for range 1000 {
		w.Nodes[2].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Records: []core.Record{{Stamp: -1}}}}})
		w.Run(3 * core.Millisecond)
	}
	if err := serves(w, w.Nodes[0], st, 2*core.Second); err != nil {
		t.Errorf("node 1 cannot append: %v", err)
	}
}
