package standby

import (
	"maps"
	"slices"

	"trine/internal/core"
	"trine/internal/core/record"
)

const (
	// leaveOutAfter is how long a round waits for a stream that makes no progress. Positions can be ahead of a stream
	// that was left out, so it is named in the checkpoint before they are applied.
	leaveOutAfter = 5 * core.Second
	commitsMax    = 1000
)

// roundState is state that marks messages as processed, merged from one or more polls.
type roundState struct {
	poll      pollTime // the last of them
	progress  map[core.StreamID]core.Progress
	removed   map[string]bool // streams
	deleted   map[string]bool // documents
	positions []byte
}

func newRoundState(poll pollTime) *roundState {
	return &roundState{poll: poll, progress: map[core.StreamID]core.Progress{}, removed: map[string]bool{},
		deleted: map[string]bool{}}
}

func (r *roundState) merge(later *roundState) {
	r.poll = later.poll
	maps.Copy(r.progress, later.progress)
	maps.Copy(r.removed, later.removed)
	maps.Copy(r.deleted, later.deleted)
	if later.positions != nil {
		r.positions = later.positions
	}
}

// round applies a roundState once all messages that it can refer to have been copied.
type round struct {
	state   *roundState
	poll    pollTime                      // that reported ends
	ends    map[core.StreamID]core.Offset // not yet reached; -1 until the source reports the end
	leftOut map[core.StreamID]bool
	final   int64 // the attempt to switch that this round completes
	step    roundStep
	busy    bool
	failed  bool // some state was not applied
}

type roundStep uint8

const (
	copyingData roundStep = iota
	copyingState
	writingCatalog
)

// rounds runs one round at a time.
type rounds struct {
	f       *follower
	latest  *roundState // from the last poll; the next poll reports the ends for it
	covered *roundState // from earlier polls, for the next round
	current *round
	final   int64

	gapAt     int64    // the number of polls that had been sent when the last gap was found
	started   int64    // the poll that the last round began with
	completed int      // rounds
	copied    pollTime // everything that was committed before this poll has been copied
	commits   []commitMarker
}

// commitMarker is a copied commit marker whose transaction may not be complete in other streams.
type commitMarker struct {
	Transaction
	polls int64 // sent when it was copied
}

func (r *rounds) init(f *follower) {
	*r = rounds{f: f, latest: newRoundState(pollTime{}), covered: newRoundState(pollTime{})}
}

// nextState returns the state into which a new poll is merged.
func (r *rounds) nextState(poll pollTime) *roundState {
	r.covered.merge(r.latest)
	r.latest = newRoundState(poll)
	return r.latest
}

// polled continues after a poll. If final is not 0, nothing changes anymore, so the poll's own ends cover its state.
func (r *rounds) polled(final int64) {
	if r.final = final; final != 0 {
		r.nextState(r.latest.poll)
	}
}

// foundGap notes that messages left the source before they were copied. They may have moved to a place beyond the
// ends of the current round, which therefore needs the ends from a later poll.
func (r *rounds) foundGap() { r.gapAt = r.f.polls }

func (r *rounds) sawCommit(s *stream, h *record.Header) {
	if len(r.commits) < commitsMax {
		r.commits = append(r.commits, commitMarker{Transaction{h.Producer, s.Name, h.Base}, r.f.polls})
	}
}

// reapply schedules a stream's state again, because its local copy may have lost it.
func (r *rounds) reapply(s *stream) {
	if s.progress.Leads {
		r.latest.progress[s.ID] = s.progress
	}
}

func (r *rounds) advance() {
	f := r.f
	if f.stopped {
		return
	}
	if r.current == nil {
		if r.started == f.lastPoll.number || r.covered.poll.number == 0 {
			return
		}
		r.current = &round{state: r.covered, leftOut: map[core.StreamID]bool{}, final: r.final}
		r.covered = newRoundState(r.covered.poll)
		r.setEnds()
	}
	c := r.current
	if c.busy || !r.reachedEnds() {
		return
	}
	switch c.step {
	case copyingData:
		if c.poll.number <= r.gapAt && c.final == 0 {
			if f.lastPoll.number > r.gapAt {
				r.setEnds()
				r.advance()
			}
			return
		}
		r.recordLeftOut(r.applyState)
	case copyingState:
		r.deleteRemoved()
	case writingCatalog:
		if f.definitions.idle() || c.final == 0 && f.w.state.Ready {
			r.complete()
		}
	}
}

func (r *rounds) setEnds() {
	c := r.current
	c.poll, r.started = r.f.lastPoll, r.f.lastPoll.number
	c.ends = map[core.StreamID]core.Offset{}
	for id, s := range r.f.behind {
		switch {
		case !s.known:
			c.ends[id] = -1
		case s.class == DataStream:
			c.ends[id] = s.progress.Committed
		}
	}
}

