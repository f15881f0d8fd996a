package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// watcher is a consumer that records its deliveries and its status.
type watcher struct {
	n      *Node
	stream core.StreamID
	id     core.ConsumerID
	lends  []core.Lend
	active []bool
}

func (c *watcher) Lent(ls []core.Lend)                      { c.lends = append(c.lends, ls...) }
func (c *watcher) Activated(_ core.ConsumerID, active bool) { c.active = append(c.active, active) }
func (c *watcher) Drained(core.ConsumerID, int64)           {}
func (c *watcher) Ended(core.ConsumerID, error)             {}

func watch(w *World, n *Node, st *core.Stream, id core.ConsumerID, credit int32) *watcher {
	c := &watcher{n: n, stream: st.ID, id: id}
	n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: id, Messages: credit, WatchActive: true}, Holder: c,
		Done: func(error) {}})
	w.Until(10*core.Second, func() bool { return len(c.active) > 0 })
	w.Run(100 * core.Millisecond)
	return c
}

func (c *watcher) settle(vs ...core.Verdict) {
	c.n.Ask(&request.Settle{Settles: []core.Settle{{Stream: c.stream, Consumer: c.id, Verdicts: vs}}})
}

func (c *watcher) leave() {
	c.n.Ask(&request.Detach{Args: &core.DetachAsk{Stream: c.stream, Consumer: core.Consumer{ID: c.id}, Graceful: true},
		Done: func(error) {}})
}

// deliveries lists each as offset/failed/requeued/annotations.
func (c *watcher) deliveries() (all []string) {
	for _, l := range c.lends {
		all = append(all, fmt.Sprintf("%d/%d/%d/%s", l.Offset, l.Returned, l.Requeued, l.Annotations))
	}
	return all
}

func withSettings(t *testing.T, w *World, set core.QueueSettings, records ...core.Record) *core.Stream {
	set.TTLMs, set.DeliveryLimit = -1, -1
	st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3}, Queue: &set})
	ledEverywhere(w, "q")
	for _, r := range records {
		r.Stamp = -1
		w.Nodes[1].Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, Records: []core.Record{r}}}})
	}
	w.Run(100 * core.Millisecond)
	return st
}

func TestTrackedReturnsSurviveFailoverAndRestart(t *testing.T) {
	t.Parallel()
	for _, checkpoints := range []bool{false, true} {
		w := NewWorld(1, 3)
		if checkpoints {
			w.opt.TailBytes = 1
		}
		startAll(t, w)
		st := withSettings(t, w, core.QueueSettings{QueueOptions: core.QueueOptions{StrictPriorities: true, TrackReturns: true}},
			core.Record{}, core.Record{}, core.Record{}, core.Record{HasPriority: true}, core.Record{}, core.Record{})
		c := watch(w, w.Nodes[1], st, 1, 4)
		due := w.Now() + core.Minute
		c.settle(core.Verdict{From: 2, To: 2, Outcome: core.Return, Modify: &core.Modification{Annotations: []byte("a")}},
			core.Verdict{From: 1, To: 1, Outcome: core.Requeue},
			core.Verdict{Outcome: core.Return, Modify: &core.Modification{NotBefore: w.Nodes[0].now().Wall + 60_000}})
		c.leave()
		w.Run(core.Second)
		w.Nodes[0].Kill("failover")
		w.Run(5 * core.Second)
		for _, n := range w.Nodes[1:] {
			n.Kill("restart")
		}
		startAll(t, w)
		c = watch(w, w.Nodes[2], st, 2, -1)
		w.Run(due - w.Now() - core.Second)
		want := []string{"2/1/0/a", "1/0/1/", "4/0/1/", "5/0/0/", "3/0/0/"}
		if got := c.deliveries(); !slices.Equal(got, want) {
			t.Fatalf("checkpoints %v: got %q, want %q", checkpoints, got, want)
		}
		w.Run(2 * core.Second)
		if got := c.deliveries()[len(want):]; !slices.Equal(got, []string{"0/1/0/"}) {
			t.Errorf("checkpoints %v: got %q after the delay", checkpoints, got)
		}
	}
}

