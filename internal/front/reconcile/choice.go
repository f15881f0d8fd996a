package reconcile

import (
	"bytes"
	"cmp"

	"trine/internal/core"
)

// A stream's labels record whether an operator chose its replication, so that the cluster's default number of replicas
// changes exactly the streams that follow it. Backups and standby links copy the record. chosenField is one of:
//
//   - The mode that the configuration specified apart from that default when the operator made the choice. The choice
//     lasts until that mode changes.
//   - notChosen, for a stream from another cluster that has kept the replication that was configured there.
//   - Absent, for a stream that follows this cluster's configuration. Releases before 0.13.0 recorded no choice, so a
//     stream that differs from its unreplicated configuration also counts as chosen.

const notChosen = "no"

// baseMode returns the configured mode apart from the cluster's default number of replicas.
func (t *Target) baseMode() Mode { return cmp.Or(t.Unreplicated.Mode, t.Mode) }

// Choose returns the labels for an operator's change of a stream's replication.
func (t *Target) Choose(labels []byte) []byte {
	if t.Mode == "" {
		return labels
	}
	return withField(labels, chosenField, string(t.baseMode()))
}

// isChosen reports whether s has an operator's choice that is still in effect.
func (t *Target) isChosen(s *core.Stream, r record) bool {
	switch value := Mode(field(s.Labels, chosenField)); value {
	case notChosen:
		return false
	case "":
		return r.applied != "" && r.applied == t.Unreplicated.Mode && s.Policy != t.Unreplicated.Policy
	default:
		return value == t.baseMode() || r.origin == otherCluster
	}
}

// choice returns the value of chosenField after a comparison that leaves the replication of s as it is.
func (t *Target) choice(s *core.Stream, r record) string {
	switch {
	case t.isChosen(s, r):
		return string(t.baseMode())
	case s.Policy != t.Policy && (r.origin == otherCluster && followedConfiguration(&s.Definition) || hasNoChoice(s.Labels)):
		return notChosen
	}
	return ""
}

func hasNoChoice(labels []byte) bool { return string(field(labels, chosenField)) == notChosen }

// followedConfiguration reports whether a stream's replication came from the configuration of some cluster.
func followedConfiguration(d *core.Definition) bool {
	return hasNoChoice(d.Labels) || len(field(d.Labels, chosenField)) == 0 && hasRecordedPolicy(d)
}

func hasRecordedPolicy(d *core.Definition) bool {
	mode, _, _ := bytes.Cut(field(d.Labels, configuredField), []byte("@"))
	return Mode(mode) == ModeOf(d.Policy)
}

// HasConfiguredPolicy reports whether s has the replication that was last configured, here or in the cluster that it came
// from. It is false if that configuration lists nodes, or has another number of replicas.
func HasConfiguredPolicy(s *core.Stream) bool {
	return hasRecordedPolicy(&s.Definition) || hasNoChoice(s.Labels)
}

// Restored returns the labels for a stream from a backup. It keeps its replication until the configuration changes,
// unless it lacks only the replicas that the cluster gives such streams by default.
func Restored(d *core.Definition) []byte {
	labels := d.Labels
	if followedConfiguration(d) {
		labels = withField(labels, chosenField, notChosen)
	}
	return withField(withField(labels, verifiedField, ""), configuredField, restored)
}

// Follow returns labels with which the reconciler gives s its configured replication, and forgets any operator's choice.
// New replicas catch up first.
func Follow(s *core.Stream, labels []byte) []byte {
	return withField(withField(labels, chosenField, ""), configuredField, "pending"+interimSuffix+roleSuffix(s))
}