// reachedEnds reports whether every stream has reached its end in the current round, or was left out.
func (r *rounds) reachedEnds() bool {
	c := r.current
	for id, end := range c.ends {
		s := r.f.streams[id]
		if s == nil {
			delete(c.ends, id)
			continue
		}
		if end < 0 && s.known {
			if end = s.progress.Committed; s.class == StateStream {
				end = 0
			}
			c.ends[id] = end
		}
		switch {
		case end >= 0 && s.reached(min(end, s.progress.Committed)):
			delete(c.ends, id)
		case s.diverged || s.problem != "" && r.f.lastPoll.sent.Mono-s.since > leaveOutAfter:
			delete(c.ends, id)
			c.leftOut[id] = true
		}
	}
	return len(c.ends) == 0
}

// recordLeftOut calls next when the checkpoint names every stream that the round has left out.
func (r *rounds) recordLeftOut(next func()) {
	c, w := r.current, r.f.w
	missing := false
	for _, id := range sortedKeys(c.leftOut) {
		if s := r.f.streams[id]; s != nil {
			missing = w.checkpoint.leaveOut(s.Name) || missing
		}
	}
	if !missing && w.checkpoint.leftOutSaved {
		next()
		return
	}
	c.busy = true
	w.saveCheckpoint(func(err error) {
		c.busy = false
		if err == nil && !r.f.stopped {
			next()
		}
	})
}

// applyState settles and trims the data streams, and lets the copier continue the state streams.
func (r *rounds) applyState() {
	f, c := r.f, r.current
	c.step, c.busy = copyingState, true
	pending := 1
	applied := func() {
		if pending--; pending == 0 {
			c.busy = false
			r.advance()
		}
	}
	for _, id := range sortedKeys(c.state.progress) {
		s, p := f.streams[id], c.state.progress[id]
		switch {
		case s == nil:
		case s.class == StateStream:
			s.limit, c.ends[id], f.behind[id] = p.Committed, p.Committed, s
			p.Start = min(p.Start, s.end)
			pending++
			r.settle(s, p, applied)
		case c.leftOut[id] || !s.reached(p.Committed):
			r.postpone(p)
		default:
			pending++
			r.settle(s, p, applied)
		}
	}
	if positions := c.state.positions; positions != nil {
		pending++
		f.w.rules.ImportPositions(positions, func(err error) {
			if f.w.positionsError = err; err != nil && r.covered.positions == nil {
				r.covered.positions = positions
			}
			c.failed = c.failed || err != nil
			f.definitions.retryUnresolved() // the import may have created what they refer to
			applied()
		})
	}
	f.copier.run()
	applied()
}

// settle applies a queue's state, or a log's first offset.
func (r *rounds) settle(s *stream, p core.Progress, done func()) {
	env := r.f.w.env
	finished := func(err error) {
		if err != nil {
			r.postpone(p)
		} else if p.Queue == nil {
			s.trimmed = max(s.trimmed, p.Start)
		}
		done()
	}
	switch {
	case s.local != nil && p.Queue != nil:
		env.Adopt(core.Adoption{Stream: s.local.ID, RoleRevision: s.local.RoleRevision, State: *p.Queue}, finished)
	case s.local != nil && p.Start > s.trimmed:
		env.Trim(core.Trim{Stream: s.local.ID, Before: p.Start, Copied: true}, finished)
	default:
		done()
	}
}

// postpone passes a stream's state to the next round, unless that has a newer one.
func (r *rounds) postpone(p core.Progress) {
	if _, newer := r.covered.progress[p.Stream]; !newer {
		r.covered.progress[p.Stream] = p
	}
	r.current.failed = true
}

func (r *rounds) deleteRemoved() {
	c, d := r.current, &r.f.definitions
	c.step = writingCatalog
	for name := range c.state.removed {
		d.streams[name] = true
	}
	for key := range c.state.deleted {
		d.compareDocument(key)
	}
	if d.run(); r.current == c {
		r.advance()
	}
}

func (r *rounds) complete() {
	f, c := r.f, r.current
	w := f.w
	r.current = nil
	r.completed++
	w.checkpoint.RoundAt = c.state.poll.sent.Wall
	if f.definitions.idle() {
		w.checkpoint.SourceRevision = f.definitions.sourceRevision
	}
	complete := len(c.leftOut) == 0 && len(f.definitions.failed) == 0
	if complete {
		r.copied = c.poll
		w.checkpoint.CopiedAt, w.checkpoint.LeftOut = c.poll.sent.Wall, nil
		r.commits = slices.DeleteFunc(r.commits, func(m commitMarker) bool { return m.polls < c.state.poll.number })
	}
	switch {
	case complete && !c.failed && c.final != 0:
		w.finishSwitch(f, c.final)
	case complete && r.completed > 1 && !w.state.Ready:
		// Compaction can leave the first round without positions that were committed again in the meantime.
		w.becomeReady()
	}
	r.advance()
}
