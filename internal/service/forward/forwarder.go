package forward

import (
	"crypto/sha256"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/util/uptime"
)

const (
	// A write is late after it was in progress at lateAfterChecks checks.
	checkInterval   = 500 * time.Millisecond
	lateAfterChecks = 3
	// The copies of a large attempt are stored gradually. Up to largeChecksMax checks do not count for its writes while
	// such copies complete, because a retry would read the message again while they still refer to it.
	largeAttemptBytes = 1 << 20
	largeChecksMax    = 240
	// leaderlessBytesMax is the size up to which a message waits in memory for an election. Others wait in their source.
	leaderlessBytesMax = 64 << 10
	// lateRetention is how long the success of a late write is kept for a retry. There is none if the source has moved
	// to another node.
	lateRetention = time.Hour
	// writeTimeout is effectively infinite. A write that times out may still be stored, so a retry would duplicate it.
	writeTimeout = 100 * 365 * 24 * core.Hour

	warnInterval = time.Minute // for each source
)

// ErrPending is the cause of a core.ForwardError if the message was sent to a target that has not responded yet.
var ErrPending = core.Fail("forward", core.Unavailable, "the target has not acknowledged the message yet")

var (
	errStalled = core.Fail("forward", core.Unavailable, "the target has not acknowledged earlier messages")
	errBacklog = core.Fail("forward", core.Unavailable, "earlier messages are waiting for the target")
	errDown    = core.Fail("forward", core.NoLeader, "the target's node is down")
	errFenced  = core.Fail("forward", core.NotWritable, "a link has stopped writes to the target")
)

// Target is a stream and the record to store in it.
type Target struct {
	Stream *core.Stream
	Record core.Record
	// Rejected is called if the target refuses a message that is not retried. It is optional.
	Rejected func(error)
	// Transient is set for a queue that a power failure would delete anyway.
	Transient bool
}

// Origin returns the origin of an append to the target.
func (t *Target) Origin() core.Origin {
	if t.Transient {
		return core.OriginClient
	}
	return core.OriginMoved
}

// Forwarder writes messages to their targets. It is safe for concurrent use.
type Forwarder struct {
	log    front.Log
	logger *slog.Logger
	count  func(core.StreamID, []core.Record)

	mu       sync.Mutex
	active   map[*write]struct{}    // in progress and not late
	late     map[writeKey]time.Time // when the write succeeded; zero while it is in progress
	stalled  map[core.StreamID]int  // late writes in progress
	copying  bool                   // a write of a large attempt has completed since the last check
	checking bool                   // a call of check is scheduled
	warned   map[core.StreamID]bool // since warnedAt
	warnedAt time.Time
}

// New returns a Forwarder that calls count for the records that it has stored.
func New(log front.Log, logger *slog.Logger, count func(core.StreamID, []core.Record)) *Forwarder {
	return &Forwarder{log: log, logger: logger, count: count, active: map[*write]struct{}{}, late: map[writeKey]time.Time{},
		stalled: map[core.StreamID]int{}, warned: map[core.StreamID]bool{}}
}

// attempt is one call of Send.
type attempt struct {
	f        *Forwarder
	source   *core.Stream
	progress string
	writes   []write
	left     int // writes without an outcome; guarded by f.mu
	large    bool
	done     func(error)
}

// write is the part of an attempt for one target.
type write struct {
	attempt       *attempt
	key           writeKey
	target        *core.Stream
	origin        core.Origin
	onRejection   func(error) // or nil
	record        [1]core.Record
	checks        int
	skippedChecks int
	err           error
}

// writeKey identifies the writes of one message to one target.
type writeKey struct {
	source, target core.StreamID
	offset         core.Offset
	stamp          core.Stamp // a stream that has lost its last messages reuses their offsets
}

