package core

import (
	"fmt"

	"trine/internal/core/wire"
)

// The repair delay is how long a node must be down before its replicas are replaced. A delay of 0 turns
// automatic repair off.
const (
	RepairDelayDefault = 30 * Minute // of a new cluster
	RepairDelayMin     = Second
	RepairDelayMax     = 720 * Hour
)

const (
	// RepairDelayKey is the metadata entry that stores the repair delay. It is absent while automatic repair is off.
	RepairDelayKey = "cluster/repair-after"
	// RepairPrefix is the common prefix of the results of RepairKey.
	RepairPrefix = "cluster/repair/"
	// RebalancingKey is the metadata entry that stores a RepairObstacle while a lack of space blocks rebalancing.
	RebalancingKey = "cluster/rebalancing"
	// NewReplicasKey is the metadata entry that stores a RepairObstacle while requested replicas wait for space.
	NewReplicasKey = "cluster/new-replicas"
)

// RepairKey returns the metadata entry that stores the Repair of a node.
func RepairKey(id NodeID) string { return fmt.Sprint(RepairPrefix, id) }

// EncodeRepairDelay returns the value of RepairDelayKey, or nil if the entry must be absent.
func EncodeRepairDelay(d Time) []byte {
	if d == 0 {
		return nil
	}
	return fmt.Appendf(nil, "%d", d/Millisecond)
}

// DecodeRepairDelay reads the value of RepairDelayKey. It returns 0 if there is no valid delay.
func DecodeRepairDelay(value []byte) Time {
	var ms int64
	if _, err := fmt.Sscanf(string(value), "%d", &ms); err != nil || CheckRepairDelay(ms) != nil {
		return 0
	}
	return Time(ms) * Millisecond
}

// CheckRepairDelay returns an error if a number of milliseconds is neither 0 nor within the limits.
func CheckRepairDelay(ms int64) *Error {
	if ms != 0 && (ms < int64(RepairDelayMin/Millisecond) || ms > int64(RepairDelayMax/Millisecond)) {
		return Fail("set repair delay", Invalid, "%d ms is out of range (use %d s to %d h, or turn automatic repair off)",
			ms, RepairDelayMin/Second, RepairDelayMax/Hour)
	}
	return nil
}

// RepairState is the phase of a Repair. The values are stored, and appear in the HTTP API.
type RepairState string

// The phases of a Repair.
const (
	RepairOff       RepairState = "off"       // automatic repair is turned off
	RepairPending   RepairState = "pending"   // the delay has not elapsed yet
	RepairRunning   RepairState = "running"   // replicas are being replaced
	RepairBlocked   RepairState = "blocked"   // none of the remaining replicas can be replaced
	RepairCompleted RepairState = "completed" // the node has no replicas left
)

// RepairReason is why a replica is not replaced. The values are stored, and appear in the HTTP API.
type RepairReason string

// The reasons for which a replica is not replaced.
const (
	RepairSeveralDown RepairReason = "several_nodes_down"
	RepairZoneDown    RepairReason = "zone_down"
	RepairOnlyReplica RepairReason = "only_replica"
	RepairPinned      RepairReason = "fixed_placement"
	RepairModeChange  RepairReason = "mode_change"
	RepairNoLeader    RepairReason = "no_leader"
	RepairNoTarget    RepairReason = "no_target"
	RepairZoneSpread  RepairReason = "zone_spread"
	RepairNoSpace     RepairReason = "no_space"
)

// Repair is the state of the automatic repair of a node that is down. The metadata leader records it, so that
// every node can report it.
type Repair struct {
	Node      NodeID
	Failure   Revision // NodeInfo.Revision of the node, which identifies the outage
	State     RepairState
	BeginsAt  Stamp // of RepairPending, by the metadata leader's clock
	Started   bool  // replicas have been moved off the node
	Replicas  int   // that remain on the node, including those with an obstacle
	Obstacles []RepairObstacle
}

// RepairObstacle counts the replicas that are not replaced for one reason.
type RepairObstacle struct {
	Reason   RepairReason
	Replicas int
	Example  string // the name of one of the streams

	// With RepairNoSpace, Target is the node that has the most room for the example, and Bytes is the additional free
	// space that all the replicas need.
	Target NodeID
	Bytes  int64
}

// Fields reads or writes the stored form of o.
func (o *RepairObstacle) Fields(c *wire.Coder) {
	c.Text(1, (*string)(&o.Reason))
	wire.Int(c, 2, &o.Replicas)
	c.Text(3, &o.Example)
	wire.Int(c, 4, &o.Target)
	wire.Int(c, 5, &o.Bytes)
}

// DecodeObstacle reads the value of RebalancingKey or NewReplicasKey. It returns the zero value if that is absent or invalid.
func DecodeObstacle(value []byte) RepairObstacle {
	var o RepairObstacle
	if wire.Decode(value, o.Fields) != nil {
		return RepairObstacle{}
	}
	return o
}

// Fields reads or writes the stored form of r.
func (r *Repair) Fields(c *wire.Coder) {
	wire.Int(c, 1, &r.Node)
	wire.Int(c, 2, &r.Failure)
	c.Text(3, (*string)(&r.State))
	wire.Int(c, 4, &r.BeginsAt)
	c.Flag(5, &r.Started)
	wire.Int(c, 6, &r.Replicas)
	wire.List(c, 7, &r.Obstacles, (*RepairObstacle).Fields)
}

// DecodeRepair reads the value of a RepairKey. It returns the zero Repair if the value is absent or invalid.
func DecodeRepair(value []byte) Repair {
	var r Repair
	if wire.Decode(value, r.Fields) != nil {
		return Repair{}
	}
	return r
}

// HasSpareNode reports whether a replicated stream on a node has fewer replicas than the cluster has data nodes.
// Otherwise there is nothing to repair if that node fails.
func HasSpareNode(id NodeID, nodes []NodeInfo, streams []*Stream) bool {
	dataNodes := 0
	for i := range nodes {
		if !nodes[i].Removed && !nodes[i].Witness {
			dataNodes++
		}
	}
	for _, s := range streams {
		if min(len(s.Members), s.Policy.Copies) < dataNodes && s.IsReplicatedOn(id) { // a move adds members
			return true
		}
	}
	return false
}

// IsReplicatedOn reports whether the stream has a replica on a node, and at least one elsewhere.
func (s *Stream) IsReplicatedOn(id NodeID) bool {
	for _, m := range s.Members {
		if m.Node == id {
			return len(s.Members) > 1
		}
	}
	return false
}
