package standby

import (
	"testing"

	"trine/internal/core"
)

func TestPhaseDeterminesTheRoleOfAStream(t *testing.T) {
	const own, fenced, following = core.RoleOwn, core.RoleFenced, core.RoleFollowing
	promoted := State{Phase: TakingOver, Term: 2, TookOver: 2, EpochMin: 1024, Skip: 50}
	for name, tt := range map[string]struct {
		state  State
		stream string
		role   core.Role
		want   *core.RoleChange
	}{
		"primary":                 {State{Phase: Primary}, "log", own, nil},
		"yielding":                {State{Phase: Yielding}, "log", own, &core.RoleChange{Role: fenced}},
		"fenced":                  {State{Phase: Fenced}, "log", fenced, nil},
		"joined stream":           {State{Phase: Joining}, "log", following, nil},
		"standby's own stream":    {State{Phase: Standby}, "log", own, nil},
		"standby's copy":          {State{Phase: Standby}, "log", following, nil},
		"standby after a switch":  {State{Phase: Standby}, "log", fenced, &core.RoleChange{Role: following}},
		"promoted before copying": {promoted, "log", fenced, &core.RoleChange{Role: following}},
		"promoted log":            {promoted, "log", following, &core.RoleChange{Role: own, Redeliver: true, EpochMin: 1024, Skip: 50}},
		"promoted state stream":   {promoted, "state", following, &core.RoleChange{Role: own, Redeliver: true, EpochMin: 1024}},
		"promoted queue":          {promoted, "queue", following, &core.RoleChange{Role: own, Redeliver: true}},
		"switched queue":          {State{Phase: TakingOver, Switched: 5}, "queue", following, &core.RoleChange{Role: own}},
		"promoted while fenced":   {State{Phase: TakingOver, Term: 3, EpochMin: 1024}, "log", fenced, &core.RoleChange{Role: own, Redeliver: true}},
		"canceled switch":         {State{Phase: Primary, Term: 2, TookOver: 2}, "log", fenced, &core.RoleChange{Role: own, Redeliver: true}},
	} {
		c := newRejoinCluster(t, tt.state)
		l := c.add(tt.stream, tt.role, "")
		if tt.stream == "queue" {
			l.makeQueue(0)
		}
		c.expect(name, c.w.roleChange(l.def), tt.want)
	}
}

func TestCatalogBecomesWritableWithTheLastStream(t *testing.T) {
	c := newRejoinCluster(t, State{Phase: Fenced})
	c.store(core.Change{Key: core.ReadOnlyKey, Value: []byte("cluster/")})
	step := func(what, err string, readOnly, valid bool) {
		c.expectError(c.await(c.w.changeRoles), err)
		_, found := c.Get(core.ReadOnlyKey)
		c.expect(what+": read-only and roles valid", []bool{found, c.w.rolesValid}, []bool{readOnly, valid})
	}
	step("fenced", "", true, true)
	c.setState(State{Phase: TakingOver})
	c.addMany(roleBatchMax+1, core.RoleFollowing)
	c.failing = "sync"
	step("outdated catalog", "injected", true, false)
	c.failing = ""
	step("first batch", "", true, false)
	step("last batch", "", false, false)
	step("nothing left", "", false, true)
	c.expect("updates", c.putSizes, []int{roleBatchMax, 2})
}

// rejoinStandby is a standby with one stream that has caught up, and a primary that it has just heard from.
type rejoinStandby struct {
	*rejoinCluster
	f *follower
	l *rejoinLog
	s *stream
}

func newRejoinStandby(t *testing.T, phase Phase) rejoinStandby {
	c := newRejoinCluster(t, State{Phase: phase, Term: 2, Sequence: 5, Ready: true})
	l := c.add("log", core.RoleFollowing, "abc")
	f := c.addFollower(l)
	c.w.contact, c.w.peerState = c.now, State{Phase: Primary, Term: 2}
	return rejoinStandby{c, f, l, f.streams[l.Stream]}
}

func (c rejoinStandby) diverge() { c.f.diverge(c.s, 1, "diverged") }

