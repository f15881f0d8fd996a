package monitor

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/forecast"
)

// Distant judges streams whose leader the asked node does not hear, although it has not failed: other
// nodes reach it, or it has been quiet for less than the failure timeout. A nil Distant knows no such leader.
type Distant struct {
	nodes   []core.NodeID
	outlook *forecast.Outlook // as if these nodes were heard
}

// NewDistant returns the judge for a view of the nodes, or nil if it has no distant node. unanswered lists
// the nodes that were not suspected when they were last asked, and did not answer.
func NewDistant(nodes []core.NodeInfo, unanswered []core.NodeID) *Distant {
	var unreachable []core.NodeID
	for i := range nodes {
		if nodes[i].Self {
			unreachable = nodes[i].Health.Unreachable
		}
	}
	d, assumed := &Distant{}, slices.Clone(nodes)
	for i := range assumed {
		n := &assumed[i]
		if n.Alive && n.Silent && (slices.Contains(unreachable, n.Node) || !n.Gone && slices.Contains(unanswered, n.Node)) {
			d.nodes, n.Silent = append(d.nodes, n.Node), false
		}
	}
	if len(d.nodes) == 0 || !forecast.NewOutlook(nodes).Majority() {
		return nil
	}
	d.outlook = forecast.NewOutlook(assumed)
	return d
}

// Has reports whether a node is distant.
func (d *Distant) Has(n core.NodeID) bool { return d != nil && slices.Contains(d.nodes, n) }

// Leads reports whether a distant node leads a stream and may be serving it, and what it offers at best.
// It is false for a stream that would be down even if the node were heard.
func (d *Distant) Leads(s *core.Stream) (atBest forecast.Service, ok bool) {
	if !d.Has(s.Leader) {
		return forecast.Stopped, false
	}
	atBest = d.outlook.Service(s)
	return atBest, atBest == forecast.Serving || atBest == forecast.ReadOnly
}
