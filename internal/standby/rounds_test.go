package standby

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/record"
)

func TestRoundDeletesACopyWhoseSuccessorWasRemovedAfterItsEnds(t *testing.T) {
	c := newFakeCluster(Standby, nil, nil)
	c.streams["queue"] = &core.Stream{ID: 5, Definition: core.Definition{Name: "queue", Role: core.RoleFollowing}}
	f := newFollower(c.worker)
	f.rounds.current = &round{state: newRoundState(pollTime{}), poll: pollTime{number: 3}, extensions: extensionsMax,
		deleting: []string{"queue"}}
	f.polls = 4
	f.rounds.foundRemoval("queue")
	if f.rounds.advance(); !f.definitions.busy {
		t.Error("the round waits for a deletion that nothing has started")
	}
}

func TestRoundIgnoresABlockedStreamThatWasRemovedMeanwhile(t *testing.T) {
	r := &newScriptedCluster(t, State{Phase: Standby}).worker.follower.rounds
	r.current = &round{ends: map[core.StreamID]core.Offset{5: 0}}
	expectEqual(t, "released a deletion", r.releaseDeletions(), false)
}

// processedState returns a response with every kind of state that marks messages as processed.
func processedState() pollResponse {
	log, queue := endAt("a", 2), endAt("q", 2)
	log.Start, log.Tracking = 1, &core.Tracking{Offsets: []core.Tracked{{Name: "consumer", Value: 1}}}
	queue.Start, queue.Queue = 1, &core.QueueState{Known: 2}
	return pollResponse{Progress: []core.Progress{log, queue}, Positions: []byte("p1")}
}

// newBusyStandby returns a standby that has copied the messages that processedState refers to.
func newBusyStandby(t *testing.T) *scriptedCluster {
	c := newStandby(t, "a", "b", "q", "state")
	c.report(endAt("a", 2), endAt("q", 2))
	c.idle(1)
	c.expect("messages", "append a", "append q")
	return c
}

func (c *scriptedCluster) reportPositions(p string) { c.poll(pollResponse{Positions: []byte(p)}) }

func (c *scriptedCluster) reportRemoval(name string, documents ...core.Document) {
	c.poll(pollResponse{Removed: []core.StreamID{sourceID(name)}, Documents: documents})
}

func TestStateIsAppliedAfterTheMessagesOfALaterPoll(t *testing.T) {
	c := newBusyStandby(t)
	r := processedState()
	r.Progress = append(r.Progress, endAt("state", 2))
	c.poll(r)
	c.expect("before a later poll")

	c.failures["fetch b"] = errTransient
	compacted := endAt("state", 4)
	compacted.Start = 1
	c.report(endAt("b", 1), compacted)
	c.expect("before the messages of the later poll")

	delete(c.failures, "fetch b")
	c.source[sourceID("state")], c.delays["append state"] = endAt("state", 4), 2*pollInterval
	c.idle(1)
	c.expect("after the messages", "append b", "trim a", "track a", "adopt q", "import p1", "append state")
	c.run(pollInterval)
	expectEqual(t, "end of the state stream after the first round", c.progress["state"].Committed, 2)
	c.expect("second round", "append state")
	c.run(2 * pollInterval)
	c.expect("after the state stream is complete", "trim state")

	c.poll(processedState())
	c.idle(2)
	c.expect("a log is trimmed only once", "track a", "adopt q", "import p1")
}

func TestStateIsAppliedAgainAfterAFailure(t *testing.T) {
	for operation, tt := range map[string]struct {
		retry []string
		err   error
	}{
		"trim a":    {retry: []string{"trim a", "track a"}},
		"adopt q":   {retry: []string{"adopt q"}},
		"track a":   {[]string{"track a"}, errTransient},
		"import p1": {[]string{"import p1"}, errTransient},
	} {
		c := newBusyStandby(t)
		c.failures[operation] = errTransient
		c.poll(processedState())
		c.idle(1)
		c.expect(operation+" fails", "trim a", "track a", "adopt q", "import p1")
		expectEqual(t, operation+": error", c.status().Error, tt.err)
		clear(c.failures)
		c.idle(3)
		c.expect(operation+" succeeds", tt.retry...)
		expectEqual(t, operation+": error after the retry", c.status().Error, nil)
	}
}

func TestNewerPositionsReplaceThoseThatFailed(t *testing.T) {
	c := newStandby(t)
	c.failures["import p1"], c.delays["import p1"] = errTransient, 3*pollInterval
	c.reportPositions("p1")
	c.reportPositions("p2")
	c.idle(4)
	c.expect("imports", "import p1", "import p2")
}

func TestGapMakesARoundWaitForAnotherPoll(t *testing.T) {
	c := newStandby(t, "a")
	c.reportPositions("p1")
	for end := range core.Offset(extensionsMax + 2) { // unlike removals, gaps prolong a round without a limit
		trimmed := endAt("a", end+1)
		trimmed.Start = trimmed.Committed
		c.report(trimmed)
		c.expect("with a gap", "append a")
	}
	c.idle(1)
	c.expect("without a gap", "import p1")
}

