package standby

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestWorkerGreetsThePeerWithoutOtherContact(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.run(2 * greetInterval)
	expectEqual(t, "requests while the first has no response", len(c.requests), 1)
	c.respond(controlResponse{State: State{Phase: Standby, Term: 1, Sequence: 4}})
	expectEqual(t, "error", c.worker.peerError, nil)
	c.run(greetInterval - 1)
	expectEqual(t, "requests within the interval", len(c.requests), 1)
	c.run(1)
	expectEqual(t, "second greeting", c.lastRequest(), controlRequest{State: c.worker.State(), Heard: 4})

	c = newScriptedCluster(t, State{Phase: Standby})
	c.worker.greeting, c.requests = false, nil
	c.run(2 * greetInterval)
	expectEqual(t, "greetings during a poll", len(c.requests), 0)
}

func TestSwitchIsCanceledAfterItsTimeout(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Switching, SwitchTimeoutMs: 1000})
	c.run(core.Second)
	c.setState(func(s *State) { s.Sequence++ }) // a new attempt has its own timeout
	c.run(core.Second)
	expectEqual(t, "phase at the timeout", c.worker.State().Phase, Switching)
	c.run(tickInterval)
	canceled := c.worker.State()
	expectEqual(t, "phase after the timeout", canceled.Phase, Standby)
	c.run(2 * core.Second)
	expectEqual(t, "later state", c.worker.State(), canceled)
}

func TestCheckpointIsSavedAtIntervalsWhileThereIsContact(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	greet := func() { c.worker.Serve(Greeting(State{}), func([]byte, error) {}) }
	c.After(core.Second, greet)
	c.After(checkpointInterval, greet)
	c.run(checkpointInterval - 1)
	expectEqual(t, "writes within the interval", len(c.puts), 0)
	c.run(1)
	expectEqual(t, "writes after the interval", len(c.puts), 1)
	contact := c.Now().Wall
	c.run(2 * checkpointInterval)
	expectEqual(t, "writes without further contact", len(c.puts), 1)
	c.restart()
	expectEqual(t, "last contact according to the next worker", c.status().ContactAt, contact)
}

func TestEveryWriteDependsOnTheClaimAndTheState(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.worker.put([]core.Change{{Key: "user"}}, func(error) {})
	c.worker.put([]core.Change{{Key: StateKey, Expect: 1}, {Key: "user"}}, func(error) {})
	for i, want := range [][]string{
		{"user 0 false", "claim 0 true", StateKey + " 1 true"},
		{StateKey + " 1 false", "user 0 false", "claim 0 true"},
	} {
		var got []string
		for _, change := range c.puts[i] {
			got = append(got, fmt.Sprint(change.Key, " ", change.Expect, " ", change.Check))
		}
		expectList(t, "key, expected revision and whether it is only a condition", got, want...)
	}
}

func TestWriteFailsUnlessItIsVisibleLocally(t *testing.T) {
	for _, failing := range []string{"delete user", "sync"} {
		c := newScriptedCluster(t, State{Phase: Primary})
		c.failures[failing] = errTransient
		var got []error
		c.worker.put([]core.Change{{Key: "user"}}, func(err error) { got = append(got, err) })
		c.run(0)
		expectList(t, failing, got, errTransient)
	}
}

func TestOnlyOneTransitionRunsAtATime(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Standby, Since: 5})
	var results []core.Kind
	pause := func() { c.worker.SetPaused(true, func(err error) { results = append(results, core.KindOf(err)) }) }
	pause()
	pause()
	c.run(0)
	c.worker.Stop()
	pause()
	c.run(0)
	expectList(t, "results", results, core.Conflict, core.OK, core.Conflict)
	expectEqual(t, "state", c.worker.State(), State{Phase: Standby, Term: 1, Sequence: 2, Since: 5, Paused: true})
}

func TestWorkerPassesTheSequenceThatThePeerHasHeard(t *testing.T) {
	for heard, want := range map[int64]int64{4: 5, 5: 5, 6: 7} {
		c := newScriptedCluster(t, State{Phase: Primary, Sequence: 5})
		r, _ := c.serve(controlRequest{Heard: heard})
		expectEqual(t, fmt.Sprint("sequence after the peer has heard ", heard), r.State.Sequence, want)
	}
}

func TestWorkerKeepsTheNewestStateOfThePeer(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	newest := State{Phase: Standby, Term: 1, Sequence: 5}
	for _, s := range []State{newest, {Phase: Switching, Term: 1, Sequence: 4}, {Phase: Switching, Term: 1, Sequence: 5}} {
		r, _ := c.serve(controlRequest{State: s})
		expectEqual(t, "own phase", r.State.Phase, Primary)
		expectEqual(t, "state of the peer", c.status().Peer, newest)
	}
}

