package health

import (
	"testing"

	"trine/internal/core"
)

func TestAllNodesAreAtTheirLimitIfAllLinksAreLate(t *testing.T) {
	c := loadedCluster(3, 1)
	for _, n := range c.nodes {
		c.eachLinkOf(n.self, func(l *testPath) { l.rate, l.backlog = mib, core.Second })
	}
	demoted := c.demotions(10 * core.Second)
	for _, n := range c.nodes {
		if p := n.report.Pace; p.Bottleneck != core.NetworkResource {
			t.Errorf("pace of node %d: %+v, want the network as its bottleneck", n.self, p)
		}
	}
	c.link(2, 3).backlog, c.link(3, 2).backlog = 0, 0 // the backlog gathers at node 1
	if demoted = append(demoted, c.demotions(core.Minute)...); demoted != nil {
		t.Errorf("demoted %v", demoted)
	}
}

func TestBytesInSendBuffersAreNoAttainableRate(t *testing.T) {
	c := newTestCluster(3)
	c.replicate(1, 10*mib, 2, 3)
	for range 50 {
		c.link(1, 2).stats.Acknowledged += mib / 10
		c.link(1, 3).stats.Acknowledged += mib / 10
		c.run(beat)
	}
	if peak := c.nodes[0].report.Pace.Peak[core.WorkLinkBytes]; peak > mib {
		t.Errorf("the peak of a link that carries %d bytes per second is %d", mib, peak)
	}
}

func TestOutageWithinALongFailureTimeoutDemotesNoNode(t *testing.T) {
	c := loadedCluster(3, 1)
	for _, n := range c.nodes {
		n.SetTimeout(10 * core.Second)
	}
	for _, peer := range []core.NodeID{2, 3} {
		c.drop(1, peer)
		c.drop(peer, 1)
	}
	demoted := c.demotions(8 * core.Second)
	clear(c.dropped)
	if demoted = append(demoted, c.demotions(10*core.Second)...); demoted != nil {
		t.Errorf("demoted %v", demoted)
	}
}

func TestLateLinksToAnEarlierReleaseDemoteNoNode(t *testing.T) {
	c := loadedCluster(3, 1)
	c.nodes[1].earlier, c.nodes[2].earlier = true, true
	for _, n := range c.nodes {
		c.eachLinkOf(n.self, func(l *testPath) { l.rate, l.backlog = mib, core.Second })
	}
	if c.run(10 * core.Second); c.nodes[0].report.Demoted {
		t.Errorf("node 1 is demoted although all links are equally late: %+v", c.nodes[0].report.Pace)
	}
}
