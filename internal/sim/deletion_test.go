package sim

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// Front ends reuse a request's token after its result, so a second result would crash them or confirm another message.
func TestRequestsToADeletedQueueCompleteExactlyOnce(t *testing.T) {
	t.Parallel()
	for _, sameTurn := range []bool{false, true} {
		w := start(t, 1, 3)
		first := slices.IndexFunc(w.Nodes[0].Infos, func(n core.NodeInfo) bool { return n.Leads })
		metadata, leader, entry := w.Nodes[first], w.Nodes[(first+1)%3], w.Nodes[(first+2)%3]
		q := define(t, w, metadata, core.Definition{Name: "q", Policy: core.Single(core.FlushEach),
			At: []core.NodeID{leader.ID}, Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
		ledEverywhere(w, "q")
		publish := func(to core.Appender) {
			entry.Ask(&request.Append{Appends: []core.Append{{Stream: q.ID, Records: []core.Record{{Stamp: -1}}, To: to}}})
		}
		c := attach(t, w, entry, q, 1, 10, false)
		publish(nil)
		if !w.Until(core.Second, func() bool { return len(c.hold) == 1 }) {
			t.Fatal("the message was not delivered")
		}

		// The entry node learns of the deletion before it gets the leader's responses.
		l := w.wire(leader.ID, entry.ID)
		l.cutAB, l.cutBA = l.a == leader, l.b == leader
		if sameTurn {
			entry.Pause()
		}
		appends, settlements := 0, 0
		publish(appendFunc(func(core.Appended, error) { appends++ }))
		entry.Ask(&request.Settle{Settles: []core.Settle{{Stream: q.ID, Consumer: c.id, To: settler(func(error) { settlements++ }),
			Verdicts: []core.Verdict{{From: c.hold[0], To: c.hold[0], Outcome: core.Accept}}}}})
		w.Run(20 * core.Millisecond)
		put(t, w, metadata, core.Change{Stream: "q", IfID: q.ID})
		w.Run(20 * core.Millisecond)
		entry.Resume()
		if !w.Until(core.Second, func() bool { return entry.Streams["q"] == nil }) {
			t.Fatal("the queue was not deleted")
		}
		for _, when := range []string{"before", "after"} {
			if w.Run(20 * core.Millisecond); appends != 1 || settlements != 1 {
				t.Errorf("same turn %v: %s the leader's responses, the append has %d results and the settlement %d, want 1",
					sameTurn, when, appends, settlements)
			}
			l.heal()
		}
	}
}
