package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"trine/internal/admin/metrics"
	"trine/internal/core"
	"trine/internal/core/forecast"
	"trine/internal/front"
	"trine/internal/util/english"
)

// RepairAfter is how long a node must be down before the cluster replaces its replicas.
type RepairAfter struct {
	Enabled bool  `json:"enabled"`
	AfterMs int64 `json:"after_ms"` // 0 if automatic repair is off
}

// Repair is the state of the automatic repair of a node that is down.
type Repair struct {
	Node      core.NodeID      `json:"node"`
	State     core.RepairState `json:"state"`
	BeginsAt  core.Stamp       `json:"begins_at,omitempty"` // if it is pending
	Replicas  int              `json:"replicas"`            // that remain on the node
	Obstacles []RepairObstacle `json:"obstacles,omitempty"`
	Text      string           `json:"text"`

	// Minor is set early in an outage if there is nothing to repair, as with three replicas on three nodes.
	// Status and the console then omit the repair.
	Minor bool `json:"minor,omitempty"`
}

// minorRepairLimit is the longest time for which a repair is minor. The alert TrineRepairBlocked fires then, and
// refers to the status.
const minorRepairLimit = 30 * time.Minute

// RepairObstacle counts the replicas that are not replaced for one reason.
type RepairObstacle struct {
	Reason   core.RepairReason `json:"reason"`
	Replicas int               `json:"replicas"`
	Example  string            `json:"example"` // one of the queues or partitions
	Text     string            `json:"text"`

	BytesNeeded int64 `json:"bytes_needed,omitempty"` // with no_space: the additional free space for all the replicas
}

// repairReasons explains each reason. The texts can refer to the node as {node}.
var repairReasons = map[core.RepairReason]string{
	core.RepairSeveralDown: "several nodes are down, which may be a network fault; restart or remove the others",
	core.RepairZoneDown:    "the node's whole zone is down; if it is lost permanently, run trine node remove {node}",
	core.RepairOnlyReplica: "there is no other replica to copy from",
	core.RepairPinned:      "the placement is manual or fixed; restart node {node} or use trine stream move",
	core.RepairModeChange:  "a replication mode change is in progress",
	core.RepairNoLeader:    "no replica can lead, and node {node} may have the only copy of acknowledged messages",
	core.RepairNoTarget:    "every other node already has a replica or cannot take one; restart node {node} or add a node",
	core.RepairZoneSpread:  "the replicas would be spread less evenly over zones; add a node in the zone of node {node}, or free up disk space there",
}

// RepairAfterOf returns the cluster's repair delay.
func RepairAfterOf(c front.Cluster) RepairAfter {
	d, _ := c.Get(core.RepairDelayKey)
	ms := int64(core.DecodeRepairDelay(d.Value) / core.Millisecond)
	return RepairAfter{Enabled: ms != 0, AfterMs: ms}
}

// repairsOf returns the repairs of the nodes that are down. Without a majority there are none, because the metadata
// leader's records may be out of date.
func repairsOf(c front.Cluster, nodes []core.NodeInfo, streams []*core.Stream, now time.Time) (all []Repair) {
	if !slices.ContainsFunc(nodes, func(n core.NodeInfo) bool { return !n.Alive }) || !forecast.NewOutlook(nodes).Majority() {
		return nil
	}
	after, minorFor := RepairAfterOf(c), minorRepairLimit
	if after.Enabled {
		minorFor = min(minorFor, time.Duration(after.AfterMs)*time.Millisecond)
	}
	for i := range nodes {
		n := &nodes[i]
		if n.Alive || n.Removed || n.Draining {
			continue
		}
		d, _ := c.Get(core.RepairKey(n.Node))
		r := core.DecodeRepair(d.Value)
		if !after.Enabled {
			r = core.Repair{Node: n.Node, State: core.RepairOff, Replicas: replicatedOn(n.Node, streams)}
			if r.Replicas == 0 {
				continue
			}
		} else if r.Node != n.Node || r.Failure != n.Revision || r.State == core.RepairOff {
			continue
		}
		repair := describeRepair(&r, streams, now)
		repair.Minor = (r.State == core.RepairBlocked || r.State == core.RepairOff) &&
			now.Sub(time.UnixMilli(int64(n.Since))) < minorFor && !core.HasSpareNode(n.Node, nodes, streams)
		all = append(all, repair)
	}
	return all
}

