package shard

import "trine/internal/core"

// replicate takes what another copy of a stream says.
func (s *Shard) replicate(p *peer, m *core.Replicate) {
	c := s.copies[m.Stream]
	if m.Stream == core.CatalogStream {
		if s.relayedByFailed(p, m) {
			return
		}
		c = s.agreed
		s.spare(m)
	}
	if c == nil || c != s.agreed && m.Gen > c.gen {
		s.of(m.Stream).early(p, m)
		return
	}
	c.dormant = false
	if c.alone || s.abstains(c, m) || s.obstructsElection(p, c, m) {
		return
	}
	if !s.forgets(c, m) && !s.asksRelease(c, m) {
		c.rep.Remind(s.now.Mono)
		s.mark(c)
		return
	}
	if m.Type == core.RepCheckpoint && c != s.agreed && m.Checkpoint != nil && !s.bare(c) {
		s.beginCatchUp(p, c, m)
		return
	}
	if m.Type == core.RepAppend {
		c.ledBy = p.node
		if s.congested && c.raft && c != s.agreed {
			return // each group would add its window to what waits; Raft sends the entries again
		}
	}
	c.rep.Step(s.now.Mono, m)
	s.mark(c)
	if m.Type == core.RepPreVote && c.raft {
		s.advanceElection(c, m)
	}
}

// early keeps what is said of a stream that this node has not applied yet: its
// making, or its change of kind, is on its way.
func (s *Shard) early(p *peer, m *core.Replicate) {
	if len(s.earlies) >= earliesMax {
		s.earlies[0], s.earlies = earlyMessage{}, s.earlies[1:]
	}
	s.earlies = append(s.earlies, earlyMessage{p, p.id.Incarnation, m, s.now.Mono + core.Second})
}

const earliesMax = 4096

type earlyMessage struct {
	p     *peer
	run   core.Incarnation
	m     *core.Replicate
	until core.Time
}

// lateDelivery hands on what was early, once its stream is here.
func (s *Shard) lateDelivery() {
	if len(s.earlies) == 0 {
		return
	}
	all := s.earlies
	s.earlies = nil
	for _, e := range all {
		c := s.copies[e.m.Stream]
		switch {
		case c != nil && e.m.Gen <= c.gen:
			if e.p.up && e.p.id.Incarnation == e.run {
				s.replicate(e.p, e.m)
			}
		case s.now.Mono < e.until:
			s.earlies = append(s.earlies, e)
		}
	}
}
