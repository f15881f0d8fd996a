package shard

import (
	"slices"

	"trine/internal/core"
)

// lent brings what another node's queue lends to consumers of this one.
//
// A node whose lease is over may have been held dead, and what it was lent given to
// others: it accepts no delivery then, and asks again once it has its lease. The same applies to
// what arrives from a leader with which it has lost contact: that may have been under way for long.
func (s *Shard) lent(p *peer, m *core.Lends) {
	if t := s.targets[m.Stream]; t != nil && (!s.sure() || p.Silent()) {
		t.missed = true
		s.pend(t)
		return
	}
	for _, a := range m.Active {
		s.activated(p.node, m.Epoch, a)
	}
	for i := range m.Lends {
		s.hand(m.Stream, p.node, m.Epoch, &m.Lends[i])
	}
	for _, d := range m.Drained {
		s.drained(p.node, d)
	}
	for _, e := range m.Ended {
		s.ended(p.node, e)
	}
}

// hand gives one message to its consumer. From another than the leader that it is
// attached to it is not taken: that leader's successor lends it again.
func (s *Shard) hand(stream core.StreamID, from core.NodeID, epoch core.Epoch, l *core.Lend) {
	hd := s.holdings[l.Consumer]
	if hd == nil || hd.gone || hd.stream != stream {
		return
	}
	if hd.asked != from || epoch < hd.epoch || l.Try != hd.try {
		return
	}
	if hd.attach.Settled {
		s.accept(hd, l.Offset)
	} else if !hd.held.Add(l.Offset) {
		return // it has it already
	}
	if !hd.attach.Renew && hd.attach.Messages > 0 {
		hd.attach.Messages--
	}
	hd.attach.Bytes = max(1, hd.attach.Bytes-int64(len(l.Record.Value)))
	if n := len(s.out.Lends); n > 0 && s.out.Lends[n-1].Holder == hd.holder && s.out.Lends[n-1].Lends != nil {
		s.out.Lends[n-1].Lends = append(s.out.Lends[n-1].Lends, *l)
		return
	}
	s.out.Lends = append(s.out.Lends, Lent{Holder: hd.holder, Lends: []core.Lend{*l}})
}

// accept settles a message for a consumer that acknowledges nothing itself, now that it gets
// it. Its queue's leader has it as delivered until it hears that: a message that is lost on the
// way, or comes from a leader that is none any more, is delivered again.
func (s *Shard) accept(hd *holding, o core.Offset) {
	t := s.target(hd.stream)
	s.touch(t)
	if n := len(t.settled); n > 0 && t.settled[n-1].Consumer == hd.id {
		vs := t.settled[n-1].Verdicts
		if last := &vs[len(vs)-1]; last.To == o-1 && last.Outcome == core.Accept {
			last.To = o
			return
		}
		t.settled[n-1].Verdicts = append(vs, core.Verdict{From: o, To: o, Outcome: core.Accept})
		return
	}
	t.settled = append(t.settled, core.Settle{Stream: hd.stream, Consumer: hd.id,
		Verdicts: []core.Verdict{{From: o, To: o, Outcome: core.Accept}}})
}

func (s *Shard) drained(from core.NodeID, d core.DrainedCredit) {
	hd := s.holdings[d.Consumer]
	if hd == nil || hd.gone || hd.asked != from {
		return
	}
	if d.Try != 0 && d.Try != hd.try {
		return // the messages before it were discarded, and the current attachment is drained again
	}
	hd.drain = false
	if hd.attach.Messages > 0 && !hd.attach.Renew {
		hd.attach.Messages = 0
	}
	s.out.Lends = append(s.out.Lends, Lent{Holder: hd.holder, Drained: &d})
}

func (s *Shard) ended(from core.NodeID, e core.EndedAttachment) {
	hd := s.holdings[e.Consumer]
	if hd == nil || hd.asked != from {
		return
	}
	s.drop(hd)
	if !hd.gone {
		s.attachFailed(hd, &core.Error{Op: "consume", Kind: e.Kind})
	}
	s.detach(s.target(hd.stream), hd, nil) // it may have been attached again since the queue ended it
}

// holds attaches this node's consumers of some streams to the sender, who leads them
// now. What this node still believes of an older leadership is over.
func (s *Shard) holds(p *peer, m *core.Holds) {
	streams := make([]core.StreamID, 0, len(m.Leads))
	for _, l := range m.Leads {
		owner := s.of(l.Stream)
		t := owner.targets[l.Stream]
		if t == nil || l.Epoch < t.epoch {
			streams = append(streams, l.Stream)
			continue
		}
		t.claims = 0
		for _, hd := range t.holdings {
			switch { // the sender may have been asked before it could say yes
			case hd.stands:
			case hd.asked == p.node && hd.epoch == l.Epoch:
				hd.late = true // if it said yes, another attachment would lose what it lends to this one
				t.claims = p.node
			default:
				hd.asked = 0
			}
		}
		if t.claims == 0 {
			streams = append(streams, l.Stream)
		}
		owner.stray(t)
		owner.aimAt(t, p.node, l.Epoch)
	}
	if len(streams) > 0 {
		s.send(p.node, &core.Held{Streams: streams})
	}
}

// attachedAgain tells a leader that asked who holds what, once its late answers have come.
func (s *Shard) attachedAgain(t *target) {
	if t.claims != 0 && !slices.ContainsFunc(t.holdings, func(hd *holding) bool { return hd.late }) {
		s.send(t.claims, &core.Held{Streams: []core.StreamID{t.id}})
		t.claims = 0
	}
}

// aimAt points all that is under way at a leadership, unless it is there already.
func (s *Shard) aimAt(t *target, leader core.NodeID, epoch core.Epoch) {
	if t.leader == leader && t.epoch == epoch && !t.stale {
		return
	}
	if t.leader != leader || t.epoch != epoch {
		t.unsent()
		for _, hd := range t.holdings {
			hd.asked = 0
		}
	}
	t.leader, t.epoch, t.stale = leader, epoch, false
	s.reattach(t)
	s.touch(t)
}
