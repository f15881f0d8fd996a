package standby

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"trine/internal/core"
)

// rejoinStates has the states of a joining cluster and of the primary.
type rejoinStates struct{ ours, theirs State }

// The ways in which a cluster can have lost its role.
var (
	rejoinPromoted   = rejoinStates{State{Term: 1}, State{Term: 2, TookOver: 2}}
	rejoinSwitched   = rejoinStates{State{Term: 2, PeerSequence: 5}, State{Term: 2, TookOver: 2, Switched: 5}}
	rejoinFailedBack = rejoinStates{State{Term: 2, TookOver: 2}, State{Term: 3, TookOver: 3}}
	rejoinOverruled  = rejoinStates{State{Term: 2, TookOver: 2}, State{Term: 3}} // the fenced cluster was promoted
	rejoinNoTakeover = rejoinStates{State{Term: 1}, State{Term: 2}}              // neither cluster has been a standby
)

func (s rejoinStates) start(t *testing.T) *rejoinCluster {
	s.ours.Phase, s.ours.PeerTerm = Joining, s.theirs.Term
	s.theirs.Phase, s.theirs.Sequence = Primary, 1
	c := newRejoinCluster(t, s.ours)
	c.peerState = s.theirs
	return c
}

// fork makes each cluster lack a mark that the other one has copied.
func (c *rejoinCluster) fork() {
	c.listing.Followed = &followed{Term: 9, History: history{{9, 9}}}
	c.store(c.w.follow(1, history{{9, 9}}))
}

// outcome describes what has become of a local stream.
func (c *rejoinCluster) outcome(l *rejoinLog) string {
	for _, loss := range c.losses() {
		if loss.Stream != l.Stream || loss.StoredAs != l.def.Name {
			continue
		}
		text := fmt.Sprintf("%d lost from %d", loss.Messages, loss.From)
		numbers := map[string]int64{"expired": loss.Expired, "lookback": int64(loss.Lookback), "reusable": int64(loss.Reusable)}
		for _, name := range sortedKeys(numbers) {
			if numbers[name] != 0 {
				text += fmt.Sprintf(", %s %d", name, numbers[name])
			}
		}
		if loss.Ordered {
			text += ", ordered"
		}
		return text
	}
	if l.def.Role == core.RoleFollowing {
		return "follows"
	}
	return "unchanged"
}

// lostChanges returns the keys of the recorded changes, each with its flags.
func (c *rejoinCluster) lostChanges() string {
	var keys []string
	_, all := Losses(c.Documents)
	for _, lost := range all {
		c.expect("stores an empty list", lost.Count == 0, false)
		for _, change := range lost.Changes {
			flags := map[string]bool{"/deleted": change.Deleted, "/differs": change.Differs, "/queue": change.Queue}
			for _, flag := range sortedKeys(flags) {
				if flags[flag] {
					change.Key += flag
				}
			}
			keys = append(keys, change.Key)
		}
	}
	return strings.Join(keys, " ")
}

// rejoinScene is a cluster with a stream l of ten records, all of which the primary's stream r has.
type rejoinScene struct {
	*rejoinCluster
	l, r *rejoinLog
}

func (c *rejoinCluster) scene(role core.Role) rejoinScene {
	const script = "a b c d e f g h i j"
	l := c.add("log", role, script)
	return rejoinScene{c, l, c.addRemote(l, script)}
}

// differFrom replaces the primary's records from an offset on.
func (s rejoinScene) differFrom(offset int) {
	other := s.newLog("", core.RoleOwn, strings.Repeat("x ", len(s.r.batches)))
	copy(s.r.batches[offset:], other.batches[offset:])
}

// sendReceipt makes the primary report that it had copied six records, with no open transaction below offset 4.
func (s rejoinScene) sendReceipt() {
	s.listing.Receipts = &receipts{TookOver: 2, List: []receipt{{Origin: s.l.def.Origin, End: 6, Epoch: 1, Stable: 4}}}
}

// deleteRemote deletes the primary's stream, of which a receipt remains.
func (s rejoinScene) deleteRemote() {
	s.peerLogs = nil
	s.sendReceipt()
}

func (s rejoinScene) skipped(at, n core.Offset) {
	s.l.TakenOverAt, s.l.def.Takeover = at, &core.Takeover{RoleChange: core.RoleChange{Skip: n}}
}

type rejoinCase struct {
	states rejoinStates
	setup  func(s rejoinScene)
	want   string // see outcome
}

