package health

import (
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/service/monitor"
)

// markDistant corrects the promise of a stream whose leader has not failed, but is not heard by the asked
// node. It may be serving other nodes' clients, so it is neither down nor about to elect a leader.
func (a *assessor) markDistant(d *Stream, st *core.Stream) {
	atBest, ok := a.distant.Leads(st)
	if !ok {
		return
	}
	why := fmt.Sprintf("the leader, node %d, is running and reachable from other nodes", st.Leader)
	if slices.Contains(a.said.unanswered(), st.Leader) {
		why = fmt.Sprintf("the leader, node %d, is not responding and has not been declared failed", st.Leader)
	}
	if atBest == forecast.ReadOnly {
		why += "; writes are rejected"
	}
	d.distant, d.Promise = why, Promise{State: stateUnknown, Next: stateUnknown, Short: d.Promise.Short}
}

// hasMetadataLeader reports whether a node leads the cluster metadata and has not failed.
func hasMetadataLeader(nodes []core.NodeInfo, said *told) bool {
	distant := monitor.NewDistant(nodes, said.unanswered())
	return slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return n.Leads && (n.Reachable() || distant.Has(n.Node)) })
}

// joinZoneCuts replaces the broken links between two zones by one cause, if no link between them works.
func joinZoneCuts(causes []Cause, nodes []core.NodeInfo) []Cause {
	zoneOf, size := map[core.NodeID]string{}, map[string]int{}
	for i := range nodes {
		zoneOf[nodes[i].Node] = nodes[i].Rack
		size[nodes[i].Rack] += one(nodes[i].Alive)
	}
	between := func(c *Cause) [2]string {
		return [2]string{min(zoneOf[c.Node], zoneOf[c.Peer]), max(zoneOf[c.Node], zoneOf[c.Peer])}
	}
	broken, seen := map[[2]string]int{}, map[[2]core.NodeID]bool{}
	for _, c := range causes {
		if link := [2]core.NodeID{min(c.Node, c.Peer), max(c.Node, c.Peer)}; c.Kind == causeUnreachable && !seen[link] {
			seen[link] = true
			broken[between(&c)]++
		}
	}
	all, joined := []Cause{}, map[[2]string]bool{}
	for _, c := range causes {
		zones := between(&c)
		links := size[zones[0]] * size[zones[1]]
		switch {
		case c.Kind != causeUnreachable || zones[0] == "" || zones[0] == zones[1] || links < 2 || broken[zones] < links:
			all = append(all, c)
		case !joined[zones]:
			joined[zones], c.Zone, c.PeerZone = true, zoneOf[c.Node], zoneOf[c.Peer]
			c.Text = fmt.Sprintf("zone %s cannot reach zone %s", c.Zone, c.PeerZone)
			all = append(all, c)
		}
	}
	return all
}
