package health

import (
	"cmp"
	"context"
	"slices"

	"trine/internal/core"
	"trine/internal/util/background"
)

// LogEnd identifies the last entry of a replica, committed or not.
type LogEnd struct {
	Epoch core.Epoch `json:"epoch"`
	Index core.Index `json:"index"`
}

// addLogEnds adds the last entries of this node's replicas for which an operator may have to elect a leader.
func (c *Checker) addLogEnds(ctx context.Context, found []*core.Stream, local map[core.StreamID]*Ends) error {
	var leaderless []core.StreamID
	for _, st := range background.All(found) {
		if st.Leader == 0 && !st.Policy.Raft() && local[st.ID] != nil {
			leaderless = append(leaderless, st.ID)
		}
	}
	surveys := map[core.StreamID]*core.Survey{}
	if err := surveyInto(ctx, c.core, leaderless, surveys); err != nil {
		return err
	}
	for id, s := range surveys {
		local[id].Last = &LogEnd{s.LastEpoch, s.LastIndex}
	}
	return nil
}

// bestReplica returns the node of the running replica whose election loses the least. It returns 0 if none is running,
// or if the choice depends on one that has not reported.
func bestReplica(st *core.Stream, is *Stream) core.NodeID {
	running := slices.DeleteFunc(slices.Clone(is.Members), func(m Member) bool { return !m.Alive })
	switch {
	case len(running) == 0:
		return 0
	case st.ComparingLogs:
		return st.BestLog
	case len(running) == 1:
		return running[0].Node
	case slices.ContainsFunc(running, func(m Member) bool { return m.last == nil }):
		return 0 // committed offsets are no substitute, because a restart resets them
	}
	slices.SortStableFunc(running, func(a, b Member) int {
		return cmp.Or(cmp.Compare(b.last.Epoch, a.last.Epoch), cmp.Compare(b.last.Index, a.last.Index))
	})
	// A later epoch does not make up for entries of a replica that has received every committed one.
	required := slices.IndexFunc(running, func(r Member) bool {
		return slices.ContainsFunc(st.Members, func(m core.Member) bool { return m.Node == r.Node && st.ReceivedAll(m) })
	})
	best := slices.IndexFunc(running, func(m Member) bool { return required < 0 || m.last.Index >= running[required].last.Index })
	return running[best].Node
}
