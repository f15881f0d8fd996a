package sim

import (
	"fmt"
	"strings"

	"trine/internal/core"
	"trine/internal/core/forecast"
)

// verdict is what status and the risk report say of a stream.
type verdict struct {
	knowsService, serves bool
	knowsLoss, loses     bool
}

// predict returns the node's verdict on a stream if more nodes fail, and a description of its inputs.
// It calls what the admin API calls: Forecast for the risk report, and Promise for the line of status
// about the failure of any one node. An assurance from either counts.
func (n *Node) predict(s *subject, failed []core.NodeID) (verdict, string) {
	nodes, stream := n.w.lies.health(n.Infos), n.Streams[s.name]
	leader, outlook := n.surveyLeader(stream), forecast.NewSurveyedOutlook(nodes, n.surveyLeader)
	f, p := outlook.Forecast(stream, leader, failed), outlook.Promise(stream, leader)
	v := verdict{knowsService: !f.Unknown, serves: f.Service == forecast.Serving,
		knowsLoss: f.Loses != forecast.LosesUnknown, loses: f.Loses > forecast.LosesUnknown}
	if len(failed) == 1 && !p.Unknown && p.Survives > 0 {
		v.knowsService, v.serves = true, true
	}
	if len(failed) == 1 && p.Loses == forecast.LosesNothing {
		v.knowsLoss, v.loses = true, false
	}
	return v, fmt.Sprintf("forecast %+v; replicas %v, leader %d; %s; metadata %+v; nodes %s", f, placement(stream), stream.Leader,
		describeProgress(leader), outlook.Metadata(), describeNodes(nodes))
}

// surveyLeader returns the survey of a stream on its leader's node, or nil if this node cannot ask it.
func (n *Node) surveyLeader(stream *core.Stream) *core.Survey {
	i := n.info(stream.Leader)
	if !i.Reachable() || !n.canQuery(n.w.Nodes[i.Node-1]) {
		return nil
	}
	survey := n.w.Nodes[i.Node-1].survey(&subject{id: stream.ID})
	return n.w.lies.progress(&survey)
}

// canQuery reports whether a node can send a query to another. Queries have a connection of their own, so a
// stalled connection does not affect them.
func (n *Node) canQuery(o *Node) bool {
	if n == o || !n.runs() || !o.runs() {
		return n.w.reaches(n, o)
	}
	l := n.w.wire(n.ID, o.ID)
	return l.dropped == [2]bool{} && l.paths[0].largest == 0 && l.paths[1].largest == 0
}

func describeProgress(leader *core.Survey) string {
	if leader == nil {
		return "no survey"
	}
	return fmt.Sprintf("leads %v, lone %v, committed %d, stalled %s, progress %v", leader.Leads, leader.Lone, leader.Held,
		seconds(leader.Stalled), leader.Copies)
}

func describeNodes(nodes []core.NodeInfo) string {
	var b strings.Builder
	for i := range nodes {
		n, h := &nodes[i], &nodes[i].Health
		fmt.Fprintf(&b, "[%d", n.Node)
		for _, flag := range []struct {
			set  bool
			text string
		}{{!n.Voter, "no voter"}, {!n.Alive, "fenced"}, {n.Silent, "silent"}, {n.Doubted, "suspected"}, {n.Cramped, "low on space"},
			{!h.Reported, "no report"}, {h.Isolated, "isolated"}, {h.Demoted, "demoted"}, {h.Disk != core.DiskHealthy, h.Disk.String()},
			{len(h.Unreachable) > 0, fmt.Sprint("cannot reach ", h.Unreachable)}} {
			if flag.set {
				b.WriteString(", " + flag.text)
			}
		}
		b.WriteString("]")
	}
	return b.String()
}
