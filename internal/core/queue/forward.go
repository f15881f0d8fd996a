package queue

import (
	"maps"
	"slices"

	"trine/internal/core"
)

// A message that was given up gets a first attempt, in order. If some of its targets fail, it joins the backlog of each
// of them, and the next message gets its turn:
//
//	given up ──▶ attempt ──▶ settled
//	              │   ▲
//	              ▼   │ the oldest first, and one at a time until the target accepts one
//	       backlog of a target
//
// A backlog is a set of ranges, and only its first message is retried while the target fails, so its cost does not
// depend on its length. Backlogs exist only in the leader; a new leader finds them with its first attempts.

const (
	routingMax  = 256 // first attempts in progress, and also retries in progress
	backlogsMax = 256 // further targets share the backlog of core.NoTarget
	retryMin    = 100 * core.Millisecond
	retryMax    = 5 * core.Second

	// orderedForwardsMax limits the ranges that wait for their first attempt in the order in which they were given up.
	orderedForwardsMax = 1 << 18

	// Messages in the backlog of core.NoTarget can fail for different reasons, so a sweep retries all of them. These
	// are the pauses between two sweeps.
	sweepPausePerMessage = 2 * core.Millisecond
	sweepPausePerKiB     = core.Millisecond

	// allTargets is the target of the backlog that holds up all first attempts.
	allTargets = core.NoTarget - 1
)

// forwarding is the part of a leader that forwards messages.
type forwarding struct {
	inherited []ranges                 // from earlier leaders, by reason; they precede forwards, in the order of their offsets; or nil
	forwards  deque[forward]           // before their first attempt
	unordered []ranges                 // by reason; they follow forwards, in the order of their offsets; or nil
	routing   map[core.Offset]*backlog // attempts in progress; nil for a first attempt
	usage     *forwardUsage            // of routing; nil in an idle queue

	waiting  ranges // messages for which an attempt has failed
	setAside ranges // see setaside.go; without those that are being requeued or purged
	backlogs []*backlog
	targets  []core.StreamID // of backlogs; replaced instead of modified, because front ends read it
	progress progressMap     // newer than that in the facts
}

type forward struct {
	core.OffsetRange
	why core.ForwardReason
}

// backlog is the messages that wait for one target.
type backlog struct {
	target   core.StreamID
	offsets  ranges // may include messages that no longer wait
	inFlight int
	window   int // limits inFlight; grows with each success
	failures int // since the last success
	paused   bool
	resumeAt core.Time // 0 until the Turn after the pause began

	sweeping bool
	sweep    core.OffsetRange // what is left of the sweep
	sweepAt  core.Time
}

func (b *backlog) pause() {
	if !b.paused {
		b.paused, b.resumeAt, b.window = true, 0, 1
		b.failures++
	}
}

// scheduleForwards queues the first attempts for live messages that are being given up. It skips those that were
// given up before, as happens if a message expires while its queue is restored.
func (l *leader) scheduleForwards(s *state, g given) {
	for why := range s.given {
		if o, ok := s.given[why].next(g.From); ok && o <= g.To {
			for _, r := range s.notGivenUp(g.OffsetRange) {
				l.pushForward(forward{r, g.why})
			}
			return
		}
	}
	l.pushForward(forward(g))
}

func (l *leader) pushForward(f forward) {
	if l.unordered == nil && l.forwards.len() < orderedForwardsMax {
		l.forwards.push(f)
		return
	}
	if l.unordered == nil {
		l.unordered = make([]ranges, reasons)
	}
	l.unordered[f.why].add(f.From, f.To)
}

// nextForward returns the next messages that wait for their first attempt, or nil.
func (l *leader) nextForward() *forward {
	if l.forwards.len() > 0 {
		return l.forwards.front()
	}
	if l.unordered == nil {
		return nil
	}
	first := lowestForward(l.unordered)
	if first.why == 0 {
		l.unordered = nil
		return nil
	}
	l.unordered[first.why].remove(first.From, first.To)
	l.forwards.push(first)
	return l.forwards.front()
}

// lowestForward returns the lowest range in sets that are indexed by reason. Its reason is 0 if all are empty.
func lowestForward(sets []ranges) forward {
	var first forward
	for why := range sets {
		if r, ok := sets[why].firstRange(0, offsetMax); ok && (first.why == 0 || r.From < first.From) {
			first = forward{r, core.ForwardReason(why)}
		}
	}
	return first
}

// forward starts the attempts that are due.
func (l *leader) forward(q *Queue, now core.Now, out *Effects) {
	if len(l.backlogs) > 0 && !l.retryBacklogs(q, now, out) {
		return
	}
	for l.inherited != nil {
		f := lowestForward(l.inherited)
		if f.why == 0 {
			l.inherited = nil
			break
		}
		started := l.attempts().first < routingMax && l.firstAttempt(q, f.From, f.why, out)
		if !started {
			return
		}
		l.inherited[f.why].remove(f.From, f.From)
	}
	for f := l.nextForward(); f != nil && l.attempts().first < routingMax; f = l.nextForward() {
		o, ok := q.state.live.next(f.From)
		if !ok || o > f.To {
			l.forwards.pop()
			continue
		}
		started := l.firstAttempt(q, o, f.why, out)
		if !started {
			return
		}
		f.From = o + 1
	}
}

