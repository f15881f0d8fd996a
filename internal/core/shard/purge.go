package shard

import "trine/internal/core"

// purgeWait is who is told once the messages that he had dropped are gone for good.
type purgeWait struct {
	messages int64
	done     func(int64, *core.Error)
	applied  core.Index // with this entry, once it is known
}

// purge drops a queue's ready messages, wherever it is led. Where the leadership ends before that
// is known to hold, the next leader is asked.
func (s *Shard) purge(m *core.PurgeAsk, done func(int64, error)) {
	e := &errand{op: "purge", id: m.Stream, body: m, until: s.now.Mono + errandWait,
		done: told(func(p core.Purged, err error) { done(p.Messages, err) }, core.Purged{})}
	e.try = func() bool {
		switch c, err := s.lending("purge", m.Stream); {
		case err != nil && err.Kind == core.NotWritable:
			done(0, err)
			return true
		case err != nil || c.lender.claim != nil:
			return false
		}
		open := true
		answer := func(n int64, err *core.Error) {
			switch {
			case !open:
			case err != nil:
				s.later(e, err)
			default:
				done(n, nil)
			}
			open = false
		}
		s.purgeHere(m, answer)
		s.timers.Add(e.until, func() {
			answer(0, core.Fail("purge", core.Unknown, "timed out waiting for the leader to confirm the purge"))
		})
		return true
	}
	s.run(e)
}

// purgeHere has a queue that this node leads drop its messages. A new leader first hears who holds
// what: until then it could not drop all.
func (s *Shard) purgeHere(m *core.PurgeAsk, done func(int64, *core.Error)) {
	c, err := s.lending("purge", m.Stream)
	if err == nil && c.lender.claim != nil {
		err = &core.Error{Op: "purge", Name: c.def.Name, Kind: core.Unavailable, Detail: "the new leader is not ready yet"}
	}
	if err != nil {
		done(0, err)
		return
	}
	c.lender.purges = append(c.lender.purges, purgeWait{messages: c.q.Purge(), done: done})
	s.mark(c)
}

// tellPurged answers once nothing of what was dropped can come back.
func (s *Shard) tellPurged(c *copyOf) {
	l := c.lender
	if len(l.purges) == 0 || !c.q.Purged() {
		return
	}
	var keep []purgeWait
	due, held := l.purges, c.held()
	l.purges = nil
	for _, w := range due {
		if w.applied == 0 {
			w.applied = c.done
		}
		if w.applied <= held {
			w.done(w.messages, nil)
		} else {
			keep = append(keep, w)
		}
	}
	l.purges = append(keep, l.purges...)
}
