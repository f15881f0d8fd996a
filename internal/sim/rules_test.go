package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// ruled gives a cluster with a queue whose messages live for ttl.
func ruled(t *testing.T, p core.Policy, ttl int64) (*World, *core.Stream) {
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: p, At: []core.NodeID{1, 2, 3}[:p.Copies],
		Queue: &core.QueueSettings{TTLMs: ttl, DeliveryLimit: -1}})
	ledEverywhere(w, "q")
	return w, st
}

// TestMessagesLiveAsLongWhenAnotherClockLeads: the clocks of the nodes differ by a minute, and the queue's
// leader dies. Messages neither expire before their time nor after it, nor come before it.
func TestMessagesLiveAsLongWhenAnotherClockLeads(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "mirror": core.Mirror(3, core.FlushEach)} {
		for _, skew := range []core.Stamp{60_000, -60_000} {
			w, st := ruled(t, p, 10_000)
			w.Nodes[0].skew = skew
			w.Run(10500 * core.Millisecond) // the others know it after two windows, each of up to 5 s and a heartbeat
			began := w.Now()
			wall := w.Nodes[0].now().Wall
			for _, r := range []core.Record{{}, {Expires: core.ExpiresIn(wall, 7_000)}, {NotBefore: wall + 8_500}} {
				r.Stamp, r.Value = -1, []byte("m")
				o := &outcome{}
				w.Nodes[0].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: o, Records: []core.Record{r}}}})
				w.Until(core.Second, func() bool { return len(o.got) > 0 })
			}
			w.Nodes[0].Kill("test")
			w.Run(3 * core.Second)
			for _, x := range []struct{ at, want core.Time }{{6, 2}, {8, 1}, {9, 2}, {11, 0}} {
				w.Run(began + x.at*core.Second - w.Now())
				if got := ready(w, w.Nodes[1], st.ID); got != int64(x.want) {
					t.Errorf("%s, %d s apart: after %d s it has %d messages, want %d", name, skew/1000, x.at, got, x.want)
				}
			}
		}
	}
}

// TestANewTTLIsForNewMessagesOnly: an operator changes how long messages live, while the queue is led, or while its
// leader is away. What is in the queue lives for as long as it was to live when it came.
func TestANewTTLIsForNewMessagesOnly(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "single": core.Single(core.FlushEach)} {
		for _, away := range []bool{false, true} {
			for _, x := range []struct {
				before, after int64
				want          [3]int64 // of an old message and a new one, after 1, 4 and 10 s
			}{{3000, 8000, [3]int64{2, 1, 0}}, {3000, -1, [3]int64{2, 1, 1}}, {-1, 3000, [3]int64{2, 1, 1}},
				{8000, 3000, [3]int64{2, 1, 0}}, {-1, 0, [3]int64{1, 1, 1}}} {
				w, st := ruled(t, p, x.before)
				get(w, w.Nodes[1], st.ID, 1, true)
				publish(w.Nodes[1], st, "old")
				w.Run(100 * core.Millisecond)
				if away {
					w.Nodes[0].Kill("test")
				}
				set := core.QueueSettings{TTLMs: x.after, DeliveryLimit: -1}
				alter := &core.Alteration{Queue: &set}
				if !w.Until(5*core.Second, func() bool {
					w.Nodes[1].Ask(&request.Alter{Name: "q", Args: alter, Done: func(*core.Stream, error) {}})
					w.Run(100 * core.Millisecond)
					return w.Nodes[1].Streams["q"].Queue.TTLMs == x.after
				}) {
					t.Fatal("the rule does not change")
				}
				if away {
					if err := w.Nodes[0].Start(); err != nil {
						t.Fatal(err)
					}
				}
				began := w.Now()
				publish(w.Nodes[1], st, "new")
				for i, at := range []core.Time{1, 4, 10} {
					w.Run(began + at*core.Second - w.Now())
					if got := ready(w, w.Nodes[1], st.ID); got != x.want[i] {
						t.Errorf("%s, away %v, from %d to %d ms: after %d s there are %d, want %d", name, away,
							x.before, x.after, at, got, x.want[i])
					}
				}
			}
		}
	}
}

// TestAutoDeleteQueueGoesWhenItsLeaderDiesWithItsLastConsumer: nobody else could see that it left. The queue waits a
// minute for its clients; one that never had a consumer, or has one again, stays.
func TestAutoDeleteQueueIsDeletedAlthoughItsFailedLeaderReturns(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Majority(3),
		At: []core.NodeID{1, 2, 3}, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, AutoDelete: true}})
	ledEverywhere(w, "q")
	attach(t, w, w.Nodes[0], st, 1, 10, true)
	w.Run(core.Second)
	w.Nodes[0].Kill("test")
	w.Run(10 * core.Second)
	if err := w.Nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	w.Run(40 * core.Second)
	if q := w.Nodes[1].Streams["q"]; q == nil || q.Leader != 1 {
		t.Fatalf("node 1 does not lead the queue again: %+v", q)
	}
	w.Run(60 * core.Second)
	if w.Nodes[1].Streams["q"] != nil {
		t.Error("the queue still exists")
	}
}

func TestAutoDeleteQueueGoesWhenItsLeaderDiesWithItsLastConsumer(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name            string
		consumes, again bool
		stays           bool
	}{{"had a consumer", true, false, false}, {"has one again", true, true, true}, {"never had one", false, false, true}} {
		w := start(t, 1, 3)
		st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Mirror(3, core.FlushEach),
			At: []core.NodeID{1, 2, 3}, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1, AutoDelete: true}})
		ledEverywhere(w, "q")
		get(w, w.Nodes[0], st.ID, 7, true)
		if x.consumes {
			attach(t, w, w.Nodes[0], st, 1, 10, true)
		}
		publish(w.Nodes[1], st, "m")
		w.Run(core.Second)
		w.Nodes[0].Kill("test")
		there := func() bool { return w.Nodes[1].Streams["q"] != nil }
		if w.Run(30 * core.Second); !there() {
			t.Fatalf("a queue that %s went before its clients could come back", x.name)
		}
		if x.again {
			attach(t, w, w.Nodes[2], st, 2, 10, true)
		}
		if w.Run(60 * core.Second); there() != x.stays {
			t.Errorf("after a minute and a half, a queue that %s is there: %v", x.name, there())
		}
	}
}
