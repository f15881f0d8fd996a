package standby

import (
	"cmp"
	"fmt"

	"trine/internal/core"
)

const (
	// epochMargin is added to the highest known leader epoch of the primary, which may have held more elections.
	epochMargin  = 1024
	switchLagMax = 10 * core.Second
	takeOverWait = 2 * core.Second // for streams without a leader
	roleBatchMax = 2048
)

// roleChange returns the change that the phase requires of a selected stream, or nil.
func (w *Worker) roleChange(s *core.Stream) *core.RoleChange {
	switch state := &w.state; {
	case s.Role == core.RoleFenced && (state.Phase.follows() || state.Phase == TakingOver && state.TookOver == state.Term):
		// A former primary can be promoted before its streams follow. Only a following stream records a takeover.
		return &core.RoleChange{Role: core.RoleFollowing}
	case state.Phase.writable() && s.Role != core.RoleOwn:
		change := &core.RoleChange{Role: core.RoleOwn, Redeliver: state.Switched == 0}
		if s.Queue == nil && s.Role == core.RoleFollowing {
			if change.EpochMin = state.EpochMin; classOf(w.rules, s) == DataStream && w.rules.NeedsGap(s) {
				change.Skip = state.Skip
			}
		}
		return change
	case !state.Phase.writable() && !state.Phase.follows() && s.Role == core.RoleOwn:
		return &core.RoleChange{Role: core.RoleFenced}
	}
	return nil
}

// changeRoles changes the roles of some streams. It sets rolesValid when none is left.
func (w *Worker) changeRoles(done func(error)) {
	w.env.Sync(func(err error) {
		if w.reload(); err != nil {
			done(err)
			return
		}
		var changes []core.Change
		for _, s := range w.selectedStreams() {
			if change := w.roleChange(s); change != nil && len(changes) < roleBatchMax {
				changes = append(changes, core.Change{Stream: s.Name, IfID: s.ID, Alter: &core.Alteration{Role: change}})
			}
		}
		if _, readOnly := w.env.Get(core.ReadOnlyKey); readOnly && w.state.Phase.writable() && len(changes) < roleBatchMax {
			changes = append(changes, core.Change{Key: core.ReadOnlyKey})
		}
		if len(changes) == 0 {
			w.rolesValid = true
			done(nil)
			return
		}
		w.put(changes, done)
	})
}

// Switch begins to exchange the roles of the clusters. It must be called on the standby. The switch is complete when
// the phase is Primary, and was canceled if the phase returns to Standby; State.SwitchError then has the reason.
func (w *Worker) Switch(timeout core.Time, done func(error)) {
	if reason := w.cannotSwitch(); reason != "" {
		done(core.Fail("switch", core.Conflict, "%s", reason))
		return
	}
	next := w.state
	next.Phase, next.SwitchTimeoutMs, next.SwitchError = Switching, int64(timeout/core.Millisecond), ""
	w.transition(next, done)
}

// cannotSwitch returns why a switch would only pause the clients without completing, or "".
func (w *Worker) cannotSwitch() string {
	f, now := w.follower, w.env.Now().Mono
	switch {
	case w.state.Phase != Standby:
		return fmt.Sprintf("this cluster is in phase %q, not %q", w.state.Phase, Standby)
	case w.state.Paused:
		return "the link is paused; resume it first"
	case w.forked:
		return errForked.Error()
	case !w.state.Ready:
		return "the initial copy is not complete"
	case f == nil || f.session == 0 || now-f.lastPoll.sent.Mono > contactLost:
		return "the primary is unreachable; if it is lost, promote this cluster instead"
	case f.firstDiverged() != nil:
		s := f.firstDiverged()
		return s.Name + ": " + s.problem
	case f.rounds.copied.number == 0 || now-f.rounds.copied.sent.Mono > switchLagMax:
		return fmt.Sprintf("the standby lags by more than %d s%s", switchLagMax/core.Second, w.firstProblem())
	}
	return ""
}

