package standby

import (
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/core/wire"
)

func TestPrimaryRefusesAStandbyWithALowerClusterVersion(t *testing.T) {
	for version, refused := range map[int]bool{0: true, core.ClusterVersion - 1: true, core.ClusterVersion: false} {
		c := newFakeCluster(Primary, nil, nil)
		c.run(core.Second)
		var results []error
		c.worker.Serve(encode(&controlRequest{Poll: &pollRequest{Version: version}}), func(_ []byte, err error) {
			results = append(results, err)
		})
		c.run(core.Second)
		if len(results) != 1 {
			t.Fatalf("version %d: got %d responses, want 1", version, len(results))
		}
		if err := results[0]; (err != nil) != refused || refused && !strings.Contains(err.Error(), "trine cluster raise") {
			t.Errorf("version %d: got error %v, want refused = %v", version, err, refused)
		}
	}
}

func TestPrimaryRepeatsAMarkUntilTheStandbyHasStoredIt(t *testing.T) {
	c := newFakeCluster(Primary, nil, nil)
	c.Put([]core.Change{{Define: &core.Definition{Name: "log"}}}, func(error) {})
	c.run(core.Second)
	poll := func(after *pollResponse) *pollResponse {
		t.Helper()
		request := &pollRequest{Version: core.ClusterVersion, Session: after.Session, Cursor: after.Cursor, Mark: after.History.last()}
		var r controlResponse
		c.worker.Serve(encode(&controlRequest{Poll: request}), func(b []byte, err error) {
			if err == nil {
				err = wire.Decode(b, r.fields)
			}
			if err != nil {
				t.Fatal(err)
			}
		})
		c.run(core.Second)
		return r.Poll
	}
	first := poll(&pollResponse{})

	c.streams["log"].Epoch++
	c.worker.StreamChanged(c.streams["log"], false)
	lost, repeated := poll(first), poll(first)
	if len(repeated.Progress) != 1 || lost.History == nil || !repeated.History.contains(lost.History.last()) {
		t.Fatalf("the new epoch in %+v has the history %v, want %v", repeated.Progress, repeated.History, lost.History)
	}
	if idle := poll(repeated); idle.History != nil {
		t.Errorf("the primary sent the unchanged history %v", idle.History)
	}
}

// pollAfter polls as a standby that has received the previous response, or nothing if that is nil.
func (c *scriptedCluster) pollAfter(previous *pollResponse, behind ...streamEnd) *pollResponse {
	c.t.Helper()
	request := &pollRequest{Version: core.ClusterVersion, Behind: behind}
	if previous != nil {
		request.Session, request.Cursor = previous.Session, previous.Cursor
	}
	r, err := c.serve(controlRequest{Poll: request})
	if err != nil {
		c.t.Fatal(err)
	}
	return r.Poll
}

// changesIn describes the changes that a response reports.
func changesIn(r *pollResponse) (changes []string) {
	for _, s := range r.Streams {
		changes = append(changes, "stream "+s.Name)
	}
	for range r.Removed {
		changes = append(changes, "removal")
	}
	for _, d := range r.Documents {
		changes = append(changes, d.Key+"="+string(d.Value))
	}
	for _, p := range r.Progress {
		changes = append(changes, fmt.Sprint("end ", p.Committed))
	}
	if r.Positions != nil {
		changes = append(changes, "positions "+string(r.Positions))
	}
	return changes
}

func TestPrimaryRepeatsEachChangeUntilTheStandbyHasIt(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	owned := core.Change{Key: "user", Value: []byte("3"), Owner: core.Owner{Node: 1}}
	var last *pollResponse
	for _, step := range []struct {
		name   string
		change func()
		want   []string
	}{
		{"full listing", func() { c.create("a", core.RoleOwn); c.write("user", "1") }, []string{"stream a", "user=1", "end 0"}},
		{"nothing", func() {}, nil},
		{"not selected", func() { c.create("local", core.RoleOwn); c.write("local", "1") }, nil},
		{"append", func() { c.progress["a"].Committed = 2 }, []string{"end 2"}},
		{"new leader", func() { c.update("a", func(s *core.Stream) { s.Leader++ }) }, []string{"end 2"}},
		{"settings", func() { c.update("a", func(s *core.Stream) { s.Revision++ }) }, []string{"stream a", "end 2"}},
		{"positions", func() { c.positions = []byte("p1") }, []string{"positions p1"}},
		{"failed export", func() { c.positions, c.failures["export"] = []byte("p2"), errTransient }, nil},
		{"document", func() { c.write("user", "2") }, []string{"user=2"}},
		{"document with an owner", func() { c.apply(owned) }, []string{"user="}},
		{"deleted document", func() { c.apply(core.Change{Key: "user"}) }, []string{"user="}},
		{"deleted stream", func() { c.apply(core.Change{Stream: "a"}) }, []string{"removal"}},
	} {
		step.change()
		expectList(t, step.name, changesIn(c.pollAfter(last)), step.want...)
		expectEqual(t, step.name+": exports current positions", c.exportCurrent, last == nil)
		last = c.pollAfter(last)
		expectList(t, step.name+", repeated", changesIn(last), step.want...)
	}
}

