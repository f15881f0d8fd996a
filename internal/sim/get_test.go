package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestGetAnswersAfterRest asks queues of every kind that nobody used for a while for their messages,
// from every node. Each is given once: also where it counts as accepted when it is lent, and
// where the queue lent messages before it rested.
func TestGetAnswersAfterRest(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "majority of one": core.Majority(1),
		"mirror": core.Mirror(3, core.FlushEach), "single": core.Single(core.FlushEach)} {
		for _, settled := range []bool{true, false} {
			for _, used := range []bool{true, false} {
				w, st := withQueue(t, p, 1, 2, 3)
				id := core.ConsumerID(0)
				for i := range 8 {
					w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
						Records: []core.Record{{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
				}
				next := 0
				if used {
					id++
					if got, _ := get(w, w.Nodes[0], st.ID, id, true); got != "0" {
						t.Fatalf("%s: before it rests it gives %q", name, got)
					}
					next++
				}
				for range 2 {
					for _, n := range w.Nodes {
						w.Run(longRest)
						id++
						if got, ok := get(w, n, st.ID, id, settled); !ok || got != fmt.Sprint(next) {
							t.Errorf("%s, settled %v, used %v: node %d gets %q, want %d", name, settled, used, n.ID, got, next)
						}
						next++
					}
				}
			}
		}
	}
}

// TestGetAnswersWhileAQueueElectsItsLeader asks queues that slept, over connections of which some are slow: who asks
// attaches to a leader that takes over, and again when that one asks who holds what, before it hears of the first.
func TestGetAnswersWhileAQueueElectsItsLeader(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		w := start(t, seed+1, 3)
		var all []*core.Stream
		for i := range 60 {
			st := define(t, w, w.Nodes[0], core.Definition{Name: fmt.Sprint("q", i), Policy: core.Majority(3),
				Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
			ledEverywhere(w, st.Name)
			if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
				t.Fatal(err)
			}
			all = append(all, st)
		}
		w.Run(longRest)
		for i, st := range all {
			w.slow(4 * core.Millisecond)
			n := w.Nodes[w.Nodes[0].Streams[st.Name].Leader%3] // another than leads
			if got, ok := get(w, n, st.ID, core.ConsumerID(i+1), true); !ok || got != "x" {
				t.Errorf("seed %d, %s: node %d gets %q", seed+1, st.Name, n.ID, got)
			}
		}
	}
}

// TestGetWithUnacknowledgedMessagesIsAnsweredOnce: who gets messages and has yet to acknowledge an earlier one asks
// while the queue elects its leader. It is answered once, and is given what was confirmed before it asked.
func TestGetWithUnacknowledgedMessagesIsAnsweredOnce(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	for i := range 200 {
		st := define(t, w, w.Nodes[0], core.Definition{Name: fmt.Sprint("q", i), Policy: core.Majority(3),
			Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
		ledEverywhere(w, st.Name)
		if err := serves(w, w.Nodes[0], st, core.Second); err != nil {
			t.Fatal(err)
		}
	}
	var gs []*getter
	var ns []*Node
	for i := range 200 {
		st := w.Nodes[0].Streams[fmt.Sprint("q", i)]
		n, g := w.Nodes[st.Leader%3], &getter{}
		gs, ns = append(gs, g), append(ns, n)
		n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: core.ConsumerID(i + 1), Aside: true}, Holder: g,
			Done: func(error) {}})
		w.Run(core.Millisecond)
		if !g.draws(w, n, st, core.ConsumerID(i+1)) {
			t.Fatalf("%s: no answer", st.Name)
		}
	}
	w.Run(longRest)
	for i, g := range gs {
		st, n := w.Nodes[0].Streams[fmt.Sprint("q", i)], ns[i]
		w.slow(4 * core.Millisecond)
		o := &outcome{}
		w.Nodes[st.Leader-1].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: o,
			Records: []core.Record{{Stamp: -1, Value: []byte("y")}}}}})
		w.Run(w.between(0, 8*core.Millisecond))
		sure := len(o.got) > 0
		ok := g.draws(w, n, st, core.ConsumerID(i+1))
		w.Run(20 * core.Millisecond)
		if got := fmt.Sprint(g.told); !ok || got != "[x no more y no more]" && (sure || got != "[x no more no more]") {
			t.Errorf("%s: node %d gets %q, after a confirmation: %v", st.Name, n.ID, g.told, sure)
		}
	}
}

// slow has every connection take its own time, up to most more.
func (w *World) slow(most core.Time) {
	for a := range core.NodeID(3) {
		l := w.wire(a+1, (a+1)%3+1)
		l.slow, l.late = w.between(0, most), w.between(0, most)
	}
}

// draws asks for one more message over an attachment that is there.
func (g *getter) draws(w *World, n *Node, st *core.Stream, id core.ConsumerID) bool {
	before := len(g.told)
	n.Ask(&request.Credit{Args: &core.Credit{Stream: st.ID, Consumer: id, Messages: 1, Drain: true}})
	return w.Until(3*core.Second, func() bool { return len(g.told) > before && g.told[len(g.told)-1] == nothingMore })
}

// steadyGetter asks for the next message as soon as a request is answered, and accepts each one.
type steadyGetter struct {
	n        *Node
	stream   core.StreamID
	id       core.ConsumerID
	received int // since the last request
	surplus  int // messages that were not asked for
	answers  int
}

func (g *steadyGetter) request() {
	g.received = 0
	g.n.Ask(&request.Credit{Args: &core.Credit{Stream: g.stream, Consumer: g.id, Messages: 1, Drain: true}})
}

func (g *steadyGetter) Lent(ls []core.Lend) {
	for _, l := range ls {
		if g.received++; g.received > 1 {
			g.surplus++
		}
		g.n.Ask(&request.Settle{Settles: []core.Settle{{Stream: g.stream, Consumer: g.id,
			Verdicts: []core.Verdict{{From: l.Offset, To: l.Offset, Outcome: core.Accept}}}}})
	}
}

func (g *steadyGetter) Drained(_ core.ConsumerID, ready int64) {
	if g.answers++; g.received == 0 && ready > 0 {
		g.surplus++ // its message is still to come
	}
	g.n.w.After(10*core.Millisecond, g.request)
}

func (g *steadyGetter) Ended(core.ConsumerID, error) {}

// A node that misses a delivery registers its consumers again, while responses for the others are under way.
func TestGetReceivesExactlyOneMessageOnALossyLink(t *testing.T) {
	t.Parallel()
	w, st := withQueue(t, core.Majority(3), 1, 2, 3)
	records := make([]core.Record, 20_000)
	w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{}, Records: records}}})
	w.Run(core.Second)
	n := w.Nodes[2]
	var getters []*steadyGetter
	for id := range core.ConsumerID(4) {
		g := &steadyGetter{n: n, stream: st.ID, id: id + 1}
		getters = append(getters, g)
		n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: g.id, Aside: true}, Holder: g, Done: func(error) { g.request() }})
	}
	for _, other := range w.Nodes[:2] {
		w.LosePackets(other.ID, n.ID, 270)
		w.LosePackets(n.ID, other.ID, 270)
	}
	w.Run(2 * core.Minute)
	for _, g := range getters {
		if g.surplus > 0 || g.answers < 20 {
			t.Errorf("consumer %d: %d messages did not match their requests, of %d", g.id, g.surplus, g.answers)
		}
	}
}
