package sim

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestOnlyACrashMarksFirstDeliveriesAsRedelivered(t *testing.T) {
	t.Parallel()
	const backlog, prefetch = 200, 10
	restart := func(orderly bool) func(*testing.T, *World) {
		return func(t *testing.T, w *World) {
			stopped := !orderly
			if orderly {
				w.Nodes[0].Ask(&request.Stop{Done: func(error) { stopped = true }})
			}
			w.Until(5*core.Second, func() bool { return stopped })
			w.Run(100 * core.Millisecond) // a stopping node flushes its disk
			w.Nodes[0].Kill("test")
			if err := w.Nodes[0].Start(); err != nil {
				t.Fatal(err)
			}
		}
	}
	move := func(to ...core.NodeID) func(*testing.T, *World) {
		return func(_ *testing.T, w *World) { w.Nodes[0].Ask(&request.Move{Name: "q", To: to, Done: func(error) {}}) }
	}
	alter := func(_ *testing.T, w *World) {
		other := core.Majority(3)
		if w.Nodes[0].Streams["q"].Policy.Raft() {
			other = core.InSync(3, 2, core.FlushEach)
		}
		w.Nodes[0].Ask(&request.Alter{Name: "q", Args: &core.Alteration{Policy: &other}, Done: func(*core.Stream, error) {}})
	}
	for _, policy := range []core.Policy{core.Single(core.FlushEach), core.Majority(1), core.Majority(2), core.Majority(3), core.Mirror(3, core.FlushEach)} {
		for name, event := range map[string]struct {
			cause   func(*testing.T, *World)
			allowed int
		}{
			"stop":  {restart(true), 0},
			"move":  {move([]core.NodeID{2, 3, 1}[:policy.Copies]...), 0},
			"mode":  {alter, 0},
			"crash": {restart(false), backlog - prefetch},
		} {
			t.Run(fmt.Sprint(policy, name), func(t *testing.T) {
				w, st := withQueue(t, policy, []core.NodeID{1, 2, 3}[:policy.Copies]...)
				for i := range backlog {
					publish(w.Nodes[0], st, fmt.Sprint(i))
				}
				w.Run(core.Second)
				busy := attach(t, w, w.Nodes[2], st, 1, prefetch, false)
				w.Run(200 * core.Millisecond)
				epoch := w.Nodes[2].Streams["q"].Epoch
				event.cause(t, w)
				w.Run(10 * core.Second)
				if w.Nodes[2].Streams["q"].Epoch == epoch {
					t.Fatal("the queue has the same leadership as before")
				}
				other := attach(t, w, w.Nodes[2], st, 2, prefetch, true)
				w.Until(10*core.Second, func() bool { return len(other.got) == backlog-prefetch })
				if len(busy.got) != prefetch || len(other.got) != backlog-prefetch || other.again > event.allowed {
					t.Errorf("the consumers received %d and %d messages, and %d were marked; expected %d, %d and at most %d",
						len(busy.got), len(other.got), other.again, prefetch, backlog-prefetch, event.allowed)
				}
			})
		}
	}
}

func TestOrderlyRestartOfAllNodesMarksNoBacklog(t *testing.T) {
	t.Parallel()
	const backlog = 200
	// Each group of nodes stops at once, after the previous one. Node 1 leads at first.
	orders := [][][]int{{{0, 1, 2}}, {{0}, {1}, {2}}, {{0}, {2}, {1}}, {{1}, {0}, {2}}, {{1}, {2}, {0}}, {{2}, {1}, {0}},
		{{1, 2}, {0}}, {{0, 1}, {2}}, {{0}, {1, 2}}, {{2}, {0, 1}}}
	for _, policy := range []core.Policy{core.Majority(2), core.Majority(3), core.Mirror(3, core.FlushEach)} {
		for _, order := range orders {
			t.Run(fmt.Sprint(policy, order), func(t *testing.T) {
				w, st := withQueue(t, policy, []core.NodeID{1, 2, 3}[:policy.Copies]...)
				for i := range backlog {
					publish(w.Nodes[0], st, fmt.Sprint(i))
				}
				w.Run(20 * core.Second)
				for _, group := range order {
					running := len(group)
					for _, i := range group {
						w.Nodes[i].Ask(&request.Stop{Done: func(error) {
							w.After(20*core.Millisecond, func() { // a stopping node flushes its disk
								w.Nodes[i].Kill("test")
								running--
							})
						}})
					}
					w.Until(5*core.Second, func() bool { return running == 0 })
					if running > 0 {
						t.Fatalf("%d nodes have not stopped", running)
					}
					w.Run(2 * core.Second)
				}
				for _, i := range []int{1, 2, 0} {
					if err := w.Nodes[i].Start(); err != nil {
						t.Fatal(err)
					}
					w.Run(5 * core.Second)
				}
				c := attach(t, w, w.Nodes[2], st, 1, 10, true)
				w.Until(10*core.Second, func() bool { return len(c.got) == backlog })
				if len(c.got) != backlog || c.again > 0 {
					t.Errorf("the consumer received %d of %d messages, and %d were marked", len(c.got), backlog, c.again)
				}
			})
		}
	}
}