func runRejoinCases(t *testing.T, cases map[string]rejoinCase) {
	for name, tt := range cases {
		t.Run(name, func(t *testing.T) {
			s := tt.states.start(t).scene(core.RoleFenced)
			tt.setup(s)
			s.expectError(s.await(s.w.join), "")
			s.expect("outcome", s.outcome(s.l), tt.want)
		})
	}
}

func TestJoinKeepsOnlyAStreamThatThePrimaryHasCompletely(t *testing.T) {
	runRejoinCases(t, map[string]rejoinCase{
		"copied":                {rejoinPromoted, func(rejoinScene) {}, "follows"},
		"no takeover":           {rejoinNoTakeover, func(rejoinScene) {}, "follows"},
		"partly copied":         {rejoinPromoted, func(s rejoinScene) { s.r.TakenOverAt = 6 }, "10 lost from 6, lookback 6, reusable 6"},
		"compacted":             {rejoinSwitched, func(s rejoinScene) { s.r.TakenOverAt, s.l.def.Keep.Compact = 6, true }, "4 lost from 6"},
		"trimmed further here":  {rejoinSwitched, func(s rejoinScene) { s.l.Start = 1 }, "0 lost from 10, reusable 10"},
		"trimmed further there": {rejoinSwitched, func(s rejoinScene) { s.r.Start = 1 }, "follows"},
		"copied epoch ends earlier here": {rejoinSwitched,
			func(s rejoinScene) { s.l.epochEnd = &core.Found{Epoch: 1, Offset: 7} }, "3 lost from 7, reusable 7"},
		"copied epoch is missing here": {rejoinSwitched, func(s rejoinScene) { s.r.TakenOverEpoch = 2 }, "0 lost from 10"},
		"empty, so the epoch does not matter": {rejoinPromoted,
			func(s rejoinScene) { s.l.Committed, s.r.TakenOverAt, s.r.TakenOverEpoch = 0, 0, 2 }, "follows"},

		"open transaction after a promotion": {rejoinPromoted, func(s rejoinScene) { s.l.Stable = 9 }, "10 lost from 10, lookback 10, reusable 10"},
		"open transaction after a switch":    {rejoinSwitched, func(s rejoinScene) { s.l.Stable = 9 }, "follows"},
		"open transaction, no takeover":      {rejoinNoTakeover, func(s rejoinScene) { s.l.Stable = 9 }, "follows"},
		"open transaction, partial link":     {rejoinPromoted, func(s rejoinScene) { s.l.Stable, s.partial = 9, true }, "follows"},

		"queue": {rejoinPromoted, func(s rejoinScene) { s.l.makeQueue(10, span(5, 9)); s.r.makeQueue(10, span(5, 9)); s.l.Start = 5 }, "follows"},
		"queue with later acknowledgments": {rejoinPromoted,
			func(s rejoinScene) { s.l.makeQueue(10, span(6, 9)); s.r.makeQueue(10, span(5, 9)) }, "0 lost from 10"},
	})
}

func TestJoinFindsTheCommonEndAfterSeveralTakeovers(t *testing.T) {
	copiedNothingSince := func(at core.Offset) func(rejoinScene) {
		return func(s rejoinScene) { s.l.TakenOverAt, s.r.TakenOverEpoch, s.l.def.Keep.Compact = at, 0, true }
	}
	runRejoinCases(t, map[string]rejoinCase{
		"nothing written since our takeover": {rejoinOverruled, func(s rejoinScene) { s.l.TakenOverAt = 10 }, "follows"},
		"written since our takeover":         {rejoinOverruled, func(s rejoinScene) { s.l.TakenOverAt = 6 }, "4 lost from 6, reusable 6"},
		"primary has lost what we copied":    {rejoinOverruled, func(s rejoinScene) { s.l.TakenOverAt, s.r.Committed = 10, 8 }, "2 lost from 8"},

		"nothing copied since our takeover":       {rejoinFailedBack, copiedNothingSince(6), "10 lost from 6, lookback 6"},
		"nothing copied since our takeover at 0":  {rejoinFailedBack, copiedNothingSince(0), "10 lost from 0"},
		"nothing copied, stream had no takeover":  {rejoinFailedBack, copiedNothingSince(-1), "follows"},
		"nothing copied, our takeover is earlier": {rejoinStates{State{Term: 3, TookOver: 2}, State{Term: 4, TookOver: 4}}, copiedNothingSince(6), "follows"},
	})
}