func (w *Worker) firstProblem() string {
	var status Status
	if w.follower != nil {
		w.follower.backlog(&status)
	}
	if len(status.Behind) > 0 && status.Behind[0].Problem != "" {
		return fmt.Sprintf(" (%s: %s)", status.Behind[0].Name, status.Behind[0].Problem)
	}
	if err := cmp.Or(w.peerError, w.copyError()); err != nil {
		return fmt.Sprintf(" (%v)", err)
	}
	return ""
}

func (w *Worker) switchTimedOut() string {
	return fmt.Sprintf("it did not complete within %d ms%s", w.state.SwitchTimeoutMs, w.firstProblem())
}

// cancelSwitch records that this cluster will not take over, which allows the primary to accept writes again.
func (w *Worker) cancelSwitch(reason string) {
	next := w.state
	next.Phase, next.SwitchError = Standby, reason
	w.transition(next, func(error) {}) // the next poll or tick retries
}

// finishSwitch takes over if the local logs still have everything that the final round copied.
func (w *Worker) finishSwitch(f *follower, attempt int64) {
	current := func() bool { return !f.stopped && w.state.Phase == Switching && w.state.Sequence == attempt }
	if w.verifying || !current() {
		return
	}
	w.verifying = true
	flushed := true
	verify := func() {
		w.verifying = false
		complete := flushed && current() && f.definitions.idle() && len(f.definitions.failed) == 0
		for _, id := range sortedKeys(f.streams) {
			s := f.streams[id]
			if s.local == nil || !s.caughtUp() {
				complete = false
			} else if p := w.tracker.lookup(s.local); !p.Leads || p.Committed != s.progress.Committed {
				complete = false
				f.copier.relocate(s)
			}
		}
		if complete {
			next := w.takingOver(w.state.Term + 1)
			next.Switched = attempt
			w.transition(next, func(error) {}) // the next round retries
		}
	}
	w.flushCopies(f, func(ok bool) {
		flushed = ok
		w.tracker.refresh(verify)
	})
}

// flushCopies makes the local logs durable, because the primary discards its own if they differ after the switch.
func (w *Worker) flushCopies(f *follower, done func(ok bool)) {
	var lazy []core.StreamID
	for _, id := range sortedKeys(f.streams) {
		if s := f.streams[id].local; s != nil && s.Policy.Flush == core.FlushLazy {
			lazy = append(lazy, s.ID)
		}
	}
	ok := true
	finished := join(len(lazy)+1, func() { done(ok) })
	for _, id := range lazy {
		w.env.Track(core.TrackRequest{Stream: id, Flush: true}, func(err error) {
			ok = ok && err == nil
			finished()
		})
	}
	finished()
}

func (w *Worker) takingOver(term int64) State {
	next := w.state
	next.Phase, next.Term, next.Ready, next.Paused, next.Forked = TakingOver, term, false, false, false
	next.Switched, next.Skip, next.SwitchTimeoutMs, next.SwitchError = 0, 0, 0, ""
	next.EpochMin = max(next.EpochMin, w.checkpoint.EpochMax) + epochMargin
	if w.state.Phase == Joining && !w.state.Forked {
		next.LeftJoining = term
	}
	if w.state.Phase.follows() || w.state.Forked {
		next.TookOver, next.CopiedRevision, next.OwnRevision = term, w.checkpoint.SourceRevision, 0
	}
	return next
}

// DefaultSkip is the number of offsets that a promotion leaves unused in each partition. The former primary may have
// given them to messages that were not copied, and a consumer that stores its own offsets would skip new messages there.
const DefaultSkip core.Offset = 100_000_000

// PromoteOptions are the options of [Worker.Promote].
type PromoteOptions struct {
	Force bool        // promote even if the copy is incomplete or the other cluster is known to be the primary
	Skip  core.Offset // see core.RoleChange
}

