package standby

import (
	"strings"
	"testing"

	"trine/internal/core"
)

func TestPollIntervalDependsOnThePhase(t *testing.T) {
	for _, tt := range []struct {
		name     string
		phase    Phase
		response *pollResponse
		want     core.Time // from one request to the next
	}{
		{"standby", Standby, &pollResponse{Session: 1, History: history{{1, 1}}}, pollInterval},
		{"switching", Switching, &pollResponse{Session: 1, History: history{{1, 1}}}, switchingInterval},
		{"no primary", Switching, nil, pollInterval},
		{"forked", Standby, &pollResponse{Session: 1}, forkedInterval},
	} {
		c := newScriptedCluster(t, State{Phase: tt.phase, SwitchTimeoutMs: 10_000})
		c.apply(c.worker.follow(1, history{{1, 1}}))
		const latency = 5 * core.Millisecond
		c.run(latency)
		c.respond(controlResponse{State: State{Term: 1}, Poll: tt.response})
		c.run(tt.want - latency - 1)
		expectEqual(t, tt.name+": polls early", c.reply != nil, false)
		c.run(1)
		expectEqual(t, tt.name+": polls on time", c.reply != nil, true)
	}
}

func TestStoppedFollowerIgnoresAResponse(t *testing.T) {
	c := newStandby(t)
	c.setState(func(s *State) { s.Paused = true })
	r := listing("a")
	r.Progress[0].Epoch = 9
	c.poll(r)
	c.expect("paused")
	expectEqual(t, "highest epoch", c.worker.checkpoint.EpochMax, 0)
}

func TestPollReportsHowCurrentTheStandbyIs(t *testing.T) {
	for ready, want := range map[bool]core.Stamp{true: 50, false: 0} {
		c := newScriptedCluster(t, State{Phase: Standby, Ready: ready})
		c.apply(core.Change{Key: checkpointKey, Value: marshal(checkpoint{SourceCopiedAt: 50})})
		c.restart()
		expectEqual(t, "before the first round", c.lastRequest().Poll.CopiedAt, want)
		c.poll(pollResponse{At: 60})
		c.poll(pollResponse{At: 70})
		expectEqual(t, "after a round", c.lastRequest().Poll.CopiedAt, 70)
	}
}

func TestRefusalCancelsOnlyASwitch(t *testing.T) {
	for _, tt := range []struct {
		phase, want     Phase
		refusal, reason string
	}{{Switching, Standby, "open transaction", "open transaction"}, {Switching, Switching, "", ""}, {Standby, Standby, "late", ""}} {
		c := newScriptedCluster(t, State{Phase: tt.phase, SwitchTimeoutMs: 10_000})
		c.poll(pollResponse{Refusal: tt.refusal})
		if s := c.worker.State(); s.Phase != tt.want || s.SwitchError != tt.reason {
			t.Errorf("%+v: got the state %+v", tt, s)
		}
	}
}

func TestFullListingDeletesWhatItDoesNotContain(t *testing.T) {
	c := newStandby(t, "a", "b")
	c.create("c", core.RoleFollowing)
	c.create("local", core.RoleFollowing)
	for _, key := range []string{"kept", "extra", "local"} {
		c.write(key, "1")
	}
	r := listing("a")
	r.Session, r.Documents = 2, []core.Document{documentAt("kept", "1", 1)}
	c.poll(r)
	c.expect("before a later poll")
	c.poll(pollResponse{Session: 2, Removed: []core.StreamID{sourceID("z")}, Progress: []core.Progress{endAt("z", 1)}})
	c.expect("after a later poll", "delete b", "delete c", "delete extra")
}

func TestStreamWithAnotherNameOrOriginGetsANewCopy(t *testing.T) {
	for name, edit := range map[string]func(*sourceStream){
		"b": func(s *sourceStream) { s.Name = "b" },
		"a": func(s *sourceStream) { s.Origin++ },
	} {
		c := newStandby(t, "a")
		c.report(endAt("a", 2))
		old, r := c.streams["a"].ID, listing("a")
		edit(&r.Streams[0])
		c.poll(r)
		if s := c.streams["a"]; s == nil || s.ID != old {
			t.Fatalf("%s: the old copy was deleted before a later poll", name)
		}
		c.idle(1)
		c.report(endAt("a", 1))
		expectList(t, "local streams", sortedKeys(c.streams), name)
		expectEqual(t, "end of the new copy", c.progress[name].Committed, 1)
	}
}

