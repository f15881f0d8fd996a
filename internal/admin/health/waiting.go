package health

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/service/auth"
)

// Waiting is a stream that has no leader although a replica is running, because nodes that are down may have
// acknowledged messages that this replica lacks.
type Waiting struct {
	Stream   string        `json:"stream"`
	WaitsFor []core.NodeID `json:"waits_for"`
	Node     core.NodeID   `json:"node"`              // has the best running replica
	Command  string        `json:"command,omitempty"` // elects it; empty if the name cannot be displayed

	byOffsets bool // there were several candidates
}

// addWaiting counts a stream if it is waiting, and lists it unless the list has reached its limit.
func (h *Report) addWaiting(o *forecast.Outlook, st *core.Stream, is *Stream, limit int) {
	if st.Leader != 0 || h.Old { // an election requires a quorum
		return
	}
	// A replaced disk does not return with its node; see Stranded.
	awaited := st.Awaited(func(m core.Member) bool { return o.Alive(m.Disk) || o.Replaced(m.Disk) })
	if len(awaited) == 0 || !slices.ContainsFunc(is.Members, func(m Member) bool { return m.Alive }) {
		return
	}
	h.WaitingCount++
	if len(h.Waiting) < limit {
		w := Waiting{Stream: st.Name, WaitsFor: awaited}
		w.chooseReplica(st, is)
		h.Waiting = append(h.Waiting, w)
	}
}

// chooseReplica selects the running replica whose election loses the least.
func (w *Waiting) chooseReplica(st *core.Stream, is *Stream) {
	var running []int
	for i := range is.Members {
		if is.Members[i].Alive {
			running = append(running, i)
		}
	}
	if len(running) == 0 {
		return
	}
	committed := func(i int) core.Offset { return *cmp.Or(is.Members[i].Committed, new(core.Offset(-1))) }
	// A replica that has restarted can have more than it knows to be committed, so offsets only break ties.
	best := slices.MaxFunc(running, func(a, b int) int {
		return cmp.Or(one(st.ReceivedAll(st.Members[a]))-one(st.ReceivedAll(st.Members[b])), cmp.Compare(committed(a), committed(b)))
	})
	w.Node, w.byOffsets = st.Members[best].Node, len(running) > 1
	w.Command = auth.SuggestCommand("stream elect", st.Name, "--node", fmt.Sprint(w.Node))
}

// compareOffsets repeats a choice that was made without the offsets of the replicas.
func (c *Checker) compareOffsets(ctx context.Context, w *Waiting) {
	if st := c.core.Streams().Lookup(w.Stream); st != nil {
		found := []*core.Stream{st}
		said := c.gather(ctx, url.Values{"name": {st.Name}}, found)
		w.chooseReplica(st, &c.describe(found, c.heard(said), said)[0])
	}
}

// electsByOffsets reports whether a suggested election depends on the offsets of replicas.
func (h *Report) electsByOffsets() bool {
	return slices.ContainsFunc(h.Waiting, func(w Waiting) bool { return w.byOffsets })
}
