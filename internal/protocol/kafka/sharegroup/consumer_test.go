package sharegroup

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/core/record"
	"trine/internal/protocol/kafka/errcode"
	"trine/internal/protocol/kafka/sharegroup/inflight"
)

// consumer is a member that fetches and acknowledges, until its connection ends.
type consumer struct {
	w     *world
	id    string
	node  int
	epoch int32
	dead  bool
}

func (w *world) join() {
	c := &consumer{w: w, id: fmt.Sprint("m", w.order), node: w.leader}
	w.members = append(w.members, c)
	w.soon(core.Second, c.begin)
	if !w.calm {
		w.soon(60*core.Second, c.die)
	}
}

// die ends the connection, and another member comes.
func (c *consumer) die() {
	if c.w.calm || c.dead {
		return
	}
	c.dead = true
	for i := range c.w.records {
		if r := &c.w.records[i]; r.holder == c.id {
			r.holder = ""
		}
	}
	c.w.nodes[c.node].Closed(c)
	c.w.join()
}

func (c *consumer) begin() {
	if c.dead {
		return
	}
	c.node = c.w.leader
	c.epoch = 1
	c.w.nodes[c.node].Begin("g", c.id, c, []Place{{}})
	c.fetch()
}

func (c *consumer) fetch() {
	w := c.w
	if c.dead {
		return
	}
	parts, code := w.nodes[c.node].Next("g", c.id, c.epoch, nil, nil)
	if code != errcode.None {
		w.soon(core.Second, c.begin)
		return
	}
	c.epoch++
	from := make([]Target, len(parts))
	for i := range parts {
		from[i] = Target{parts[i], w.stream()}
	}
	q := &Fetch{Group: "g", Member: c.id, From: from, Records: 1 + w.random.IntN(20), Exact: w.random.IntN(2) == 0,
		Split: 10, BytesMax: 1000, Wait: core.Second}
	w.nodes[c.node].Fetch(q, c.got)
}

func (c *consumer) got(gs []Got) {
	w := c.w
	for _, g := range gs {
		if g.Code != errcode.None {
			w.soon(core.Second, c.begin)
			return
		}
		c.holds(g)
		for _, a := range g.Acquired {
			if c.dead {
				continue
			}
			took := core.Time(w.random.Int64N(int64(2 * core.Second)))
			if w.chance(20) {
				took = 40 * core.Second // longer than the lock
			}
			w.at(w.now+took, func() { c.acknowledge(a) })
		}
	}
	w.soon(100*core.Millisecond, c.fetch)
}

// holds checks that nobody else has what the member was given, and that it was not settled.
func (c *consumer) holds(g Got) {
	w := c.w
	covered := map[core.Offset]bool{}
	for _, b := range g.Batches {
		h, _ := record.Parse(b)
		for o := h.Base; o < h.Next(); o++ {
			covered[o] = true
		}
	}
	for _, a := range g.Acquired {
		for o := a.First; o <= a.Last; o++ {
			w.order++
			r := &w.records[o]
			switch {
			case !covered[o]:
				w.fail("%s was given %d without its batch", c.id, o)
			case r.settled:
				w.fail("%s was given %d, which is settled", c.id, o)
			case r.holder != "" && r.until > w.now && r.epoch == w.epoch:
				w.fail("%s was given %d, which %s has", c.id, o, r.holder)
			}
			r.deliveries, r.delivered = r.deliveries+1, w.order
			r.holder, r.until, r.epoch = c.id, w.now+lockTime, w.epoch
			if w.planted == "locks are ignored" {
				r.until += 60 * core.Second
			}
			if c.dead {
				r.holder = ""
			}
		}
	}
}

func (c *consumer) acknowledge(a inflight.Range) {
	w := c.w
	if c.dead {
		return
	}
	as := inflight.Accept
	if w.chance(4) {
		as = inflight.Release
	} else if w.chance(10) {
		as = inflight.Reject
	}
	w.order++
	sent := w.order
	for o := a.First; o <= a.Last; o++ {
		r := &w.records[o]
		if r.holder == c.id {
			r.holder = ""
		}
		r.tried = r.tried || as != inflight.Release
	}
	lost := w.chance(10)
	w.nodes[c.node].Acknowledge("g", c.id, Place{}, []inflight.Acknowledgement{{First: a.First, Last: a.Last,
		Types: []int8{as}}}, false, func(code Code) {
		if code != errcode.None || lost || as == inflight.Release {
			return
		}
		for o := a.First; o <= a.Last; o++ {
			if r := &w.records[o]; r.delivered > sent {
				w.fail("%s settled %d, which was given to %s meanwhile", c.id, o, r.holder)
			} else {
				r.settled = true
			}
		}
	})
}
