package standby

import (
	"cmp"
	"fmt"

	"trine/internal/core"
	"trine/internal/core/wire"
)

const (
	tickInterval  = 500 * core.Millisecond
	greetInterval = core.Second     // without other contact
	contactLost   = 3 * core.Second // after which the link counts as disconnected

	sequenceMax = 1 << 60 // keeps a malformed message from overflowing State.Sequence
)

// Config configures a Worker.
type Config struct {
	Env     Env
	Peer    Peer
	Rules   Rules
	Cluster uint64 // a random number that identifies the local cluster permanently

	// Claim is a condition (core.Change.Check) that holds only while this node may run the worker.
	Claim core.Change

	// FetchBytesMax limits the largest fetch, between FetchBytes and LargeFetchBytes.
	FetchBytesMax int
}

// Worker runs one end of a link. One node of each cluster has a worker. Another node can replace it at any moment,
// because every step is recorded in the catalog or can be repeated.
type Worker struct {
	env     Env
	peer    Peer
	rules   Rules
	cluster uint64
	claim   core.Change
	stopped bool

	fetchBytesMax int

	state      State
	revision   core.Revision // of state
	phaseSince core.Time     // when this worker first saw the phase
	writing    bool          // a transition is in progress
	checkpoint checkpoint
	savedAt    core.Time

	// leftOutVersion counts the additions to checkpoint.LeftOut, and leftOutSaved those that are durable.
	leftOutVersion, leftOutSaved int

	// The terms for which this worker has recorded the first and the final receipts.
	receiptsBegun, receiptsFinal int64
	countFailures                int // in this rejoin

	tracker  *tracker
	source   *source
	sessions uint64
	follower *follower

	stepping   bool // roles are being changed, or a takeover or rejoin is in progress
	rolesValid bool
	verifying  bool // see finishSwitch
	greeting   bool

	peerState State     // the newest that was heard
	contact   core.Time // when it was heard; 0 if never
	heard     int64     // the highest Sequence of this cluster that the other one has heard
	forked    bool      // the primary lacks the standby's last mark; see history.go

	peerVersion      int // the other cluster's version in its last message; 0 without one
	recordingVersion bool

	peerError, stepError error
	peerProblem          string    // from the last request
	failingSince         core.Time // see lastingProblem
}

// Start starts a worker. The document StateKey must exist. From then on, the host reports every change of the catalog
// with StreamChanged and DocumentChanged.
func Start(c Config) *Worker {
	w := &Worker{env: c.Env, peer: c.Peer, rules: c.Rules, cluster: c.Cluster, claim: c.Claim,
		fetchBytesMax: max(c.FetchBytesMax, FetchBytes)}
	w.tracker = newTracker(w.env, func(id core.StreamID) {
		if w.source != nil {
			w.source.progressChanged(id)
		}
	})
	w.load(checkpointKey, &w.checkpoint)
	w.savedAt = w.env.Now().Mono
	w.reload()
	w.tick()
	w.env.After(tendInterval, w.tendLosses)
	return w
}

// Stop stops the worker. Operations that are in progress still call their callbacks.
func (w *Worker) Stop() {
	w.stopped = true
	w.stopFollower()
}

// State returns the state as of the last change that the host has reported.
func (w *Worker) State() State { return w.state }

// StreamChanged reports a change of a local stream, as front.Streams.Watch does.
func (w *Worker) StreamChanged(s *core.Stream, gone bool) {
	if w.stopped {
		return
	}
	w.tracker.streamChanged(s.ID, gone)
	if w.source != nil {
		w.source.streamChanged(s, gone)
	}
	if w.follower != nil {
		w.follower.streamChanged(s)
	}
	if !gone && w.rolesValid && classOf(w.rules, s) != NotCopied && w.roleChange(s) != nil {
		w.rolesValid = false
		w.env.After(0, w.step)
	}
}

// DocumentChanged reports that a local document was written or deleted.
func (w *Worker) DocumentChanged(key string) {
	switch {
	case w.stopped:
	case key == StateKey:
		w.reload()
	case w.source != nil:
		w.source.documentChanged(key)
	}
}

// reload adopts the state in the catalog, and starts and stops what its phase requires.
func (w *Worker) reload() {
	d, found := w.env.Get(StateKey)
	if w.stopped || !found || d.Revision == w.revision {
		return
	}
	state, err := ParseState(d.Value)
	if err != nil {
		w.stepError = err
		return
	}
	if state.Phase != w.state.Phase || state.Term != w.state.Term || state.Phase == Switching {
		w.phaseSince, w.rolesValid, w.stepError, w.forked = w.env.Now().Mono, false, nil, false
	}
	w.state, w.revision = state, d.Revision
	if state.Phase != Joining {
		w.countFailures = 0
	}
	if w.tracker.retain = retainSettled; !state.Phase.leads() {
		w.source, w.tracker.retain = nil, 0
	}
	if !state.Phase.follows() || state.Paused {
		w.stopFollower()
	}
	w.env.After(0, w.step)
}

