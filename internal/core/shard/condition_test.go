package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
)

func TestChangeOfHealthIsLoggedOnce(t *testing.T) {
	stalled, slow := verdict{disk: core.DiskStalled}, verdict{disk: core.DiskSlow}
	demoted, cut := verdict{disk: core.DiskStalled, demoted: true, penalty: 1}, verdict{unreachable: []core.NodeID{2}, penalty: 1}
	n := newTestCluster(t, 1).nodes[0]
	for _, tt := range []struct {
		was, now verdict
		want     []string
	}{
		{verdict{}, verdict{}, nil},
		{verdict{}, stalled, []string{"disk stalled"}},
		{verdict{}, slow, []string{"disk is much slower than those of the other nodes"}},
		{stalled, demoted, []string{"node demoted; giving up leadership"}},
		{demoted, demoted, nil},
		{demoted, stalled, nil},
		{demoted, verdict{demoted: true, penalty: 1}, []string{"disk recovered"}},
		{verdict{penalty: 1}, verdict{}, []string{"node's probation period has ended"}},
		{verdict{}, cut, []string{"node is partially connected"}},
		{cut, cut, nil},
		{cut, verdict{penalty: 1}, nil},
	} {
		n.out = &Turn{}
		n.logVerdict(&tt.was, &tt.now)
		var got []string
		for _, note := range n.out.Log {
			got = append(got, note.Text)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("from %+v to %+v: logged %q, want %q", tt.was, tt.now, got, tt.want)
		}
	}
}

func TestMeasurementsAreRefreshedMoreOftenDuringTrouble(t *testing.T) {
	for latency, want := range map[core.Time]core.Time{core.Millisecond: statsShownEvery, core.Second / 2: troubleShownEvery} {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		n.inbox = append(n.inbox, Event{Kind: Measured, Disk: &core.DiskStats{Latency: latency}})
		c.run(statsShownEvery)
		last := n.condition.shownAt
		for i := 0; n.condition.shownAt == last && i < 2000; i++ {
			c.run(10 * core.Millisecond)
		}
		if got := n.condition.shownAt - last; got != want {
			t.Errorf("with flushes of %v: refreshed after %v, want %v", latency, got, want)
		}
	}
}

func TestEveryPartOfAVerdictCountsAsAChange(t *testing.T) {
	for _, v := range []verdict{{reported: true}, {isolated: true}, {demoted: true}, {lone: true}, {reconnecting: true},
		{disk: core.DiskSlow}, {penalty: 1}, {unreachable: []core.NodeID{2}}, {cramped: true}} {
		if same := v; v.equal(&verdict{}) || !v.equal(&same) {
			t.Errorf("%+v equals the empty verdict, or differs from itself", v)
		}
	}
}

func TestLeaderContactsARemovedFollowerWhenItsDiskRecovers(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.define("log", core.Mirror(2, core.FlushEach), 1, 2)
	c.drop = func(_ core.NodeID, s Send) bool {
		m, ok := s.Msg.(*core.Replicate)
		return ok && m.Stream == id
	}
	c.write(n, id)
	if c.run(core.Minute); isInSync(n.copies[id].def, diskID(2)) {
		t.Fatal("the follower is still in sync")
	}
	for _, tt := range []struct {
		health core.Health
		want   bool
	}{{core.Health{Disk: core.DiskStalled}, false}, {core.Health{Disk: core.DiskStalled, Penalty: 1}, false}, {core.Health{}, true}} {
		tt.health.Reported = true
		turn := c.step(n, Event{Kind: Message, Peer: runOf(2), Msg: &core.Beat{Sent: c.now, Health: tt.health}})
		if got := slices.ContainsFunc(turn.Sends, func(s Send) bool { return c.drop(1, s) }); got != tt.want {
			t.Errorf("after the report %+v: contacted = %v, want %v", tt.health, got, tt.want)
		}
	}
}

// judge makes a node act on a peer's report.
func (n *testNode) judge(peer core.NodeID, v verdict) {
	penalized := n.condition.penalized
	n.report(peer, core.Health{Disk: v.disk, Demoted: v.demoted, Penalty: v.penalty, Unreachable: v.unreachable})
	n.out, n.condition.penalized, n.peers[peer].cramped = &Turn{}, penalized, v.cramped
	n.checkVerdict(n.peers[peer])
}

func TestOnlyARecoveryMakesALeaderContactARemovedFollower(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	replica := n.copies[c.define("log", core.Mirror(2, core.FlushEach), 1, 2)]
	replica.def.Members[1].InSync = false
	group := spyOn(replica, c.now)
	for _, trouble := range []verdict{{disk: core.DiskStalled}, {demoted: true}, {cramped: true}} {
		worse := trouble
		worse.penalty = 1
		group.reconnects = 0
		for i, v := range []verdict{trouble, worse, {}} {
			if n.judge(2, v); group.reconnects != i/2 {
				t.Errorf("%d contacts after step %d of %+v, want one after the recovery", group.reconnects, i+1, trouble)
			}
		}
	}
}

