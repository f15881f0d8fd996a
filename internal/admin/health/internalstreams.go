package health

import (
	"fmt"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front/audit"
	"trine/internal/front/interop"
)

// tolerantSize is the smallest Raft group that survives the failure of a member.
const tolerantSize = 3

// toleratesFailure reports whether a cluster is large enough for any stream to survive a node failure.
func toleratesFailure(nodes []core.NodeInfo) bool {
	voters := 0
	for i := range nodes {
		voters += one(nodes[i].Voter)
	}
	return voters >= tolerantSize
}

// alwaysReplicated reports whether a stream is an internal one that Trine creates to survive a node failure. Clients
// depend on such streams even if their own queues and topics are replicated.
func alwaysReplicated(st *core.Stream) bool {
	matches := func(entry string) bool {
		return st.Name == entry || strings.HasSuffix(entry, "/") && strings.HasPrefix(st.Name, entry)
	}
	for _, idiom := range interop.All() {
		if strings.HasPrefix(st.Name, idiom.Streams) {
			return slices.ContainsFunc(idiom.AlwaysReplicated, matches)
		}
	}
	return matches(audit.StreamPrefix)
}

// replicationReduced reports whether such a stream has been given fewer replicas or another mode.
func replicationReduced(st *core.Stream) bool {
	return (st.Policy.Copies < tolerantSize || !st.Policy.Raft()) && alwaysReplicated(st)
}

// addReplicationStep adds the command that restores the replication of internal streams.
func (h *Report) addReplicationStep(streams []string) {
	if len(streams) == 0 {
		return
	}
	step := fmt.Sprintf("run trine stream alter %s --mode majority --replicas %d", streams[0], tolerantSize)
	if more := len(streams) - 1; more > 0 {
		step += fmt.Sprintf(", and the same for %d more", more)
	}
	h.Next = append(h.Next, step)
}
