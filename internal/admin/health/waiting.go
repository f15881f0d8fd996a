package health

import (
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
	Label    string        `json:"label,omitempty"` // what clients call it
	WaitsFor []core.NodeID `json:"waits_for"`
	Node     core.NodeID   `json:"node"`              // has the best running replica; 0 until the replicas have reported
	Command  string        `json:"command,omitempty"` // elects it; empty without Node, or if the name cannot be displayed

	byOffsets bool // the choice requires the nodes' reports on their offsets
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
		w := Waiting{Stream: st.Name, Label: streamLabel(st), WaitsFor: awaited}
		w.chooseReplica(st, is)
		h.Waiting = append(h.Waiting, w)
	}
}

// chooseReplica selects the running replica whose election loses the least.
func (w *Waiting) chooseReplica(st *core.Stream, is *Stream) {
	w.Node = bestReplica(st, is)
	w.byOffsets = w.Node == 0 && !st.ComparingLogs
	if w.Node != 0 {
		w.Command = auth.SuggestCommand("stream elect", st.Name, "--node", fmt.Sprint(w.Node))
	}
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