func (w *Worker) stopFollower() {
	if f := w.follower; f != nil {
		w.snapshot()
		f.stopped, w.follower = true, nil
	}
}

// copyError returns why the follower makes no progress or its copy is at risk, although it may be able to poll.
func (w *Worker) copyError() error {
	if f := w.follower; f != nil {
		return cmp.Or(f.historyError, f.fetchError, f.positionsError, f.trackingError, f.clockError)
	}
	return nil
}

func (w *Worker) tick() {
	if w.stopped {
		return
	}
	now := w.env.Now().Mono
	if w.follower == nil && !w.greeting && (w.contact == 0 || now-w.contact >= greetInterval) {
		w.greet()
	}
	if timeout := core.Time(w.state.SwitchTimeoutMs) * core.Millisecond; w.state.Phase == Switching && now-w.phaseSince > timeout {
		w.cancelSwitch(w.switchTimedOut())
	}
	if now-w.savedAt >= checkpointInterval && w.contact > w.savedAt {
		w.saveCheckpoint(func(error) {}) // the next interval retries
	}
	w.recordStandbyVersion()
	w.tracker.prune(now)
	w.step()
	w.env.After(tickInterval, w.tick)
}

// recordStandbyVersion maintains VersionKey, which postpones the automatic raise of a primary's cluster version. A standby
// stops copying while its version is the lower one.
func (w *Worker) recordStandbyVersion() {
	_, recorded := w.env.Get(VersionKey)
	older := w.state.Phase.leads() && w.peerVersion < core.ClusterVersion
	if older == recorded || older && w.peerVersion == 0 || w.recordingVersion {
		return
	}
	change := core.Change{Key: VersionKey}
	if older {
		change.Value = []byte("{}")
	}
	w.recordingVersion = true
	w.put([]core.Change{change}, func(error) { w.recordingVersion = false }) // the next tick retries
}

// step does the next piece of work that the phase requires.
func (w *Worker) step() {
	if w.stopped || w.stepping || w.revision == 0 {
		return
	}
	var work func(done func(error))
	switch phase := w.state.Phase; {
	case phase == TakingOver && w.receiptsBegun != w.state.Term:
		work = w.beginTakeOver
	case !w.rolesValid:
		work = w.changeRoles
	case phase == TakingOver:
		work = w.takeOver
	case phase == Joining && w.state.Forked:
		work = w.resolveFork
	case phase == Joining:
		work = w.join
	default:
		if phase.follows() && !w.state.Paused && w.follower == nil && !w.writing {
			w.follower = newFollower(w)
		}
		return
	}
	w.stepping = true
	work(func(err error) {
		wait := core.Time(0)
		if w.stepError = err; err != nil {
			wait = pollInterval
		}
		w.env.After(wait, func() {
			w.stepping = false
			w.step()
		})
	})
}

// put changes the catalog if this node still runs the worker and the state is unchanged. When it calls done with nil,
// the changes are visible locally.
func (w *Worker) put(changes []core.Change, done func(error)) {
	all := make([]core.Change, 0, len(changes)+2)
	writesState := false
	for _, c := range changes {
		c.Copied, writesState = true, writesState || c.Key == StateKey
		all = append(all, c)
	}
	if all = append(all, w.claim); !writesState {
		all = append(all, core.Change{Key: StateKey, Expect: w.revision, Check: true})
	}
	w.env.Put(all, func(err error) {
		w.env.Sync(func(syncErr error) {
			if w.reload(); err == nil {
				err = syncErr
			}
			done(err)
		})
	})
}

// transition replaces the state, together with further changes.
func (w *Worker) transition(next State, done func(error), changes ...core.Change) {
	if w.writing || w.stopped {
		w.env.After(0, func() { done(core.Fail("change link state", core.Conflict, "another change is in progress; retry")) })
		return
	}
	if next.Sequence = max(w.state.Sequence, w.heard) + 1; next.Phase != w.state.Phase {
		next.Since = w.env.Now().Wall
	}
	changes = append(changes, core.Change{Key: StateKey, Value: marshal(next), Expect: w.revision})
	changes = append(changes, readOnlyChanges(w.state.Phase, next.Phase, w.rules)...)
	w.writing = true
	w.put(changes, func(err error) {
		w.writing = false
		w.env.After(0, w.step)
		done(err)
	})
}

