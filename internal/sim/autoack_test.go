package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// TestNoAckGetsLoseNothingWhileTheLeaderChanges: a client on each node takes message after message with
// automatic acknowledgement while the queue's leader hands over, over connections of which some are slow.
// No node dies: every message comes to one of them, once.
func TestNoAckGetsLoseNothingWhileTheLeaderChanges(t *testing.T) {
	t.Parallel()
	const most = 300
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "mirror": core.Mirror(3, core.FlushEach)} {
		for seed := range uint64(10) {
			w := start(t, seed+1, 3)
			st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: p, At: []core.NodeID{1, 2, 3},
				Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
			ledEverywhere(w, "q")
			for i := range most {
				w.Nodes[1].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
					Records: []core.Record{{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
			}
			w.Run(100 * core.Millisecond)
			w.slow(4 * core.Millisecond)
			var gs []*getter
			for i, n := range w.Nodes[1:] {
				g, id := &getter{}, core.ConsumerID(i+1)
				gs = append(gs, g)
				n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: id, Aside: true, Settled: true}, Holder: g,
					Done: func(error) {}})
			}
			w.Run(20 * core.Millisecond)
			w.After(w.between(0, 100*core.Millisecond), func() {
				w.Nodes[0].Ask(&request.Stop{Done: func(error) {}})
			})
			for range most/2 + 20 {
				for i, g := range gs {
					n := w.Nodes[i+1]
					if !g.draws(w, n, st, core.ConsumerID(i+1)) {
						t.Fatalf("%s, seed %d: no answer", name, seed+1)
					}
				}
			}
			times, got := map[string]int{}, 0
			for _, g := range gs {
				for _, v := range g.told {
					if v != nothingMore {
						times[v]++
						got++
					}
				}
			}
			if led := w.Nodes[1].Streams["q"].Leader; led == 1 || len(times) != most || got != most {
				t.Errorf("%s, seed %d: led by node %d, %d of %d came, and %d again", name, seed+1, led, len(times), most,
					got-len(times))
			}
		}
	}
}

// TestAutoAckConsumersLoseNothingWithAConnectionBetweenNodes: the connection between a consumer's node and its
// queue's leader breaks again and again while messages come. What was on its way comes again.
func TestAutoAckConsumersLoseNothingWithAConnectionBetweenNodes(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"single": core.Single(core.FlushEach), "majority": core.Majority(3),
		"mirror": core.Mirror(3, core.FlushEach)} {
		w, st := withQueue(t, p, []core.NodeID{1, 2, 3}[:p.Copies]...)
		c := &consumer{w: w, n: w.Nodes[1], st: st.ID, id: 1, got: map[string]int{}}
		c.n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: c.id, Messages: -1, Bytes: 1 << 30,
			Settled: true}, Holder: c, Done: func(error) {}})
		w.Run(10 * core.Millisecond)
		const most = 3000
		for i := range most {
			w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &outcome{},
				Records: []core.Record{{Stamp: -1, Value: fmt.Append(nil, i)}}}}})
			if i%10 == 9 {
				w.Run(300 * core.Microsecond)
			}
			if i%500 == 250 {
				w.wire(1, 2).end("test")
			}
		}
		w.Run(3 * core.Second)
		twice := 0
		for _, k := range c.got {
			twice += k - 1
		}
		if len(c.got) != most || twice > 0 {
			t.Errorf("%s: its consumer got %d of %d, and %d again", name, len(c.got), most, twice)
		}
	}
}
