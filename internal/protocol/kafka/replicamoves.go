package kafka

import (
	"slices"

	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
)

// Partition reassignments and leader elections are translated into changes to a stream, with Kafka's error codes
// and messages. A reassignment proceeds as follows:
//
//	            target                       every copy of it in sync
//	replicas ──────────▶ target + removing ──────────────────────────▶ target
//	                            │ cancelled
//	                            └──────────▶ replicas

// Needless says that an election was refused because its outcome is there.
func Needless(err error) bool {
	r, ok := err.(*fault)
	return ok && r.code == errcode.ElectionNotNeeded
}

// Ongoing is a reassignment on its way.
type Ongoing struct {
	Replicas, Adding, Removing []int32
}

// movesOf gives a partition's reassignment, nil where there is none: what only changes who is
// preferred to lead is none.
func movesOf(s *core.Stream) *Ongoing {
	if s == nil || s.From == nil {
		return nil
	}
	o := &Ongoing{Adding: []int32{}, Removing: []int32{}}
	for _, id := range s.To { // a target has no replica until the planner has admitted it
		o.Replicas = append(o.Replicas, int32(id))
		if !slices.Contains(s.From, id) {
			o.Adding = append(o.Adding, int32(id))
		}
	}
	for _, m := range s.Members {
		if !slices.Contains(s.To, m.Node) {
			o.Replicas, o.Removing = append(o.Replicas, int32(m.Node)), append(o.Removing, int32(m.Node))
		}
	}
	if len(o.Adding)+len(o.Removing) == 0 {
		return nil
	}
	return o
}

// Target checks where a partition's replicas shall be, and gives its nodes, the preferred
// leader first, and how many copies its policy is to ask for. to nil: back to where they were.
// resize: another number of replicas than now is allowed.
func Target(s *core.Stream, ns []core.NodeInfo, to []int32, resize bool) ([]core.NodeID, int, error) {
	had := len(s.Members)
	if s.From != nil {
		had = len(s.To)
	}
	if to == nil {
		if movesOf(s) == nil {
			return nil, 0, faultf(errcode.NoReassignmentInProgress, "")
		}
		return s.From, copies(s, had, len(s.From)), nil
	}
	if err := known(ns, s, to); err != nil {
		return nil, 0, err
	}
	if now := replicaCount(s); !resize && now != len(to) {
		return nil, 0, faultf(errcode.InvalidReplicationFactor, "The replication factor is changed from %d to %d",
			now, len(to))
	}
	return nodeIDs(to), copies(s, had, len(to)), nil
}

// replicaCount counts the replicas of a partition before any reassignment.
func replicaCount(s *core.Stream) int {
	if s.From != nil {
		return len(s.From)
	}
	return len(s.Members)
}

// copies is what a policy asks for: a stream that has fewer nodes than it wants goes on
// wanting as many, unless it is given another number.
func copies(s *core.Stream, had, gets int) int {
	if had == gets {
		return s.Policy.Copies
	}
	return gets
}

func known(ns []core.NodeInfo, s *core.Stream, to []int32) error {
	const what = "The manual partition assignment includes "
	if len(to) == 0 {
		return faultf(errcode.InvalidReplicaAssignment, what+"an empty replica list.")
	}
	if len(to) > copiesMax {
		return faultf(errcode.InvalidReplicaAssignment, what+"%d replicas, but the maximum is %d.", len(to), copiesMax)
	}
	ids := slices.Sorted(slices.Values(to))
	for i, id := range ids {
		at := slices.IndexFunc(ns, func(n core.NodeInfo) bool { return int32(n.Node) == id })
		switch {
		case at < 0 || ns[at].Witness:
			return faultf(errcode.InvalidReplicaAssignment, what+"broker %d, but no such broker is registered.", id)
		case i > 0 && ids[i-1] == id:
			return faultf(errcode.InvalidReplicaAssignment, what+"the broker %d more than once.", id)
		case !ns[at].Alive && !isMember(s, core.NodeID(id)):
			return faultf(errcode.InvalidReplicaAssignment, what+"broker %d, which is not alive.", id)
		}
	}
	return nil
}

// Preferred gives the nodes to which a partition is moved so that its first replica leads.
func Preferred(s *core.Stream, ns []core.NodeInfo) ([]core.NodeID, error) {
	first := s.Members[0]
	if s.Leader == first.Node {
		return nil, faultf(errcode.ElectionNotNeeded, "Leader election not needed for topic partition.")
	}
	if !first.InSync || !serves(ns, first.Node) {
		return nil, faultf(errcode.PreferredLeaderNotAvailable, "The preferred leader was not available.")
	}
	if s.From != nil {
		return s.To, nil
	}
	out := make([]core.NodeID, len(s.Members))
	for i, m := range s.Members {
		out[i] = m.Node
	}
	return out, nil
}

// Unclean gives the changes after which a partition without a leader is led by any replica
// that is there, whatever it lacks: its topic's own rule holds again after them.
func Unclean(s *core.Stream, ns []core.NodeInfo) ([]core.Change, error) {
	if s.Leader != 0 && serves(ns, s.Leader) {
		return nil, faultf(errcode.ElectionNotNeeded, "Leader election not needed for topic partition.")
	}
	there := func(m core.Member) bool { return serves(ns, m.Node) }
	if s.Policy.Raft() || !slices.ContainsFunc(s.Members, there) {
		return nil, faultf(errcode.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
	}
	anyone, own := s.Policy, s.Policy
	anyone.Election = core.ElectAny
	return []core.Change{
		{Stream: s.Name, IfID: s.ID, Alter: &core.Alteration{Policy: &anyone}},
		{Stream: s.Name, IfID: s.ID, Alter: &core.Alteration{Policy: &own}},
	}, nil
}

func serves(ns []core.NodeInfo, id core.NodeID) bool {
	return slices.ContainsFunc(ns,
		func(n core.NodeInfo) bool { return n.Node == id && n.Alive && !n.Leaving })
}
