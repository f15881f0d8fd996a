package sim

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

// longRoundTrip is the round-trip time between distant nodes or clusters.
const longRoundTrip = 60 * core.Millisecond

func TestFullQueueRefusesForwardedMessagesInOneRoundTrip(t *testing.T) {
	t.Parallel()
	const limit, sent = 10, 256
	w := start(t, 1, 3)
	st := withSettings(t, w, core.QueueSettings{LengthMax: limit})
	w.SetLatency(1, 2, longRoundTrip/2)
	publish := func() []core.Kind {
		kinds, left := make([]core.Kind, sent), sent
		var appends []core.Append
		for i := range sent {
			appends = append(appends, core.Append{Stream: st.ID, Records: []core.Record{{Stamp: -1, Value: fmt.Append(nil, i)}},
				To: appendFunc(func(_ core.Appended, err error) { kinds[i], left = core.KindOf(err), left-1 })})
		}
		w.Nodes[1].Ask(&request.Append{Appends: appends})
		if !w.Until(3*longRoundTrip, func() bool { return left == 0 }) {
			t.Fatalf("%d of %d messages have no outcome after three round trips", left, sent)
		}
		return kinds
	}
	want := append(make([]core.Kind, limit), slices.Repeat([]core.Kind{core.Full}, sent-limit)...)
	if got := publish(); !slices.Equal(got, want) {
		t.Fatalf("got %v, want the first %d messages accepted and the others refused", got, limit)
	}

	// The refused messages must not block those that follow once the queue is below its limit.
	c := watch(w, w.Nodes[0], st, 1, limit)
	c.settle(core.Verdict{From: 0, To: limit - 1, Outcome: core.Accept})
	w.Run(core.Second)
	if got := publish(); !slices.Equal(got, want) {
		t.Errorf("after the queue was emptied: got %v, want the first %d messages accepted and the others refused", got, limit)
	}
}

func TestRelaySendsMetadataWithoutWaitingForHeartbeats(t *testing.T) {
	t.Parallel()
	w := start(t, 1, 3)
	w.Run(core.Second)
	first := slices.IndexFunc(w.Nodes[0].Infos, func(n core.NodeInfo) bool { return n.Leads })
	leader, relay, distant := w.Nodes[first], w.Nodes[(first+1)%3], w.Nodes[(first+2)%3]
	w.SetLatency(relay.ID, distant.ID, longRoundTrip/2)
	w.Disconnect(leader.ID, distant.ID)
	w.Disconnect(relay.ID, distant.ID)
	const documents = 15
	for i := range documents {
		put(t, w, leader, core.Change{Key: fmt.Sprint("large/", i), Value: make([]byte, 200<<10)})
	}
	received := func() int { return len(withPrefix(distant.Docs, "large/")) }
	w.Reconnect(relay.ID, distant.ID)
	if !w.Until(10*core.Second, func() bool { return received() > 0 }) {
		t.Fatal("the relay sent no metadata")
	}
	if !w.Until(2*longRoundTrip, func() bool { return received() == documents }) {
		t.Errorf("%d of %d documents arrived within two round trips of the first", received(), documents)
	}
}
