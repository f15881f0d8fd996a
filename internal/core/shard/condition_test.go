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
