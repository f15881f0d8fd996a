package sim

import (
	"os"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

type outcome struct {
	got  []core.Appended
	errs []error
}

func (o *outcome) Appended(_ uint64, a core.Appended, err error) {
	o.got, o.errs = append(o.got, a), append(o.errs, err)
}

func batch(t *testing.T, vs ...string) []byte {
	var b record.Builder
	b.Reset(0, 0, 1000)
	for _, v := range vs {
		b.Add(&core.Record{Stamp: -1, Value: []byte(v)})
	}
	return b.Finish()
}

func start(t *testing.T, seed uint64, n int) *World {
	w := NewWorld(seed, n)
	startAll(t, w)
	return w
}

// startAll starts the nodes of a world and waits until they are a cluster.
func startAll(t *testing.T, w *World) {
	if os.Getenv("SIM_TRACE") != "" {
		w.Trace = t.Output()
	}
	for _, n := range w.Nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if !w.Until(10*core.Second, func() bool {
		for _, n := range w.Nodes {
			if !n.Member {
				return false
			}
		}
		return true
	}) {
		t.Fatalf("no cluster after %v s", w.Now()/core.Second)
	}
	for _, n := range w.Nodes {
		if n.Version != core.ClusterVersion {
			t.Fatalf("node %d sees version %d of a new cluster", n.ID, n.Version)
		}
	}
	t.Logf("members after %d ms", w.Now()/core.Millisecond)
}

func TestOneNodeForms(t *testing.T)   { start(t, 1, 1) }
func TestThreeNodesForm(t *testing.T) { start(t, 1, 3) }

func define(t *testing.T, w *World, n *Node, d core.Definition) *core.Stream {
	var st *core.Stream
	var err error
	done := false
	n.Ask(&request.Define{Args: &d, Done: func(s *core.Stream, e error) { st, err, done = s, e, true }})
	if !w.Until(5*core.Second, func() bool { return done }) || err != nil {
		t.Fatalf("define %s: done %v, %v", d.Name, done, err)
	}
	return st
}

// withQueue makes a cluster of three that has a queue, and knows who leads it.
func withQueue(t *testing.T, p core.Policy, at ...core.NodeID) (*World, *core.Stream) {
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: p, At: at,
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	ledEverywhere(w, "q")
	return w, st
}

func TestAppendsHoldOnEveryKind(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	for name, p := range map[string]core.Policy{"single": core.Single(core.FlushEach), "majority": core.Majority(3),
		"insync": core.InSync(3, 2, core.FlushLazy), "mirror": core.Mirror(3, core.FlushEach),
		"primary": core.Primary(2, core.FlushLazy), "pair": core.Pair(2, 1, core.FlushLazy)} {
		st := define(t, w, w.Nodes[0], core.Definition{Name: name, Policy: p})
		at := w.Now()
		ledEverywhere(w, name)
		t.Logf("%s: led by %d after %d us", name, w.Nodes[2].Streams[name].Leader, (w.Now()-at)/core.Microsecond)
		for _, n := range w.Nodes {
			var o outcome
			at := w.Now()
			n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Records: []core.Record{{Stamp: -1, Value: []byte("x")}}, To: &o}}})
			if !w.Until(5*core.Second, func() bool { return len(o.got) == 1 }) || o.errs[0] != nil {
				t.Fatalf("%s: append at node %d: %v", name, n.ID, o.errs)
			}
			t.Logf("%s via node %d: base %d after %d us", name, n.ID, o.got[0].Base, (w.Now()-at)/core.Microsecond)
		}
		var as []core.ReadAnswer
		w.Nodes[1].Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, BytesMax: 1 << 20}}, BytesMin: 1, BytesMax: 1 << 20, Wait: core.Second},
			Done: func(x []core.ReadAnswer) { as = x }})
		if !w.Until(5*core.Second, func() bool { return as != nil }) || as[0].Err != nil || len(as[0].Batches) != 3 {
			t.Fatalf("%s: read %+v", name, as)
		}
	}
}

type consumer struct {
	w     *World
	n     *Node
	st    core.StreamID
	id    core.ConsumerID
	got   map[string]int
	again int
	hold  []core.Offset
	auto  bool
	ended error
}

func (c *consumer) Lent(ls []core.Lend) {
	for _, l := range ls {
		c.got[string(l.Record.Value)]++
		if c.got[string(l.Record.Value)] > 1 {
			c.w.trace("TWICE %s offset %d again %v", l.Record.Value, l.Offset, l.Again)
		}
		if l.Again {
			c.again++
		}
		if c.auto {
			c.n.Ask(&request.Settle{Settles: []core.Settle{{Stream: c.st, Consumer: c.id, Verdicts: []core.Verdict{{From: l.Offset, To: l.Offset, Outcome: core.Accept}}}}})
		} else {
			c.hold = append(c.hold, l.Offset)
		}
	}
}
func (c *consumer) Drained(core.ConsumerID, int64)     {}
func (c *consumer) Ended(_ core.ConsumerID, err error) { c.ended = err }

func attach(t *testing.T, w *World, n *Node, st *core.Stream, id core.ConsumerID, window int32, auto bool) *consumer {
	c := &consumer{w: w, n: n, st: st.ID, id: id, got: map[string]int{}, auto: auto}
	var done bool
	var err error
	n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: id, Messages: window, Renew: true}, Holder: c, Done: func(e error) { done, err = true, e }})
	if !w.Until(5*core.Second, func() bool { return done }) || err != nil {
		t.Fatalf("attach: %v %v", done, err)
	}
	return c
}

// ledEverywhere waits until every node knows who leads a stream.
func ledEverywhere(w *World, name string) {
	w.Until(5*core.Second, func() bool {
		for _, n := range w.Nodes {
			if s := n.Streams[name]; s == nil || s.Leader == 0 {
				return false
			}
		}
		return true
	})
}