func TestFormerPrimaryIsCurrentOnlyAfterASwitch(t *testing.T) {
	switched := State{Phase: TakingOver, Term: 2, Sequence: 9, Switched: 4}
	for _, tt := range []struct {
		own, want Phase
		partial   bool
		peer      State
		copiedAt  core.Stamp
	}{
		{Yielding, Standby, false, switched, 50},
		{Yielding, Joining, true, switched, 50},
		{Yielding, Fenced, false, State{Phase: Primary, Term: 2, Sequence: 9}, 0},
		{Switching, Standby, false, State{Phase: Primary, Term: 3, Sequence: 9}, 0},
	} {
		c := newScriptedCluster(t, State{Phase: tt.own, PeerSequence: 4, Since: 50, SwitchTimeoutMs: 1000})
		c.partial = tt.partial
		r, _ := c.serve(controlRequest{State: tt.peer})
		if got := c.status().CopiedAt; r.State.Phase != tt.want || r.State.Since != c.Now().Wall || got != tt.copiedAt {
			t.Errorf("%+v: got the state %+v, copied at %d", tt, r.State, got)
		}
	}
}

func TestErrorsAreForgottenWithANewPhaseOrTerm(t *testing.T) {
	for name, tt := range map[string]struct {
		edit     func(*State)
		err      error
		failures int
	}{
		"phase":    {func(s *State) { s.Phase = Fenced }, nil, 0},
		"term":     {func(s *State) { s.Term++ }, nil, 2},
		"sequence": {func(s *State) { s.Sequence++ }, errTransient, 2},
	} {
		c := newScriptedCluster(t, State{Phase: Joining})
		c.worker.stepError, c.worker.countFailures = errTransient, 2
		c.setState(tt.edit)
		expectEqual(t, name+": error", c.worker.stepError, tt.err)
		expectEqual(t, name+": failures in this rejoin", c.worker.countFailures, tt.failures)
	}
}

func TestWorkerDoesNothingWithoutAValidState(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.create("a", core.RoleOwn)
	c.apply(core.Change{Key: StateKey})
	expectEqual(t, "error after the link was removed", c.status().Error, nil)
	c.write(StateKey, "{")
	c.restart()
	c.serve(controlRequest{Heard: 5})
	expectEqual(t, "error", core.KindOf(c.status().Error), core.Invalid)
	expectEqual(t, "writes", len(c.puts), 0)
}

func TestStoppedWorkerDoesNothing(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.create("a", core.RoleOwn)
	c.setState(func(s *State) { s.Phase = Fenced })
	c.worker.Stop()
	c.respond(controlResponse{State: State{Sequence: 5}})
	c.setState(func(s *State) { s.Phase = Joining })
	c.worker.reload()
	c.run(core.Second)
	c.expect("stopped")
	if s := c.status(); s.State.Phase != Fenced || s.Connected {
		t.Errorf("got %+v, want the state from before the stop and no contact", s)
	}
}

func TestOnlyARunningStandbyFollows(t *testing.T) {
	for s, want := range map[State]bool{
		{Phase: Standby}: true, {Phase: Switching}: true, {Phase: Standby, Paused: true}: false, {Phase: Primary}: false, {Phase: Fenced}: false,
	} {
		c := newScriptedCluster(t, s)
		expectEqual(t, fmt.Sprintf("%+v polls", s), c.lastRequest().Poll != nil, want)
	}

	c := newScriptedCluster(t, State{Phase: Standby})
	c.delays["write "+StateKey], c.requests = 2*core.Second, nil
	c.worker.Promote(PromoteOptions{Force: true}, func(error) {})
	c.run(core.Second)
	expectEqual(t, "requests during a promotion", len(c.requests), 0)
}

func TestTakeoverRecordsReceiptsFirstAndIsRetriedAfterAPause(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Standby})
	c.create("a", core.RoleFollowing)
	c.failures["take over"] = errTransient
	c.worker.Promote(PromoteOptions{Force: true}, func(error) {})
	c.run(0)
	expectEqual(t, "term of the first receipts", c.worker.receiptsBegun, 2)
	expectEqual(t, "role", c.streams["a"].Role, core.RoleOwn)
	expectEqual(t, "error", c.status().Error, errTransient)
	clear(c.failures)
	c.run(pollInterval - 1)
	expectEqual(t, "phase during the pause", c.worker.State().Phase, TakingOver)
	c.run(1)
	expectEqual(t, "phase after the retry", c.worker.State().Phase, Primary)
}

func TestJoiningClusterBecomesTheStandby(t *testing.T) {
	for _, forked := range []bool{false, true} {
		c := newScriptedCluster(t, State{Phase: Joining, Forked: forked, Term: 2, PeerTerm: 2, PeerSequence: 4})
		c.respond(controlResponse{State: State{Phase: Primary, Term: 2, Sequence: 5, Switched: 4}, Poll: &pollResponse{Session: 1}})
		// The copy is complete after a switch, but not after a fork.
		if s := c.worker.State(); s.Phase != Standby || s.Forked || s.Ready == forked {
			t.Errorf("forked = %v: got the state %+v", forked, s)
		}
	}
}

