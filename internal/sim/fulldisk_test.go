package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestRetentionChangedOnAFullDiskAppliesOnceThereIsSpace(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	keep := core.Keep{BytesMax: 1 << 30, SegmentBytes: 16 << 10}
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3), Keep: keep})
	ledEverywhere(w, "s")
	write := func(n int) {
		for range n {
			w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
				Records: []core.Record{{Stamp: -1, Value: make([]byte, 8000)}}}}})
			w.Run(core.Millisecond)
		}
		w.Run(7 * core.Second) // idle replicas write checkpoints
	}
	write(250)

	full := w.Nodes[2]
	full.FillDisk(NoSpace)
	keep.BytesMax = 64 << 10
	w.Nodes[0].Ask(&request.Alter{Name: "s", Args: &core.Alteration{Keep: &keep}, Done: func(*core.Stream, error) {}})
	w.Run(3 * core.Second)
	full.RepairDisk()
	w.Run(3 * core.Second)
	write(10)
	for range 10 {
		if err := full.j.Clean(full.now().Wall, 0); err != nil {
			t.Fatal(err)
		}
		w.Run(core.Second)
	}
	if stored := full.j.Bytes(st.ID); stored > 1<<20 {
		t.Errorf("the node stores %d bytes, although the limit is %d", stored, keep.BytesMax)
	}
}

func TestZonesAreRepairedWhileANodeIsLowOnSpace(t *testing.T) {
	t.Parallel()
	runZoned(t, 1, "aabc", 3, core.Millisecond, func(z zonedRun) bool {
		w := z.w
		define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Majority(3)})
		ledEverywhere(w, "s")
		w.Nodes[2].FillDisk(OnlyReserve)
		w.Run(core.Second)
		if !w.Nodes[0].Infos[2].Cramped {
			t.Error("node 3 is not low on space")
		}
		if z.startNodes(w.Nodes[3:]) && !w.Until(15*core.Second, func() bool {
			return core.CountZones(w.Nodes[0].Streams["s"].Members, func(id core.NodeID) string { return w.Nodes[id-1].Rack },
				func(m core.Member) bool { return m.InSync }) == 3
		}) {
			t.Errorf("no replica moved to the new zone: %v", w.Nodes[0].Streams["s"].Members)
		}
		return false
	})
}

func TestReplicaWithRejectedWritesSurvivesAModeChange(t *testing.T) {
	t.Parallel()
	raft, inSync := core.Majority(3), core.InSync(3, 2, core.FlushEach)
	for name, tt := range map[string]struct{ from, to core.Policy }{
		"to Raft":          {inSync, raft},
		"from Raft":        {raft, inSync},
		"unsynced to Raft": {core.InSync(3, 2, core.FlushLazy), raft},
		"Raft to unsynced": {raft, core.InSync(3, 2, core.FlushLazy)},
	} {
		for _, free := range []int64{OnlyReserve, NoSpace} {
			w := start(t, 1, 3)
			st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: tt.from, At: []core.NodeID{1, 2, 3}})
			ledEverywhere(w, "s")
			write := func() {
				for range 5 {
					w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: []core.Record{{Stamp: -1}}}}})
					w.Run(10 * core.Millisecond)
				}
			}
			write()
			full := w.Nodes[2]
			full.FillDisk(free)
			write()
			w.Nodes[0].Ask(&request.Alter{Name: "s", Args: &core.Alteration{Policy: &tt.to}, Done: func(*core.Stream, error) {}})
			w.Run(2 * core.Second)
			write()
			full.RepairDisk()
			w.Run(3 * core.Second)
			write()
			w.Run(core.Second)
			if full.stopped != nil {
				t.Errorf("%s, %d bytes free: the node stopped: %v", name, free, full.stopped)
			} else if got := full.Streams["s"]; got.Policy != tt.to || got.Changing {
				t.Errorf("%s, %d bytes free: the mode has not changed: %+v", name, free, got)
			} else if got.InSyncCount() != 3 {
				t.Errorf("%s, %d bytes free: the replica has not caught up: %+v", name, free, got)
			}
		}
	}
}