// Send stores a message in the targets that lack it, and calls done once with the result that core.Forward describes.
// If the source is a queue without ForwardRetry, a target that rejects the message is not tried again, but an
// unavailable one is.
func (f *Forwarder) Send(fw *core.Forward, targets []Target, done func(error)) {
	a := &attempt{f: f, source: fw.Stream, progress: fw.Progress, writes: make([]write, 0, len(targets)), done: done}
	for _, t := range targets {
		if fw.Progress == "" || !strings.Contains(fw.Progress, fingerprint(t.Stream)) {
			a.writes = append(a.writes, write{attempt: a, target: t.Stream, origin: t.Origin(), onRejection: t.Rejected, record: [1]core.Record{t.Record},
				key: writeKey{fw.Stream.ID, t.Stream.ID, fw.Offset, fw.Record.Stamp}})
		}
	}
	appends := make([]core.Append, 0, len(a.writes))
	patient := fw.Why == core.ForwardExpired // no client waits for an expiry, so it can share a flush with later writes
	f.mu.Lock()
	for i := range a.writes {
		if w := &a.writes[i]; f.admit(w, &fw.ForwardState) {
			f.active[w] = struct{}{}
			appends = append(appends, core.Append{Stream: w.target.ID, Ack: core.AckCommit, Records: w.record[:],
				WaitMax: writeTimeout, Patient: patient, Origin: w.origin, To: w})
		}
	}
	a.left = len(appends)
	a.large = a.left > 1 && a.left*len(appends[0].Records[0].Value) >= largeAttemptBytes
	f.scheduleCheck()
	f.mu.Unlock()
	if len(appends) == 0 {
		a.finish()
		return
	}
	f.log.Append(appends)
}

// fingerprint identifies a target in core.ForwardError.Progress. Unlike its ID, its name is the same in a standby
// cluster and after a restore.
func fingerprint(s *core.Stream) string {
	sum := sha256.Sum256([]byte(s.Name))
	return string(sum[:8])
}

// admit reports whether a write should start. Otherwise, w.err is its outcome. The caller holds f.mu.
func (f *Forwarder) admit(w *write, state *core.ForwardState) bool {
	switch storedAt, late := f.late[w.key]; {
	case late && storedAt.IsZero():
		w.err = ErrPending
	case late:
		delete(f.late, w.key)
	case w.target.ID != state.Retrying && slices.Contains(state.Blocked, w.target.ID):
		w.err = errBacklog
	case f.stalled[w.target.ID] > 0:
		w.err = errStalled
	case w.target.Role != core.RoleOwn:
		w.err = errFenced
	case w.target.Leader == 0 && (w.target.Policy.Election == core.ElectNone || len(w.record[0].Value) > leaderlessBytesMax):
		w.err = errDown
	default:
		return true
	}
	return false
}

// Appended implements core.Appender.
func (w *write) Appended(_ uint64, _ core.Appended, err error) {
	a, f := w.attempt, w.attempt.f
	if err == nil {
		f.count(w.target.ID, w.record[:])
	}
	f.mu.Lock()
	f.copying = f.copying || a.large
	last := false
	if w.checks < lateAfterChecks {
		delete(f.active, w)
		w.err = err
		a.left--
		last = a.left == 0
	} else {
		f.endLate(w.key, err)
	}
	f.mu.Unlock()
	if last {
		a.finish()
	}
}

// endLate records the outcome of a late write. The caller holds f.mu.
func (f *Forwarder) endLate(key writeKey, err error) {
	if f.stalled[key.target]--; f.stalled[key.target] == 0 {
		delete(f.stalled, key.target)
	}
	if delete(f.late, key); err == nil {
		f.late[key] = uptime.Now()
	}
}

// scheduleCheck starts the timer for check while writes are active. The caller holds f.mu.
func (f *Forwarder) scheduleCheck() {
	if !f.checking && len(f.active) > 0 {
		f.checking = true
		time.AfterFunc(checkInterval, f.check)
	}
}

