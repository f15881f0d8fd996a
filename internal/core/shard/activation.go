package shard

import (
	"trine/internal/core"
	"trine/internal/core/queue"
)

// sendActivation tells a consumer's node whether the consumer is active.
func (s *Shard) sendActivation(c *copyOf, a *queue.Activation, try uint32) {
	x := core.Activation{Consumer: a.Consumer.ID, Try: try, Active: a.Active}
	if a.Consumer.Incarnation == s.cfg.Self.Incarnation {
		s.activated(s.cfg.Self.Node, c.epoch, x)
		return
	}
	m := s.lendsTo(c, a.Node, a.Consumer.Incarnation)
	if m != nil && len(m.Lends) > 0 { // a receiver applies activations first, so begin another message
		m = &core.Lends{Stream: c.id, Epoch: c.epoch}
		s.lends = append(s.lends, lendsOut{a.Node, m})
	}
	if m != nil {
		m.Active = append(m.Active, x)
	}
}

// activated passes a consumer's status to its holder. Each attachment reports the status again, so it may be unchanged.
func (s *Shard) activated(from core.NodeID, epoch core.Epoch, a core.Activation) {
	hd := s.holdings[a.Consumer]
	if hd == nil || hd.gone || hd.asked != from || epoch < hd.epoch || a.Try != hd.try {
		return
	}
	if hd.activation == nil || hd.activation.Active != a.Active {
		hd.activation = &a
		s.out.Lends = append(s.out.Lends, Lent{Holder: hd.holder, Activation: &a})
	}
}
