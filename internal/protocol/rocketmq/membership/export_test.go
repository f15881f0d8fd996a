package membership

import (
	"trine/internal/core"
	"trine/internal/front"
)

type (
	MemberDocument = member
	Lock           = lock
	LockDocument   = lockDocument
	LockRequest    = lockRequest
	QueueID        = queueID
)

const (
	LockLifetimeMs  = lockLifetimeMs
	InterruptionMax = interruptionMax
	DepartureGapMax = departureGapMax
)

func (q queueID) Key() string { return q.key() }

func (ls *Locks) Read(group string) LockDocument {
	d, _ := ls.read(ls.node.Cluster().Get, group, 0)
	return d
}

func (ls *Locks) TrackedDocuments() int { return len(ls.documents) }

// LockSession returns a session that has requested locks as a client, on a node that verifies locks until a time.
func (r *Registry) LockSession(client string, verifyUntil core.Stamp) *Session {
	r.Locks.verifyUntil.Store(int64(verifyUntil))
	return &Session{registry: r, lockClientID: client}
}

// Sessions returns the sessions of a client.
func (r *Registry) Sessions(client string) []*Session { return r.clients.sorted(client) }

func (r *Registry) RestoreScheduled() bool { return r.restoreScheduled }

// GroupCounts returns the numbers of the session's producer and consumer groups.
func (s *Session) GroupCounts() (producers, consumers int) {
	return len(s.producerGroups), len(s.consumerGroups)
}

func (r *Registry) ConsumerSessions(group string) int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.consumers[group])
}

func (r *Registry) SetReach(reach *front.Reach) { r.reach = func() *front.Reach { return reach } }
