package group

import (
	"cmp"
	"maps"
	"slices"

	"trine/internal/front/statemachine"
)

// unended is what a producer committed in a transaction that has not ended: by group and place.
type unended struct {
	offsets map[committed]offset
}

type committed struct {
	group string
	place place
}

// pend keeps an offset until its transaction ends. Until then the group is not empty, and the place is unstable.
func (c *Coordinator) pend(producer int64, name string, p place, o *offset) {
	if o == nil {
		return // nobody deletes in a transaction
	}
	u := c.spans[producer]
	if u == nil {
		u = &unended{offsets: map[committed]offset{}}
		c.spans[producer] = u
	}
	at := committed{name, p}
	g := c.get(name)
	if g == nil {
		g = c.make(name)
		g.since = -1
	}
	if _, had := u.offsets[at]; !had {
		g.unstable(p, 1)
	}
	u.offsets[at] = *o
}

// unpend forgets what open transactions committed for a place that is deleted.
func (c *Coordinator) unpend(name string, p place) {
	at := committed{name, p}
	for _, u := range c.spans {
		if _, has := u.offsets[at]; has {
			delete(u.offsets, at)
			c.get(name).unstable(p, -1)
		}
	}
}

// unstable counts the transactions that may change a place.
func (g *group) unstable(p place, by int) {
	if g.open == nil {
		g.open = map[place]int{}
	}
	if g.open[p] += by; g.open[p] == 0 {
		delete(g.open, p)
	}
}

// End makes what was committed in a transaction the groups' offsets, or forgets it. What was committed later
// and counts already stays.
func (c *Coordinator) End(e statemachine.Ending) {
	u := c.spans[e.Producer]
	if u == nil {
		return
	}
	delete(c.spans, e.Producer)
	all := slices.SortedFunc(maps.Keys(u.offsets), func(a, b committed) int {
		return cmp.Or(cmp.Compare(a.group, b.group), comparePlaces(a.place, b.place))
	})
	for _, at := range all {
		g, o := c.get(at.group), u.offsets[at]
		if g == nil { // it was deleted meanwhile
			continue
		}
		g.unstable(at.place, -1)
		if now, has := g.offsets[at.place]; e.Commit && (!has || now.record < o.record) {
			g.offsets[at.place] = o
		}
	}
}

// touched returns the places for which something was committed, or will be if a transaction is, in order.
func (g *group) touched() []place {
	all := g.places()
	for p := range g.open {
		if _, has := g.offsets[p]; !has {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, comparePlaces)
	return all
}

// stable returns whether no open transaction may change a place.
func (g *group) stable(p place) bool { return g == nil || g.open[p] == 0 }
