package reconcile

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// A change that adds replicas can make a stream less available until they have caught up. A higher minimum of in-sync
// replicas blocks writes, and a Raft group that begins with two voters stops if either one fails. Such a change therefore
// first adds the replicas in an interim mode, in which the leader commits without those that lag or fail.

// interimSuffix ends an interim Mode. No node has the ID 0.
const interimSuffix = ",0"

// InInterimMode reports whether s is waiting for its new replicas before it gets its target's mode.
func InInterimMode(s *core.Stream) bool {
	applied, _ := appliedMode(s)
	return strings.HasSuffix(string(applied), interimSuffix)
}

// StorageNodes returns how many of the nodes can store messages, and how many of those currently accept new replicas.
func StorageNodes(nodes []core.NodeInfo) (all, usable int) {
	for i := range nodes {
		n := &nodes[i]
		if n.Witness {
			continue
		}
		all++
		if n.Alive && !n.Draining {
			usable++
		}
	}
	return all, usable
}

// useInterimMode replaces the target's mode with the interim one if s is not ready for it.
func (t *Target) useInterimMode(c Cluster, s *core.Stream, nodes func() []core.NodeInfo) {
	gainsReplicas := t.Policy.Copies > s.Policy.Copies || InInterimMode(s)
	if (t.Gradual || gainsReplicas) && t.Mode != "" && !s.Policy.Raft() && t.replacesMode(s, recordOf(c, s)) {
		t.Mode, t.Policy = t.nextStep(s, nodes())
	}
}

// nextStep returns the target's mode if s is ready for it, and otherwise the interim one.
func (t *Target) nextStep(s *core.Stream, nodes []core.NodeInfo) (Mode, core.Policy) {
	interim := t.Policy
	if interim.Raft() {
		interim = core.Mirror(interim.Copies, core.FlushEach).WithMinZones(interim.MinZones)
	}
	interim.MinInSync = min(interim.MinInSync, max(s.Policy.MinInSync, 1))
	all, usable := StorageNodes(nodes)
	needed := max(t.Policy.MinInSync, min(t.Policy.Copies, usable))
	twoVoters := needed == 2 && all > 2 || t.Gradual && all == 2
	if t.Policy.Raft() && t.Policy.Copies > 2 && twoVoters && !slices.ContainsFunc(nodes, isWitness) {
		needed = 3
	}
	if interim == t.Policy || s.InSyncCount() >= needed {
		return t.Mode, t.Policy
	}
	return ModeOf(interim) + interimSuffix, interim
}

// Initial returns the replication for a new stream that follows the cluster's default number of replicas, whose target has
// the given mode and policy. With only two nodes, that is the interim mode, because a majority of two would need both.
func Initial(c front.Cluster, mode Mode, p core.Policy) (Mode, core.Policy) {
	if !p.Raft() || c.Version() < core.SafeDefaultsVersion {
		return mode, p
	}
	nodes := c.Nodes()
	if all, _ := StorageNodes(nodes); all != 2 || slices.ContainsFunc(nodes, isWitness) {
		return mode, p
	}
	t := Target{Mode: mode, Policy: p, Gradual: true}
	return t.nextStep(&core.Stream{}, nodes)
}

// WouldBeginWithTwoVoters reports whether s needs the interim mode on its way to a Raft policy. The caller should then
// leave the change to the reconciler, with the labels from Follow.
func WouldBeginWithTwoVoters(s *core.Stream, p core.Policy, nodes []core.NodeInfo) bool {
	t := Target{Mode: ModeOf(p), Policy: p}
	_, next := t.nextStep(s, nodes)
	return p.Raft() && !next.Raft() && !s.Policy.Raft() && s.InSyncCount() == 2
}

func isWitness(n core.NodeInfo) bool { return n.Witness }

// Pending reports whether the reconciler can take another step toward the target's replication.
func (t *Target) Pending(s *core.Stream, nodes []core.NodeInfo) bool {
	applied, _ := appliedMode(s)
	next := t.Mode
	if InInterimMode(s) {
		next, _ = t.nextStep(s, nodes)
	}
	return t.Mode != "" && next != applied
}
