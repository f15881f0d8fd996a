package group

import (
	"trine/internal/core"
	"trine/internal/front/statemachine"
)

// A consumer whose offset has expired starts at auto.offset.reset, and by default skips the records that are waiting for it.
// Unless a user has chosen a retention for offsets, one therefore expires only after its partition has deleted that record.

// CheckRange asks which offsets are below the start of their partitions. The answer is a CheckRange with only those.
type CheckRange []StoredOffset

// StoredOffset is the committed offset of a group in a partition.
type StoredOffset struct {
	Group, Topic string
	Partition    int32
	Offset       int64
}

// expireOffsets forgets what was committed long ago and is not used: of groups
// without members, of who assigns partitions himself, and of topics that the members
// of a stable group no longer read. A group without members and offsets goes.
func (c *Coordinator) expireOffsets() {
	var question CheckRange
	for _, name := range c.names() {
		g := c.groups[name]
		if g.writes > 0 || g.state != Empty && (g.state != Stable || g.protocolType != protocolConsumer) {
			continue
		}
		var gone []place
		for _, p := range g.places() {
			switch o := g.offsets[p]; {
			case !g.stable(p) || !c.expired(g, &o) || g.subscribed(p.topic) || g.subscribes(p.topic):
			case c.keepsOffsets && o.expires < 0 && o.at >= 0 && !o.outOfRange:
				question = append(question, StoredOffset{Group: name, Topic: p.topic, Partition: p.partition, Offset: o.at})
			default:
				gone = append(gone, p)
			}
		}
		empty := g.vacant() && len(g.pending) == 0 && len(gone) == len(g.offsets) && len(g.open) == 0
		if g.shares() != nil {
			empty = false // it is kept even without committed offsets
		}
		if g.modern != nil { // a member that returns to a deleted group would stop permanently
			empty = empty && g.since <= c.now.Cutoff(c.cfg.RetentionMs)
		}
		if len(gone) > 0 || empty {
			c.forget(g, gone, empty, func(int16) {})
		}
	}
	c.checkRange(question)
}

// checkRange marks the offsets that are out of range. The next check deletes them, which leaves time to report the
// messages that their groups have missed.
func (c *Coordinator) checkRange(question CheckRange) {
	if len(question) == 0 || c.checking {
		return
	}
	c.checking = true
	c.out.Ask(statemachine.Ask{What: question, Then: func(_ core.Now, answer any, _ *statemachine.Effects) {
		c.checking = false
		outOfRange, _ := answer.(CheckRange)
		for _, found := range outOfRange {
			g, p := c.get(found.Group), place{found.Topic, found.Partition}
			if o, ok := g.offsets[p]; ok && o.at == found.Offset {
				o.outOfRange = true
				g.offsets[p] = o
			}
		}
	}})
}

func (c *Coordinator) expired(g *group, o *offset) bool {
	if o.expires >= 0 {
		return o.stamp <= c.now.Cutoff(int64(o.expires-o.stamp))
	}
	since := o.stamp
	if (g.protocolType != "" || g.modern != nil) && g.vacant() { // the retention begins when the last member goes
		since = max(since, g.since)
	}
	return since <= c.now.Cutoff(c.cfg.RetentionMs)
}
