package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestSoleReplicaAcceptsWritesWhileIsolatedAndKeepsThem(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.InSync(1, 1, core.FlushLazy), At: []core.NodeID{2}})
	n := w.Nodes[1]
	leads := func() bool { s := n.Streams["s"]; return s != nil && s.Leader == 2 && n.Member && !n.info(2).Doubted }
	var last sentAt
	send := func(when string, ack core.Ack, want core.Offset) {
		t.Helper()
		last = sentAt{}
		n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Batch: batch(t, "x"), Here: true, Ack: ack,
			WaitMax: 20 * core.Second, To: &last}}})
		if !w.Until(core.Second, func() bool { return last.told }) || last.err != nil || last.base != want {
			t.Fatalf("%s: got %+v, want offset %d", when, last, want)
		}
	}
	w.Until(5*core.Second, leads)
	send("before the cut", core.AckCommit, 0)
	silence(w, 2, true)
	if !w.Until(5*core.Second, func() bool { return !w.Nodes[0].info(2).Alive }) {
		t.Fatal("node 2 was not declared failed")
	}
	send("isolated, acks=all", core.AckCommit, 1)
	send("isolated, acks=1", core.AckLeader, 2)
	silence(w, 2, false)
	w.Run(5 * core.Second)
	if !w.Until(10*core.Second, leads) {
		t.Fatal("node 2 does not lead again")
	}
	send("after the repair", core.AckCommit, 3)
}

// sentAt records the outcome of one append.
type sentAt struct {
	told bool
	base core.Offset
	err  error
}

func (s *sentAt) Appended(_ uint64, a core.Appended, err error) { *s = sentAt{true, a.Base, err} }

func TestFailFastReadEndsWhenTheOnlyLeaderIsOutOfReach(t *testing.T) {
	t.Parallel()
	for name, inject := range map[string]func(*World){
		"isolated leader": func(w *World) { silence(w, 2, true) },
		"cut between two": func(w *World) { w.Drop(2, 1) },
	} {
		w := start(t, 1, 3)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "s", Policy: core.Single(core.FlushLazy), At: []core.NodeID{2}})
		w.Run(2 * core.Second)
		inject(w)
		var fast, patient []core.ReadAnswer
		parts := []core.ReadPart{{Stream: st.ID, BytesMax: 1}}
		w.Nodes[0].Ask(&request.Read{Args: &core.Read{Parts: parts, FailFast: true}, Done: func(a []core.ReadAnswer) { fast = a }})
		w.Nodes[0].Ask(&request.Read{Args: &core.Read{Parts: parts}, Done: func(a []core.ReadAnswer) { patient = a }})
		w.Run(2500 * core.Millisecond)
		if len(fast) != 1 || fast[0].Err == nil || patient != nil {
			t.Errorf("%s: got %+v with FailFast and %+v without, want an error and no answer yet", name, fast, patient)
		}
	}
}
