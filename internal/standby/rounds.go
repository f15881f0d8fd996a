package standby

import (
	"cmp"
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

	// extensionsMax limits how often the removal of streams prolongs one round, which would otherwise never end in a
	// cluster that deletes streams all the time. Each extension follows a message through one more deleted stream.
	extensionsMax = 3
)

// roundState is state that marks messages as processed, merged from one or more polls.
type roundState struct {
	poll      pollTime // the last of them
	progress  map[core.StreamID]core.Progress
	positions []byte
}

func newRoundState(poll pollTime) *roundState {
	return &roundState{poll: poll, progress: map[core.StreamID]core.Progress{}}
}

func (r *roundState) merge(later *roundState) {
	r.poll = later.poll
	maps.Copy(r.progress, later.progress)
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

	trackingError error

	after      int64 // the round needs the ends from a later poll than this
	extensions int
	deleting   []string // the streams whose copies must be gone before the state is applied
}

type roundStep uint8

const (
	copyingData roundStep = iota
	copyingState
	trimmingState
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
	removalAt int64    // the same for the last removal of a stream
	started   int64    // the poll that the last round began with
	completed int      // rounds
	copied    pollTime // everything that was committed before this poll has been copied

	// What the source has deleted, with the poll that reported it. The local copies remain until a round has the ends
	// of a later poll, because messages may have moved from a deleted stream to another one.
	removedStreams, removedDocuments map[string]int64

	commits   []commitMarker
	droppedAt int64 // commitMarker.polls of the last marker that did not fit into commits
}

// commitMarker is a copied commit marker whose transaction may not be complete in other streams.
type commitMarker struct {
	Transaction
	polls int64 // sent when it was copied
}

func (r *rounds) init(f *follower) {
	*r = rounds{f: f, latest: newRoundState(pollTime{}), covered: newRoundState(pollTime{}),
		removedStreams: map[string]int64{}, removedDocuments: map[string]int64{}}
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

// foundRemoval is foundGap for a stream that was removed, possibly with messages that no poll has reported.
func (r *rounds) foundRemoval(name string) {
	r.removalAt, r.removedStreams[name] = r.f.polls, r.f.polls
}

func (r *rounds) sawCommit(s *stream, h *record.Header) {
	if len(r.commits) < commitsMax {
		r.commits = append(r.commits, commitMarker{Transaction{h.Producer, s.Name, h.Base}, r.f.polls})
	} else {
		r.droppedAt = r.f.polls
	}
}

// openCommits returns the commit markers that no complete round covers, or nil if they are not all known.
func (r *rounds) openCommits() []Transaction {
	if r.copied.number == 0 || r.droppedAt != 0 {
		return nil
	}
	open := []Transaction{}
	for _, m := range r.commits {
		open = append(open, m.Transaction)
	}
	return open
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
		if after := r.pollNeeded(); c.poll.number > c.after && c.poll.number <= after {
			c.after, c.extensions = after, c.extensions+1
		}
		switch {
		case c.poll.number > c.after || c.final != 0:
			r.recordLeftOut(r.dataCopied)
		case f.lastPoll.number > c.after:
			r.setEnds()
			r.advance()
		}
	case copyingState:
		c.step = trimmingState
		r.settleAll(StateStream)
	case trimmingState:
		c.step = writingCatalog
		f.definitions.run()
		if r.current == c {
			r.advance()
		}
	case writingCatalog:
		if f.definitions.idle() || c.final == 0 && f.w.state.Ready {
			r.complete()
		}
	}
}

// pollNeeded returns the number of the last poll whose ends are too early for the current round.
func (r *rounds) pollNeeded() int64 {
	if r.current.extensions < extensionsMax {
		return max(r.gapAt, r.removalAt)
	}
	return r.gapAt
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
		case s.blocked:
			c.ends[id] = 0
		}
	}
}

// reachedEnds reports whether every stream has reached its end in the current round, was left out, or is blocked.
func (r *rounds) reachedEnds() bool {
	c, blocked := r.current, 0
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
		case s.blocked:
			blocked++
		case end >= 0 && s.reached(min(end, s.progress.Committed)):
			delete(c.ends, id)
			s.leftOutAt = 0
		case s.diverged || s.problem != "" && r.f.lastPoll.sent.Mono-s.since > leaveOutAfter:
			r.leaveOut(s)
		}
	}
	return len(c.ends) == blocked
}

// leaveOut lets the current round continue without a stream.
func (r *rounds) leaveOut(s *stream) {
	delete(r.current.ends, s.ID)
	r.current.leftOut[s.ID], s.leftOutAt = true, cmp.Or(s.leftOutAt, r.f.w.checkpoint.RoundAt)
}

