package topology

import (
	"trine/internal/core"
	"trine/internal/front/replicas"
)

// defaultMode returns the mode of a broker that has none of its own, given the cluster's default number of replicas.
func defaultMode(defaultReplicas int, otherwise Mode) Mode {
	if defaultReplicas > 1 {
		return ModeDLedger
	}
	return otherwise
}

// ReplicaSubject describes RocketMQ's queues to the cluster's default number of replicas.
func (v *View) ReplicaSubject() replicas.Subject {
	return replicas.Subject{Name: "RocketMQ queues", Source: v.replicaSource, Target: v.Target}
}

func (v *View) replicaSource(s *core.Stream) replicas.Source {
	switch q, t := v.ownQueue(s); {
	case q == nil || t.Name == TimerTopic:
		return replicas.Unrelated
	case v.Group(q.Group).HasDefaultMode:
		return replicas.Default
	}
	return replicas.Explicit
}
