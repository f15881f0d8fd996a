package standby

import (
	"testing"

	"trine/internal/core"
)

var rejoinForked = rejoinStates{State{Term: 1, Forked: true}, State{Term: 2}}

func TestForkKeepsOnlyCopiesThatAreAPrefixOfThePrimarysStream(t *testing.T) {
	for name, tt := range map[string]struct {
		setup func(s rejoinScene)
		want  string
	}{
		"equal":                 {func(rejoinScene) {}, "follows"},
		"shorter":               {func(s rejoinScene) { s.l.Committed = 4 }, "follows"},
		"longer":                {func(s rejoinScene) { s.r.Committed = 6 }, "4 lost from 6"},
		"different":             {func(s rejoinScene) { s.differFrom(7) }, "3 lost from 7"},
		"empty":                 {func(s rejoinScene) { s.l.Committed = 0 }, "0 lost from 0"},
		"trimmed further here":  {func(s rejoinScene) { s.l.Start = 1 }, "0 lost from 10"},
		"trimmed further there": {func(s rejoinScene) { s.r.Start = 1 }, "follows"},
		"queue":                 {func(s rejoinScene) { s.l.makeQueue(10) }, "0 lost from 10"},
		"another origin":        {func(s rejoinScene) { s.r.def.Origin++ }, "10 lost from 0"},
		"not a copy":            {func(s rejoinScene) { s.l.def.Role = core.RoleFenced }, "10 lost from 0"},
	} {
		t.Run(name, func(t *testing.T) {
			s := rejoinForked.start(t).scene(core.RoleFollowing)
			s.listing.History = history{{1, 10}}
			tt.setup(s)
			s.expectError(s.await(s.w.resolveFork), "")
			s.expect("outcome", s.outcome(s.l), tt.want)
			s.expect("phase, term and fork", []any{s.w.state.Phase, s.w.state.Term, s.w.state.Forked}, "[standby 2 false]")
			s.expect("required mark", s.w.requiredMark(), &mark{1, 10})
		})
	}
}

func TestForkResolutionChangesNothingUntilItCanCompare(t *testing.T) {
	for name, tt := range map[string]struct {
		setup func(s rejoinScene)
		err   string
	}{
		"primary is unreachable": {func(s rejoinScene) { s.failing = "control" }, "injected"},
		"primary is taking over": {func(s rejoinScene) { s.peerState.Phase = TakingOver }, "still taking over"},
		"no local leader":        {func(s rejoinScene) { s.l.Leads = false }, noLeaderHere},
		"no remote leader":       {func(s rejoinScene) { s.r.Leads = false }, noLeaderAtSource},
		"fetch fails":            {func(s rejoinScene) { s.failing = "fetch" }, "log: injected"},
		"state changes":          {func(s rejoinScene) { s.during["fetch"] = s.changeState }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := rejoinForked.start(t).scene(core.RoleFollowing)
			tt.setup(s)
			s.expectError(s.await(s.w.resolveFork), tt.err)
			s.expect("writes", s.calls["put"], 0)
		})
	}
}

func TestForkRecordsTheChangesOfTheLostHistory(t *testing.T) {
	c := rejoinForked.start(t).scene(core.RoleFollowing)
	c.expectError(c.await(c.w.resolveFork), "")
	c.expect("lost changes of equal clusters", c.lostChanges(), "")

	c = rejoinForked.start(t).scene(core.RoleFollowing)
	c.add("topic", core.RoleFollowing, "")
	c.add("jobs", core.RoleFollowing, "").makeQueue(0)
	c.add("state", core.RoleFollowing, "")
	x, y := []byte("x"), []byte("y")
	earlier := LostChanges{Term: 2, Count: 2, Changes: []LostChange{{Key: "earlier"}, {Key: "created"}}}
	c.store(c.w.follow(1, history{{1, 15}}), core.Change{Key: earlier.Key(), Value: marshal(earlier)},
		core.Change{Key: "same", Value: x}, core.Change{Key: "changed", Value: x}, core.Change{Key: "created", Value: x})
	c.listing.History = history{{1, 10}, {2, 20}} // the histories separated after revision 10
	c.listing.Documents = []core.Document{{Key: "same", Value: x, Revision: 5}, {Key: "changed", Value: y, Revision: 5},
		{Key: "removed", Value: x, Revision: 10}, {Key: "theirs", Value: x, Revision: 11},
		{Key: "local", Value: x, Revision: 5}, {Key: "unresolved", Value: x, Revision: 5}}
	c.expectError(c.await(c.w.resolveFork), "")
	c.expect("lost changes", c.lostChanges(), "earlier created jobs/queue topic changed removed/deleted")
}

func TestForkResolvesOnlyStreamsWithTheSameOrigin(t *testing.T) {
	c := rejoinForked.start(t)
	l := c.add("log", core.RoleFollowing, "")
	f := newForkResolution(c.w, &pollResponse{Streams: []sourceStream{{1, l.def.Definition},
		{2, core.Definition{Name: "log", Origin: 99}}, {3, core.Definition{Name: "other", Origin: l.def.Origin}}}}, 2)
	c.expect("resolved", []bool{f.LocalStream(1) == l.def, f.LocalStream(2) != nil, f.LocalStream(3) != nil}, "[true false false]")
}

func TestLargeForkResolutionStopsAtTheFirstInterruption(t *testing.T) {
	for name, tt := range map[string]struct {
		setup func(c *rejoinCluster)
		err   string
		puts  int
		phase Phase
	}{
		"none":          {func(*rejoinCluster) {}, "", 2, Standby},
		"write fails":   {func(c *rejoinCluster) { c.failing = "put" }, "injected", 1, Joining},
		"state changes": {func(c *rejoinCluster) { c.during["sync"] = c.changeState }, "", 1, Joining},
	} {
		t.Run(name, func(t *testing.T) {
			c := rejoinForked.start(t)
			changes := make([]core.Change, roleBatchMax+1)
			for i := range changes {
				changes[i].Stream = "log"
			}
			tt.setup(c)
			f := newForkResolution(c.w, &pollResponse{}, 2)
			c.expectError(c.await(func(done func(error)) { f.apply(changes, done) }), tt.err)
			c.expect("updates", len(c.putSizes), tt.puts)
			c.expect("size of the first", c.putSizes[0], roleBatchMax)
			c.expect("phase", c.w.state.Phase, tt.phase)
		})
	}
}
