package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestDeletionIsRepeatedAfterAFullDiskHasRefusedIt(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.Mirror(3, core.FlushEach), 1, 2, 3)
	w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: make([]core.Record, 10)}}})
	w.Run(core.Second)
	n := w.Nodes[2]
	n.FillDisk(NoSpace)
	w.Nodes[0].Ask(&request.Remove{Name: st.Name, Done: func(error) {}})
	if w.Run(3 * core.Second); n.Streams[st.Name] != nil || n.j.Bytes(st.ID) == 0 {
		t.Fatalf("the full node knows %+v, and has %d bytes of it", n.Streams[st.Name], n.j.Bytes(st.ID))
	}
	n.RepairDisk()
	if w.Run(2 * core.Second); n.j.Bytes(st.ID) != 0 {
		t.Errorf("%d bytes remain", n.j.Bytes(st.ID))
	}
}

func TestMovedRaftGroupElectsItsLeaderAfterARestartAtAnyMoment(t *testing.T) {
	t.Parallel()
	for steps := range 14 {
		w, st := withQueue(t, core.Majority(1), 1)
		w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: make([]core.Record, 1)}}})
		w.Nodes[0].Ask(&request.Move{Name: st.Name, To: []core.NodeID{3}, Done: func(error) {}})
		n := w.Nodes[2]
		w.Until(10*core.Second, func() bool { v := n.Streams[st.Name]; return v.Leader == 3 && len(v.Members) == 1 })
		w.Run(100 * core.Microsecond << steps)
		n.Kill("test")
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
		w.Run(5 * core.Second)
		if got, ok := get(w, n, st.ID, 1, true); !ok || got == nothingMore {
			t.Errorf("killed %d µs after the move: got %q", 100<<steps, got)
		}
	}
}
