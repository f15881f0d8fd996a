package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// findAt sends a Find to one node and waits for its result.
func findAt(t *testing.T, w *World, n *Node, f core.Find) (found core.Found, err error) {
	t.Helper()
	done := false
	n.Ask(&request.Find{Args: &f, Done: func(x core.Found, e error) { found, err, done = x, e, true }})
	if !w.Until(10*core.Second, func() bool { return done }) {
		t.Fatalf("node %d did not answer %+v", n.ID, f)
	}
	return found, err
}

// awaitNewLeader waits until a node sees a leader of the stream other than the given one.
func awaitNewLeader(t *testing.T, w *World, n *Node, name string, former core.NodeID) {
	t.Helper()
	if !w.Until(10*core.Second, func() bool { l := n.Streams[name].Leader; return l != 0 && l != former }) {
		t.Fatalf("no node replaced node %d as the leader of %s", former, name)
	}
}

func TestEpochsWithoutEntriesEndWhereTheLogEnds(t *testing.T) {
	t.Parallel()
	for _, records := range []core.Offset{0, 3} {
		w := start(t, 1, 3)
		n := w.Nodes[0]
		st := define(t, w, n, core.Definition{Name: "s", Policy: core.InSync(1, 1, core.FlushEach), At: []core.NodeID{2}})
		for range records {
			if err := serves(w, n, st, 5*core.Second); err != nil {
				t.Fatal(err)
			}
		}
		var epochs []core.Epoch // that clients have seen
		for range 3 {
			w.Nodes[1].Kill("restart")
			w.Run(2 * core.Second)
			if err := w.Nodes[1].Start(); err != nil {
				t.Fatal(err)
			}
			end, err := findAt(t, w, n, core.Find{Stream: st.ID, Kind: core.FindEnd})
			if err != nil || slices.Contains(epochs, end.Epoch) {
				t.Fatalf("after a restart: %+v, %v; earlier epochs %v", end, err, epochs)
			}
			epochs = append(epochs, end.Epoch)
		}
		for _, epoch := range epochs {
			end, err := findAt(t, w, n, core.Find{Stream: st.ID, Kind: core.FindEpochEnd, Epoch: epoch})
			if err != nil || end.Offset != records || end.Epoch < 0 || end.Epoch > epoch {
				t.Errorf("%d records: epoch %d ends at %+v, %v", records, epoch, end, err)
			}
		}
		if end, _ := findAt(t, w, n, core.Find{Stream: st.ID, Kind: core.FindEpochEnd, Epoch: epochs[2] + 1}); end.Offset != -1 {
			t.Errorf("%d records: a future epoch ends at %+v", records, end)
		}
	}
}

func TestReplacedLeaderDoesNotReportItsOldEnd(t *testing.T) {
	t.Parallel()
	for _, policy := range []core.Policy{core.InSync(3, 2, core.FlushLazy), core.Majority(3)} {
		w := start(t, 1, 3)
		old, other := w.Nodes[0], w.Nodes[1]
		st := define(t, w, old, core.Definition{Name: "s", Policy: policy, At: []core.NodeID{1, 2, 3}})
		if err := serves(w, old, st, 5*core.Second); err != nil {
			t.Fatal(err)
		}
		w.Isolate(1)
		if err := serves(w, other, st, 10*core.Second); err != nil {
			t.Fatal(err)
		}
		for _, kind := range []core.FindKind{core.FindEnd, core.FindStable, core.FindStamp, core.FindLastest, core.FindEpochEnd} {
			if found, err := findAt(t, w, old, core.Find{Stream: st.ID, Kind: kind, Epoch: 1, Here: true}); err == nil {
				t.Errorf("%s: the replaced leader answers kind %d with %+v", policy.Mode(), kind, found)
			}
		}
		var read []core.ReadAnswer
		old.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: 2, BytesMax: 1024}}, Here: true},
			Done: func(a []core.ReadAnswer) { read = a }})
		if !w.Until(10*core.Second, func() bool { return read != nil }) || read[0].Err == nil || core.KindOf(read[0].Err) == core.OutOfRange {
			t.Errorf("%s: reading at the successor's end gives %+v, want a retriable error", policy.Mode(), read)
		}
	}
}

