package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

// cutOffLeader starts five nodes and a stream whose leader, node 5, then loses its links to both followers. It still
// reaches a majority of the metadata voters.
func cutOffLeader(t *testing.T, p core.Policy, cut func(w *World, leader, follower core.NodeID)) (*World, *core.Stream) {
	w := start(t, 1, 5)
	w.Run(3 * core.Second)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: p, At: []core.NodeID{5, 4, 3}})
	if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
		t.Fatal(err)
	}
	cut(w, 5, 4)
	cut(w, 5, 3)
	return w, st
}

func TestLeaderThatIsCutOffFromItsFollowersGivesWay(t *testing.T) {
	t.Parallel()
	for _, p := range []core.Policy{core.InSync(3, 2, core.FlushEach), core.InSync(3, 2, core.FlushLazy), core.Majority(3)} {
		for name, cut := range map[string]func(*World, core.NodeID, core.NodeID){
			cutBroken:   (*World).Disconnect,
			cutOutgoing: (*World).Drop,
			cutIncoming: func(w *World, leader, follower core.NodeID) { w.Drop(follower, leader) },
		} {
			t.Run(fmt.Sprint(p.Mode(), p.Flush, "/", name), func(t *testing.T) {
				w, st := cutOffLeader(t, p, cut)
				if err := serves(w, w.Nodes[0], st, 4*core.Second); err != nil {
					t.Fatalf("%v; the stream is %+v", err, w.Nodes[0].Streams["s"])
				}
				for _, n := range w.Nodes[2:4] {
					if w.Run(core.Second); n.survey(&subject{id: st.ID}).End != 2 {
						t.Errorf("node %d does not have both messages", n.ID)
					}
				}
				w.Repair()
				if !w.Until(40*core.Second, func() bool { return atHome(w.Nodes[0]) }) {
					t.Errorf("after the repair, the stream is %+v", w.Nodes[0].Streams["s"])
				}
			})
		}
	}
}

func TestLeadershipStaysWhenNoReplicasReachEachOther(t *testing.T) {
	t.Parallel()
	w, st := cutOffLeader(t, core.InSync(3, 2, core.FlushEach), (*World).Disconnect)
	w.Disconnect(3, 4)
	w.Run(30 * core.Second)
	if v := w.Nodes[0].Streams["s"]; v.Epoch > st.Epoch+3 {
		t.Errorf("the leadership moved %d times", v.Epoch-st.Epoch)
	}
}