// check ends the attempts that wait only for late writes.
func (f *Forwarder) check() {
	var ended []*attempt
	f.mu.Lock()
	maps.DeleteFunc(f.late, func(_ writeKey, at time.Time) bool { return !at.IsZero() && uptime.Since(at) > lateRetention })
	for w := range f.active {
		if f.copying && w.attempt.large && w.skippedChecks < largeChecksMax {
			w.checks = 0
			w.skippedChecks++
			continue
		}
		if w.checks++; w.checks < lateAfterChecks {
			continue
		}
		delete(f.active, w)
		f.late[w.key], w.err = time.Time{}, ErrPending
		f.stalled[w.key.target]++
		if w.attempt.left--; w.attempt.left == 0 {
			ended = append(ended, w.attempt)
		}
	}
	f.checking, f.copying = false, false
	f.scheduleCheck()
	f.mu.Unlock()
	for _, a := range ended {
		a.finish()
	}
}

// finish combines the outcomes of the writes.
func (a *attempt) finish() {
	if !slices.ContainsFunc(a.writes, func(w write) bool { return w.err != nil }) {
		a.done(nil)
		return
	}
	atMostOnce := a.source.Queue != nil && !a.source.Queue.ForwardRetry
	result, progress := &core.ForwardError{}, []byte(a.progress)
	var rejection error
	for i := range a.writes {
		switch w := &a.writes[i]; {
		case w.err == nil:
			progress = append(progress, fingerprint(w.target)...)
		case atMostOnce && rejected(w.err):
			progress, rejection = append(progress, fingerprint(w.target)...), w.err
			if w.onRejection != nil {
				w.onRejection(w.err)
			} else {
				a.f.warn("target rejected a message that is forwarded at most once; dropping it", a.source, w.target.Name, w.err)
			}
		default:
			result.Blocked, result.Err = append(result.Blocked, w.obstacle()), w.err
			if w.err != errBacklog {
				a.f.warn(waitingMessage, a.source, w.target.Name, w.err)
			}
		}
	}
	if result.Progress = string(progress); len(result.Blocked) == 0 {
		a.done(rejection)
		return
	}
	a.done(result)
}

// rejected reports whether a target was available and did not accept a message, or may already have it.
func rejected(err error) bool {
	switch core.KindOf(err) {
	case core.Invalid, core.TooLarge, core.NotExist, core.Unknown:
		return true
	}
	return atLengthLimit(err)
}

func atLengthLimit(err error) bool {
	var e *core.Error
	return errors.As(err, &e) && e.Kind == core.Full && e.Detail == core.LimitReached
}

// obstacle returns what a failed write waits for. A message that its target can never accept must not hold up the
// target's other messages.
func (w *write) obstacle() core.StreamID {
	q, kind := w.target.Queue, core.KindOf(w.err)
	oversized := atLengthLimit(w.err) && q != nil && q.BytesMax > 0 && int64(len(w.record[0].Value)) > q.BytesMax
	if oversized || kind == core.TooLarge || kind == core.Invalid {
		return core.NoTarget
	}
	return w.target.ID
}

const waitingMessage = "failed to forward a message; keeping it in its source and retrying"

// Unroutable returns the result that keeps a message in its source because it has no target at present. The
// destination is a name for the log.
func (f *Forwarder) Unroutable(fw *core.Forward, destination string, cause error) error {
	f.warn(waitingMessage, fw.Stream, destination, cause)
	return &core.ForwardError{Blocked: []core.StreamID{core.NoTarget}, Progress: fw.Progress, Err: cause}
}

func (f *Forwarder) warn(message string, source *core.Stream, target string, err error) {
	f.mu.Lock()
	if uptime.Since(f.warnedAt) > warnInterval {
		f.warnedAt, f.warned = uptime.Now(), map[core.StreamID]bool{}
	}
	repeated := f.warned[source.ID]
	f.warned[source.ID] = true
	f.mu.Unlock()
	if !repeated {
		f.logger.Warn(message, "source", source.Name, "target", target, "err", err)
	}
}
