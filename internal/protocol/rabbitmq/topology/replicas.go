package topology

import (
	"trine/internal/core"
	"trine/internal/front/replicas"
)

// SetDefaultReplicas tells the view the cluster's default number of replicas.
func (v *View) SetDefaultReplicas(n int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.policies.replicas = n
}

// replicaSource returns what decides the number of a queue's replicas.
func (e *Effective) replicaSource(l Label) replicas.Source {
	switch {
	case !l.Durable || l.Exclusive:
		return replicas.Unrelated
	case e.kind(l) != Classic || e.HaMode != "" || e.TrineCopies > 0:
		return replicas.Explicit
	}
	return replicas.Default
}

// classicReplicas returns the size of a classic queue's Raft group, or 0 if the queue has none. Such a queue keeps the
// settings of a classic queue, so only its replication resembles that of a quorum queue.
func (e *Effective) classicReplicas(l Label) int {
	n := e.replicas
	if e.TrineCopies > 0 {
		n = e.TrineCopies
	}
	if e.replicas <= 1 || n <= 1 || !l.Durable || l.Exclusive || e.kind(l) != Classic || e.HaMode != "" {
		return 0
	}
	return n
}

// ReplicaSource implements replicas.Subject.Source.
func (v *View) ReplicaSource(s *core.Stream) replicas.Source {
	q := v.Governed(s)
	if q == nil {
		return replicas.Unrelated
	}
	e := v.Effective(q.VHost, q.Name, q.Label)
	return e.replicaSource(q.Label)
}