func TestSwitchBeginsOnlyIfItCanComplete(t *testing.T) {
	lag := func(c rejoinStandby) { c.f.rounds.copied.sent.Mono -= switchLagMax + 1 }
	for name, tt := range map[string]struct {
		setup func(c rejoinStandby)
		err   string
	}{
		"healthy": {func(rejoinStandby) {}, ""},
		"at the limits": {func(c rejoinStandby) {
			c.f.lastPoll.sent.Mono -= contactLost
			c.f.rounds.copied.sent.Mono -= switchLagMax
		}, ""},
		"primary":      {func(c rejoinStandby) { c.w.state.Phase = Primary }, `in phase "primary"`},
		"paused":       {func(c rejoinStandby) { c.w.state.Paused = true }, "paused"},
		"forked":       {func(c rejoinStandby) { c.w.forked = true }, errForked.Error()},
		"initial copy": {func(c rejoinStandby) { c.w.state.Ready = false }, "initial copy"},
		"no follower":  {func(c rejoinStandby) { c.w.follower = nil }, "unreachable"},
		"no poll":      {func(c rejoinStandby) { c.f.session = 0 }, "unreachable"},
		"old poll":     {func(c rejoinStandby) { c.f.lastPoll.sent.Mono -= contactLost + 1 }, "unreachable"},
		"diverged":     {rejoinStandby.diverge, "log: diverged"},
		"no round":     {func(c rejoinStandby) { c.f.rounds.copied.number = 0 }, "lags by more than 10 s"},
		"stream fails": {func(c rejoinStandby) { lag(c); c.s.end, c.s.problem = 1, "disk full" }, "10 s (log: disk full)"},
		"fetch fails":  {func(c rejoinStandby) { lag(c); c.s.end, c.f.fetchError = 1, errRejoinInjected }, "10 s (injected failure)"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinStandby(t, Standby)
			tt.setup(c)
			c.expectError(c.await(func(done func(error)) { c.w.Switch(3*core.Second, done) }), tt.err)
			c.expect("switching", c.w.state.Phase == Switching && c.w.state.SwitchTimeoutMs == 3000, tt.err == "")
		})
	}
}

func TestSwitchTakesOverOnlyWithEverythingCopied(t *testing.T) {
	for name, tt := range map[string]struct {
		setup              func(c rejoinStandby)
		complete, relocate bool
	}{
		"complete":           {setup: func(rejoinStandby) {}, complete: true},
		"follower stopped":   {setup: func(c rejoinStandby) { c.f.stopped = true }},
		"canceled":           {setup: func(c rejoinStandby) { c.w.state.Phase = Standby }},
		"next attempt":       {setup: func(c rejoinStandby) { c.during["progress"] = c.changeState }},
		"already verifying":  {setup: func(c rejoinStandby) { c.w.verifying = true }},
		"pending definition": {setup: func(c rejoinStandby) { c.f.definitions.streams["log"] = true }},
		"failed definition":  {setup: func(c rejoinStandby) { c.f.definitions.failed["log"] = "invalid" }},
		"no local copy":      {setup: func(c rejoinStandby) { c.s.local = nil }},
		"behind":             {setup: func(c rejoinStandby) { c.s.end-- }},
		"no leader":          {setup: func(c rejoinStandby) { c.l.Leads, c.s.progress.Committed = false, 0 }, relocate: true},
		"log lost its end":   {setup: func(c rejoinStandby) { c.l.Committed-- }, relocate: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinStandby(t, Switching)
			tt.setup(c)
			c.w.finishSwitch(c.f, 5)
			c.settle()
			s := c.w.state
			c.expect("took over", s.Phase == TakingOver, tt.complete)
			c.expect("locates the end again", !c.s.located, tt.relocate)
			if tt.complete {
				c.expect("term, takeover and attempt", []int64{s.Term, s.TookOver, s.Switched}, "[3 3 5]")
			}
		})
	}
}

func (c *rejoinCluster) promote(o PromoteOptions) error {
	return c.await(func(done func(error)) { c.w.Promote(o, done) })
}

