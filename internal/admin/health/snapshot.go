package health

import (
	"slices"

	"trine/internal/core"
	"trine/internal/service/tier"
)

// Snapshot is the state of one node from which status is computed. The simulator uses it to get a [Report] without
// requests between nodes.
type Snapshot struct {
	Node    core.NodeID
	Now     core.Now // the cluster time
	Nodes   []core.NodeInfo
	Streams []*core.Stream
	Survey  func(core.StreamID) core.Survey // of the node's own replica
	Damage  func(core.StreamID) string
	Tier    tier.Status
}

// Check returns what Checker.Check returns on the snapshot's node, except for links, repairs, and the sizes and offsets
// of replicas. ask returns the snapshot of another node, or nil if that node does not answer.
func (s *Snapshot) Check(ask func(core.NodeID) *Snapshot) (*Report, []Stream) {
	const names = 3
	said := &told{by: map[core.StreamID][]from{}}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !n.Self && !n.Reachable() {
			continue
		}
		if other := ask(n.Node); other == nil {
			said.mute = append(said.mute, n.Node)
		} else {
			said.add(n.Node, other.reports())
			said.answered = append(said.answered, n.Node)
		}
	}
	nodes := markSilent(slices.Clone(s.Nodes), said)
	all := describeAll(s.Node, s.Streams, nodes, said)
	h := sum(s.Now, s.Node, nodes, s.Streams, said, names)
	if h.Asked = s.Node; !h.Old && !hasMetadataLeader(nodes, said) {
		h.noMetadataLeader()
	}
	h.addTier(said, &tierFacts{streams: s.Streams}, names)
	return h, all
}

// reports returns what Checker.LocalReplicas returns without offsets.
func (s *Snapshot) reports() []ReplicaReport {
	led, damaged := map[core.StreamID]*core.Survey{}, map[core.StreamID]*Ends{}
	for _, id := range ledBy(s.Node, s.Nodes, s.Streams) {
		led[id] = new(s.Survey(id))
	}
	for _, st := range s.Streams {
		if damage := s.Damage(st.ID); damage != "" {
			damaged[st.ID] = &Ends{Damage: damage}
		}
	}
	rs := replicaReports(s.Nodes, s.Streams, led, damaged)
	if s.Tier.URL != "" {
		rs[0].Tier = &NodeTier{Status: s.Tier}
	}
	return rs
}