func TestSingleActiveConsumersKeepTheirOrderAfterAFailover(t *testing.T) {
	t.Parallel()
	for _, nodes := range [][]int{{1, 2, 1, 2}, {2, 1, 2, 1}, {1, 2, 2, 1}, {2, 1, 1, 2}} {
		w := start(t, 1, 3)
		st := withSettings(t, w, core.QueueSettings{SingleActive: true})
		var consumers []*consumer
		for i, n := range nodes {
			consumers = append(consumers, attach(t, w, w.Nodes[n], st, core.ConsumerID(i+1), 10, true))
		}
		w.Nodes[0].Kill("failover")
		awaitNewLeader(t, w, w.Nodes[1], "q", 1)
		for i, c := range consumers {
			if err := serves(w, w.Nodes[1], st, 5*core.Second); err != nil {
				t.Fatal(err)
			}
			if w.Run(core.Second); c.got["x"] != 1 {
				t.Fatalf("consumers on nodes %v: consumer %d got %d messages in its turn", nodes, i+1, c.got["x"])
			}
			c.n.Ask(&request.Detach{Args: &core.DetachAsk{Stream: st.ID, Consumer: core.Consumer{ID: c.id}}})
			w.Run(core.Second)
		}
	}
}

func TestLaterSingleActiveConsumerStaysActiveAfterAFailover(t *testing.T) {
	t.Parallel()
	for _, nodes := range [][2]int{{1, 2}, {2, 1}} {
		w := start(t, 1, 3)
		st := withSettings(t, w, core.QueueSettings{SingleActive: true})
		first := watch(w, w.Nodes[nodes[0]], st, 1, -1)
		second := attach(t, w, w.Nodes[nodes[1]], st, 2, 10, true)
		for _, credit := range []core.Credit{{Pause: true}, {Resume: true}} {
			credit.Stream, credit.Consumer = st.ID, 1
			first.n.Ask(&request.Credit{Args: &credit})
			w.Run(100 * core.Millisecond)
		}
		w.Nodes[0].Kill("failover")
		if err := serves(w, w.Nodes[1], st, 10*core.Second); err != nil {
			t.Fatal(err)
		}
		if w.Run(core.Second); second.got["x"] != 1 || !slices.Equal(first.active, []bool{true, false}) {
			t.Errorf("nodes %v: the active consumer got %d messages, and the status of the other one was %v", nodes, second.got["x"], first.active)
		}
	}
}

// A node that the new leader cannot reach may still hold its lease, and deliver what the previous leader sent to it.
func TestDeliveryToAPausedNodeIsNotRepeatedWithoutTheFlag(t *testing.T) {
	t.Parallel()
	for _, pause := range []core.Time{300, 600, 1500} {
		w := start(t, 1, 5)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3},
			Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
		ledEverywhere(w, "q")
		remote := w.Nodes[3]
		late := watch(w, remote, st, 1, -1)
		w.Disconnect(2, 4)
		w.Disconnect(3, 4)
		w.Run(3 * core.Second)
		if leader := w.Nodes[4].Streams["q"].Leader; leader != 1 {
			t.Fatalf("node %d leads, want node 1", leader)
		}

		remote.Pause()
		resumeAt := w.Now() + pause*core.Millisecond
		if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
			t.Fatal(err)
		}
		other := watch(w, w.Nodes[4], st, 1, -1)
		w.Nodes[0].Ask(&request.Stop{Done: func(error) {}})
		awaitNewLeader(t, w, w.Nodes[4], "q", 1)
		w.Run(resumeAt - w.Now())
		redelivered := len(other.lends) > 0
		remote.Resume()
		w.Run(5 * core.Second)

		if redelivered && len(late.lends) > 0 && !late.lends[0].Again {
			t.Errorf("pause of %d ms: the second delivery of the message is not flagged", pause)
		}
		if len(other.lends)+len(late.lends) == 0 {
			t.Errorf("pause of %d ms: the message was not delivered", pause)
		}
	}
}