func TestRemovalsProlongARoundOnlyAFewTimes(t *testing.T) {
	c := newStandby(t, "a", "b", "c", "d")
	c.reportDocuments(documentAt("of a", "1", 1), documentAt("of d", "1", 2))
	c.reportPositions("p1")
	c.expect("documents", "write of a", "write of d")
	c.reportRemoval("a", core.Document{Key: "of a"})
	for range extensionsMax { // events between two polls use up no extensions
		c.worker.follower.rounds.advance()
	}
	c.reportRemoval("b")
	c.reportRemoval("c")
	c.expect("during the extensions")
	c.reportRemoval("d", core.Document{Key: "of d"})
	c.expect("after the last extension", "delete a", "delete b", "delete c", "delete of a", "import p1")
	c.idle(1)
	c.expect("next round", "delete d", "delete of d")
}

func TestStateWaitsForTheDeletionOfARemovedStream(t *testing.T) {
	for _, err := range []error{nil, errPermanent} {
		c := newStandby(t, "a", "b")
		c.delays["delete a"], c.failures["delete a"] = 3*pollInterval, err
		c.reportPositions("p1")
		c.reportRemoval("a")
		c.idle(1)
		c.report(endAt("b", 1))
		c.expect("during the deletion", "delete a", "append b")
		c.idle(2)
		c.expect(fmt.Sprintf("after the deletion has returned %v", err), "import p1")
	}
}

func TestStateWaitsForTheSuccessorOfAReplacedStream(t *testing.T) {
	for _, name := range []string{"a", "state"} {
		c := newStandby(t, name)
		c.reportPositions("p1")
		r := listing("successor")
		r.Streams[0].Name, r.Removed = name, []core.StreamID{sourceID(name)}
		c.poll(r)
		c.expect("before a later poll")
		c.idle(1)
		c.expect("after a later poll", "delete "+name, "create "+name, "import p1")
	}
}

func TestRoundWaitsForAStreamUntilItReachesItsEndOrIsLeftOut(t *testing.T) {
	const waits, reached, leftOut = "waits", "reached", "left out"
	now := 100 * core.Second
	// The copy ends at offset 5, and the source now ends at 9.
	for name, tt := range map[string]struct {
		end  core.Offset
		edit func(*stream)
		want string
	}{
		"at the end":                {5, nil, reached},
		"before the end":            {6, nil, waits},
		"empty at the poll":         {0, nil, reached},
		"source has shrunk":         {6, func(s *stream) { s.progress.Committed = 5 }, reached},
		"end unknown":               {-1, func(s *stream) { s.known, s.progress.Committed = false, 5 }, waits},
		"end reported":              {-1, nil, waits},
		"end of a state stream":     {-1, func(s *stream) { s.class = StateStream }, reached},
		"leader lost after the end": {5, func(s *stream) { s.known = false }, reached},
		"not located":               {5, func(s *stream) { s.located = false }, waits},
		"diverged":                  {5, func(s *stream) { s.diverged = true }, leftOut},
		"short problem":             {6, func(s *stream) { s.problem, s.since = "disk", now-leaveOutAfter }, waits},
		"lasting problem":           {6, func(s *stream) { s.problem, s.since = "disk", now-leaveOutAfter-1 }, leftOut},
	} {
		c := newScriptedCluster(t, State{Phase: Standby})
		s, f := c.track("a", 5, 9, tt.edit), c.worker.follower
		f.lastPoll.sent.Mono = now
		f.rounds.current = &round{ends: map[core.StreamID]core.Offset{s.ID: tt.end, 1: 1}, leftOut: map[core.StreamID]bool{}}
		got := waits
		if f.rounds.reachedEnds() {
			got = reached
		}
		if f.rounds.current.leftOut[s.ID] {
			got = leftOut
		}
		expectEqual(t, name, got, tt.want)
	}
}

func TestStuckStreamIsLeftOutOnceTheCheckpointNamesIt(t *testing.T) {
	c := newBusyStandby(t)
	c.failures["fetch a"], c.failures["write "+checkpointKey] = errTransient, errTransient
	r := processedState()
	r.Progress[0].Committed++
	c.poll(r)
	copiedAt := c.status().CopiedAt
	c.idle(int(leaveOutAfter/pollInterval) + 2)
	c.expect("while the checkpoint cannot be saved")

	delete(c.failures, "write "+checkpointKey)
	c.idle(1)
	c.expect("after it was saved", "adopt q", "import p1")
	saved := c.documents[checkpointKey].Revision
	c.idle(2)
	expectEqual(t, "checkpoint after further rounds", c.documents[checkpointKey].Revision, saved)
	expectEqual(t, "time of the complete copy", c.status().CopiedAt, copiedAt)

	c.restart()
	c.poll(listing("a", "b", "q", "state"))
	for name, want := range map[string]bool{"a": true, "b": false} {
		expectEqual(t, "next worker knows that it left out "+name, c.worker.follower.byName[name].leftOutAt != 0, want)
	}
	c.idle(1)
	expectList(t, "left out after a complete round", c.worker.checkpoint.LeftOut)
}