func TestJoinComparesRecordsAfterAFork(t *testing.T) {
	runRejoinCases(t, map[string]rejoinCase{
		"equal":                {rejoinNoTakeover, func(s rejoinScene) { s.fork() }, "follows"},
		"different":            {rejoinNoTakeover, func(s rejoinScene) { s.fork(); s.differFrom(6) }, "4 lost from 6, reusable 6"},
		"up to their takeover": {rejoinSwitched, func(s rejoinScene) { s.fork(); s.r.TakenOverAt = 7 }, "3 lost from 7, reusable 7"},
		"up to our takeover":   {rejoinOverruled, func(s rejoinScene) { s.fork(); s.l.TakenOverAt = 7 }, "3 lost from 7, reusable 7"},
		"empty":                {rejoinNoTakeover, func(s rejoinScene) { s.fork(); s.l.Committed = 0 }, "0 lost from 0"},
		"deleted records are not counted": {rejoinNoTakeover,
			func(s rejoinScene) { s.fork(); s.differFrom(0); s.skipped(1, 2); s.l.Start = 3 }, "7 lost from 3"},
	})
}

func TestJoinUsesReceiptsForStreamsThatThePrimaryHasDeleted(t *testing.T) {
	runRejoinCases(t, map[string]rejoinCase{
		"receipt":           {rejoinPromoted, rejoinScene.deleteRemote, "6 lost from 6, lookback 2"},
		"no takeover":       {rejoinNoTakeover, rejoinScene.deleteRemote, "4 lost from 6"},
		"we took over last": {rejoinOverruled, func(s rejoinScene) { s.deleteRemote(); s.l.TakenOverAt = 7 }, "3 lost from 7"},
		"never copied":      {rejoinPromoted, func(s rejoinScene) { s.deleteRemote(); s.listing.Receipts.List = nil }, "10 lost from 0"},
		"earlier release":   {rejoinPromoted, func(s rejoinScene) { s.peerLogs = nil }, "10 lost from 0"},
		"promoted during a rejoin": {rejoinPromoted,
			func(s rejoinScene) { s.deleteRemote(); s.peerState.LeftJoining = 3 }, "10 lost from 0"},
		"took over after that rejoin": {rejoinPromoted,
			func(s rejoinScene) { s.deleteRemote(); s.peerState.LeftJoining = 2 }, "6 lost from 6, lookback 2"},
	})
}

func TestJoinEstimatesTheLostMessages(t *testing.T) {
	ordered := func(s rejoinScene) { s.sendReceipt(); s.listing.Receipts.Ordered, s.r.TakenOverAt = true, 6 }
	expired := func(s rejoinScene) { s.r.TakenOverAt, s.l.Start = 0, 3 }
	runRejoinCases(t, map[string]rejoinCase{
		"promotion":   {rejoinPromoted, ordered, "6 lost from 6, lookback 2, reusable 6, ordered"},
		"switch":      {rejoinSwitched, ordered, "4 lost from 6, reusable 6"},
		"no takeover": {rejoinNoTakeover, ordered, "4 lost from 6, reusable 6"},
		"queue":       {rejoinPromoted, func(s rejoinScene) { ordered(s); s.l.makeQueue(10, span(8, 9)) }, "2 lost from 6, ordered"},

		"expired":                   {rejoinPromoted, expired, "10 lost from 3, expired 3"},
		"skipped from offset 0":     {rejoinPromoted, func(s rejoinScene) { expired(s); s.skipped(0, 2) }, "8 lost from 3, expired 1"},
		"takeover is not committed": {rejoinPromoted, func(s rejoinScene) { expired(s); s.skipped(-1, 2) }, "10 lost from 3, expired 3"},
	})
}

