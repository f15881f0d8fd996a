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
	m := s.lendsTo(c, a.Node, a.Consumer.Incarnation, 0)
	if m != nil && len(m.Lends) > 0 { // a receiver applies activations first, so begin another message
		m = &core.Lends{Stream: c.id, Epoch: c.epoch}
		s.lends = append(s.lends, lendsOut{to: a.Node, m: m})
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
	if hd.displaced(&a) {
		hd.graceful = true
		s.ended(from, core.EndedAttachment{Consumer: hd.id, Kind: core.Locked})
		return
	}
	changed := hd.activation == nil || hd.activation.Active != a.Active
	hd.activation = &a
	if changed && hd.attach.WatchActive {
		s.out.Lends = append(s.out.Lends, Lent{Holder: hd.holder, Activation: &a})
	}
}

// displaced reports whether another consumer became the single active one while this one was not registered, and this
// one still has unacknowledged messages. Its client would process them at the same time as the other.
func (hd *holding) displaced(a *core.Activation) bool {
	before := hd.activation
	return before != nil && before.Active && !a.Active && before.Try != a.Try && !hd.attach.Paused && len(hd.held.Ranges()) > 0
}

// claimRank adds to an attachment what the previous leader said about the consumer's turn as the single active
// consumer. The node watches that status even if the holder does not.
func (s *Shard) claimRank(hd *holding, m *core.AttachAsk) {
	if v := s.views[hd.stream]; v == nil || v.Queue == nil || !v.Queue.SingleActive {
		return
	}
	m.WatchActive, m.Rank = true, hd.rank
	m.WasActive = hd.activation != nil && hd.activation.Active
}
