package rocketmq

import (
	"fmt"

	"trine/internal/core"
	"trine/internal/front/position"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/monitor"
)

// Each stored offset names the history of its queue's log (package position). A client that was running when the log
// was truncated still pulls and commits offsets of the earlier history. Its group therefore stays in that history until
// it pulls from an offset that both histories share. Until then, a pull from a later offset gets PULL_OFFSET_MOVED.

// stored returns a group's offset, and the first epoch of its history in s.
func (o *offsets) stored(group string, q *topology.Queue, s *core.Stream) (at core.Offset, epoch core.Epoch, known bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	v, history, known := o.lookup(group, q)
	return core.Offset(v), s.EpochOfHistory(history), known
}

// resolve returns the offset at which a group continues in the current history of a queue. Call it from current. It
// may call done before it returns.
func (o *offsets) resolve(group string, q *topology.Queue, done func(at core.Offset, known bool, err error)) {
	s := q.Stream.Load()
	at, epoch, known := o.stored(group, q, s)
	if !known {
		done(0, false, nil)
		return
	}
	o.resolveIn(s, at, epoch, func(at core.Offset, err error) { done(at, true, err) })
}

// mayBeRecreated reports whether s can be the empty replacement of a log whose only node was removed by force. Such a
// stream has a loss, but no truncation.
func mayBeRecreated(s *core.Stream) bool {
	return s != nil && s.Losses.Certain > 0 && !s.TruncatedSince(0)
}

// resolveIn is like position.Resolve, but returns 0 for an offset in a log that s has replaced.
func (o *offsets) resolveIn(s *core.Stream, at core.Offset, epoch core.Epoch, done func(core.Offset, error)) {
	if !mayBeRecreated(s) || o.f.orphaned(s) {
		position.Resolve(o.f.core.Log(), s, at, epoch, done)
		return
	}
	o.f.core.Log().Find(core.Find{Stream: s.ID, Kind: core.FindEnd}, func(end core.Found, err error) {
		if at > end.Offset {
			at = 0
		}
		done(at, err)
	})
}

// inCurrentHistory reports whether the offsets that a group sends on this connection are known to belong to the
// current history of a queue.
func (c *Conn) inCurrentHistory(group []byte, q *topology.Queue) bool {
	s := q.Stream.Load()
	if s == nil {
		return false
	}
	if !s.TruncatedSince(0) {
		return true
	}
	if r := c.reads[readKey{q, string(group)}]; r != nil && r.verified && !s.TruncatedSince(r.epoch) {
		return true
	}
	_, epoch, _ := c.f.offsets.stored(string(group), q, s)
	return !s.TruncatedSince(epoch)
}

// commitInStoredHistory commits an offset in the history that its group is in.
func (o *offsets) commitInStoredHistory(group string, q *topology.Queue, at core.Offset, done func(error)) {
	finished := told{done, o.pending.begin()}
	o.current(func(err error) {
		if err != nil || o.orderOf([]byte(group), q).flags&orderPending != 0 {
			finished.Appended(0, core.Appended{}, err)
			return
		}
		if s := q.Stream.Load(); s != nil && !s.TruncatedSince(0) {
			o.f.pops.Went(group, q, at)
		}
		o.append(core.Append{Records: []core.Record{o.recordInStoredHistory(group, q, at)}, To: finished})
	})
}

// recordInStoredHistory is like offsetRecord, but a group that has an offset stays in that offset's history and
// generation.
func (o *offsets) recordInStoredHistory(group string, q *topology.Queue, at core.Offset) core.Record {
	r := offsetRecord([]byte(group), q, at)
	if _, known := o.get(group, q); known {
		o.mu.Lock()
		r.Headers = offsetHeaders(o.histories[string(r.Key)], q.Number)
		o.mu.Unlock()
	}
	order := o.orderOf([]byte(group), q)
	return o.ordered(r, commitOrder{flags: order.flags & orderPending, generation: order.generation})
}

// verified reports whether the pull's offset belongs to the current history of s. Otherwise it finds out, and then
// reads again or responds. The caller holds the connection's lock.
func (p *pull) verified(s *core.Stream) bool {
	r, c, history := p.reading, p.c, s.History().Epoch
	if history == 0 || r.verified && r.epoch == history {
		r.verified, r.epoch, p.epoch = true, history, history
		return true
	}
	c.ahead.Close()
	if c.inCurrentHistory([]byte(p.group), p.queue) {
		r.verified, r.epoch, p.epoch = true, history, history
		return true
	}
	c.f.offsets.current(func(error) { // without a majority, this node's replica of the offsets is the best there is
		c.Locked(p.verify)
	})
	return false
}