func TestQueueIsKeptOnlyIfItHasEveryMessageOfThePrimary(t *testing.T) {
	queue := func(known core.Offset, unsettled ...core.OffsetRange) *core.QueueState {
		return &core.QueueState{Known: known, Unsettled: unsettled}
	}
	for name, tt := range map[string]struct {
		local, remote *core.QueueState
		want          bool
	}{
		"both empty":               {queue(10), queue(10), true},
		"no remote queue":          {queue(10), nil, false},
		"local state is behind":    {queue(9), queue(10), false},
		"remote state is behind":   {queue(10), queue(9), false},
		"same message":             {queue(10, span(4, 4)), queue(10, span(4, 4)), true},
		"more messages here":       {queue(10, span(0, 1), span(3, 8)), queue(10, span(4, 5), span(7, 7)), true},
		"all settled here":         {queue(10), queue(10, span(4, 5)), false},
		"only earlier ones here":   {queue(10, span(0, 3)), queue(10, span(4, 5)), false},
		"first settled here":       {queue(10, span(5, 6)), queue(10, span(4, 6)), false},
		"last settled here":        {queue(10, span(4, 5)), queue(10, span(4, 6)), false},
		"range continues there":    {queue(10, span(8, 9)), queue(15, span(8, 14)), true},
		"later messages are there": {queue(10), queue(15, span(10, 14)), true},
	} {
		if got := keepsUnsettled(tt.local, tt.remote, 10); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestJoinChangesNothingUntilItCanCompare(t *testing.T) {
	for name, tt := range map[string]struct {
		setup func(s rejoinScene)
		err   string
	}{
		"primary is unreachable":  {func(s rejoinScene) { s.failing = "control" }, "injected"},
		"no local leader":         {func(s rejoinScene) { s.l.Leads = false }, noLeaderHere},
		"log is not fenced":       {func(s rejoinScene) { s.l.Role = core.RoleOwn }, noLeaderHere},
		"log has an older fence":  {func(s rejoinScene) { s.l.def.RoleRevision = 5 }, noLeaderHere},
		"no remote leader":        {func(s rejoinScene) { s.r.Leads = false }, noLeaderAtSource},
		"remote log still copies": {func(s rejoinScene) { s.r.Role = core.RoleFollowing }, noLeaderAtSource},
		"epoch lookup fails":      {func(s rejoinScene) { s.failing = "find" }, "log: injected"},
		"state changes":           {func(s rejoinScene) { s.during["find"] = s.changeState }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := rejoinPromoted.start(t).scene(core.RoleFenced)
			tt.setup(s)
			s.expectError(s.await(s.w.join), tt.err)
			s.expect("writes", s.calls["put"], 0)
		})
	}
}

func TestJoinEndsAfterTheTakeoverAndTheCountOfLosses(t *testing.T) {
	s := rejoinPromoted.start(t).scene(core.RoleFenced)
	s.r.TakenOverAt, s.peerState.Phase, s.peerState.EpochMin = 6, TakingOver, 1024
	s.expectError(s.await(s.w.join), "") // sets the stream aside
	s.expectError(s.await(s.w.join), "still taking over")
	s.peerState.Phase = Primary
	s.expectError(s.await(s.w.join), "")
	s.expect("counted outcome", s.outcome(s.l), "4 lost from 6, reusable 6")
	s.expect("phase", s.w.state.Phase, Joining)
	s.expectError(s.await(s.w.join), "")
	s.expect("phase, term and epoch", []any{s.w.state.Phase, s.w.state.Term, s.w.state.EpochMin}, "[standby 2 1024]")
}

func TestUnreadableLossDelaysAJoinOnlyForSomeAttempts(t *testing.T) {
	c := rejoinPromoted.start(t)
	c.addLoss(Loss{Name: "log"}, "a")
	c.failing = "read"
	for range countFailuresMax {
		c.expectError(c.await(c.w.join), "failed to count the lost messages of log")
	}
	c.expectError(c.await(c.w.join), "")
	c.expect("phase", c.w.state.Phase, Standby)
}

func TestJoinNeedsNoInitialCopyOnlyAfterASwitchWithoutLosses(t *testing.T) {
	for name, tt := range map[string]struct {
		states   rejoinStates
		lossTerm int64
		ready    bool
	}{
		"switch":                    {rejoinSwitched, 1, true},
		"switch with a loss":        {rejoinSwitched, 2, false},
		"promotion":                 {rejoinStates{State{Term: 2}, State{Term: 2}}, 1, false},
		"another attempt to switch": {rejoinStates{rejoinSwitched.ours, State{Term: 2, Switched: 6}}, 1, false},
		"another term":              {rejoinStates{rejoinSwitched.ours, State{Term: 3, Switched: 5}}, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			c := tt.states.start(t)
			c.addLoss(Loss{Term: tt.lossTerm, Counted: true}, "")
			c.w.checkpoint.CopiedAt = 77
			c.expectError(c.await(c.w.join), "")
			c.expect("ready", c.w.state.Ready, tt.ready)
			c.expect("keeps the time of the copy", c.w.checkpoint.CopiedAt == 77, tt.ready)
		})
	}
}

