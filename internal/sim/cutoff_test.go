package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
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

// A leader with failing links loses its followers one by one. If it removed them all from the in-sync set, no replica
// could take over once it is declared failed.
func TestLeaderWithFailingLinksDoesNotBecomeTheOnlyInSyncReplica(t *testing.T) {
	t.Parallel()
	for name, cut := range map[string]func(w *World){
		"together": func(w *World) { w.Disconnect(5, 4); w.Disconnect(5, 3) },
		"in turn": func(w *World) {
			w.Disconnect(5, 4)
			w.Disconnect(5, 1)
			w.Run(100 * core.Millisecond)
			w.Disconnect(5, 3)
			w.Reconnect(5, 1)
		},
	} {
		w := start(t, 1, 5)
		w.Run(3 * core.Second)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Mirror(3, core.FlushEach), At: []core.NodeID{5, 4, 3}})
		if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
			t.Fatal(err)
		}
		cut(w)
		if err := serves(w, w.Nodes[0], st, 4*core.Second); err != nil {
			t.Errorf("%s: after the cut: %v", name, err)
		}
		w.Isolate(5)
		if err := serves(w, w.Nodes[0], st, 4*core.Second); err != nil {
			t.Errorf("%s: after the isolation: %v; the stream is %+v", name, err, w.Nodes[0].Streams["s"])
		}
	}
}

func TestLeaderWithFailingLinksGivesWayToItsOnlyFollower(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 5)
	w.Run(3 * core.Second)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Mirror(2, core.FlushEach), At: []core.NodeID{5, 4}})
	if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
		t.Fatal(err)
	}
	w.Disconnect(5, 4)
	w.Disconnect(5, 3)
	if err := serves(w, w.Nodes[0], st, 4*core.Second); err != nil {
		t.Fatalf("%v; the stream is %+v", err, w.Nodes[0].Streams["s"])
	}
}

func TestLeaderWithFailingLinksKeepsWhatOnlyItHasAcknowledged(t *testing.T) {
	t.Parallel()
	w, st := cutOffLeader(t, core.InSync(3, 1, core.FlushEach), (*World).Disconnect)
	var o outcome
	w.Nodes[4].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Ack: core.AckLeader, To: &o, Records: []core.Record{{Stamp: -1}}}}})
	if err := serves(w, w.Nodes[0], st, 4*core.Second); err != nil || len(o.errs) != 1 || o.errs[0] != nil {
		t.Fatalf("writes after the cut: %v and %v", o.errs, err)
	}
	if leader := w.Nodes[0].Streams["s"].Leader; leader != 5 {
		t.Errorf("node %d leads without the acknowledged message", leader)
	}
}