func TestRemovalOfAStreamKeepsItsSuccessor(t *testing.T) {
	c := newStandby(t, "a")
	successor := listing("b")
	successor.Streams[0].Name = "a"
	c.poll(successor)
	c.poll(pollResponse{Removed: []core.StreamID{sourceID("a")}})
	c.idle(2)
	c.expect("replaced", "delete a", "create a")
}

func TestNewWorkerContinuesAnExistingCopy(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Standby})
	c.create("a", core.RoleFollowing).Committed = 2
	r := listing("a")
	r.Progress[0].Committed = 3
	c.poll(r)
	c.expect("first poll", "append a")
	expectEqual(t, "offset of the fetch", c.fetches[0].Parts[0].From, 2)
}

func TestLocalChangeInvalidatesWhatTheFollowerKnowsOfACopy(t *testing.T) {
	type outcome struct{ bound, located, diverged bool }
	for name, tt := range map[string]struct {
		edit func(*core.Stream)
		want outcome
	}{
		"settings":       {func(s *core.Stream) { s.Revision++ }, outcome{true, true, true}},
		"leader":         {func(s *core.Stream) { s.Epoch++ }, outcome{true, false, true}},
		"role revision":  {func(s *core.Stream) { s.RoleRevision++ }, outcome{true, false, true}},
		"another copy":   {func(s *core.Stream) { s.ID++ }, outcome{true, false, false}},
		"another origin": {func(s *core.Stream) { s.Origin++ }, outcome{}},
		"writable":       {func(s *core.Stream) { s.Role = core.RoleOwn }, outcome{}},
	} {
		c := newScriptedCluster(t, State{Phase: Standby})
		s := c.track("a", 5, 5, func(s *stream) { s.diverged = true })
		c.update("a", tt.edit)
		expectEqual(t, name, outcome{s.local != nil, s.located, s.diverged}, tt.want)
	}
}

func TestCopyIsCheckedAgainstTheTakeoverOfItsSource(t *testing.T) {
	for name, tt := range map[string]struct {
		takenOverAt core.Offset // the copy ends at 5
		edit        func(*stream)
		earlierTerm bool
		diverged    bool
		epoch       core.Epoch
	}{
		"source has all records":  {takenOverAt: 5, epoch: 7},
		"source lacks a record":   {takenOverAt: 4, diverged: true},
		"source has no records":   {takenOverAt: 0, diverged: true},
		"no takeover":             {takenOverAt: -1},
		"takeover of a past term": {earlierTerm: true},
		"takeover in progress":    {edit: func(s *stream) { s.progress.Role = core.RoleFollowing }},
		"copied since":            {edit: func(s *stream) { s.sourceEpoch = 3 }, epoch: 3},
		"not located":             {edit: func(s *stream) { s.located = false }},
		"source unknown":          {edit: func(s *stream) { s.known = false }},
	} {
		c := newScriptedCluster(t, State{Phase: Standby})
		s := c.track("a", 5, 9, tt.edit)
		if s.progress.TakenOverAt, s.progress.LastEpoch = tt.takenOverAt, 7; !tt.earlierTerm {
			c.worker.peerState.TookOver = c.worker.State().Term
		}
		if c.worker.follower.checkTakeover(s); s.diverged != tt.diverged || s.sourceEpoch != tt.epoch {
			t.Errorf("%s: diverged = %v in epoch %d, want %v and %d", name, s.diverged, s.sourceEpoch, tt.diverged, tt.epoch)
		}
	}
}

func TestSwitchIsRefusedWithTheFirstDivergedStream(t *testing.T) {
	c := newStandby(t)
	c.track("a", 0, 1, nil)
	for _, name := range []string{"c", "b", "d"} {
		c.worker.follower.diverge(c.track(name, 5, 5, nil), 3, "lost")
	}
	if reason := c.worker.cannotSwitch(); !strings.HasPrefix(reason, "b: lost") {
		t.Errorf("got the reason %q, want the problem of b", reason)
	}
}

func TestLeaderOnThePrimaryClearsOnlyItsOwnProblem(t *testing.T) {
	c := newStandby(t, "a", "b")
	c.failures["fetch a"], c.failures["fetch b"] = errTransient, errTransient
	c.report(core.Progress{Stream: sourceID("a")}, endAt("b", 1))
	expectList(t, "without a leader", c.status().Behind, StreamLag{"b", 0, 1, errTransient.Error()}, StreamLag{"a", 0, 0, noLeaderAtSource})
	c.delays["fetch"] = core.Second
	c.report(endAt("a", 1), endAt("b", 1))
	expectList(t, "with a leader", c.status().Behind, StreamLag{"b", 0, 1, errTransient.Error()}, StreamLag{"a", 0, 1, ""})
}
