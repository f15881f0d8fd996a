package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/internal/core/shard/request"
)

// TestMessagesExpireByTheClockOfTheirQueuesLeader publishes at nodes whose clocks are a minute ahead and
// behind. Messages live for as long as they or their queue say, by the leader's clock.
func TestMessagesExpireByTheClockOfTheirQueuesLeader(t *testing.T) {
	t.Parallel()
	const ttl = 2000
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "mirror": core.Mirror(3, core.FlushEach),
		"single": core.Single(core.FlushEach)} {
		for _, own := range []bool{true, false} { // the message says it, or the queue
			w := start(t, 1, 3)
			w.Nodes[1].skew, w.Nodes[2].skew = 60_000, -60_000
			set := core.QueueSettings{TTLMs: ttl, DeliveryLimit: -1}
			if own {
				set.TTLMs = -1
			}
			st := define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: p, At: []core.NodeID{1, 2, 3}, Queue: &set})
			ledEverywhere(w, "q")
			for _, n := range w.Nodes {
				r := core.Record{Stamp: -1, Value: []byte("x")}
				if own {
					r.Expires = core.ExpiresIn(n.now().Wall, ttl)
				}
				var o outcome
				n.Ask(&request.Append{Appends: []core.Append{{Stream: st.ID, To: &o, Records: []core.Record{r}}}})
				if !w.Until(core.Second, func() bool { return len(o.got) == 1 }) {
					t.Fatal("no answer")
				}
				w.Run(ttl/2*core.Millisecond - 100*core.Millisecond)
				early := ready(w, w.Nodes[0], st.ID)
				w.Run(ttl/2*core.Millisecond + 200*core.Millisecond)
				if late := ready(w, w.Nodes[0], st.ID); early != 1 || late != 0 {
					t.Errorf("%s, by the message %v, entered at node %d: %d messages before it expires, %d after that",
						name, own, n.ID, early, late)
				}
			}
		}
	}
}

func TestIdleQueuesFollowAJumpOfAllClocks(t *testing.T) {
	t.Parallel()
	for _, policy := range []core.Policy{core.Majority(3), core.Single(core.FlushEach)} {
		w := start(t, 1, 3)
		s := &timedStream{w: w}
		s.Stream = define(t, w, w.Nodes[0], core.Definition{Name: "q", Policy: policy, Queue: &core.QueueSettings{TTLMs: hourMs, DeliveryLimit: -1}})
		ledEverywhere(w, "q")
		s.publish(w.Nodes[0])
		w.Run(20 * core.Second)
		for _, n := range w.Nodes {
			n.skew = 14 * hourMs
		}
		w.Run(core.Second)
		if left := ready(w, w.Nodes[0], s.ID); len(s.acked) != 1 || left != 0 {
			t.Errorf("%s: %d of %d messages are left after their TTL", policy.Mode(), left, len(s.acked))
		}
	}
}

func TestSeedsKeepTimeWithWrongClocks(t *testing.T) {
	t.Parallel()
	eachSeedWith(t, 100, []string{"clock step", "all clocks step", "clock wrong from boot"}, RunClocks)
}

func TestFollowerDeletesByAgeOnlyAfterItsLeader(t *testing.T) {
	t.Parallel()
	for _, policy := range []core.Policy{core.Majority(3), core.InSync(3, 2, core.FlushLazy)} {
		w := start(t, 1, 3)
		s := &timedStream{w: w}
		s.Stream = define(t, w, w.Nodes[0], core.Definition{Name: "log", Policy: policy, At: []core.NodeID{1, 2, 3}, Keep: core.Keep{MsMax: 1000}})
		ledEverywhere(w, "log")
		s.publish(w.Nodes[0])
		follower := w.Nodes[1]
		keptAfterCleaning := func(nodes ...*Node) bool {
			for range 8 {
				w.Run(6 * core.Second)
				for _, n := range nodes {
					n.tended(n.j.Clean(n.now().Wall, 0))
				}
			}
			return s.firstOnDisk(follower) == 0
		}
		keptAlone := keptAfterCleaning(follower)
		keptWithLeader := keptAfterCleaning(w.Nodes...)
		if !keptAlone || keptWithLeader {
			t.Errorf("%s: the follower has the record before the leader expires it: %t, and afterward: %t", policy.Mode(), keptAlone, keptWithLeader)
		}
	}
}

func TestNodeLearnsTheTimeBeforeItServesAndNamesTheWrongClock(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	wrong := w.Nodes[2]
	w.onView = func(n *Node, v *shard.View) {
		if v.Freshness != nil && v.Freshness.CurrentUntil > n.now().Mono && n.now().Wall > stampAt(w.now)+core.ClockTolerance {
			t.Fatalf("node %d serves clients with its system clock", n.ID)
		}
	}
	for range 5 {
		wrong.PowerCut()
		wrong.skew = 300 * yearMs
		w.Run(w.between(core.Second, 2*core.Second))
		err := wrong.Start()
		if err != nil {
			t.Fatal(err)
		}
		w.Run(2 * core.Second)
	}
	for _, n := range w.Nodes {
		for _, info := range n.Infos {
			want := w.Nodes[info.Node-1].skew
			if max(info.ClockOffset-want, want-info.ClockOffset) > core.ClockTolerance {
				t.Errorf("node %d shows an offset of %d ms for node %d, want %d", n.ID, info.ClockOffset, info.Node, want)
			}
		}
	}
}
