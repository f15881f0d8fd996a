package pop

import (
	"trine/internal/core"
	"trine/internal/protocol/rocketmq/pop/ledger"
	"trine/internal/protocol/rocketmq/remoting"
)

// Cancel ends the polling time of a request whose client no longer waits. A try that is in progress can still respond
// with messages. The caller holds the connection's lock.
func (s *Service) Cancel(c *remoting.Conn, opaque int32) {
	var found *pop
	s.mu.Lock()
	if a := s.pops[c]; a != nil {
		for p := range a.pops {
			if p.Opaque() == opaque {
				found, p.canceled = p, true
				break
			}
		}
	}
	s.mu.Unlock()
	if found == nil {
		return
	}
	idle := s.leave(found, true)
	if idle {
		found.none(false)
	}
}

// endOutdated ends the polling time of requests whose topic now has other queues or permissions. Their clients then
// send new requests.
func (s *Service) endOutdated() {
	changes := s.view.QueueChanges()
	previous := s.queueChanges.Swap(changes)
	if previous == changes {
		return
	}
	var outdated []*pop
	s.mu.Lock()
	for _, a := range s.pops {
		for p := range a.pops {
			if t := s.view.Topic([]byte(p.topic)); p.waits && t != nil && !t.SameQueues(p.known) {
				outdated, p.canceled = append(outdated, p), true
			}
		}
	}
	s.mu.Unlock()
	for _, p := range outdated {
		idle := s.leave(p, true)
		if idle {
			p.c.Locked(func(core.Now) { p.none(false) })
		}
	}
}

// releaseUndelivered makes the messages visible that were taken for a connection that has closed meanwhile. This does
// not count as a delivery.
func (s *Service) releaseUndelivered(p *pop, parts []*part) {
	var entries [][]byte
	for _, t := range parts {
		if p.purpose != taking || t.refused || t.same { // the client may have received the first response to that attempt
			continue
		}
		for i := 0; i < len(t.counts); i += 2 {
			held := ledger.Held{Offset: core.Offset(t.counts[i]), At: t.take.At}
			release := ledger.Extend{Key: t.d.Key, Held: held, Now: held.At, Until: held.At + 1, Uncounted: true}
			entries = append(entries, release.Encode())
		}
	}
	if len(entries) > 0 {
		s.clerk.Write(entries, nil)
	}
}