func TestStateOfAStreamThatIsNotVerifiedIsPostponed(t *testing.T) {
	c := newBusyStandby(t)
	c.poll(processedState())
	f := c.worker.follower
	f.rounds.current = &round{state: f.rounds.latest, leftOut: map[core.StreamID]bool{sourceID("q"): true}, step: writingCatalog}
	f.byName["a"].located, f.rounds.current.state.positions = false, nil
	f.rounds.settleAll(DataStream)
	c.expect("one stream is not located, and the other was left out")
	expectList(t, "state for the next round", sortedKeys(f.rounds.covered.progress), sourceID("a"), sourceID("q"))
}

func TestStandbyIsReadyAfterTwoCompleteRounds(t *testing.T) {
	for _, err := range []error{nil, errPermanent} {
		c := newScriptedCluster(t, State{Phase: Standby})
		c.failures["write user"] = err
		c.reportDocuments(documentAt("user", "1", 5))
		c.idle(1)
		expectEqual(t, "ready after one round", c.worker.State().Ready, false)
		c.idle(1)
		expectEqual(t, fmt.Sprintf("ready after two rounds with the error %v", err), c.worker.State().Ready, err == nil)
		sequence := c.worker.State().Sequence
		c.idle(1)
		expectEqual(t, "sequence after a further round", c.worker.State().Sequence, sequence)
	}
}

func TestOnlyInitialAndFinalRoundsWaitForDefinitions(t *testing.T) {
	for _, tt := range []struct {
		ready bool
		final int64
		waits bool
	}{{true, 0, false}, {false, 0, true}, {true, 2, true}} {
		f := newScriptedCluster(t, State{Phase: Standby, Ready: tt.ready}).worker.follower
		f.definitions.busy = true
		f.rounds.current = &round{state: newRoundState(pollTime{}), step: trimmingState, final: tt.final}
		f.rounds.advance()
		expectEqual(t, fmt.Sprintf("%+v", tt), f.rounds.current != nil, tt.waits)
	}
}

func TestSwitchCompletesOnlyWhenAFinalRoundHasAppliedEverything(t *testing.T) {
	for _, failing := range []string{"", "trim a", "import p1", "delete b", "delete of b"} {
		c := newBusyStandby(t)
		c.write("of b", "1")
		c.worker.Switch(10*core.Second, func(error) {})
		c.idle(2)
		expectEqual(t, "phase before the final poll", c.worker.State().Phase, Switching)

		c.failures[failing] = errPermanent
		r := processedState()
		r.Final, r.Removed, r.Documents = c.worker.State().Sequence, []core.StreamID{sourceID("b")}, []core.Document{{Key: "of b"}}
		c.poll(r)
		expectEqual(t, fmt.Sprintf("took over with the failure %q", failing), c.worker.State().Phase == Primary, failing == "")
		if failing == "" && !(slices.Contains(c.operations, "delete b") && slices.Contains(c.operations, "delete of b")) {
			t.Errorf("took over after the operations %q, want the deletions too", c.operations)
		}
	}
}

func TestCommitIsOpenUntilTheStateOfALaterPollIsApplied(t *testing.T) {
	fresh := newScriptedCluster(t, State{Phase: Standby})
	expectEqual(t, "commits are known before the first round", fresh.worker.follower.rounds.openCommits() != nil, false)
	for commits, want := range map[int]int{commitsMax: commitsMax, commitsMax + 1: 0} {
		c := newStandby(t, "a")
		f := c.worker.follower
		for range commits {
			f.rounds.sawCommit(f.byName["a"], &record.Header{})
		}
		c.idle(2) // the first of these polls was sent before the markers were copied
		if open := f.rounds.openCommits(); len(open) != want || (open == nil) != (want == 0) {
			t.Errorf("%d commits: %d are open (unknown = %v), want %d", commits, len(open), open == nil, want)
		}
		c.idle(1)
		if open := f.rounds.openCommits(); open == nil || len(open) > 0 {
			t.Errorf("%d commits: %d are open after a later round (unknown = %v), want none", commits, len(open), open == nil)
		}
	}
}

func TestFetchErrorEndsWhenNothingIsLeftToFetch(t *testing.T) {
	c := newStandby(t, "a")
	c.worker.follower.fetchError = errTransient
	c.report(endAt("a", 0))
	expectEqual(t, "error while a stream may be behind", c.status().Error, errTransient)
	c.idle(1)
	expectEqual(t, "error afterwards", c.status().Error, nil)
}
