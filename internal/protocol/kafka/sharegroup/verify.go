package sharegroup

import (
	"trine/internal/core"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup/store"
)

// A group without members can be reset or deleted, and the leaders of its partitions are not told. Their state in
// memory outlasts the last member if a former member still has a session, for example because its process hangs. The
// state is therefore compared with the store whenever the group may have been empty: after a member has stopped
// fetching, and after a time without fetches.

// verifyAfter is that time. It is well below a member's session timeout.
const verifyAfter = 5 * core.Second

// verifyWait is the shortest time for which a fetch waits during a verification.
const verifyWait = 100 * core.Millisecond

// memberLeft makes the next fetch from each of a group's partitions verify its state.
func (s *Shares) memberLeft(group string) {
	for _, p := range s.byGroup[group] {
		p.trustedUntil = 0
	}
}

// verify is called for each fetch. If the group may have been reset or deleted, it suspends deliveries from the
// partition until the store has responded.
func (s *Shares) verify(p *part, now core.Time) {
	trusted := now < p.trustedUntil
	p.trustedUntil = now + verifyAfter
	if trusted || !p.ready() {
		return
	}
	p.verifying = !p.storeAbsent
	s.cfg.Store(&store.Question{Op: store.Read, Key: p.key}, func(a store.Answer) {
		s.mu.Lock()
		defer s.unlock()
		p.verifying, p.storeAbsent = false, a.Fault == store.Elsewhere
		switch {
		case p.storeAbsent: // deliveries continue during a failover of the store
			p.trustedUntil = 0
		case a.Fault != store.OK || a.Epoch != p.stored.Epoch || a.Created != p.stored.Created:
			s.fail(p, errcode.NotLeaderForPartition) // clients retry, which opens the partition again
		}
		s.tick(p)
		s.moved(p)
	})
}