// recordLeftOut calls next when the checkpoint names every stream that the round has left out.
func (r *rounds) recordLeftOut(next func()) {
	c, w := r.current, r.f.w
	for _, id := range sortedKeys(c.leftOut) {
		if s := r.f.streams[id]; s != nil && w.checkpoint.leaveOut(s.Name) {
			w.leftOutVersion++
		}
	}
	if len(c.leftOut) == 0 || w.leftOutSaved == w.leftOutVersion {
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

// dataCopied applies the state, once the streams that the source has deleted or replaced are gone here too. Their
// copies may be incomplete, so positions could be ahead of them.
func (r *rounds) dataCopied() {
	f, c := r.f, r.current
	if r.settleRemnants() {
		return
	}
	if r.releaseDeletions() {
		f.definitions.run() // it calls advance
		return
	}
	c.deleting = slices.DeleteFunc(c.deleting, func(name string) bool {
		local := f.w.env.Lookup(name)
		return local == nil || local.Role != core.RoleFollowing || f.byName[name] != nil || f.definitions.failed[name] != ""
	})
	if len(c.ends)+len(c.deleting) > 0 {
		return
	}
	c.failed = c.failed || len(r.removedStreams) > 0 // a switch must not bring back a deleted queue
	c.step = copyingState
	for id, p := range c.state.progress {
		if s := f.streams[id]; s != nil && s.class == StateStream && !s.blocked {
			s.limit, c.ends[id], f.behind[id] = p.Committed, p.Committed, s
		}
	}
	f.copier.run()
	r.settleAll(DataStream)
}

// releaseDeletions schedules the deletions that the current round's ends cover, and reports whether there are any.
func (r *rounds) releaseDeletions() (released bool) {
	c, d := r.current, &r.f.definitions
	released = r.releaseReplacements()
	keeps := r.deadLetterSources()
	for name, poll := range r.removedStreams {
		// A stream that was created and removed again in the meantime has kept the round from deleting the first copy.
		if (poll < c.poll.number || c.final != 0) && !keeps(name) || slices.Contains(c.deleting, name) {
			delete(r.removedStreams, name)
			d.streams[name], c.deleting, released = true, append(c.deleting, name), true
		}
	}
	for key, poll := range r.removedDocuments {
		if poll < c.poll.number || c.final != 0 {
			delete(r.removedDocuments, key)
			d.compareDocument(key, false)
			released = true
		}
	}
	return released
}

// settleAll applies the state of one class of streams, and with the data streams the positions. State streams are
// trimmed only after they have been copied, because the new records may be a snapshot that replaces the trimmed ones.
func (r *rounds) settleAll(class Class) {
	f, c := r.f, r.current
	c.busy = true
	pending := 1
	applied := func() {
		if pending--; pending == 0 {
			c.busy = false
			r.advance()
		}
	}
	targetsCopied := r.targetsCopied()
	for _, id := range sortedKeys(c.state.progress) {
		switch s, p := f.streams[id], c.state.progress[id]; {
		case s == nil || s.class != class:
		case forwards(s.Queue) && !targetsCopied:
			r.postpone(p)
		case c.leftOut[id] || !s.reached(p.Committed):
			r.postpone(p)
			if c.leftOut[id] && s.mayFreeSpace() {
				pending++
				r.settle(s, deletionsBelow(p, s.full.end), applied)
			}
		default:
			pending++
			r.settle(s, p, applied)
			if s.local != nil && p.Tracking != nil {
				pending++
				r.track(s, p, applied)
			}
		}
	}
	if positions := c.state.positions; positions != nil && class == DataStream {
		pending++
		f.w.rules.ImportPositions(positions, func(err error) {
			if f.positionsError = err; err != nil && r.covered.positions == nil {
				r.covered.positions = positions
			}
			c.failed = c.failed || err != nil
			f.definitions.retryUnresolved = true // the import may have created what they refer to
			applied()
		})
	}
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
		} else if s.full == nil && r.current.state.poll.number >= s.firstPoll {
			s.settled = true
		}
		done()
	}
	switch {
	case s.local != nil && p.Queue != nil:
		r.adopt(s.local, splitState(*p.Queue, core.QueueStateRangesMax), finished)
	case s.local != nil && p.Start > s.trimmed:
		env.Trim(core.Trim{Stream: s.local.ID, Before: p.Start, Copied: true}, finished)
	default:
		done()
	}
}

// track applies a log's stored offsets, and the IDs of named producers whose last batch was deleted before it could be
// copied.
func (r *rounds) track(s *stream, p core.Progress, done func()) {
	update := core.TrackRequest{Stream: s.local.ID, RoleRevision: s.local.RoleRevision, Update: *p.Tracking}
	r.f.w.env.Track(update, func(err error) {
		if err != nil {
			r.current.trackingError = err
			r.postpone(p)
		}
		done()
	})
}

// postpone passes a stream's state to the next round, unless that has a newer one.
func (r *rounds) postpone(p core.Progress) {
	if _, newer := r.covered.progress[p.Stream]; !newer {
		r.covered.progress[p.Stream] = p
	}
	r.current.failed = true
}

func (r *rounds) complete() {
	f, c := r.f, r.current
	w := f.w
	r.current, f.trackingError = nil, c.trackingError
	r.completed++
	w.checkpoint.RoundAt = c.state.poll.sent.Wall
	if f.definitions.idle() {
		w.checkpoint.SourceRevision = f.definitions.sourceRevision
	}
	complete := len(c.leftOut) == 0 && len(f.definitions.failed) == 0
	if complete {
		r.copied, w.checkpoint.SourceCopiedAt = c.poll, c.poll.source
		if len(f.behind) == 0 {
			f.fetchError = nil // no further fetch would clear it
		}
		w.checkpoint.CopiedAt, w.checkpoint.LeftOut, w.checkpoint.LeftOutMore = c.poll.sent.Wall, nil, false
		r.commits = slices.DeleteFunc(r.commits, func(m commitMarker) bool { return m.polls < c.state.poll.number })
		if r.droppedAt < c.state.poll.number {
			r.droppedAt = 0
		}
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
