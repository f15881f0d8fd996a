package sharegroup

import (
	"trine/internal/core"
	"trine/internal/protocol/kafka/sharegroup/store"
)

// A delivery counts toward the limit if its lock expires or its session ends, because the record may have crashed the
// member. Deliveries that this node has disrupted are exempt, so that its own failures do not archive a record.

// stallMin is the longest time between two checks of a partition's locks, and the delay of a check that shows that the
// node was frozen. Their sum is below the request timeouts of clients.
const stallMin = 2 * core.Second

// Exempt exempts the current deliveries of a connection's sessions. Call it before Closed if the node has closed the
// connection.
func (s *Shares) Exempt(owner any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.sessions {
		if x.owner != owner {
			continue
		}
		for _, p := range s.byGroup[x.group] {
			p.exempt(x.id)
		}
	}
}

// ExemptPartition exempts a group's current deliveries from a partition that cannot accept acknowledgments.
func (s *Shares) ExemptPartition(group string, at Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.parts[store.Key{Group: group, Topic: at.Topic, Partition: at.Index}]; p != nil {
		p.exempt("")
	}
}

// exemptIfStalled exempts all current deliveries if the check of their locks is overdue.
func (p *part) exemptIfStalled(now core.Time) {
	if p.tickAt != 0 && now-p.tickAt >= stallMin {
		p.exempt("")
	}
}

func (p *part) exempt(member string) {
	if p.records != nil {
		p.records.Exempt(member)
	}
}