func TestPeerIsToldOnceAboutLeadersThatItCannotReach(t *testing.T) {
	n := newTestCluster(t, 3).nodes[0]
	n.hints[99] = core.Lead{Stream: 99, Leader: 3}
	for penalty, want := range []int{1, 0} {
		if n.judge(2, verdict{unreachable: []core.NodeID{3}, penalty: penalty}); len(sentBy[*core.Leading](n.out)) != want {
			t.Errorf("report %d: sent %+v, want %d messages about leaders", penalty+1, n.out.Sends, want)
		}
	}
}

func TestLeadershipsAreReviewedAgainOnceThePenaltiesHaveSettled(t *testing.T) {
	n := newTestCluster(t, 3).nodes[0]
	for _, step := range []struct {
		name                 string
		own                  int
		peer                 verdict
		penalized, reviewDue bool
	}{
		{"no penalty", 0, verdict{disk: core.DiskSlow}, false, false},
		{"peer has a penalty", 0, verdict{penalty: 1}, true, true},
		{"peer is low on space", 0, verdict{cramped: true}, true, true},
		{"own penalty", 1, verdict{}, true, true},
		{"the penalties have ended", 0, verdict{disk: core.DiskSlow}, false, true},
	} {
		n.condition.settledAt, n.condition.own.penalty = 0, step.own
		n.judge(2, step.peer)
		if due := n.condition.settledAt == n.now.Mono+settleTime; n.condition.penalized != step.penalized || due != step.reviewDue {
			t.Errorf("%s: penalized = %v and review due = %v", step.name, n.condition.penalized, due)
		}
	}
	for wait, pending := range map[core.Time]bool{1: true, 0: false} {
		n.condition.settledAt = n.now.Mono + wait
		if n.evaluateHealth(); (n.condition.settledAt != 0) != pending {
			t.Errorf("%v before the review: pending = %v, want %v", wait, !pending, pending)
		}
	}
}

func TestOnlyTheMetadataLeaderReportsThatItDependsOnTheWitness(t *testing.T) {
	c := newTestCluster(t, 3)
	for _, n := range c.nodes[:2] {
		group := spyOn(n.agreed, c.now)
		for _, group.status.Lone = range []bool{false, true} {
			if n.evaluateHealth(); n.ownHealth().LoneMetadata != (n.agreed.leads && group.status.Lone) {
				t.Errorf("leads = %v and lone = %v: reported %v", n.agreed.leads, group.status.Lone, n.ownHealth().LoneMetadata)
			}
		}
	}
}

func TestSlowIdleDiskIsProbed(t *testing.T) {
	c := newTestCluster(t, 1)
	n := c.nodes[0]
	n.detector.Measured(core.DiskStats{Latency: core.Second / 2, Idle: core.Second})
	if n.evaluateHealth(); !n.out.ProbeDisk {
		t.Error("no probe was requested")
	}
}

func TestDiskTroubleIsLoggedInMilliseconds(t *testing.T) {
	n := newTestCluster(t, 1).nodes[0]
	n.detector.Measured(core.DiskStats{Pending: 2 * core.Second, Latency: 300 * core.Millisecond})
	for disk, want := range map[core.DiskState][]any{core.DiskStalled: {"flush_age_ms", int64(2000)}, core.DiskSlow: {"flush_ms", int64(300)}} {
		n.out = &Turn{}
		if n.logVerdict(&verdict{}, &verdict{disk: disk}); !slices.Equal(n.out.Log[0].Args, want) {
			t.Errorf("%v: logged %v, want %v", disk, n.out.Log[0].Args, want)
		}
	}
}

func TestDemotedFollowerReleasesItsWaitingReaders(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", core.Mirror(3, core.FlushEach), 1, 2, 3)
	c.run(core.Second / 2)
	answered := false
	read := &core.Read{Parts: []core.ReadPart{{Stream: id, From: 1}}, BytesMin: 1, Wait: core.Minute, Copy: true}
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &Ask{Read: read, ReadDone: func([]core.ReadAnswer) { answered = true }}})
	if c.run(core.Second / 5); answered {
		t.Fatal("the reader does not wait")
	}
	n.detector.Measured(core.DiskStats{Pending: 5 * core.Second})
	n.evaluateHealth()
	if c.perform(n, n.out); !answered {
		t.Error("the reader still waits for the stalled replica")
	}
}

func TestStalledLinkIsClosedAndLoggedWithItsPause(t *testing.T) {
	n := newTestCluster(t, 2).nodes[0]
	connections := []core.ConnectionStats{{Reading: true}, {Reading: true}}
	event := &Event{Disk: &core.DiskStats{}, Network: &core.NetworkStats{Links: []core.LinkStats{{Node: 2, Connections: connections}}}}
	for range 2 { // only the second stall causes a pause
		n.peers[2].Connected(n.now.Mono, 2)
		n.peers[2].Announced([]uint64{1 << 20})
		for range 20 {
			n.now.Mono += n.opt.Beat
			connections[0].Read++
			n.measured(event)
		}
	}
	if want := []core.LinkReset{{Node: 2}, {Node: 2, Pause: 10 * core.Second}}; !slices.Equal(n.out.Resets, want) {
		t.Fatalf("got the resets %v, want %v", n.out.Resets, want)
	}
	if got, want := n.out.Log[1].Args, []any{"node", core.NodeID(2), "reconnect_after_ms", int64(10_000)}; !slices.Equal(got, want) {
		t.Errorf("logged %v, want %v", got, want)
	}
}