// firstAttempt starts the first attempt for a message. It reports false if LimitForwards does not allow that.
func (l *leader) firstAttempt(q *Queue, o core.Offset, why core.ForwardReason, out *Effects) bool {
	reserved := l.reserveAttempt(q, o)
	if reserved {
		l.attempts().first++
		l.attempt(q, o, why, nil, out)
	}
	return reserved
}

// retryBacklogs starts the retries that are due, and reports whether first attempts may start too.
func (l *leader) retryBacklogs(q *Queue, now core.Now, out *Effects) (proceed bool) {
	for _, b := range l.backlogs {
		l.retry(q, b, now, out)
	}
	proceed = true
	l.backlogs = slices.DeleteFunc(l.backlogs, func(b *backlog) bool {
		// First attempts that are in progress will still join an empty backlog. Without a break, it would never end.
		ending := b.offsets.empty() && (b.inFlight == 0 || b.failures == 0)
		if ending && b.inFlight == 0 && l.attempts().first == 0 {
			return true
		}
		proceed = proceed && b.target != allTargets && (!ending || b.target == core.NoTarget)
		return false
	})
	if len(l.targets) != len(l.backlogs) {
		l.listTargets()
	}
	return proceed
}

func (l *leader) listTargets() {
	l.targets = nil
	for _, b := range l.backlogs {
		l.targets = append(l.targets, b.target)
	}
}

// retry starts attempts for the oldest messages of a backlog, unless it is paused.
func (l *leader) retry(q *Queue, b *backlog, now core.Now, out *Effects) {
	if b.paused && b.resumeAt != 0 && b.resumeAt <= now.Mono {
		b.paused = false
		if b.target == core.NoTarget && b.sweepAt <= now.Mono {
			b.sweeping, b.sweep, b.window = true, core.OffsetRange{To: q.state.next - 1}, routingMax
		}
	}
	for !b.paused && b.inFlight < min(b.window, max(routingMax/len(l.backlogs), 1)) {
		o, ok := b.offsets.next(b.sweep.From)
		if b.sweeping && (!ok || o > b.sweep.To) && b.inFlight == 0 {
			b.endSweep(&q.state, now)
		}
		if _, busy := l.routing[o]; !ok || busy || b.paused || b.sweeping && o > b.sweep.To {
			break
		}
		limited := l.waiting.has(o) && !l.reserveAttempt(q, o)
		if limited {
			break
		}
		if b.offsets.remove(o, o); b.sweeping {
			b.sweep.From = o + 1
		}
		if l.waiting.has(o) {
			b.inFlight++
			l.attempt(q, o, q.state.reason(o), b, out)
		}
	}
	if b.paused && b.resumeAt == 0 {
		b.resumeAt = now.Mono + min(retryMin<<min(max(b.failures-1, 0), 10), retryMax)
	}
}

func (b *backlog) endSweep(s *state, now core.Now) {
	b.sweeping, b.sweep = false, core.OffsetRange{}
	b.sweepAt = now.Mono + core.Time(b.offsets.n)*sweepPausePerMessage +
		core.Time(s.measure(b.offsets).total>>10)*sweepPausePerKiB
	b.pause()
}

// attempt hands a message to the front end, for a backlog or, with nil, for the first time.
func (l *leader) attempt(q *Queue, o core.Offset, why core.ForwardReason, b *backlog, out *Effects) {
	if l.routing == nil {
		l.routing = make(map[core.Offset]*backlog)
	}
	l.routing[o] = b
	f := Forwarding{Offset: o, Why: why, Count: l.returns(&q.state, o), Annotations: l.tracked.get(o).Annotations}
	if f.Progress, f.Blocked = l.progressOf(&q.state, o), l.targets; b != nil {
		f.Retrying = b.target
	}
	out.Forwards = append(out.Forwards, f)
}

func (l *leader) progressOf(s *state, o core.Offset) string {
	if p := l.progress.get(o); p != "" {
		return p
	}
	return s.progress.get(o)
}

// endAttempt forgets the attempt for a message, and returns its backlog.
func (l *leader) endAttempt(o core.Offset) *backlog {
	l.attempts().release(o)
	b, ok := l.routing[o]
	if delete(l.routing, o); b != nil {
		b.inFlight--
	} else if ok {
		l.attempts().first--
	}
	return b
}

// Attempting reports whether the queue still expects the result of a Forwarding. After a purge, it does not.
func (q *Queue) Attempting(o core.Offset) bool {
	if q.lead == nil {
		return false
	}
	_, ok := q.lead.routing[o]
	return ok
}