func TestPositionsAreNotRepeatedOnceTheStandbyHasThem(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	c.positions = []byte("p1")
	first := c.pollAfter(nil)
	expectList(t, "first poll", changesIn(first), "positions p1")
	expectList(t, "second poll", changesIn(c.pollAfter(first)))
}

func TestOnlyAFullListingSaysWhatThePrimaryHasFollowed(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	full := c.pollAfter(nil)
	expectEqual(t, "full listing", full.Followed != nil, true)
	expectEqual(t, "later poll", c.pollAfter(full).Followed != nil, false)
}

func TestPollIsFinalOnlyWhenEveryStreamHasCommittedItsFence(t *testing.T) {
	during := func(c *scriptedCluster, edit func(*State)) {
		c.delays["sync"] = 10 * core.Millisecond
		c.After(1, func() { c.setState(edit) })
	}
	for name, tt := range map[string]struct {
		edit           func(*scriptedCluster, *core.Progress)
		final, refused bool
	}{
		"fenced":                        {edit: func(*scriptedCluster, *core.Progress) {}, final: true},
		"selection":                     {edit: func(c *scriptedCluster, _ *core.Progress) { c.partial = true }, final: true},
		"transaction":                   {edit: func(_ *scriptedCluster, p *core.Progress) { p.Committed++ }, final: true},
		"transaction in a selection":    {edit: func(c *scriptedCluster, p *core.Progress) { c.partial, p.Committed = true, 1 }, refused: true},
		"no leader":                     {edit: func(_ *scriptedCluster, p *core.Progress) { p.Leads = false }},
		"fence not committed":           {edit: func(_ *scriptedCluster, p *core.Progress) { p.Role = core.RoleOwn }},
		"fence of an earlier attempt":   {edit: func(_ *scriptedCluster, p *core.Progress) { p.RoleRevision++ }},
		"fence removed in the metadata": {edit: func(c *scriptedCluster, _ *core.Progress) { c.streams["a"].Role = core.RoleOwn }},
		"failed export":                 {edit: func(c *scriptedCluster, _ *core.Progress) { c.failures["export"] = errTransient }},
		"next attempt": {edit: func(c *scriptedCluster, _ *core.Progress) {
			during(c, func(s *State) { s.PeerSequence++ })
		}},
		"began during the poll": {edit: func(c *scriptedCluster, _ *core.Progress) {
			c.worker.state.Phase = Primary
			during(c, func(s *State) { s.Phase = Yielding })
		}},
		"canceled during the poll": {edit: func(c *scriptedCluster, _ *core.Progress) {
			c.failures["alter a"] = errTransient
			during(c, func(s *State) { s.Phase = Primary })
		}},
	} {
		c := newScriptedCluster(t, State{Phase: Yielding, PeerSequence: 4})
		p := c.create("a", core.RoleFenced)
		first := c.pollAfter(nil)
		tt.edit(c, p)
		r := c.pollAfter(first)
		if (r.Final == 4) != tt.final || !tt.final && r.Final != 0 || (r.Refusal != "") != tt.refused || tt.final && !c.exportCurrent {
			t.Errorf("%s: got the attempt %d, the refusal %q and current positions = %v, want final = %v and refused = %v",
				name, r.Final, r.Refusal, c.exportCurrent, tt.final, tt.refused)
		}
	}
}

func TestPrimaryCountsAsBacklogWhatTheStandbyHasNotConfirmed(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary})
	p := c.create("a", core.RoleOwn)
	p.Committed = 5
	first := c.pollAfter(nil)
	expectEqual(t, "response not confirmed", c.status().Backlog, 5)
	second := c.pollAfter(first, streamEnd{p.Stream, 2, "disk"}, streamEnd{Stream: 9})
	expectList(t, "partly copied", c.status().Behind, StreamLag{"a", 2, 5, "the standby reports: disk"})
	c.pollAfter(first, streamEnd{p.Stream, 3, ""})
	expectEqual(t, "repeated poll", c.status().Backlog, 2)
	p.Committed = 9
	third := c.pollAfter(second)
	expectEqual(t, "new messages", c.status().Backlog, 4)
	c.pollAfter(third)
	p.Committed = 10
	expectEqual(t, "messages after the last poll", c.status().Backlog, 1)
	c.pollAfter(first, streamEnd{p.Stream, 3, ""})
	expectEqual(t, "delayed poll", c.status().Backlog, 1)
	p.Leads = false
	expectList(t, "no leader", c.status().Behind, StreamLag{"a", 9, -1, noLeaderAtSource})
}

func TestBacklogAfterASwitchIsUnknownUntilTheStandbyReports(t *testing.T) {
	c := newScriptedCluster(t, State{Phase: Primary, Switched: 3})
	c.create("a", core.RoleOwn).Committed = 5
	first := c.pollAfter(nil)
	expectEqual(t, "first poll", c.status().Backlog, -1)
	c.pollAfter(first)
	expectEqual(t, "second poll", c.status().Backlog, 0)
}
