package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestRequestsThatWaitForAStalledDiskGoToTheNextLeader(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.Majority(3), core.Mirror(3, core.FlushEach)} {
		w := NewWorld(1, 3)
		w.opt.TailBytes = 1 << 10 // older messages are only on disk
		r := &runner{w: w}
		if !r.begin() {
			t.Fatal(r.broken)
		}
		s := r.open("log", p, false, 1, 2, 3)
		w.Run(3 * core.Second)
		w.Nodes[0].StallDisk()
		answers := 0
		for _, n := range w.Nodes[:2] {
			n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: s.id, BytesMax: 100}}}, Done: func(as []core.ReadAnswer) {
				if answers++; as[0].Err != nil || len(as[0].Batches) == 0 {
					t.Errorf("%s: read on node %d: %+v", p.Mode(), n.ID, as[0])
				}
			}})
			for _, kind := range []core.FindKind{core.FindStamp, core.FindLastest} {
				n.Ask(&request.Find{Args: &core.Find{Stream: s.id, Kind: kind}, Done: func(_ core.Found, err error) {
					// The stalled node's own client must retry.
					if answers++; err != nil && (n.ID != 1 || core.KindOf(err) != core.NotLeader) {
						t.Errorf("%s: search on node %d: %v", p.Mode(), n.ID, err)
					}
				}})
			}
		}
		if w.Run(500 * core.Millisecond); answers > 0 {
			t.Fatalf("%s: %d requests did not need the disk", p.Mode(), answers)
		}
		if w.Run(2500 * core.Millisecond); answers != 6 {
			t.Errorf("%s: %d of 6 requests were answered", p.Mode(), answers)
		}
	}
}