func TestPromotionNeedsForceUnlessThePrimaryIsLost(t *testing.T) {
	silent := func(c rejoinStandby) { c.w.contact -= contactLost }
	const reachable, lost = "a switch loses no messages", "has lost changes"
	for name, tt := range map[string]struct {
		phase   Phase
		setup   func(c rejoinStandby)
		refusal string
	}{
		"silent primary":       {Standby, silent, ""},
		"failing primary":      {Standby, func(c rejoinStandby) { c.w.peerError = errRejoinInjected }, ""},
		"no contact yet":       {Standby, func(c rejoinStandby) { c.w.contact, c.now = 0, core.Second }, ""},
		"fenced peer":          {Standby, func(c rejoinStandby) { c.w.peerState.Phase = Fenced }, ""},
		"yielding":             {Yielding, func(c rejoinStandby) { silent(c); c.w.state.Ready = false }, ""},
		"forked, then silent":  {Standby, func(c rejoinStandby) { silent(c); c.w.forked = true }, ""},
		"reachable":            {Standby, func(c rejoinStandby) { c.w.contact -= contactLost - 1 }, reachable},
		"reachable and paused": {Standby, func(c rejoinStandby) { c.w.stopFollower() }, reachable},
		"forked":               {Standby, func(c rejoinStandby) { c.w.forked = true }, lost},
		"diverged":             {Standby, rejoinStandby.diverge, lost},
		"resolving a fork":     {Joining, func(c rejoinStandby) { silent(c); c.w.state.Forked = true }, lost},
		"fenced":               {Fenced, silent, "rejoin instead"},
		"joining":              {Joining, silent, "rejoin instead"},
		"initial copy":         {Standby, func(c rejoinStandby) { silent(c); c.w.state.Ready = false }, "initial copy"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinStandby(t, tt.phase)
			tt.setup(c)
			c.expectError(c.promote(PromoteOptions{}), tt.refusal)
			c.expect("promoted", c.w.state.Phase == TakingOver, tt.refusal == "")
			c.expectError(c.promote(PromoteOptions{Force: true}), "")
			c.expect("phase and updates after forcing", []any{c.w.state.Phase, len(c.putSizes)}, []any{TakingOver, 1})
		})
	}
}

func TestPromotionRecordsWhatTheClusterHasCopied(t *testing.T) {
	for name, tt := range map[string]struct {
		state State
		want  string // TookOver, CopiedRevision and LeftJoining
	}{
		"standby":          {State{Phase: Standby}, "[3 40 0]"},
		"resolving a fork": {State{Phase: Joining, Forked: true}, "[3 40 0]"},
		"joining":          {State{Phase: Joining}, "[0 0 3]"},
		"fenced":           {State{Phase: Fenced}, "[0 0 0]"},
	} {
		t.Run(name, func(t *testing.T) {
			tt.state.Term = 2
			c := newRejoinCluster(t, tt.state)
			c.w.checkpoint = checkpoint{EpochMax: 7, SourceRevision: 40}
			if tt.state.Phase == Standby {
				c.addFollower().rounds.commits = []commitMarker{{Transaction: Transaction{1, "log", 2}}}
			}
			c.expectError(c.promote(PromoteOptions{Force: true, Skip: 50}), "")
			s := c.w.state
			c.expect("takeover", []any{s.TookOver, s.CopiedRevision, s.LeftJoining}, tt.want)
			c.expect("term, epoch and skip", []any{s.Term, s.EpochMin, s.Skip}, []any{3, 7 + epochMargin, 50})
			var report checkpoint
			c.w.load(promotionKey, &report)
			c.expect("reports the open commit", len(report.Transactions) == 1, tt.state.Phase == Standby)
		})
	}
}

func TestTakeoverBeginsOnlyWithItsReceiptsStored(t *testing.T) {
	for failing, begun := range map[string]int64{"": 2, "put": 0} {
		c := newRejoinCluster(t, State{Phase: TakingOver, Term: 2, TookOver: 2})
		c.add("log", core.RoleFollowing, "a")
		c.failing = failing
		c.expect("failed", c.await(c.w.beginTakeOver) != nil, failing != "")
		c.expect("term with receipts", c.w.receiptsBegun, begun)
	}
}

