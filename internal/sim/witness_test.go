package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// TestStreamsWithAWitnessDoWhatIsPromised: see TestStreamsDoWhatIsPromised.
func TestStreamsWithAWitnessDoWhatIsPromised(t *testing.T) {
	t.Parallel()
	for _, dead := range [][]core.NodeID{nil, {1}, {2}, {3}, {1, 2}, {1, 3}, {2, 3}} {
		w := NewWorld(1, 3)
		w.witness = 3
		startAll(t, w)
		var sts []*core.Stream
		for i, p := range []core.Policy{core.Majority(3), core.Majority(2), core.Mirror(3, core.FlushEach), core.InSync(3, 2, core.FlushLazy)} {
			for _, at := range [][]core.NodeID{{1, 2}, {2, 1}} {
				name := fmt.Sprintf("%d %s %v", i, p.Mode(), at)
				sts = append(sts, define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: p, At: at}))
				ledEverywhere(w, name)
			}
		}
		w.Run(core.Second)
		for _, n := range dead {
			w.Nodes[n-1].Kill("test")
			w.Run(3 * core.Second)
		}
		for _, n := range w.Nodes {
			if slices.Contains(dead, n.ID) {
				continue
			}
			o := forecast.NewOutlook(n.Infos)
			for _, st := range sts {
				said := o.Promise(n.Streams[st.Name], nil)
				if did := does(t, w, n, st, said.Now == forecast.ReadOnly); did != said.Now {
					t.Errorf("without %v node %d says of %s %+v, and it does %d", dead, n.ID, st.Name, said, did)
				}
				data := !slices.Contains(dead, 1) && !slices.Contains(dead, 2)
				if want := !data; st.Policy.Raft() && want != (said.Loses == forecast.LosesLatest) {
					t.Errorf("without %v node %d says that %s loses %d", dead, n.ID, st.Name, said.Loses)
				}
				if whole := len(dead) == 0; st.Policy.Raft() && whole != (said.Survives == 1) {
					t.Errorf("without %v node %d says that %s survives %d", dead, n.ID, st.Name, said.Survives)
				}
			}
		}
	}
}

// TestAThirdNodeTakesTheWitnessesPlace: streams get their third copy, and the witness's vote goes, while
// clients are at work.
func TestAThirdNodeTakesTheWitnessesPlace(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 3; seed++ {
		w := NewWorld(seed, 4)
		w.witness = 3
		for _, n := range w.Nodes[:3] {
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
		members := func(ns ...*Node) func() bool {
			return func() bool { return !slices.ContainsFunc(ns, func(n *Node) bool { return !n.Member }) }
		}
		if !w.Until(10*core.Second, members(w.Nodes[:3]...)) {
			t.Fatal("no cluster")
		}
		r := &runner{w: w, cuts: map[core.NodeID]bool{}, churn: map[string]bool{}}
		s := r.subject("log", core.Majority(3), false)
		if !r.define(s) {
			t.Fatal(r.broken)
		}
		s.produce(w.Nodes[0])
		w.Run(2 * core.Second)
		witnesses := func() bool {
			return slices.ContainsFunc(w.Nodes[2].sh.Digests(), func(d shard.Digest) bool { return d.Name == s.name })
		}
		if st := w.Nodes[0].Streams[s.name]; len(st.Members) != 2 || st.Witness.Node != 3 || !witnesses() {
			t.Fatalf("seed %d: with two nodes and a witness it is %+v", seed, st)
		}
		if err := w.Nodes[3].Start(); err != nil {
			t.Fatal(err)
		}
		alone := func() bool {
			st := w.Nodes[0].Streams[s.name]
			return len(st.Members) == 3 && st.InSyncCount() == 3 && st.Witness.Node == 0 && !witnesses()
		}
		if !w.Until(20*core.Second, alone) {
			t.Fatalf("seed %d: with a third node it is %+v, the witness votes: %v", seed, w.Nodes[0].Streams[s.name], witnesses())
		}
		had := len(s.acked)
		w.Nodes[1].Kill("test")
		if !w.Until(5*core.Second, func() bool { return len(s.acked) > had+50 }) {
			t.Errorf("seed %d: it does not go on", seed)
		}
	}
}

// TestReplacementWitnessVotes replaces the witness under load, by a new disk or by a second witness, and then
// kills the leader.
func TestReplacementWitnessVotes(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 4; seed++ {
		w := NewWorld(seed, 3+int(seed%2))
		w.witness, w.spare = 3, 4
		for _, n := range w.Nodes[:3] {
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
		if !w.Until(10*core.Second, func() bool { return w.Nodes[0].Member && w.Nodes[1].Member && w.Nodes[2].Member }) {
			t.Fatal("the cluster does not form")
		}
		r := &runner{w: w, cuts: map[core.NodeID]bool{}, churn: map[string]bool{}}
		s := r.subject("log", core.Majority(3), false)
		if !r.define(s) {
			t.Fatal(r.broken)
		}
		s.produce(w.Nodes[0])
		s.produce(w.Nodes[1])
		w.Run(2 * core.Second)

		next := w.Nodes[len(w.Nodes)-1]
		if next.ID == w.witness {
			next.Kill("disk lost")
			w.Run(3 * core.Second)
			next.replace()
		}
		if err := next.Start(); err != nil {
			t.Fatal(err)
		}
		if !w.Until(10*core.Second, func() bool { return next.Member }) {
			t.Fatalf("seed %d: witness %d does not join", seed, next.ID)
		}
		if next.ID == w.spare {
			drain := &core.Operation{Drain: &core.Draining{Node: w.witness}}
			w.Nodes[0].Ask(&request.Operate{Args: drain, Done: func(error) {}})
		}
		votes := func() bool {
			m := w.Nodes[0].Streams[s.name].Witness
			return m.Disk == next.disk && m.InSync && w.Nodes[0].info(next.ID).Voter
		}
		if !w.Until(20*core.Second, votes) {
			t.Fatalf("seed %d: witness %d does not vote: %+v", seed, next.ID, w.Nodes[0].Streams[s.name])
		}
		w.Run(3 * core.Second)
		if next.ID == w.spare {
			w.Nodes[w.witness-1].Kill("drained")
		}
		w.Nodes[w.Nodes[0].Streams[s.name].Leader-1].Kill("test")
		had := len(s.acked)
		if !w.Until(10*core.Second, func() bool { return len(s.acked) > had+50 }) {
			t.Errorf("seed %d: no writes are acknowledged without the leader", seed)
		}
	}
}
