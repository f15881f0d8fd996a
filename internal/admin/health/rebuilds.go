package health

import (
	"context"
	"fmt"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/english"
)

// Rebuild is the progress of a replica that copies its log from another one. See core.Rebuild.
type Rebuild struct {
	Reached     core.Offset `json:"reached"`
	BytesNeeded int64       `json:"bytes_needed,omitempty"`
}

// addRebuilds adds the progress of this node's replicas to their ends.
func (c *Checker) addRebuilds(ctx context.Context, local map[core.StreamID]*Ends) error {
	survey, err := front.Await(ctx, func(done func(core.Survey, error)) {
		c.core.Log().Survey(core.SurveyAsk{Stream: core.CatalogStream, Here: true, Usage: true}, done)
	})
	if err != nil || survey.Usage == nil {
		return err
	}
	for _, r := range survey.Usage.Rebuilds {
		if ends := local[r.Stream]; ends != nil {
			ends.Rebuild = &Rebuild{Reached: r.Reached, BytesNeeded: r.Lacking}
		}
	}
	return nil
}

// recordsBehind returns how many records a replica has yet to fetch up to an offset, or 0 if that is not known.
func (m *Member) recordsBehind(end core.Offset) core.Offset {
	switch {
	case m.rebuild != nil:
		return max(end-m.rebuild.Reached, 0)
	case m.Committed != nil:
		return end - *m.Committed
	}
	return 0
}

func (n *NodeHealth) noteRebuild(m *Member) {
	if m.rebuild != nil {
		n.lacksSpace = max(n.lacksSpace, m.rebuild.BytesNeeded)
	}
}

// rebuildRemedy returns the next step for a node whose partial replicas wait for space, or "".
func (n *NodeHealth) rebuildRemedy() string {
	if n.lacksSpace == 0 {
		return ""
	}
	return fmt.Sprintf("free up %s on node %d or lower the local retention, so that its replicas can copy their older records",
		english.Bytes(n.lacksSpace), n.Node.Node)
}

// rebalancingWarnings returns a warning if a lack of space blocks rebalancing.
func rebalancingWarnings(c front.Cluster) []Warning {
	d, _ := c.Get(core.RebalancingKey)
	o := core.DecodeObstacle(d.Value)
	if o.Reason == "" {
		return nil
	}
	return []Warning{{Kind: "rebalancing", Text: fmt.Sprintf("rebalancing is blocked: node %d needs %s more free disk space for a replica of %s",
		o.Target, english.Bytes(o.Bytes), streamLabel(placeholder(o.Example)))}}
}

// WaitingReplicas describes the requested replicas for which disk space is lacking, or returns "".
func WaitingReplicas(c front.Cluster) string {
	d, _ := c.Get(core.NewReplicasKey)
	o := core.DecodeObstacle(d.Value)
	if o.Reason == "" {
		return ""
	}
	which := streamLabel(placeholder(o.Example))
	if o.Replicas > 1 {
		which += fmt.Sprintf(" and %d more", o.Replicas-1)
	}
	return fmt.Sprintf("new replicas of %s are waiting for disk space: free up at least %s, starting with node %d, "+
		"add a node, or take the change back", which, english.Bytes(o.Bytes), o.Target)
}

func (h *Report) addWaitingReplicas(c front.Cluster) {
	text := WaitingReplicas(c)
	if text == "" {
		return
	}
	h.Warnings = append(h.Warnings, Warning{Kind: "new_replicas", Text: text})
	if i := slices.Index(h.Next, stepCatchUp); i >= 0 {
		h.Next[i] = "provide the disk space for the new replicas, or lower their number"
	}
}