func TestFencedClusterFencesANewStream(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Fenced})
	c.create("a", core.RoleOwn)
	c.run(0)
	c.expect("selected stream", "alter a")

	c.failures["sync"] = errTransient // reveals any further scan of the streams
	c.create("local", core.RoleOwn)
	c.create("b", core.RoleFenced)
	c.streams["a"].Role = core.RoleOwn
	c.apply(core.Change{Stream: "a"})
	c.run(0)
	expectEqual(t, "error after changes that need no fence", c.status().Error, nil)
}

func TestStandbyFollowsOnlyAPrimaryOfItsTerm(t *testing.T) {
	for name, tt := range map[string]struct {
		response []byte
		err      error
		follows  bool
	}{
		"same term":    {encode(&controlResponse{Version: core.OldestVersion, State: State{Term: 2}, Poll: &pollResponse{Session: 1}}), nil, true},
		"earlier term": {encode(&controlResponse{Version: core.OldestVersion, State: State{Term: 1}, Poll: &pollResponse{Session: 1}}), nil, false},
		"not primary":  {encode(&controlResponse{Version: core.OldestVersion, State: State{Term: 2}}), nil, false},
		"malformed":    {[]byte{0xff}, nil, false},
		"unreachable":  {nil, errTransient, false},
	} {
		c := newScriptedCluster(t, State{Phase: Standby, Term: 2})
		expectEqual(t, "version in the poll", c.lastRequest().Poll.Version, core.ClusterVersion)
		c.reply(tt.response, tt.err)
		if s := c.status(); (s.Backlog == 0) != tt.follows || (s.Error == nil) != tt.follows || tt.err != nil && (s.Error != tt.err || s.Connected) {
			t.Errorf("%s: got %+v, want follows = %v", name, s, tt.follows)
		}
	}
}

func TestOnlyThePrimaryAnswersAPoll(t *testing.T) {
	const changes, stateOnly, failure = "changes", "only the state", "an error"
	during := func(f func(*scriptedCluster)) func(*scriptedCluster) {
		return func(c *scriptedCluster) {
			c.delays["export"] = 10 * core.Millisecond
			c.After(1, func() { f(c) })
		}
	}
	stop := func(c *scriptedCluster) { c.worker.Stop() }
	for name, tt := range map[string]struct {
		phase   Phase
		request controlRequest
		prepare func(*scriptedCluster)
		want    string
	}{
		"same term":         {Primary, controlRequest{State: State{Term: 1}}, nil, changes},
		"later term":        {Primary, controlRequest{State: State{Term: 2}}, nil, stateOnly},
		"fenced":            {Fenced, controlRequest{}, nil, stateOnly},
		"failed sync":       {Primary, controlRequest{State: State{Phase: Joining}}, func(c *scriptedCluster) { c.failures["sync"] = errTransient }, failure},
		"stopped":           {Primary, controlRequest{}, stop, failure},
		"stopped meanwhile": {Primary, controlRequest{}, during(stop), failure},
		"fenced meanwhile":  {Primary, controlRequest{}, during(func(c *scriptedCluster) { c.setState(func(s *State) { s.Phase = Fenced }) }), failure},
		"stopped during a transition": {Primary, controlRequest{Heard: 9}, func(c *scriptedCluster) {
			c.After(0, func() { stop(c) })
		}, stateOnly},
	} {
		c := newScriptedCluster(t, State{Phase: tt.phase})
		if tt.prepare != nil {
			tt.prepare(c)
		}
		tt.request.Poll = &pollRequest{Version: core.ClusterVersion}
		got := stateOnly
		if r, err := c.serve(tt.request); err != nil {
			got = failure
		} else if r.Poll != nil {
			got = changes
		}
		expectEqual(t, name, got, tt.want)
	}
}

func TestUnknownSessionStartsANewOne(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	first := c.pollAfter(nil)
	expectEqual(t, "session continues", c.pollAfter(first).Session, first.Session)
	if second := c.pollAfter(nil); second.Session == first.Session {
		t.Errorf("a second standby worker got the session %d again", first.Session)
	}
}

func TestPrimaryAdoptsTheTimeOfTheStandbysCopy(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	for _, step := range []struct {
		name           string
		ready          bool
		reported, want core.Stamp
	}{{"reported", true, 50, 50}, {"new worker", true, 0, 50}, {"new initial copy", false, 0, 0}} {
		c.serve(controlRequest{State: State{Ready: step.ready}, Poll: &pollRequest{Version: core.ClusterVersion, CopiedAt: step.reported}})
		expectEqual(t, step.name, c.status().CopiedAt, step.want)
	}
}
