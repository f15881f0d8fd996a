package health

import (
	"strings"
	"testing"

	"trine/internal/core"
)

func TestStatusShowsTheProgressOfAPartialReplica(t *testing.T) {
	nodes, st := three("alive", "alive", "alive"), on("kafka/a/0", core.InSync(3, 2, core.FlushLazy), false, 1, 2, 3)
	st.Partial = []core.DiskID{3}
	for rebuild, wantNext := range map[Rebuild]string{
		{Reached: 400}:                     "wait for all replicas to catch up",
		{Reached: 0, BytesNeeded: 5 << 30}: "free up 5.4 GB on node 3",
	} {
		h := looked(nodes, []*core.Stream{st}, answering(nodes,
			from{1, ReplicaReport{ID: st.ID, Local: &Ends{Committed: 1000}}},
			from{3, ReplicaReport{ID: st.ID, Local: &Ends{Committed: 1000, Rebuild: &rebuild}}}))
		if next := strings.Join(h.Next, "; "); h.Verdict != Degraded || h.Nodes[2].BehindRecords != 1000-rebuild.Reached ||
			!strings.Contains(next, wantNext) {
			t.Errorf("with %+v: %s, %d records behind, next: %s", rebuild, h.Verdict, h.Nodes[2].BehindRecords, next)
		}
	}
}