// Forwarded takes the result of a Forwarding, as core.Forward describes it. The cluster's version determines whether
// the progress of the message is replicated.
func (q *Queue) Forwarded(o core.Offset, err error) {
	if !q.Attempting(o) {
		return
	}
	l := q.lead
	from, failed := l.endAttempt(o), false
	var blocked []core.StreamID
	switch partial, _ := err.(*core.ForwardError); {
	case err == nil:
		l.says().settle(Forwarded, o, o)
	case partial != nil:
		blocked = partial.Blocked
		l.recordProgress(&q.state, o, partial.Progress)
	case q.set.ForwardRetry || notAttempted(err):
		blocked = []core.StreamID{allTargets}
	case q.set.SetAside && q.state.reason(o) == core.ForwardDeliveryLimit:
		l.says().give(core.ForwardSetAside, o, o)
	default:
		l.says().settle(Unforwarded, o, o)
	}
	if len(blocked) == 0 {
		l.waiting.remove(o, o)
	} else {
		l.waiting.add(o, o)
	}
	for _, target := range blocked {
		b := l.backlogOf(target)
		b.offsets.add(o, o)
		failed = failed || b == from
	}
	switch {
	case from == nil:
	case !failed:
		from.failures, from.window = 0, min(from.window+1, routingMax)
	case !from.sweeping:
		from.pause()
	}
}

func (l *leader) recordProgress(s *state, o core.Offset, progress string) {
	if len(progress) <= len(l.progressOf(s, o)) {
		return
	}
	l.progress.set(o, o, progress)
	l.says().advance(o, o, progress)
}

// backlogOf returns the backlog of a target. A new one is paused.
func (l *leader) backlogOf(target core.StreamID) *backlog {
	if i := slices.Index(l.targets, target); i >= 0 {
		return l.backlogs[i]
	}
	if len(l.backlogs) >= backlogsMax && target < allTargets {
		return l.backlogOf(core.NoTarget)
	}
	b := &backlog{target: target}
	b.pause()
	l.backlogs = append(l.backlogs, b)
	l.listTargets()
	return b
}

// notAttempted reports whether a forward failed because its target takes no messages at present.
func notAttempted(err error) bool {
	k := core.KindOf(err)
	return k == core.Unavailable || k == core.NoLeader || k == core.NotWritable
}

// nextRetry returns when the first paused backlog resumes, or 0.
func (l *leader) nextRetry() (at core.Time) {
	for _, b := range l.backlogs {
		if b.paused && (at == 0 || b.resumeAt < at) {
			at = b.resumeAt
		}
	}
	return at
}

// retrySoon ends the pauses of all backlogs, because the route of their messages may have changed.
func (l *leader) retrySoon() {
	for _, b := range l.backlogs {
		b.failures, b.resumeAt, b.sweepAt = 0, 0, 0
	}
}

// purgeForwards drops the messages that Queue.Forwarding counts, and returns their number.
func (l *leader) purgeForwards(q *Queue) int64 {
	all := l.waiting
	l.waiting = ranges{}
	for _, o := range slices.Sorted(maps.Keys(l.routing)) {
		if q.set.ForwardRetry || all.has(o) {
			l.endAttempt(o)
			all.add(o, o)
		}
	}
	for q.set.ForwardRetry && l.forwards.len() > 0 {
		f := l.forwards.pop()
		for _, r := range q.state.live.list(f.From, f.To) {
			all.add(r.From, r.To)
		}
	}
	for _, b := range l.backlogs {
		b.offsets = ranges{}
	}
	if q.set.ForwardRetry {
		for _, set := range slices.Concat(l.inherited, l.unordered) {
			all.addAll(&set)
		}
		l.inherited, l.unordered = nil, nil
	}
	all.addAll(&l.setAside)
	l.setAside = ranges{}
	l.purgeSet(all)
	return all.n
}

// Forwarding returns the number of messages that wait to be forwarded or were set aside. Without
// core.QueueSettings.ForwardRetry, a message counts only after an attempt has failed, which only the leader knows.
func (q *Queue) Forwarding() (n int64) {
	switch {
	case q.set.ForwardRetry:
		for i := range q.state.given {
			n += q.state.given[i].n
		}
	case q.lead != nil:
		n = q.lead.waiting.n + q.lead.setAside.n
	}
	return n
}

// forwardingBytes returns the size of the messages that Forwarding counts.
func (q *Queue) forwardingBytes() int64 {
	switch {
	case q.set.ForwardRetry:
		return q.state.givenBytes.total
	case q.lead != nil:
		return q.state.measure(q.lead.waiting, q.lead.setAside).total
	}
	return 0
}

// reason returns why a message was given up, or 0 if it was not.
func (s *state) reason(o core.Offset) core.ForwardReason {
	for why := range s.given {
		if s.given[why].has(o) {
			return core.ForwardReason(why)
		}
	}
	return 0
}

// removeGiven removes offsets from the messages that were given up, and reports whether there were any.
func (s *state) removeGiven(from, to core.Offset) (removed bool) {
	for i := range s.given {
		removed = s.givenBytes.removeFrom(s, &s.given[i], from, to) > 0 || removed
	}
	return removed
}