// hear processes the other cluster's state, and calls done when any resulting transition has been attempted.
// heard is the highest Sequence that it has heard from this cluster.
func (w *Worker) hear(peer State, heard int64, done func()) {
	w.contact, w.checkpoint.ContactAt = w.env.Now().Mono, w.env.Now().Wall
	if peer.Sequence > w.peerState.Sequence {
		w.peerState = peer
	}
	w.heard = max(w.heard, min(heard, sequenceMax))
	whole, _ := w.rules.Whole()
	next := w.state.react(w.peerState, whole)
	// A cluster that was restored from a snapshot has to pass the sequence of its lost states, or it would be ignored.
	if next == w.state && w.state.Sequence >= w.heard || w.revision == 0 {
		done()
		return
	}
	if w.state.Phase == Yielding && (next.Phase == Standby || next.Phase == Joining) { // the other cluster took over after this phase began
		w.checkpoint.CopiedAt, w.checkpoint.RoundAt = w.state.Since, w.state.Since
	}
	w.transition(next, func(error) { done() }) // the next message retries
}

// peerSequence returns the highest Sequence that the other cluster is known to have had.
func (w *Worker) peerSequence() int64 { return max(w.peerState.Sequence, w.state.PeerSequence) }

// greet exchanges states, so that a former primary learns of a takeover.
func (w *Worker) greet() {
	w.greeting = true
	w.call(nil, func(*pollResponse, State) { w.greeting = false })
}

// call sends the state and an optional poll. The response is nil unless the other cluster can be followed.
func (w *Worker) call(poll *pollRequest, done func(*pollResponse, State)) {
	if poll != nil {
		poll.Version = w.env.Version()
	}
	request := controlRequest{State: w.state, Poll: poll, Heard: w.peerSequence(), Problem: w.lastingProblem()}
	w.peer.Control(wire.Append(nil, request.fields), func(b []byte, err error) {
		var r controlResponse
		if err == nil {
			err = wire.Decode(b, r.fields)
		}
		if err == nil && poll != nil && r.Version < core.OldestVersion {
			err = fmt.Errorf("the primary is below cluster version %d; upgrade its nodes to release %s or later, "+
				"then run `trine cluster raise` there", core.OldestVersion, core.PreviousRelease)
		}
		if w.peerError = err; err != nil || w.stopped {
			done(nil, State{})
			return
		}
		w.peerVersion = r.Version
		w.hear(r.State, r.Heard, func() {
			if poll != nil && (r.Poll == nil || r.State.Term < w.state.Term) {
				r.Poll, w.peerError = nil, fmt.Errorf("the other cluster is not the primary: it is in phase %q of term %d, "+
					"and this cluster is in term %d", r.State.Phase, r.State.Term, w.state.Term)
			}
			done(r.Poll, r.State)
		})
	})
}

// Serve answers a request that the other cluster made with Peer.Control.
func (w *Worker) Serve(request []byte, done func([]byte, error)) {
	var r controlRequest
	if err := wire.Decode(request, r.fields); err != nil {
		done(nil, core.Fail("serve link", core.Invalid, "malformed request: %v", err))
		return
	}
	if w.stopped {
		done(nil, core.Fail("serve link", core.Unavailable, "the link is moving to another node"))
		return
	}
	respond := func(poll *pollResponse, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		response := controlResponse{State: w.state, Poll: poll, Heard: w.peerSequence(), Version: w.env.Version()}
		done(wire.Append(nil, response.fields), nil)
	}
	w.peerProblem = standbyProblem(r.Problem)
	w.hear(r.State, r.Heard, func() {
		if r.Poll == nil || w.stopped || !w.state.Phase.leads() || r.State.Term > w.state.Term {
			respond(nil, nil)
			return
		}
		w.peerVersion = r.Poll.Version
		if w.source == nil || w.source.session != r.Poll.Session {
			w.sessions++
			w.source = newSource(w, uint64(w.env.Self().Incarnation)+uint64(w.claim.Expect)<<20+w.sessions)
		}
		if r.Poll.CopiedAt != 0 || !r.State.Ready { // a new worker may have no such time until its first round ends
			w.checkpoint.CopiedAt = r.Poll.CopiedAt
		}
		source := w.source
		source.poll(r.Poll, func(response *pollResponse, err error) {
			if err == nil && (w.source != source || w.stopped) {
				err = core.Fail("serve link", core.Unavailable, "the link changed during the request")
			}
			if err == nil && r.State.Phase == Joining {
				response.Receipts = w.loadReceipts()
			}
			respond(response, err)
		})
	})
}
