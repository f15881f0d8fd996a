package shard

import (
	"trine/internal/core"
	"trine/internal/core/shard/peers"
)

// replicate takes what another copy of a stream says.
func (s *Shard) replicate(p *peers.Peer, m *core.Replicate) {
	c := s.get(m.Stream)
	if m.Stream == core.CatalogStream {
		if m.From != p.ID.Disk && s.peers.DiskFailed(m.From) {
			return // it was relayed for a leader that has failed since, and would end the search for the next one
		}
		c = s.agreed
		s.lease.Admit(m)
	}
	if c == nil || c != s.agreed && m.Gen > c.Gen {
		s.of(m.Stream).early(p, m)
		return
	}
	if m.Type != core.RepQuiet || m.Reject {
		c.elections.Activate()
	}
	if c.modechange.Forced || c.storage.AwaitsRegistration() || s.elections.Ignores(&c.elections, p, m, c.storage.Empty) {
		return
	}
	if !s.lease.Allows(&c.Replica, m) && !c.elections.FromRetiring(m) {
		c.Log.Remind(c.Now())
		c.Mark()
		return
	}
	if m.Type == core.RepCheckpoint && c != s.agreed && m.Checkpoint != nil && !c.Witness {
		s.rebuild.CatchUp(s.loop, &c.rebuild, p.Node, m)
		return
	}
	if m.Type == core.RepAppend {
		c.delivery.Following(p.Node)
		admitted := c.storage.AdmitAppend(m)
		if !admitted {
			return
		}
	}
	c.Log.Step(c.Now(), m)
	if c.elections.Dormant && c.Log.Status().Quiet {
		c.elections.Activate()
	}
	if c.Mark(); m.Type == core.RepPreVote && c.Raft {
		s.elections.PreVoted(&c.elections, m)
	}
}

// early keeps what is said of a stream that this node has not applied yet: its
// making, or its change of kind, is on its way.
func (s *Shard) early(p *peers.Peer, m *core.Replicate) {
	if len(s.earlies) >= earliesMax {
		s.earlies[0], s.earlies = earlyMessage{}, s.earlies[1:]
	}
	s.earlies = append(s.earlies, earlyMessage{p, p.ID.Incarnation, m, s.loop.Now.Mono + core.Second})
}

const earliesMax = 4096

type earlyMessage struct {
	p     *peers.Peer
	run   core.Incarnation
	m     *core.Replicate
	until core.Time
}

// lateDelivery hands on what was early, once its stream is here.
func (s *Shard) lateDelivery() {
	all := s.earlies
	s.earlies = nil
	for _, e := range all {
		switch c := s.copies[e.m.Stream]; {
		case c != nil && e.m.Gen <= c.Gen:
			if e.p.Up && e.p.ID.Incarnation == e.run {
				s.replicate(e.p, e.m)
			}
		case s.loop.Now.Mono < e.until:
			s.earlies = append(s.earlies, e)
		}
	}
}
