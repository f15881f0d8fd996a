package group

import (
	"trine/internal/core"
	"trine/internal/front/statemachine"
)

// Truncated tells that a partition has begun a new history, or that a topic was created. It is a machine.Event's What.
type Truncated struct{}

// Rewind asks for outdated offsets to be moved into the current histories of their partitions. The answer is the same
// list, with the new Offset and History of each one that could be looked up, or with the TopicID that has replaced its topic.
type Rewind []Outdated

const (
	rewindKey   = "\x00rewind offsets"
	rewindDelay = core.Second
)

// scheduleRewind has the outdated offsets corrected soon, so that lag figures, backups and links do not depend on
// their groups' next OffsetFetch.
func (c *Coordinator) scheduleRewind() {
	if c.rewindAt <= c.now.Mono { // frequent commits must not keep postponing it
		c.rewindAt = c.now.Mono + rewindDelay
		c.out.Wake(rewindKey, c.rewindAt)
	}
}

// historyOfCommit returns the history in which a committed offset is valid. That is an earlier one if the consumer's
// last record precedes a truncation. Some clients send the epoch 0 if they know none.
func (c *Coordinator) historyOfCommit(e *Request, p place, epoch int32) core.Revision {
	current := c.history(p.topic, p.partition)
	if current == 0 || epoch <= 0 || e.Restore || c.cfg.HistoryAt == nil {
		return current
	}
	history := c.cfg.HistoryAt(p.topic, p.partition, core.Epoch(epoch))
	if history != current {
		c.scheduleRewind()
	}
	return history
}

// rewindOffsets corrects the outdated offsets of all groups.
func (c *Coordinator) rewindOffsets() {
	if c.replacedInTransaction() {
		c.scheduleRewind()
	}
	for _, name := range c.names() {
		g := c.groups[name]
		var question Rewind
		var before []offset
		for _, p := range g.places() {
			o := g.offsets[p]
			history := c.history(p.topic, p.partition)
			if history != 0 && history != o.history && o.at >= 0 || o.topicID.Differs(c.topicID(p.topic)) {
				question, before = append(question, Outdated{p.topic, p.partition, o.history, new(o.at), false, o.topicID}), append(before, o)
			}
		}
		if len(question) == 0 || g.rewinding {
			continue
		}
		g.rewinding = true
		c.out.Ask(statemachine.Ask{What: question, Then: func(now core.Now, answer any, out *statemachine.Effects) {
			c.now, c.out, g.rewinding = now, out, false
			if after, ok := answer.(Rewind); ok && c.get(name) == g && g.writes == 0 {
				c.storeRewound(g, before, after)
			}
			c.scheduleRewind() // for what has failed
			c.out = nil
		}})
	}
}

// storeRewound writes the offsets that were looked up, unless the group has committed others meanwhile.
func (c *Coordinator) storeRewound(g *group, before []offset, after Rewind) {
	var rs []core.Record
	for i, to := range after {
		p, o := place{to.Topic, to.Partition}, before[i]
		switch {
		case g.offsets[p] != o || !g.stable(p):
		case to.TopicID != o.topicID:
			rs = append(rs, offsetRecord(g.name, p, nil, c.now.Wall))
		case to.History != o.history:
			if *to.Offset < o.at { // the epoch is that of a lost record, and some clients would repeat it in every commit
				o.epoch = -1
			}
			o.at, o.history = *to.Offset, to.History
			rs = append(rs, offsetRecord(g.name, p, &o, c.now.Wall))
		}
	}
	if len(rs) > 0 {
		c.write(g, rs, func(error) {})
	}
}
