package reconcile

import (
	"bytes"
	"fmt"
	"slices"

	"trine/internal/core"
)

// Target is what the configuration specifies for one stream. It must depend only on the cluster metadata.
type Target struct {
	Mode   Mode // empty: the replication stays as it is
	Policy core.Policy
	Nodes  func() []core.NodeID // returns the placement for a change of Mode; may be nil

	// Gradual is set if Policy comes from the cluster's default, which must never make a stream less available. See gradual.go.
	Gradual bool
	// Unreplicated is set if the cluster's default number of replicas has changed Mode and Policy, and contains what they
	// would be without it. That default does not replace an operator's choice.
	Unreplicated struct {
		Mode   Mode
		Policy core.Policy
	}

	// FlushesByDefault is set if the configuration specifies no flush policy, and the default one applies. See flush.go.
	FlushesByDefault bool

	Queue *core.QueueSettings // nil if the stream already has the right ones
	Keep  *core.Keep          // nil: the retention stays as it is

	// Inherited is set if Keep can come from the defaults of the nodes, which backups and links do not copy. A stream from
	// another cluster or an earlier release then keeps a longer retention until Keep lowers that limit.
	Inherited bool
	// Disputed is set while the nodes disagree about Keep. The retention is not shortened then.
	Disputed bool
	// Unconfigured is set if no policy matches the stream. One that came from another cluster without its policy keeps its
	// queue settings and retention for as long as that is so.
	Unconfigured bool
}

// alteration returns what has to change for s to match the target, or nil.
func (t *Target) alteration(c Cluster, s *core.Stream) *core.Alteration {
	r := recordOf(c, s)
	a, labels := core.Alteration{Queue: t.Queue}, s.Labels
	if t.Mode != "" && !s.Changing {
		labels = withField(labels, configuredField, string(t.Mode)+roleSuffix(s))
		choice := t.choice(s, r)
		if t.replacesMode(s, r) {
			a.Policy, a.At = t.replication(s)
			choice = ""
		}
		labels = withField(labels, chosenField, choice)
		if needsVerification(s) {
			labels = withField(labels, verifiedField, permanent)
		}
	}
	keep, kept := t.retention(s, r.origin)
	if keep != s.Keep {
		a.Keep = new(keep)
	}
	imported := r.origin == otherCluster || string(field(s.Labels, keptField)) == keptAll
	if t.Unconfigured && imported && (a.Queue != nil || a.Keep != nil) {
		a.Queue, a.Keep, kept = nil, nil, keptAll
	}
	if t.Mode != "" || t.Keep != nil {
		labels = withField(labels, keptField, kept)
	}
	if !bytes.Equal(labels, s.Labels) {
		a.Labels = labels
	}
	if a.Policy == nil && a.Keep == nil && a.Queue == nil && a.Labels == nil {
		return nil
	}
	return new(a)
}

// replacesMode reports whether s must get the target's replication.
func (t *Target) replacesMode(s *core.Stream, r record) bool {
	switch {
	case t.Mode == r.applied || t.isChosen(s, r):
		return false
	case r.origin == otherCluster:
		return t.Unreplicated.Mode != "" && s.Policy == t.Unreplicated.Policy
	case r.origin == configuredHere && !r.altered:
		return true
	}
	return safer(t.Policy, s) && t.mayHaveMissed(s, r.applied)
}

// mayHaveMissed reports whether the change from the previous mode may not have reached s, because a setting that it
// concerns still has its previous value. Otherwise, any difference from the target is an override.
func (t *Target) mayHaveMissed(s *core.Stream, previous Mode) bool {
	actual := ModeOf(s.Policy)
	for i := range min(len(actual), len(previous)) {
		if previous[i] != t.Mode[i] && previous[i] == actual[i] {
			return true
		}
	}
	return previous == ""
}

// replication returns the policy and the placement for s, or nil if it has them.
func (t *Target) replication(s *core.Stream) (*core.Policy, []core.NodeID) {
	var at []core.NodeID
	if t.Nodes != nil {
		at = t.Nodes()
	}
	if t.Policy == s.Policy && (at == nil || slices.Equal(at, s.At)) {
		return nil, nil
	}
	return new(t.Policy), at
}

// Retention returns the retention that the reconciler would give s. Use it to apply a change without waiting for that.
func (t *Target) Retention(c Cluster, s *core.Stream) core.Keep {
	keep, _ := t.retention(s, recordOf(c, s).origin)
	return keep
}

// retention returns the retention for s, and the value of keptField.
func (t *Target) retention(s *core.Stream, origin origin) (keep core.Keep, kept string) {
	if t.Keep == nil {
		return s.Keep, ""
	}
	longer := Lengthen(*t.Keep, s.Keep)
	if !t.Inherited || longer == *t.Keep && !t.Disputed {
		return *t.Keep, ""
	}
	kept = string(field(s.Labels, keptField))
	configured := fmt.Sprint(t.Keep.MsMax, t.Keep.BytesMax, t.Keep.Compact)
	switch {
	case origin != configuredHere:
		return longer, configured
	case t.Disputed || kept == configured:
		return longer, kept
	}
	previous := *t.Keep
	_, err := fmt.Sscan(kept, &previous.MsMax, &previous.BytesMax, &previous.Compact)
	keep = ChangeRetention(s.Keep, previous, *t.Keep)
	if err != nil || keep == *t.Keep { // it has kept nothing, or no longer does
		return *t.Keep, ""
	}
	return keep, configured
}

// ChangeRetention returns a stream's retention after the configured one has changed. The actual retention can be longer
// than both, and only a limit that the change lowers is shortened.
func ChangeRetention(actual, from, to core.Keep) core.Keep {
	longer := Lengthen(to, from)
	if longer.MsMax != to.MsMax {
		actual.MsMax = to.MsMax
	}
	if longer.BytesMax != to.BytesMax {
		actual.BytesMax = to.BytesMax
	}
	if longer.Compact != to.Compact {
		actual.Compact = to.Compact
	}
	if to.TombstoneMs < from.TombstoneMs {
		actual.TombstoneMs = to.TombstoneMs
	}
	if to.CompactLagMs < from.CompactLagMs {
		actual.CompactLagMs = to.CompactLagMs
	}
	return Lengthen(to, actual)
}

// Lengthen returns k, changed so that it deletes no record that other keeps.
func Lengthen(k, other core.Keep) core.Keep {
	longer := func(a, b int64) int64 {
		if a == 0 || b == 0 {
			return 0
		}
		return max(a, b)
	}
	k.MsMax, k.BytesMax = longer(k.MsMax, other.MsMax), longer(k.BytesMax, other.BytesMax)
	k.Compact = k.Compact && other.Compact
	if k.Compact {
		k.TombstoneMs, k.CompactLagMs = max(k.TombstoneMs, other.TombstoneMs), max(k.CompactLagMs, other.CompactLagMs)
	}
	return k
}

// safer reports whether p protects messages better than the policy of s, and is weaker in no respect. It is false
// if the replicas of s might not satisfy p's minimums, because the stream would then reject writes.
func safer(p core.Policy, s *core.Stream) bool {
	now := s.Policy
	return p != now && p.Copies >= now.Copies && p.Commit >= now.Commit && p.Flush >= now.Flush && p.MinZones == now.MinZones &&
		(p.Raft() || p.MinInSync >= now.MinInSync) && p.MinInSync <= max(now.MinInSync, len(s.Members)) &&
		(p.Election == now.Election || p.Election == core.ElectInSync || p.Raft())
}
