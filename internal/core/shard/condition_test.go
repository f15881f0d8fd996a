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
