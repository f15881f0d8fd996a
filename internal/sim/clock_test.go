package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard"
	"trine/tests/support/testtier"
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
				n.Ask(&shard.Ask{Appends: []core.Append{{Stream: st.ID, To: &o, Records: []core.Record{r}}}})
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

func TestSeedsKeepTimeWithWrongClocks(t *testing.T) {
	testtier.Slow(t)
	t.Parallel()
	eachSeedWith(t, 100, []string{"clock step", "all clocks step", "clock wrong from boot"}, RunClocks)
}
