package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/util/english"
)

// Stranded is a stream that stays down until an operator acts, because the disks with its in-sync replicas
// were replaced.
type Stranded struct {
	Stream string `json:"stream"`
	// Node has the longest remaining replica, or an empty one. It is 0 in mode majority, where an
	// election without a node picks the longest replica.
	Node core.NodeID `json:"node"`
}

// stranded reports whether a stream is down for lack of disks that running nodes no longer have.
func stranded(st *core.Stream, is *Stream, nodes []core.NodeInfo) (Stranded, bool) {
	if is.verdict.Now == forecast.Serving || st.To != nil ||
		slices.ContainsFunc(is.Members, func(m Member) bool { return m.Node == st.Leader && m.InSync }) {
		return Stranded{}, false
	}
	best, longest := core.NodeID(0), core.Offset(-2)
	for i, m := range st.Members {
		k := slices.IndexFunc(nodes, func(n core.NodeInfo) bool { return n.Node == m.Node })
		if k < 0 || !nodes[k].Reachable() || !st.Policy.Raft() && m.InSync && nodes[k].Disk == m.Disk {
			return Stranded{}, false
		}
		end := core.Offset(-1)
		if committed := is.Members[i].Committed; committed != nil {
			end = *committed
		}
		if end > longest {
			best, longest = m.Node, end
		}
	}
	if st.Policy.Raft() {
		return Stranded{Stream: st.Name}, is.Promise.State == stateDown && st.Witness.Disk == 0
	}
	// The committed offsets decide if the ends of the logs are unknown.
	return Stranded{st.Name, cmp.Or(bestReplica(st, is), best)}, st.Leader == 0
}

// addStrandedStep names the command that brings the stranded streams back.
func (h *Report) addStrandedStep(streams []*core.Stream) {
	if n := len(h.Stranded); n > 0 {
		what := findLabel(streams, h.Stranded[0].Stream)
		if n > 1 {
			what += fmt.Sprintf(" and %d more", n-1)
		}
		h.Next = append(h.Next, "the in-sync replicas of "+what+" were on replaced disks: reinstall the old disks, "+
			"or accept the data loss with trine stream elect --replaced-disks")
	}
}

// noMetadataLeader records that a majority of the voters is reachable and yet elects no leader. That lasts if
// only a witness, which cannot lead, has the newest metadata.
func (h *Report) noMetadataLeader() {
	h.Verdict = Critical
	h.Reasons = slices.Insert(h.Reasons, 0, Reason{"no_leader", 1, "the cluster metadata has no leader"})
	var lost []string
	witness := false
	for _, n := range h.Nodes {
		if witness = witness || n.Witness && n.Alive; n.Witness || !n.Alive {
			lost = append(lost, fmt.Sprint(n.Node.Node))
		}
	}
	if away := h.away("dead", "silent"); witness && len(away) > 0 {
		h.Next = append(h.Next, fmt.Sprintf("the cluster metadata has no leader, and a witness cannot lead: to continue "+
			"permanently without %s, see trine node recover --help and use --lost %s", english.Nodes(away), strings.Join(lost, ",")))
	}
}
