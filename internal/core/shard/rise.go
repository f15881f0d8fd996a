package shard

import "trine/internal/core"

// A group that slept has no leader in the moment that an append wakes it: its last leader
// stands for election first. What a node entered is entered again by its session. A client's
// own batch is sent once, so that it waits here, in order, instead of being refused: a client
// that is told "not the leader" asks who leads, and some do so after seconds only.

// riseWait is how long a batch waits for the election, at most.
const riseWait = core.Second

// rising is a batch that waits.
type rising struct {
	enter *core.Enter
	who   asker
	wait  core.Time // as it was asked
	until core.Time
}

// risesOr keeps a batch that its copy cannot take because it slept; else it is refused.
func (s *Shard) risesOr(c *copyOf, m *core.Enter, wait core.Time, who asker, err error) {
	if who.flight != nil || who.peer != nil && m.Copied == nil || !c.raft || !c.leads || c.rep.Status().Leads {
		s.refuse(who, core.AsError("append", err))
		return
	}
	s.waitsToRise(c, m, wait, who)
	s.timers.Add(c.rising[0].until, func() { s.risen(c) })
}

func (s *Shard) waitsToRise(c *copyOf, m *core.Enter, wait core.Time, who asker) {
	c.rising = append(c.rising, rising{m, who, wait, s.now.Mono + min(wait, riseWait)})
}

// risen enters what waits, once somebody leads or the first has waited long enough.
func (s *Shard) risen(c *copyOf) {
	all := c.rising
	if len(all) == 0 || !c.leads && c.rep.Status().Leader == 0 && s.now.Mono < all[0].until {
		return
	}
	c.rising = nil
	for _, r := range all {
		s.enter(r.enter, r.wait, r.who)
	}
}
