package drill

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Topology is the shape of a cluster. The zero value is three nodes without zones.
type Topology struct {
	Nodes   int           // including the witness; 0: three
	Zones   int           // including the witness's; 0: nodes have no --rack
	Witness bool          // the last node is a witness, alone in the last zone
	Grow    bool          // nodes 1 to 3 form zone 1; the others join after the queues and topics exist
	Latency time.Duration // between zones, in each direction
}

// maxNodes is limited by the proxies' addresses, which have one decimal digit for each end.
const maxNodes = 9

func (t Topology) size() int { return cmp.Or(t.Nodes, nodes) }

// dataNodes returns the number of nodes that store messages. They are numbered from 1.
func (t Topology) dataNodes() int {
	if t.Witness {
		return t.size() - 1
	}
	return t.size()
}

// dataZones returns the number of zones that store messages.
func (t Topology) dataZones() int {
	if t.Witness && t.Zones > 0 {
		return t.Zones - 1
	}
	return t.Zones
}

// replicas returns the replication factor of the drill's queues and topics. Two sites need two
// replicas each, so that either one alone satisfies min.insync.replicas=2.
func (t Topology) replicas() int {
	if t.dataZones() == 2 {
		return min(4, t.dataNodes())
	}
	return nodes
}

// zone returns a node's zone, from 1. Consecutive nodes share a zone, which is the hard case for
// a placement that ignores zones. Without zones, each node counts as its own.
func (t Topology) zone(node int) int {
	switch {
	case t.Zones == 0:
		return node
	case node > t.dataNodes():
		return t.Zones
	case !t.Grow:
		return 1 + (node-1)*t.dataZones()/t.dataNodes()
	case node <= nodes:
		return 1
	}
	return 2 + (node-nodes-1)*(t.dataZones()-1)/(t.dataNodes()-nodes)
}

// members returns the nodes of a zone, in order.
func (t Topology) members(zone int) []int {
	return slices.DeleteFunc(firstNodes(t.size()), func(n int) bool { return t.zone(n) != zone })
}

// sharedZones reports whether some zone has more than one node.
func (t Topology) sharedZones() bool { return t.Zones > 0 && t.Zones < t.size() }

// firstNodes returns 1 to n.
func firstNodes(n int) []int {
	all := make([]int, n)
	for i := range all {
		all[i] = i + 1
	}
	return all
}

func (t Topology) validate() error {
	switch {
	case t.size() < nodes || t.size() > maxNodes:
		return fmt.Errorf("invalid --nodes %d (use %d to %d)", t.Nodes, nodes, maxNodes)
	case t.Zones != 0 && (t.Zones < 3 || t.Zones > t.size()):
		return fmt.Errorf("invalid --zones %d (use 3 to %d; a majority must remain when one zone is lost)", t.Zones, t.size())
	case t.Zones == 0 && (t.Witness || t.Grow || t.Latency != 0):
		return errors.New("--witness, --grow and --zone-latency require --zones")
	case t.Latency < 0:
		return fmt.Errorf("invalid --zone-latency %v: it must not be negative", t.Latency)
	case t.Witness && t.dataNodes() < 4:
		return errors.New("--witness requires at least 5 nodes: two zones with two nodes each, and the witness")
	case t.Grow && t.dataNodes() < nodes+t.dataZones()-1:
		return fmt.Errorf("--grow requires %d nodes for the first zone and at least one node for each additional zone", nodes)
	case t.Grow && (t.Witness || t.Latency > 0):
		return errors.New("--grow cannot be combined with --witness or --zone-latency")
	}
	return nil
}

// String describes the topology for reports.
func (t Topology) String() string {
	s := fmt.Sprintf("%d nodes", t.size())
	if t.Zones > 0 {
		s += fmt.Sprintf(" in %d zones", t.Zones)
	}
	if t.Witness {
		s += ", including a witness"
	}
	if t.Grow {
		s += ", expanded from one zone"
	}
	if t.Latency > 0 {
		s += fmt.Sprintf(", %v latency between zones in each direction", t.Latency)
	}
	return s
}