func TestJoinRecordsTheDocumentsThatThePrimaryLacks(t *testing.T) {
	const all = "removed/deleted changed created empty"
	for name, tt := range map[string]struct {
		states rejoinStates
		forked bool
		want   string
	}{
		"promotion":         {rejoinPromoted, false, all},
		"no takeover":       {rejoinNoTakeover, false, all},
		"we took over last": {rejoinOverruled, false, all},
		"fork":              {rejoinOverruled, true, "changed created empty"},
		"switch":            {rejoinSwitched, false, ""},
		"new link":          {rejoinStates{State{Term: 1}, State{Term: 1}}, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			// The clusters separated at our revision 10, which was their revision 20.
			if s := &tt.states; s.ours.TookOver > 0 {
				s.ours.OwnRevision, s.ours.CopiedRevision = 10, 20
			} else {
				s.theirs.CopiedRevision, s.theirs.OwnRevision = 10, 20
			}
			c := tt.states.start(t)
			if tt.forked {
				c.fork()
			}
			x, y := []byte("x"), []byte("y")
			for _, d := range []core.Document{{Key: "copied", Value: x, Revision: 10}, {Key: "created", Value: x, Revision: 11},
				{Key: "changed", Value: x, Revision: 11}, {Key: "same", Value: x, Revision: 11}, {Key: "empty", Value: []byte{}, Revision: 11}} {
				c.documents[d.Key] = d
			}
			c.listing.Documents = []core.Document{{Key: "changed", Value: y, Revision: 5}, {Key: "same", Value: x, Revision: 5},
				{Key: "removed", Value: x, Revision: 19}, {Key: "theirs", Value: x, Revision: 20}, {Key: "removed in both"}}
			c.expectError(c.await(c.w.join), "")
			c.expect("lost changes", c.lostChanges(), tt.want)
		})
	}
}

func TestJoinRecordsTheStreamChangesThatThePrimaryLacks(t *testing.T) {
	created := func(revision core.Revision) func(rejoinScene) {
		return func(s rejoinScene) { s.peerLogs, s.l.def.Created = nil, revision }
	}
	received := func(leftJoining int64) func(rejoinScene) {
		return func(s rejoinScene) { s.deleteRemote(); s.l.def.Created, s.peerState.LeftJoining = 11, leftJoining }
	}
	setAside := func(l Loss) func(rejoinScene) {
		return func(s rejoinScene) {
			l.Name, l.Counted, l.Term = "old", true, cmp.Or(l.Term, 2)
			s.addLoss(l, "")
		}
	}
	deleted := func(s rejoinScene) { delete(s.streams, "log"); s.r.TakenOverAt = 0 }
	minInSync := func(ours, theirs, theirNodes int) func(rejoinScene) {
		return func(s rejoinScene) {
			s.l.def.Policy.MinInSync, s.r.def.Policy.MinInSync, s.listing.Size.nodes = ours, theirs, theirNodes
		}
	}
	for name, tt := range map[string]rejoinCase{
		"unchanged":    {rejoinPromoted, func(rejoinScene) {}, ""},
		"created":      {rejoinPromoted, created(11), "log"},
		"queue":        {rejoinPromoted, func(s rejoinScene) { created(11)(s); s.l.makeQueue(0) }, "log/queue"},
		"state stream": {rejoinPromoted, func(s rejoinScene) { s.add("state", core.RoleFollowing, "").def.Created = 11 }, ""},

		"deleted there":                           {rejoinPromoted, created(10), ""},
		"deleted there, with a receipt":           {rejoinPromoted, received(2), ""},
		"receipt from before an abandoned rejoin": {rejoinPromoted, received(3), "log"},
		"receipt without a takeover":              {rejoinNoTakeover, received(0), "log"},

		"set aside with messages":    {rejoinPromoted, setAside(Loss{Messages: 1}), "old"},
		"set aside without messages": {rejoinPromoted, setAside(Loss{}), ""},
		"set aside state":            {rejoinPromoted, setAside(Loss{Messages: 1, State: true}), ""},
		"set aside earlier":          {rejoinPromoted, setAside(Loss{Messages: 1, Term: 1}), ""},

		"retention":            {rejoinPromoted, func(s rejoinScene) { s.l.def.Keep.MsMax = 5 }, "log/differs"},
		"policy":               {rejoinPromoted, minInSync(2, 1, 3), "log/differs"},
		"policy lowered here":  {rejoinPromoted, minInSync(1, 2, 3), ""},
		"policy lowered there": {rejoinPromoted, minInSync(2, 1, 1), ""},

		"deleted":                      {rejoinPromoted, deleted, "log/deleted"},
		"deleted queue":                {rejoinNoTakeover, func(s rejoinScene) { deleted(s); s.r.makeQueue(0) }, "log/deleted/queue"},
		"deleted state stream":         {rejoinPromoted, func(s rejoinScene) { deleted(s); s.r.def.Name = "state" }, ""},
		"created there":                {rejoinPromoted, func(s rejoinScene) { deleted(s); s.r.TakenOverAt = -1 }, ""},
		"missing, no remote leader":    {rejoinPromoted, func(s rejoinScene) { deleted(s); s.r.Leads = false }, ""},
		"missing, perhaps not copied":  {rejoinOverruled, deleted, ""},
		"missing, perhaps from a fork": {rejoinPromoted, func(s rejoinScene) { deleted(s); s.fork() }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			tt.states.theirs.CopiedRevision = 10
			s := tt.states.start(t).scene(core.RoleFollowing)
			tt.setup(s)
			s.expectError(s.await(s.w.join), "")
			s.expect("phase", s.w.state.Phase, Standby)
			s.expect("lost changes", s.lostChanges(), tt.want)
		})
	}
}

