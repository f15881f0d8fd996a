package sim

import (
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/core/shard/request"
)

// committed reads some of a stream as clients do who want what was committed. told takes what is theirs, and
// where to read on: where nothing is left, that is where they were.
func (c *coordinator) committed(n *Node, s *subject, from core.Offset, copied bool, told func(next core.Offset, values []string, err error)) {
	n.Ask(&request.Read{Args: &core.Read{Parts: []core.ReadPart{{Stream: s.id, From: from, BytesMax: 16 << 10}},
		BytesMax: 16 << 10, Stable: true, Copy: copied}, Done: func(as []core.ReadAnswer) {
		a := &as[0]
		if a.Err != nil {
			told(from, nil, a.Err)
			return
		}
		next, values := c.passed(s, from, a)
		if len(a.Batches) == 0 { // compaction may leave nothing up to there
			next = max(from, min(a.Stable, a.Committed))
		}
		told(next, values, nil)
	}})
}

// passed gives the values of an answer that do not belong to aborted transactions, as Kafka's clients find them.
func (c *coordinator) passed(s *subject, from core.Offset, a *core.ReadAnswer) (next core.Offset, values []string) {
	spans, aborted := c.w.lies.untold(slices.Clone(a.Aborted)), map[int64]bool{}
	for _, b := range a.Batches {
		h, err := record.Check(b)
		if err != nil {
			c.found(Foreign, "%s: a batch read at %d: %v", s.name, from, err)
			return from, nil
		}
		spans = slices.DeleteFunc(spans, func(x core.Span) bool {
			begins := x.First <= h.Last()
			aborted[x.Producer] = aborted[x.Producer] || begins
			return begins
		})
		next = h.Next()
		switch {
		case h.Control():
			if record.MarkerOf(b) == record.Abort {
				delete(aborted, h.Producer)
			}
		case h.Transactional() && aborted[h.Producer]:
		default:
			s.each([][]byte{b}, from, func(_ core.Offset, v string) { values = append(values, v) })
		}
	}
	return next, values
}

// follow reads on in a stream at a node, from its own copy, while everything may fail.
func (c *coordinator) follow(n *Node, s *subject) {
	from, flying := core.Offset(0), false
	var next func()
	next = func() {
		if c.stop {
			return
		}
		if n.runs() && !flying {
			run := n.run
			flying = true
			c.committed(n, s, from, true, func(at core.Offset, values []string, err error) {
				if flying = false; n.run != run || err != nil {
					return
				}
				from = at
				for _, v := range values {
					c.mayBeRead(s, v)
				}
			})
			c.w.After(core.Second, func() { flying = flying && n.run == run })
		}
		c.w.After(c.w.between(5*core.Millisecond, 50*core.Millisecond), next)
	}
	next()
}

func (c *coordinator) mayBeRead(s *subject, v string) {
	switch t := c.txns[v]; {
	case t == nil || t.ended && t.commit:
	case t.ended:
		c.found(Uncommitted, "%s: %s was aborted, and is read", s.name, v)
	default:
		c.found(Uncommitted, "%s: %s is read before its transaction ends", s.name, v)
	}
}

// finish waits until all transactions have ended, and holds what readers find everywhere against them.
func (c *coordinator) finish() {
	c.stop = true
	if !c.w.Until(30*core.Second, func() bool {
		return !slices.ContainsFunc(c.all, func(p *transactor) bool { return p.now != nil || p.last != nil && !p.last.complete() })
	}) {
		c.found(Stuck, "transactions do not end")
		return
	}
	c.w.Run(lateMax + core.Second) // until nothing comes late any more
	for _, n := range c.w.Nodes {
		there := map[txnValue]int{}
		for _, s := range c.streams {
			for _, v := range c.readAll(n, s) {
				c.mayBeRead(s, v)
				if there[txnValue{s, v}]++; there[txnValue{s, v}] == 2 {
					c.found(Repeated, "%s: %s is read twice", s.name, v)
				}
			}
		}
		c.check(n, there)
	}
}

// check wants all of what was committed.
func (c *coordinator) check(n *Node, there map[txnValue]int) {
	seen := map[*txn]bool{}
	for _, p := range c.all {
		for i := 1; i <= p.count; i++ {
			t := c.txns[valueOf(p.id, i)]
			if seen[t] || !t.commit {
				continue
			}
			seen[t] = true
			left := 0
			for _, v := range t.values {
				left += min(1, there[v])
			}
			switch {
			case left == 0:
				c.found(Lost, "node %d: a committed transaction of %d values, from %s on", n.ID, len(t.values), t.values[0].value)
			case left < len(t.values):
				c.found(Torn, "node %d: %d of %d values are there, from %s on", n.ID, left, len(t.values), t.values[0].value)
			}
		}
	}
}

func (c *coordinator) readAll(n *Node, s *subject) (all []string) {
	for from := core.Offset(0); ; {
		done, end := false, false
		c.committed(n, s, from, true, func(next core.Offset, values []string, err error) {
			if err != nil {
				c.found(Refused, "%s: node %d does not read at %d: %v", s.name, n.ID, from, err)
			}
			done, end, from, all = true, next == from, next, append(all, values...)
		})
		if !c.w.Until(10*core.Second, func() bool { return done }) {
			c.found(Silent, "%s: node %d answers no reader", s.name, n.ID)
			return all
		}
		if end {
			return all
		}
	}
}