// verify compares the pull's offset with the history of its group, or else with that of the connection's last pull.
func (p *pull) verify(now core.Now) {
	r, c, s := p.reading, p.c, p.queue.Stream.Load()
	generation := c.f.offsets.orderOf([]byte(p.group), p.queue).generation
	committed, epoch, known := c.f.offsets.stored(p.group, p.queue, s)
	switch {
	case known:
	case r.verified: // a broadcast consumer stores its offsets itself
		epoch = r.epoch
	default:
		epoch, p.assumed = s.History().Epoch, true
	}
	proceed := func(now core.Now) {
		if known && s.TruncatedSince(epoch) {
			record := offsetRecordIn(s.History(), []byte(p.group), p.queue, min(committed, p.from))
			c.updates.add(c.f.offsets.ordered(record, commitOrder{generation: generation}), nil)
			c.commit()
		}
		r.verified, r.epoch = true, s.History().Epoch
		p.read(now)
	}
	if s.TruncatedSince(epoch) {
		p.rewind(s, epoch, proceed)
	} else {
		proceed(now)
	}
}

// rewind moves the consumer back if s was truncated below the pull's offset after an epoch, and otherwise calls
// unaffected. It requires s.TruncatedSince(epoch).
func (p *pull) rewind(s *core.Stream, epoch core.Epoch, unaffected func(core.Now)) {
	position.Resolve(p.c.f.core.Log(), s, p.from, epoch, func(to core.Offset, err error) {
		p.c.Locked(func(now core.Now) {
			switch {
			case p.told:
			case err != nil:
				p.unavailable(now, err.Error())
			case to < p.from:
				p.answer.Committed = max(p.answer.Committed, to)
				p.empty(wire.PullOffsetMoved, to, fmt.Sprintf("the queue has lost its messages from offset %d on", to))
			default:
				unaffected(now)
			}
		})
	})
}

// noticeTruncation corrects the stored offsets in a queue that this node leads, once for each history, so that lag
// figures, backups and links do not depend on their groups' next query. The groups stay in their histories.
func (o *offsets) noticeTruncation(s *core.Stream) {
	if !s.TruncatedSince(0) && !mayBeRecreated(s) || s.Leader != o.f.core.Self().Node {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if history, noticed := o.noticed[s.ID]; !noticed || history != s.History() {
		o.noticed[s.ID] = s.History()
		o.scheduleRewind()
	}
}

// rewindDelay lets one pass cover all queues of a restarted node.
const rewindDelay = core.Second

// scheduleRewind schedules rewindAll. The caller holds o.mu.
func (o *offsets) scheduleRewind() {
	if !o.rewindDue {
		o.rewindDue = true
		o.f.after(rewindDelay, func(core.Now) { o.current(o.rewindAll) })
	}
}

// rewindAll calls rewind for the offsets of consumer groups in the queues that were noticed. Call it from current.
func (o *offsets) rewindAll(err error) {
	queues := map[string]*topology.Queue{}
	for _, q := range (surveyed{f: o.f}).queues(monitor.Link{Selects: func(string) bool { return true }}) {
		if s := q.Stream.Load(); (s.TruncatedSince(0) || mayBeRecreated(s)) && s.Leader == o.f.core.Self().Node {
			queues[string(appendPlace(nil, q))] = q
		}
	}
	var all []readKey
	o.mu.Lock()
	if o.rewindDue = false; err != nil {
		o.scheduleRewind()
		queues = nil
	}
	for group, places := range o.at {
		for place := range places {
			if q := queues[place]; q != nil && group != halfGroup && group != topology.ScheduleReader {
				all = append(all, readKey{q, group})
			}
		}
	}
	o.mu.Unlock()
	for _, k := range all {
		o.rewind(k.group, k.queue)
	}
}

// rewind lowers a stored offset to where its queue was truncated.
func (o *offsets) rewind(group string, q *topology.Queue) {
	s := q.Stream.Load()
	at, epoch, _ := o.stored(group, q, s)
	retry := func(err error) {
		if err != nil && core.KindOf(err) != core.NotExist && core.KindOf(err) != core.NotWritable {
			o.mu.Lock()
			o.scheduleRewind()
			o.mu.Unlock()
		}
	}
	o.resolveIn(s, at, epoch, func(to core.Offset, err error) {
		if now, current, _ := o.stored(group, q, s); err == nil && to < at && now == at && current == epoch {
			o.append(core.Append{Records: []core.Record{o.recordInStoredHistory(group, q, to)}, To: told{retry}})
		}
		retry(err)
	})
}
