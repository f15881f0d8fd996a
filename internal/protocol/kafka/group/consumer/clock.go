package consumer

import (
	"strconv"

	"trine/internal/core"
	"trine/internal/protocol/kafka/group/assign"
)

func itoa(n int32) string { return strconv.Itoa(int(n)) }

// clock is until when a member has time; 0: it need not do this.
type clock struct {
	session core.Time // to be heard
	revoke  core.Time // to give up partitions
	from    assign.Set
	join    core.Time // to join anew, with the classic protocol
	sync    core.Time // to ask for its assignment, with the classic protocol
}

func after(w *World, ms int32) core.Time { return w.Now.Mono + core.Time(max(ms, 1))*core.Millisecond }

// heard gives a member a new session.
func (g *Group) heard(w *World, id string, ms int32) *clock {
	c := g.clocks[id]
	if c == nil {
		c = &clock{}
		g.clocks[id] = c
	}
	c.session = after(w, ms)
	return c
}

// Settle follows up on records that were committed, and begins the timers when a group was loaded: all members
// that have none get a whole session, and time to give up their partitions. It returns when Expired has something
// to say, at the earliest; 0: never.
func (g *Group) Settle(w *World) (next core.Time) {
	for id := range g.clocks {
		if g.Member(id) == nil {
			delete(g.clocks, id)
		}
	}
	for id, m := range g.members {
		if !m.described {
			continue
		}
		c := g.clocks[id]
		switch {
		case c != nil:
		case m.Classic != nil:
			c = g.heard(w, id, m.Classic.SessionMs)
		default:
			c = g.heard(w, id, w.SessionMs)
		}
		switch {
		case m.State != Revoking || m.Classic != nil:
			c.revoke, c.from = 0, nil
		case c.revoke == 0 || !c.from.Equal(m.Revoking):
			c.revoke, c.from = after(w, m.RebalanceMs), m.Revoking
		}
		for _, t := range []core.Time{c.session, c.revoke, c.join, c.sync} {
			if t != 0 && (next == 0 || t < next) {
				next = t
			}
		}
	}
	return next
}

// EndSessions makes the sessions of all members expire at the given time.
func (g *Group) EndSessions(at core.Time) {
	for _, c := range g.clocks {
		c.session = at
	}
}

// Late is a member that did not do in time what it had to.
type Late struct{ ID, Why string }

// Expired returns the members to Remove.
func (g *Group) Expired(now core.Time) (late []Late) {
	due := func(t core.Time) bool { return t != 0 && t <= now }
	for _, id := range sorted(g.clocks) {
		switch c := g.clocks[id]; {
		case g.Member(id) == nil:
		case due(c.session):
			late = append(late, Late{id, "exceeded its session timeout"})
		case due(c.revoke):
			late = append(late, Late{id, "did not revoke its partitions in time"})
		case due(c.join):
			late = append(late, Late{id, "did not rejoin in time"})
		case due(c.sync):
			late = append(late, Late{id, "did not send SyncGroup in time"})
		}
	}
	return late
}
