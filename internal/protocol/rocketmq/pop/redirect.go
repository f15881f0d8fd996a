package pop

import (
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/socket"
	"trine/internal/protocol/rocketmq/remoting"
)

// Stranded reports whether a request of c waits for messages that this node cannot deliver.
func (s *Service) Stranded(c *remoting.Conn, now core.Now, r *front.Reach) bool {
	return len(s.stranded(c, now, r)) > 0
}

// Release answers the stranded requests of c as if their time had passed. The caller holds the connection's lock.
func (s *Service) Release(c *remoting.Conn, now core.Now, r *front.Reach) {
	for _, p := range s.stranded(c, now, r) {
		if s.leave(p, false) {
			p.timedOut()
		}
	}
}

func (s *Service) stranded(c *remoting.Conn, now core.Now, r *front.Reach) (all []*pop) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.pops[c]
	if a == nil {
		return nil
	}
	served := func(d *counter) bool { return r.Serves(d.q.Load().Stream.Load()) }
	for p := range a.pops {
		// The ledger is replicated by majority, so an isolated node delivers nothing.
		if now.Mono-p.began >= socket.StrandedWait && (r.Isolated || !slices.ContainsFunc(p.counters, served)) {
			all = append(all, p)
		}
	}
	return all
}

// timedOut answers without messages. Unlike none, it reads no field that a try in progress may write.
func (p *pop) timedOut() {
	idle := pop{Ask: p.Ask, c: p.c, purpose: p.purpose, order: p.order, invisible: p.invisible}
	idle.none(false)
}