// replicatedOn counts the streams that have a replica on a node and at least one elsewhere.
func replicatedOn(id core.NodeID, streams []*core.Stream) (n int) {
	for _, s := range streams {
		n += one(s.IsReplicatedOn(id))
	}
	return n
}

func describeRepair(r *core.Repair, streams []*core.Stream, now time.Time) Repair {
	out := Repair{Node: r.Node, State: r.State, BeginsAt: r.BeginsAt, Replicas: r.Replicas}
	replaceable := r.Replicas
	for _, o := range r.Obstacles {
		replaceable -= o.Replicas
		which := findLabel(streams, o.Example)
		if o.Replicas > 1 {
			which += fmt.Sprintf(" and %d more", o.Replicas-1)
		}
		text := strings.ReplaceAll(repairReasons[o.Reason], "{node}", fmt.Sprint(r.Node))
		if o.Reason == core.RepairNoSpace {
			text = fmt.Sprintf("not enough disk space; restart node %d, add a node, or free up %s, starting with node %d",
				r.Node, english.Bytes(o.Bytes), o.Target)
		} else if text == "" { // recorded by a newer release
			text = string(o.Reason)
		}
		out.Obstacles = append(out.Obstacles, RepairObstacle{Reason: o.Reason, Replicas: o.Replicas, Example: o.Example,
			Text: "cannot repair " + which + ": " + text, BytesNeeded: o.Bytes})
	}
	replicas := func(n int) string { return fmt.Sprintf("%s on node %d", english.Count(n, "replica"), r.Node) }
	switch r.State {
	case core.RepairOff:
		out.Text = "automatic repair is off, so " + replicas(r.Replicas) + " will not be replaced (see trine cluster repair-after)"
	case core.RepairPending:
		out.Text = fmt.Sprintf("automatic repair of %s begins in %s unless the node returns", replicas(replaceable), Lasting(out.beginsIn(now)))
	case core.RepairRunning:
		out.Text = "automatic repair is replacing " + replicas(replaceable)
	case core.RepairBlocked:
		out.Text = "automatic repair of " + replicas(r.Replicas-replaceable) + " is blocked"
	default:
		out.Text = fmt.Sprintf("automatic repair has replaced all replicas of node %d; if the node is lost permanently, "+
			"run trine node remove %[1]d", r.Node)
	}
	return out
}

// beginsIn returns the time until a pending repair begins. It is at least a second, because the metadata leader may
// need a moment after the deadline.
func (r *Repair) beginsIn(now time.Time) time.Duration {
	return max(time.UnixMilli(int64(r.BeginsAt)).Sub(now).Round(time.Second), time.Second)
}

func countRepairs(m *metrics.Repairs, c front.Cluster, nodes []core.NodeInfo, streams []*core.Stream) {
	now := front.Time(c)
	repairs := repairsOf(c, nodes, streams, now)
	m.After = time.Duration(RepairAfterOf(c).AfterMs) * time.Millisecond
	for _, state := range []core.RepairState{core.RepairPending, core.RepairRunning, core.RepairBlocked, core.RepairOff} {
		replicas := 0
		for i := range repairs {
			r := &repairs[i]
			blocked := 0
			for _, o := range r.Obstacles {
				blocked += o.Replicas
			}
			switch {
			case state == core.RepairBlocked:
				replicas += blocked
			case state == r.State:
				replicas += r.Replicas - blocked
			}
			if r.State == core.RepairPending {
				m.BeginsIn = r.beginsIn(now)
			}
		}
		addSample(&m.Replicas, replicas, "state", string(state))
	}
}
