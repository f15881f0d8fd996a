package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// A stream that gets a small record every second never becomes idle and never fills its tail.
func TestRetentionRunsOnEveryReplicaOfASlowStream(t *testing.T) {
	policies := map[string]core.Policy{"single": core.Single(core.FlushLazy), "majority": core.Majority(3),
		"insync": core.InSync(3, 2, core.FlushLazy), "mirror": core.Mirror(3, core.FlushEach),
		"primary": core.Primary(3, core.FlushLazy), "pair": core.Pair(2, 2, core.FlushEach)}
	for name, policy := range policies {
		t.Run(name, func(t *testing.T) {
			w := start(t, 1, 3)
			st := define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: policy, Keep: core.Keep{MsMax: 5000}})
			ledEverywhere(w, name)
			var o outcome
			for range 80 {
				w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o,
					Records: []core.Record{{Stamp: -1, Value: []byte("x")}}}}})
				w.Run(core.Second)
				for _, n := range w.Nodes {
					if err := n.j.Clean(n.now().Wall, 0); err != nil {
						t.Fatal(err)
					}
				}
			}
			for _, m := range st.Members {
				es, err := w.Nodes[m.Node-1].j.Load(core.Load{Stream: st.ID, ByIndex: true, BytesMax: 1})
				if err != nil || len(es) == 0 {
					t.Fatalf("node %d: %d entries: %v", m.Node, len(es), err)
				}
				if es[0].Base < 20 {
					t.Errorf("node %d still stores offset %d of 80", m.Node, es[0].Base)
				}
			}
		})
	}
}

// A restarted node knows its last metadata changes only when it has rejoined the cluster.
func TestRestartedNodeDoesNotApplyAnEarlierRetention(t *testing.T) {
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "log", Policy: core.InSync(3, 2, core.FlushEach)})
	ledEverywhere(w, "log")
	setRetention := func(ms int64) {
		w.Nodes[1].Ask(&request.Alter{Name: "log", Args: &core.Alteration{Keep: &core.Keep{MsMax: ms}},
			Done: func(_ *core.Stream, err error) {
				if err != nil {
					t.Error(err)
				}
			}})
		w.Run(core.Second)
	}
	restart := func(nodes ...*Node) {
		for _, n := range nodes {
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
	}
	n := w.Nodes[0]
	firstAfterCleaning := func() core.Offset {
		for range 3 {
			w.Run(6 * core.Second)
			if err := n.j.Clean(n.now().Wall, 0); err != nil {
				t.Fatal(err)
			}
		}
		es, err := n.j.Load(core.Load{Stream: st.ID, BytesMax: 1})
		if err != nil {
			t.Fatal(err)
		}
		if len(es) == 0 {
			return 100
		}
		return es[0].Base
	}
	setRetention(1000) // as an operator does to purge a topic
	setRetention(3_600_000)
	for range 100 { // enough for a checkpoint, before the idle catalog makes one
		n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
			Records: []core.Record{{Stamp: -1, Value: make([]byte, 50_000)}}}}})
		w.Run(20 * core.Millisecond)
	}
	for _, n := range w.Nodes {
		n.PowerCut()
	}
	restart(n)
	if first := firstAfterCleaning(); first != 0 {
		t.Fatalf("%d records were deleted within their retention time", first)
	}

	n.PowerCut()
	restart(w.Nodes[1:]...)
	w.Run(10 * core.Second)
	setRetention(1000)
	restart(n)
	if firstAfterCleaning() == 0 {
		t.Error("the node ignores a retention time that was set while it was down")
	}
}

func TestNodeDeletesNothingUntilItKnowsTheCurrentRetention(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	n := w.Nodes[2]
	st := define(t, w, w.Nodes[0], core.Definition{Name: "log", Policy: core.InSync(3, 2, core.FlushEach),
		Keep: core.Keep{MsMax: 30_000}})
	ledEverywhere(w, "log")
	for range 100 { // enough for a checkpoint
		n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
			Records: []core.Record{{Stamp: -1, Value: make([]byte, 50_000)}}}}})
		w.Run(20 * core.Millisecond)
	}
	n.Kill("test")
	w.Nodes[0].Ask(&request.Alter{Name: "log", Args: &core.Alteration{Keep: &core.Keep{MsMax: 3_600_000}},
		Done: func(*core.Stream, error) {}})
	w.Run(core.Minute)
	w.Isolate(n.ID)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	for _, when := range []string{"before", "after"} {
		for range 3 {
			w.Run(6 * core.Second)
			if err := n.j.Clean(n.now().Wall, 0); err != nil {
				t.Fatal(err)
			}
		}
		if es, err := n.j.Load(core.Load{Stream: st.ID, BytesMax: 1}); err != nil || len(es) == 0 || es[0].Base != 0 {
			t.Fatalf("%s rejoining, the node has deleted records within their retention time: %v", when, err)
		}
		w.Repair()
	}
}