func TestConsumersLearnOnlyChangesOfTheirStatus(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := withSettings(t, w, core.QueueSettings{SingleActive: true}, core.Record{})
	first, second := watch(w, w.Nodes[2], st, 1, -1), watch(w, w.Nodes[1], st, 1, -1)
	w.Nodes[0].Kill("failover")
	w.Run(5 * core.Second)
	first.n.Ask(&request.Credit{Args: &core.Credit{Stream: st.ID, Consumer: 1, Pause: true}})
	first.settle(core.Verdict{Outcome: core.Requeue})
	w.Run(core.Second)
	if !slices.Equal(first.active, []bool{true, false}) || !slices.Equal(second.active, []bool{false, true}) ||
		len(first.lends) != 1 || len(second.lends) != 1 {
		t.Errorf("first: %v %q; second: %v %q", first.active, first.deliveries(), second.active, second.deliveries())
	}
}

func TestConsumerOfAFailedNodeKeepsItsMessagesUntilTheTimeout(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	st := withSettings(t, w, core.QueueSettings{QueueOptions: core.QueueOptions{TrackReturns: true, DisconnectedMs: 20_000}},
		core.Record{})
	watch(w, w.Nodes[2], st, 1, -1)
	other := watch(w, w.Nodes[1], st, 1, -1)
	w.Nodes[2].Kill("test")
	if w.Run(19 * core.Second); len(other.lends) > 0 {
		t.Fatal("the message was redelivered before the timeout")
	}
	if w.Run(5 * core.Second); !slices.Equal(other.deliveries(), []string{"0/0/1/"}) {
		t.Errorf("got %q", other.deliveries())
	}
}

func TestLimitsCountWritesInFlight(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]core.QueueSettings{"bytes": {BytesMax: 100}, "length": {LengthMax: 10}} {
		for _, policy := range []core.Policy{core.Majority(3), core.Single(core.FlushEach)} {
			w := start(t, 1, 3)
			set.TTLMs, set.DeliveryLimit = -1, -1
			st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: policy, Queue: &set})
			var o outcome
			appends := slices.Repeat([]core.Append{{Stream: st.ID, To: &o,
				Records: []core.Record{{Stamp: -1, Value: make([]byte, 10)}}}}, 60)
			w.Nodes[0].Ask(&request.Append{Appends: appends}) // the queue may not have a leader yet
			w.Until(10*core.Second, func() bool { return len(o.errs) == len(appends) })
			outcomes := map[core.Kind]int{}
			for _, err := range o.errs {
				outcomes[core.KindOf(err)]++
			}
			if outcomes[core.OK] != 10 || outcomes[core.Full] != 50 {
				t.Errorf("%s limit, %s: got %v, want 10 accepted and 50 refused", name, policy.Mode(), outcomes)
			}
		}
	}
}

// A Raft group that has freed its state resumes with an election, which would discard the return that wakes it.
func TestReturnsCountInAnIdleQueue(t *testing.T) {
	t.Parallel()
	for _, node := range []int{0, 1} {
		w := start(t, 1, 3)
		st := withSettings(t, w, core.QueueSettings{QueueOptions: core.QueueOptions{TrackReturns: true}}, core.Record{})
		c := watch(w, w.Nodes[node], st, 1, -1)
		for range 2 {
			w.Run(2 * longRest)
			c.settle(core.Verdict{Outcome: core.Return})
		}
		w.Run(core.Second)
		if got, want := c.deliveries(), []string{"0/0/0/", "0/1/0/", "0/2/0/"}; !slices.Equal(got, want) {
			t.Errorf("consumer on node %d: got the deliveries %q, want %q", node+1, got, want)
		}
	}
}
