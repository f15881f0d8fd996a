package group

import "trine/internal/core"

// Position is an offset that a group has committed.
type Position struct {
	Topic     string
	Partition int32
	Offset    core.Offset
	Metadata  string
}

// Positions calls visit for each group, in the order of their names. kind is "classic", "consumer" or "share". It
// needs only the applied records, so the coordinator does not have to lead.
func (c *Coordinator) Positions(visit func(name, kind string, committed []Position)) {
	for _, name := range c.names() {
		g := c.groups[name]
		kind, _, _ := g.shown()
		var committed []Position
		for _, p := range g.places() {
			o := g.offsets[p]
			committed = append(committed, Position{p.topic, p.partition, core.Offset(o.at), o.metadata})
		}
		visit(name, kind, committed)
	}
}

// EndSessions is an event that removes the members of all groups, as if their sessions had expired.
type EndSessions struct{}

func (c *Coordinator) endSessions() {
	at := c.now.Mono + core.Millisecond
	for _, name := range c.names() {
		g := c.groups[name]
		for _, m := range g.members {
			m.deadline = at
		}
		if g.modern != nil {
			g.modern.EndSessions(at)
		}
		g.reschedule(c)
	}
}
