package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/util/english"
)

// takeProgress copies the leader's view of each replica into the members. st has the same members as s.
func (s *Stream) takeProgress(st *core.Stream) {
	if s.leader == nil {
		return
	}
	for i := range s.Members {
		if m, r := &s.Members[i], s.leader.Replica(st.Members[i].Disk); r != nil && m.Alive {
			m.CatchingUp = r.Lagging()
			if r.Stuck() {
				m.StalledMs = int64(r.Stalled / core.Millisecond)
			}
		}
	}
}

// followers returns the running nodes whose replicas make no progress, and those whose replicas are catching up.
func (s *Stream) followers() (stalled, catchingUp []core.NodeID) {
	for i := range s.Members {
		switch m := &s.Members[i]; {
		case m.Node == s.Leader:
		case m.StalledMs > 0:
			stalled = append(stalled, m.Node)
		case m.late():
			catchingUp = append(catchingUp, m.Node)
		}
	}
	slices.Sort(stalled)
	slices.Sort(catchingUp)
	return stalled, catchingUp
}

// replicasOn describes the replicas on some nodes, with the singular or the plural form of a predicate.
func replicasOn(nodes []core.NodeID, singular, plural string) string {
	if len(nodes) == 1 {
		return "the replica on " + english.Nodes(nodes) + " " + singular
	}
	return "the replicas on " + english.Nodes(nodes) + " " + plural
}

func noProgressOn(nodes []core.NodeID) string {
	return replicasOn(nodes, "makes no progress", "make no progress")
}

func metadataLagsOn(nodes []core.NodeID) string {
	return "the cluster metadata is lagging on " + english.Nodes(nodes)
}

// whyStalled explains why the running leader of a stream commits nothing.
func whyStalled(s *Stream) string {
	var causes []string
	stalled, catchingUp := s.followers()
	if len(stalled) > 0 {
		causes = append(causes, noProgressOn(stalled))
	}
	if len(catchingUp) > 0 {
		causes = append(causes, replicasOn(catchingUp, "is catching up", "are catching up"))
	}
	why := fmt.Sprintf("the leader, node %d, cannot commit writes", s.Leader)
	if len(causes) == 0 {
		return why
	}
	return why + ": " + strings.Join(causes, ", ")
}

// stalls collects the replicas that make no progress, of all streams and of the cluster metadata.
type stalls struct {
	followers map[core.NodeID][]core.NodeID // by their leader's node
	replicas  int
	leaders   []core.NodeID // that cannot commit
}

func (t *stalls) addFollower(leader, follower core.NodeID) {
	if t.followers == nil {
		t.followers = map[core.NodeID][]core.NodeID{}
	}
	t.replicas++
	t.followers[leader] = withNode(t.followers[leader], follower)
}

func (t *stalls) addStream(s *Stream) {
	for i := range s.Members {
		if m := &s.Members[i]; m.StalledMs > 0 && m.Node != s.Leader && s.Leader != 0 {
			t.addFollower(s.Leader, m.Node)
		}
	}
	if s.verdict.Stalled {
		t.leaders = withNode(t.leaders, s.Leader)
	}
}

func (t *stalls) addMetadata(m forecast.MetadataProgress) {
	for _, n := range m.Stuck {
		t.addFollower(m.Leader, n)
	}
}

// nodes returns the nodes of all replicas that make no progress.
func (t *stalls) nodes() (all []core.NodeID) {
	for _, followers := range t.followers {
		for _, n := range followers {
			all = withNode(all, n)
		}
	}
	return all
}

// remedies returns the next steps for the stalled replicas that no reported fault of a node or link explains. short
// lists the nodes that are low on disk space.
func (t *stalls) remedies(causes []Cause, short []core.NodeID) (steps []string) {
	for _, leader := range slices.Sorted(maps.Keys(t.followers)) {
		if slices.ContainsFunc(causes, func(c Cause) bool { return c.Node == leader && (c.Kind == causeStalled || c.Kind == causeFull) }) {
			continue // a leader sends a witness only what it has written itself
		}
		unexplained := slices.DeleteFunc(slices.Clone(t.followers[leader]), func(n core.NodeID) bool {
			return slices.Contains(short, n) ||
				slices.ContainsFunc(causesAt(causes, n), func(c Cause) bool { return c.Kind != causeProbation && c.Kind != causeClock })
		})
		if len(unexplained) > 0 {
			steps = append(steps, fmt.Sprintf("check the network between node %d and %s, and run trine doctor on these nodes",
				leader, english.Nodes(unexplained)))
		}
	}
	return steps
}

// withNode adds a node to a sorted set.
func withNode(set []core.NodeID, n core.NodeID) []core.NodeID {
	if i, found := slices.BinarySearch(set, n); !found {
		return slices.Insert(set, i, n)
	}
	return set
}
