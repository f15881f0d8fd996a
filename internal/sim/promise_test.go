package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/core/shard/request"
)

// promised are the policies whose promises are held against what happens.
var promised = []core.Policy{core.Single(core.FlushEach), core.Mirror(2, core.FlushEach), core.Mirror(3, core.FlushEach),
	core.Majority(3), core.InSync(3, 2, core.FlushLazy), core.InSync(3, 3, core.FlushLazy), core.InSync(2, 1, core.FlushLazy),
	core.Primary(2, core.FlushLazy), core.Pair(2, 1, core.FlushLazy), core.Pair(2, 2, core.FlushLazy)}

// TestStreamsDoWhatIsPromised kills each set of nodes that leaves one, and holds what the survivors then say of
// streams of every mode, and what was said before of one more failure, against what clients get.
func TestStreamsDoWhatIsPromised(t *testing.T) {
	t.Parallel()
	next := map[string]forecast.Service{}  // by the dead and the stream: what was said of one more failure
	worst := map[string]forecast.Service{} // and what came of it
	for _, dead := range [][]core.NodeID{nil, {1}, {2}, {3}, {1, 2}, {1, 3}, {2, 3}} {
		w := start(t, 1, 3)
		var sts []*core.Stream
		for i, p := range promised {
			for _, first := range []core.NodeID{1, 2, 3} {
				at := []core.NodeID{first, first%3 + 1, (first+1)%3 + 1}[:p.Copies]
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
			if got, want := o.Majority(), len(dead) < 2; got != want {
				t.Errorf("without %v node %d says that there is a majority: %v", dead, n.ID, got)
			}
			for _, st := range sts {
				said := o.Promise(n.Streams[st.Name], nil)
				if did := does(t, w, n, st, said.Now == forecast.ReadOnly); did != said.Now {
					t.Errorf("without %v node %d says of %s %+v, and it does %d", dead, n.ID, st.Name, said, did)
				}
				next[fmt.Sprint(dead, st.Name)] = said.Next
				for i := range dead {
					before := fmt.Sprint(slices.Delete(slices.Clone(dead), i, i+1), st.Name)
					if was, known := worst[before]; !known || said.Now < was {
						worst[before] = said.Now
					}
				}
			}
		}
	}
	for key, did := range worst {
		if said := next[key]; said != did {
			t.Errorf("%s: said of one more failure %d, came %d", key, said, did)
		}
	}
}

// does finds out what a stream does for clients of a node. Where a stream elects its leaders, they send him finished
// batches: he takes none without his lease.
func does(t *testing.T, w *World, n *Node, st *core.Stream, read bool) forecast.Service {
	var o outcome
	a := core.Append{Stream: st.ID, WaitMax: 2 * core.Second, To: &o}
	if now := n.Streams[st.Name]; st.Policy.Election == core.ElectNone {
		a.Records = []core.Record{{Stamp: -1, Value: []byte("x")}}
	} else if a.Batch, a.Here = batch(t, "x"), true; now.Leader != 0 && w.Nodes[now.Leader-1].up {
		n = w.Nodes[now.Leader-1]
	}
	n.Ask(&request.Append{Appends: []core.Append{a}})
	w.Until(3*core.Second, func() bool { return len(o.errs) == 1 })
	if len(o.errs) == 1 && o.errs[0] == nil {
		return forecast.Serving
	}
	if !read {
		return forecast.Stopped
	}
	did := forecast.Stopped
	n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 1000}}, BytesMax: 1000, Copy: true},
		Done: func(as []core.ReadAnswer) {
			if as[0].Err == nil {
				did = forecast.ReadOnly
			}
		}})
	w.Run(core.Second)
	return did
}

// TestALeaderKnowsForHowLongACopyLacksSomething: the copy's node lives, and stores nothing.
func TestALeaderKnowsForHowLongACopyLacksSomething(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushLazy)} {
		w := start(t, 1, 3)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: p, At: []core.NodeID{1, 2, 3}})
		ledEverywhere(w, "s")
		lag := func(n core.NodeID) (ms core.Time) {
			var about core.Survey
			w.Nodes[0].Ask(&request.Survey{Args: &core.SurveyAsk{Stream: st.ID, Here: true}, Done: func(s core.Survey, _ error) {
				about = s
			}})
			w.Run(10 * core.Millisecond)
			for _, c := range about.Copies {
				if c.Disk == w.Nodes[n-1].disk {
					return c.Lag
				}
			}
			return 0
		}
		if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
			t.Fatal(err)
		}
		w.Nodes[2].StallDisk()
		for range 70 {
			publish(w.Nodes[0], st, "x")
			w.Run(100 * core.Millisecond)
		}
		if well, late := lag(2), lag(3); well > core.Second || late < 4*core.Second || !w.Nodes[0].info(3).Alive {
			t.Errorf("%s: copies lag by %d and %d ms", p.Mode(), well/core.Millisecond, late/core.Millisecond)
		}
	}
}
