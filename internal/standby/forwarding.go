package standby

import "trine/internal/core"

// forwards reports whether the broker moves messages from a queue to other streams, as dead letters or after a delay.
func forwards(q *core.QueueSettings) bool { return q != nil && len(q.ForwardTo) > 0 }

// copyForwards is like forwards for the local stream with a name.
func (r *rounds) copyForwards(name string) bool {
	local := r.f.w.env.Lookup(name)
	return local != nil && forwards(local.Queue)
}

// targetsCopied reports whether the streams that the current round has left out lack no forwarded message. Otherwise,
// a queue that forwards must keep its messages, because its state does not tell which ones were forwarded, or where to.
// Any data stream can be the target, including the queue itself.
func (r *rounds) targetsCopied() bool {
	for id := range r.current.leftOut {
		s := r.f.streams[id]
		if s == nil || s.class == DataStream && !r.lacksOnlyDeleted(s) {
			return false
		}
	}
	return true
}

// lacksOnlyDeleted reports whether everything that a full copy lacks had left the source in the current round's state.
// A later state would not do, because the round's ends may not cover the streams to which those messages have moved.
func (r *rounds) lacksOnlyDeleted(s *stream) bool {
	p, found := r.current.state.progress[s.ID]
	if !found || !s.known || !s.mayFreeSpace() {
		return false
	}
	if p.Queue == nil {
		return p.Start >= s.progress.Committed
	}
	unsettled := p.Queue.Unsettled
	return p.Queue.Known >= s.progress.Committed && (len(unsettled) == 0 || unsettled[len(unsettled)-1].To < s.full.end)
}

// deadLetterSources returns a function that reports whether the copy of a deleted queue must remain, because it may be
// the only place in this cluster that has a dead letter.
func (r *rounds) deadLetterSources() func(name string) bool {
	copied := len(r.current.ends) == 0 && r.targetsCopied()
	unsettled := map[string]bool{} // without its state, a remnant cannot tell its dead letters from its other messages
	if copied && len(r.removedStreams) > 0 {
		for _, s := range r.f.streams {
			if remnant, ok := core.ParseRemnant(s.Name); ok && !s.settled {
				unsettled[remnant.Queue] = true
			}
		}
	}
	return func(name string) bool {
		return r.f.byName[name] == nil && r.copyForwards(name) && (!copied || unsettled[name])
	}
}

// settleRemnants applies the first state of the remnants whose queues were recreated, and reports whether the round must
// wait for that. The copies of those queues are about to be replaced, and a remnant without a state would discard their
// pending dead letters after a promotion. A later state must wait for the targets, which may be down for long.
func (r *rounds) settleRemnants() (waits bool) {
	f, c := r.f, r.current
	if len(c.ends) == 0 { // no stream is blocked
		return false
	}
	var due []*stream
	for _, id := range sortedKeys(f.streams) {
		s := f.streams[id]
		if s.remnantState == nil || s.local == nil || !s.reached(s.remnantState.Committed) {
			continue
		}
		if successor := f.byName[core.OriginalName(s.Name)]; successor != nil && successor.blocked {
			due = append(due, s)
		}
	}
	pending := len(due)
	c.busy = pending > 0
	for _, s := range due {
		parts := splitState(*s.remnantState.Queue, core.QueueStateRangesMax)
		s.remnantState = nil // after a failure, the successor's messages must not wait any longer
		r.adopt(s.local, parts, func(error) {
			if pending--; pending == 0 {
				c.busy = false
				r.advance()
			}
		})
	}
	return len(due) > 0
}

// releaseReplacements lets recreated streams replace the copies of their predecessors, and reports whether the round has
// changed. Queues that forward go last, because the others may be their targets. They are left out while a possible
// target is full. They wait for no other failure, because a promotion would then lose all their new messages.
func (r *rounds) releaseReplacements() (changed bool) {
	f, c := r.f, r.current
	var sources, others []*stream
	for _, id := range sortedKeys(c.ends) {
		switch s := f.streams[id]; {
		case s == nil || !s.blocked:
		case r.copyForwards(s.Name):
			sources = append(sources, s)
		default:
			others = append(others, s)
		}
	}
	next, wait := others, false
	if len(others) == 0 {
		next, wait = sources, r.targetIsFull()
	}
	for _, s := range next {
		if wait {
			r.leaveOut(s)
		} else {
			s.blocked, s.since, f.definitions.streams[s.Name] = false, f.w.env.Now().Mono, true
		}
	}
	return len(next) > 0
}

// targetIsFull reports whether the current round has left out messages for lack of space.
func (r *rounds) targetIsFull() bool {
	for id := range r.current.leftOut {
		if s := r.f.streams[id]; s != nil && s.class == DataStream && s.full != nil && !r.lacksOnlyDeleted(s) {
			return true
		}
	}
	return false
}
