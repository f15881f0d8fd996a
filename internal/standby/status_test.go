package standby

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
)

func TestStatusIsConnectedOnlyAfterRecentContact(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.reply(nil, errTransient)
	if s := c.status(); s.Connected || s.Error != errTransient || s.Backlog != -1 {
		t.Errorf("without contact: got %+v", s)
	}
	c.serve(controlRequest{})
	c.run(contactLost - 1)
	if s := c.status(); !s.Connected || s.Error != nil {
		t.Errorf("after a request of the standby: got %+v", s)
	}
	c.run(1)
	expectEqual(t, "connected after the timeout", c.status().Connected, false)
}

func TestPrimaryShowsTheStandbysProblemUnlessItHasItsOwn(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.serve(controlRequest{Problem: "disk full"})
	expectEqual(t, "problem of the standby", fmt.Sprint(c.status().Error), "the standby reports: disk full")
	c.worker.stepError = errTransient
	expectEqual(t, "own problem", c.status().Error, errTransient)
}

func TestStandbyListsProblemsFirstAndThenByBacklog(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Standby})
	expectEqual(t, "backlog before the first poll", c.status().Backlog, -1)
	c.idle(1)
	c.track("a", 5, 6, nil)
	c.track("b", 5, 9, nil)
	c.track("c", 5, 5, nil)
	c.track("d", 5, 5, func(s *stream) { s.progress.Epoch++ }) // not verified yet, but it lacks nothing
	c.track("e", 5, 5, func(s *stream) { s.diverged, s.lostFrom, s.problem = true, 3, "lost" })
	c.track("state", 0, 100, nil)
	s := c.status()
	expectEqual(t, "backlog", s.Backlog, 7)
	expectList(t, "streams", s.Behind, StreamLag{"e", 3, 5, "lost"}, StreamLag{"b", 5, 9, ""}, StreamLag{"a", 5, 6, ""})
}

func TestBacklogIsUnknownWhileACopyIsBeingLocated(t *testing.T) {
	for name, tt := range map[string]struct {
		edit func(*stream)
		want int64
	}{
		"being located":   {func(s *stream) { s.located = false }, -1},
		"no local leader": {func(s *stream) { s.located, s.problem = false, noLeaderHere }, 6},
		"not created":     {func(s *stream) { s.located, s.local = false, nil }, 6},
		"source unknown":  {func(s *stream) { s.located, s.known = false, false }, 6},
	} {
		c := newStandby(t)
		c.track("a", 0, 5, tt.edit)
		c.track("b", 0, 1, nil)
		expectEqual(t, name, c.status().Backlog, tt.want)
	}
	c := newStandby(t)
	c.delays["write "+followedKey] = core.Second
	c.poll(pollResponse{History: history{{1, 1}}})
	expectEqual(t, "response not applied yet", c.status().Backlog, -1)
}

func TestPromotionListsTheDataStreamsFromBeforeIt(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary, Term: 2, TookOver: 2})
	promotion := func() (p *Promotion) {
		c.worker.Promotion(func(result *Promotion) { p = result })
		c.run(0)
		return p
	}
	expectEqual(t, "without a promotion", promotion(), nil)
	c.apply(core.Change{Key: promotionKey, Value: marshal(checkpoint{Term: 1})})
	expectEqual(t, "after a later switch", promotion(), nil)

	c.apply(core.Change{Key: promotionKey, Value: marshal(checkpoint{Term: 2, Behind: []StreamLag{{Name: "behind", SourceEnd: 9},
		{Name: "empty at the poll"}, {Name: "missing", SourceEnd: 2}, {Name: "unknown end", SourceEnd: -1}}})})
	for _, name := range []string{"state", "behind", "complete", "empty at the poll", "no leader", "role pending", "unknown end"} {
		c.create(name, core.RoleOwn).TakenOverAt = 5
	}
	c.progress["no leader"].Leads, c.progress["role pending"].RoleRevision = false, 1
	want := []StreamLag{{"behind", 5, 9, ""}, {"missing", 0, 2, ""}, {"complete", 5, 5, ""}, {"empty at the poll", 5, 5, ""},
		{"no leader", -1, 0, ""}, {"role pending", -1, 0, ""}, {"unknown end", 5, -1, ""}}
	expectList(t, "during the takeover", promotion().Streams, want...)
	c.setState(func(s *State) { s.OwnRevision = c.revision })
	c.create("created later", core.RoleOwn)
	expectList(t, "after the takeover", promotion().Streams, want...)
}

func TestStandbyReportsAPrimaryThatCouldNotFollowIt(t *testing.T) {
	response, _ := newScriptedCluster(t, State{Phase: Primary}).serve(controlRequest{State: State{Phase: Standby, Term: 1, Sequence: 1}})
	expectEqual(t, "version in a response", response.Version, core.ClusterVersion)
	for version, want := range map[int]bool{core.ClusterVersion - 1: true, core.ClusterVersion: false} {
		c := newScriptedCluster(t, State{Phase: Standby})
		expectEqual(t, "older before any contact", c.status().OlderPrimary, false)
		response.Version = version
		c.respond(response)
		expectEqual(t, "older", c.status().OlderPrimary, want)
	}
}

func TestPrimaryRecordsThatItsStandbyIsOlder(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	recordedFor := func(version int) bool {
		_, _ = c.serve(controlRequest{State: State{Phase: Standby, Term: 1, Sequence: 1}, Poll: &pollRequest{Version: version}})
		c.run(2 * tickInterval)
		_, recorded := c.Get(VersionKey)
		return recorded
	}
	expectEqual(t, "recorded for an older standby", recordedFor(core.ClusterVersion-1), true)
	expectEqual(t, "recorded after its raise", recordedFor(core.ClusterVersion), false)
}

func TestStandbyRefusesAPrimaryBelowTheOldestVersion(t *testing.T) {
	const reason = "the primary is below cluster version 18; upgrade its nodes to release 0.13.0 or later"
	// A primary before 0.11.0 reports no version.
	for version, refused := range map[int]bool{0: true, core.OldestVersion - 1: true, core.OldestVersion: false} {
		c := newScriptedCluster(t, State{Phase: Standby})
		c.reply(encode(&controlResponse{State: State{Phase: Primary, Term: 1, Sequence: 1}, Poll: &pollResponse{Session: 1}, Version: version}), nil)
		s := c.status()
		if follows := s.Backlog == 0; follows == refused || (s.Error != nil) != refused {
			t.Errorf("version %d: got %+v, want refused = %v", version, s, refused)
		} else if refused && !strings.Contains(s.Error.Error(), reason) {
			t.Errorf("version %d: got the error %q, want %q", version, s.Error, reason)
		}
	}
}
