package topology

import (
	"cmp"
	"slices"

	"trine/internal/core"
)

// MasterDown reports whether a queue waits for a node that is down, and that no other node may replace.
func (q *Queue) MasterDown(nodes []core.NodeInfo) bool {
	s := q.Stream.Load()
	if s == nil || s.Policy.Election != core.ElectNone {
		return false
	}
	master := placer(nodes).node(cmp.Or(s.Leader, s.Home))
	return master != nil && !master.Alive
}

// MastersDown reports whether MasterDown applies to all write queues of p.
func (p *Part) MastersDown(nodes []core.NodeInfo) bool {
	queues := p.Queues[:min(p.Write, len(p.Queues))]
	return !slices.ContainsFunc(queues, func(q *Queue) bool { return !q.MasterDown(nodes) })
}

// UnavailableTopics returns the sorted names of the topics that have a queue on a broker with too few running replicas
// to accept writes. all reports whether that is true of every queue of the broker.
func (v *View) UnavailableTopics(g *Group) (topics []string, all bool) {
	nodes, all := v.core.Cluster().Nodes(), true
	for _, name := range v.Topics() {
		t := v.Topic([]byte(name))
		if t == nil || t.Part(g.Name) == nil {
			continue
		}
		available, queues := 0, t.Part(g.Name).Queues
		for _, q := range queues {
			if s := q.Stream.Load(); s == nil || !q.MasterDown(nodes) && placer(nodes).hasQuorum(s) {
				available++
			}
		}
		if available < len(queues) {
			topics = append(topics, name)
		}
		all = all && available == 0
	}
	return topics, all && len(topics) > 0
}

// hasQuorum reports whether enough replicas of s are running for it to commit.
func (p placer) hasQuorum(s *core.Stream) bool {
	running := 0
	for _, m := range append(slices.Clip(s.Members), s.Witness) {
		if n := p.node(m.Node); n != nil && n.Alive {
			running++
		}
	}
	return running >= s.CommitQuorum()
}
