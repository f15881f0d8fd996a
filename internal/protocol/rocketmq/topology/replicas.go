package topology

import (
	"trine/internal/core"
	"trine/internal/front/reconcile"
	"trine/internal/front/replicas"
)

// defaultMode returns the mode of a broker that has none of its own, given the cluster's default number of replicas.
func defaultMode(defaultReplicas int, otherwise Mode) Mode {
	if defaultReplicas > 1 {
		return ModeDLedger
	}
	return otherwise
}

// InspectReplicas implements replicas.Subject.Inspect.
func (v *View) InspectReplicas(s *core.Stream) (replicas.Source, reconcile.Mode) {
	q, t := v.ownQueue(s)
	if q == nil || t.Name == TimerTopic {
		return replicas.Unrelated, ""
	}
	g := v.Group(q.Group)
	if !g.HasDefaultMode {
		return replicas.Explicit, ""
	}
	return replicas.Default, g.mode(t.Name)
}