func TestTakeoverWaitsForItsStreamsUntilADeadline(t *testing.T) {
	for name, tt := range map[string]struct {
		setup func(l *rejoinLog)
		wait  core.Time
	}{
		"ready":                 {func(*rejoinLog) {}, 0},
		"no leader":             {func(l *rejoinLog) { l.Leads = false }, takeOverWait},
		"role is not committed": {func(l *rejoinLog) { l.def.RoleRevision = 9 }, takeOverWait},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{Phase: TakingOver})
			tt.setup(c.add("log", core.RoleOwn, ""))
			start, waited := c.now, core.Time(-1)
			c.during["take over"] = func() { waited = c.now - start }
			c.expectError(c.await(c.w.takeOver), "")
			if waited < tt.wait || waited > tt.wait+2*switchingInterval {
				t.Errorf("waited for %v, want about %v", waited, tt.wait)
			}
		})
	}

	c := newRejoinCluster(t, State{Phase: TakingOver})
	c.add("log", core.RoleOwn, "").Leads = false
	deadline := c.now + core.Millisecond // when the first refresh ends
	c.expectError(c.await(func(done func(error)) { c.w.awaitRoles(deadline, done) }), "")
	c.expect("refreshes until the deadline", c.calls["progress"], 1)
}

func TestTakeoverEndsOnlyIfAllItsStepsSucceed(t *testing.T) {
	for name, tt := range map[string]struct {
		switched int64
		setup    func(c *rejoinCluster)
		err      string
		phase    Phase
		copiedAt core.Stamp
	}{
		"promotion":     {0, func(*rejoinCluster) {}, "", Primary, 0},
		"switch":        {5, func(*rejoinCluster) {}, "", Primary, 77},
		"rules fail":    {5, func(c *rejoinCluster) { c.failing = "take over" }, "injected", TakingOver, 0},
		"state changes": {5, func(c *rejoinCluster) { c.during["take over"] = c.changeState }, "", TakingOver, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{Phase: TakingOver, Term: 2, Since: 77, Switched: tt.switched})
			revision := c.w.revision
			tt.setup(c)
			c.expectError(c.await(c.w.takeOver), tt.err)
			c.expect("phase", c.w.state.Phase, tt.phase)
			c.expect("records its revision", c.w.state.OwnRevision == revision, tt.phase == Primary)
			c.expect("copied at", c.w.checkpoint.CopiedAt, tt.copiedAt)
		})
	}
}

func TestOnlyAStandbyCanBePaused(t *testing.T) {
	for phase, err := range map[Phase]string{Standby: "", Switching: `in phase "switching"`} {
		c := newRejoinStandby(t, phase)
		c.expectError(c.await(func(done func(error)) { c.w.SetPaused(true, done) }), err)
		c.expect("paused and stopped", []bool{c.w.state.Paused, c.f.stopped}, []bool{err == "", err == ""})
	}
}

func TestStandbyReleasesItsSeedsOnlyOnceItIsReady(t *testing.T) {
	for name, tt := range map[string]struct {
		setup func(c *rejoinCluster)
		ready bool
	}{
		"success":          {func(*rejoinCluster) {}, true},
		"checkpoint fails": {func(c *rejoinCluster) { c.failing, c.during["sync"] = "put", func() { c.failing = "" } }, false},
		"state changes":    {func(c *rejoinCluster) { c.during["sync"] = c.changeState }, false},
		"transition fails": {func(c *rejoinCluster) { c.w.writing = true }, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{Phase: Standby})
			c.addLoss(Loss{Counted: true}, "")
			tt.setup(c)
			c.w.becomeReady()
			c.settle()
			c.expect("ready and released", []bool{c.w.state.Ready, len(c.losses()) == 0}, []bool{tt.ready, tt.ready})
		})
	}
}