func TestRejoinDependsOnThePhase(t *testing.T) {
	for name, tt := range map[string]struct {
		phase             Phase
		forked, following bool
		want              Phase
		err               string
	}{
		"fenced":          {phase: Fenced, want: Joining},
		"joining":         {phase: Joining, want: Joining},
		"forked standby":  {phase: Standby, forked: true, want: Joining},
		"healthy standby": {phase: Standby, following: true, want: Standby, err: "no stream has diverged"},
		"paused standby":  {phase: Standby, want: Standby, err: "can rejoin"},
		"switching":       {phase: Switching, following: true, want: Switching, err: "can rejoin"},
		"forked primary":  {phase: Primary, forked: true, want: Primary, err: "can rejoin"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRejoinCluster(t, State{Phase: tt.phase})
			if c.w.forked = tt.forked; tt.following {
				c.addFollower(c.add("log", core.RoleFollowing, "a"))
			}
			c.expectError(c.await(c.w.Rejoin), tt.err)
			c.expect("phase", c.w.state.Phase, tt.want)
			c.expect("resolves a fork", c.w.state.Forked, tt.forked && tt.err == "")
		})
	}
}

func TestRejoinOnAStandbySetsAsideTheDivergedStreams(t *testing.T) {
	for name, tt := range map[string]struct {
		setup func(s rejoinScene)
		want  string
	}{
		"diverged":       {func(rejoinScene) {}, "4 lost from 6"},
		"no leader":      {func(s rejoinScene) { s.l.Leads = false }, "follows"},
		"no local copy":  {func(s rejoinScene) { s.w.follower.streams[s.l.Stream].local = nil }, "follows"},
		"follower stops": {func(s rejoinScene) { s.during["progress"] = s.w.stopFollower }, "follows"},
		"state changes":  {func(s rejoinScene) { s.during["progress"] = s.changeState }, "follows"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRejoinCluster(t, State{Phase: Standby, Ready: true}).scene(core.RoleFollowing)
			healthy := s.add("healthy", core.RoleFollowing, "a")
			f := s.addFollower(s.l, healthy)
			f.diverge(f.streams[s.l.Stream], 6, "diverged")
			tt.setup(s)
			refused := s.await(s.w.Rejoin) != nil
			s.expect("outcomes", []string{s.outcome(s.l), s.outcome(healthy)}, []string{tt.want, "follows"})
			s.expect("refused", refused, tt.want == "follows")
			s.expect("ready", s.w.state.Ready, refused)
		})
	}
}

func TestRejoinLimitsTheSizeOfItsUpdates(t *testing.T) {
	c := newRejoinCluster(t, State{Phase: Standby})
	f := c.addFollower(c.addMany(roleBatchMax/2+1, core.RoleFollowing)...)
	for _, s := range f.streams {
		s.diverged = true
	}
	c.expectError(c.await(c.w.Rejoin), "")
	c.expect("streams set aside, with two changes each", len(c.Documents(lossPrefix)), roleBatchMax/2)
}