// Promote makes this cluster the primary without the other cluster's consent. It is complete when the phase is Primary.
func (w *Worker) Promote(o PromoteOptions, done func(error)) {
	s := w.state
	reachable := w.contact != 0 && w.env.Now().Mono-w.contact < contactLost && w.peerError == nil
	refusal := ""
	switch {
	case s.Phase.writable():
		done(nil)
		return
	case o.Force:
	case reachable && (w.forked || w.follower != nil && w.follower.firstDiverged() != nil) || s.Forked:
		refusal = "the primary has lost changes that this cluster has copied, and may have accepted others since"
	case s.Phase == Fenced || s.Phase == Joining:
		refusal = "the other cluster has taken over, and this one lacks what was written there since; rejoin instead"
	case s.Phase.follows() && !s.Ready:
		refusal = "the initial copy is not complete"
	case reachable && w.peerState.Phase != Fenced:
		refusal = "the other cluster is reachable; a switch loses no messages"
	}
	if refusal != "" {
		done(core.Fail("promote", core.Conflict, "%s (use --force to promote anyway)", refusal))
		return
	}
	f := w.follower
	w.stopFollower() // so that nothing is copied that the report does not cover
	report := w.snapshot()
	if f != nil {
		report.Transactions = f.rounds.openCommits()
	}
	next := w.takingOver(s.promotedTerm())
	next.Skip, report.Term = o.Skip, next.Term
	var changes []core.Change
	if s.Phase.follows() {
		changes = append(changes, core.Change{Key: promotionKey, Value: marshal(report)})
	}
	w.transition(next, done, changes...)
}

// beginTakeOver records the first receipts, before any stream becomes writable.
func (w *Worker) beginTakeOver(done func(error)) {
	term := w.state.Term
	w.recordReceipts(func(err error) {
		if err == nil {
			w.receiptsBegun = term
		}
		done(err)
	})
}

// takeOver completes the phase TakingOver, once the catalog has given all streams their new role.
func (w *Worker) takeOver(done func(error)) {
	revision := w.revision
	w.greet()
	w.awaitRoles(w.env.Now().Mono+takeOverWait, func(err error) {
		if err != nil {
			done(err)
			return
		}
		w.rules.TakeOver(w.state, func(err error) {
			if err != nil || w.revision != revision {
				done(err)
				return
			}
			next := w.state
			next.Phase, next.OwnRevision = Primary, cmp.Or(next.OwnRevision, revision)
			w.checkpoint = checkpoint{Term: next.Term, ContactAt: w.checkpoint.ContactAt}
			if next.Switched != 0 {
				w.checkpoint.CopiedAt = next.Since
			}
			w.transition(next, done, core.Change{Key: checkpointKey, Value: marshal(w.checkpoint)})
		})
	})
}

// awaitRoles waits until every stream has committed its role, or until the deadline. It then records the receipts.
func (w *Worker) awaitRoles(deadline core.Time, done func(error)) {
	w.tracker.refresh(func() {
		for _, s := range w.selectedStreams() {
			if p := w.tracker.lookup(s); (!p.Leads || p.RoleRevision != s.RoleRevision) && w.env.Now().Mono < deadline {
				w.env.After(switchingInterval, func() { w.awaitRoles(deadline, done) })
				return
			}
		}
		w.recordReceipts(done)
	})
}

// SetPaused stops or resumes copying. It must be called on the standby.
func (w *Worker) SetPaused(paused bool, done func(error)) {
	if w.state.Phase != Standby {
		done(core.Fail("pause or resume", core.Conflict, "this cluster is in phase %q, not %q", w.state.Phase, Standby))
		return
	}
	next := w.state
	next.Paused = paused
	w.transition(next, done)
}

// becomeReady records that the initial copy is complete.
func (w *Worker) becomeReady() {
	next := w.state
	next.Ready = true
	w.saveCheckpoint(func(err error) {
		if err == nil && w.state.Sequence == next.Sequence {
			w.transition(next, func(err error) {
				if err == nil {
					w.releaseSeeds()
				}
			})
		}
	})
}
