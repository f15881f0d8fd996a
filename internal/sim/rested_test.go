package sim

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// settler tells a settlement's outcome.
type settler func(error)

func (s settler) Settled(_ uint64, err error) { s(err) }

// TestRequestsAreAnsweredAfterRest asks streams of every kind all that clients ask, from every node,
// each time after nobody used them for a while.
func TestRequestsAreAnsweredAfterRest(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]core.Policy{"majority": core.Majority(3), "mirror": core.Mirror(3, core.FlushEach),
		"in sync": core.InSync(3, 2, core.FlushLazy), "single": core.Single(core.FlushEach)} {
		w, st := withQueue(t, p, 1, 2, 3)
		fill(t, w, w.Nodes[0], st.ID, 100)
		for _, n := range w.Nodes {
			c := attach(t, w, n, st, core.ConsumerID(n.ID), 3, false)
			if !w.Until(core.Second, func() bool { return len(c.hold) == 3 }) {
				t.Fatalf("%s: a consumer holds %d", name, len(c.hold))
			}
			settle := func(o core.Outcome) func(done func(error)) {
				return func(done func(error)) {
					at := c.hold[0]
					c.hold = c.hold[1:]
					n.Ask(&request.Settle{Settles: []core.Settle{{Stream: st.ID, Consumer: c.id, To: settler(done),
						Verdicts: []core.Verdict{{From: at, To: at, Outcome: o}}}}})
				}
			}
			for ask, do := range map[string]func(done func(error)){
				"accept": settle(core.Accept), "return": settle(core.Return), "reject": settle(core.Reject),
				"read": func(done func(error)) {
					n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: st.ID, From: 50, BytesMax: 1}}, BytesMax: 1},
						Done: func(as []core.ReadAnswer) { done(as[0].Err) }})
				},
				"find": func(done func(error)) {
					n.Ask(&request.Find{Args: &core.Find{Stream: st.ID, Kind: core.FindEnd}, Done: func(_ core.Found, err error) { done(err) }})
				},
				"inspect": func(done func(error)) {
					n.Ask(&request.Inspect{Args: &core.InspectAsk{Stream: st.ID}, Done: func(_ core.QueueInfo, err error) { done(err) }})
				},
				"trim": func(done func(error)) {
					n.Ask(&request.Trim{Args: &core.Trim{Stream: st.ID, Before: core.Offset(n.ID)}, Done: func(_ core.Offset, err error) { done(err) }})
				},
				"alter": func(done func(error)) {
					n.Ask(&request.Alter{Name: "q", Args: &core.Alteration{Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1,
						Priorities: uint8(n.ID)}}, Done: func(_ *core.Stream, err error) { done(err) }})
				},
				"attach": func(done func(error)) {
					n.Ask(&request.Attach{Args: &core.Attach{Stream: st.ID, Consumer: core.ConsumerID(n.ID) + 10, Messages: 0},
						Holder: &getter{}, Done: done})
				},
			} {
				w.Run(longRest)
				err := errWaits
				do(func(e error) { err = e })
				if !w.Until(2*core.Second, func() bool { return err != errWaits }) || err != nil {
					t.Errorf("%s, node %d: %s is answered %v", name, n.ID, ask, err)
				}
			}
		}
		for _, n := range w.Nodes { // what was accepted and rejected stays so
			n.Kill("test")
		}
		startAll(t, w)
		ledEverywhere(w, "q")
		if left := ready(w, w.Nodes[0], st.ID); left != 100-2*3 {
			t.Errorf("%s: %d messages after the restart, want 94", name, left)
		}
	}
}
