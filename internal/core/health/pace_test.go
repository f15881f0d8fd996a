package health

import (
	"slices"
	"testing"

	"trine/internal/core"
)

// testPath is one direction of a link with one bulk connection.
type testPath struct {
	rate      uint64    // bytes per second
	backlog   core.Time // how long they wait in the connection
	roundTrip core.Time
	loss      float64

	written []uint64 // the total at each heartbeat
	stats   core.ConnectionStats
	read    uint64
}

func (c *testCluster) link(from, to core.NodeID) *testPath {
	key := [2]core.NodeID{from, to}
	if c.links[key] == nil {
		c.links[key] = &testPath{rate: 1000, roundTrip: ms}
	}
	return c.links[key]
}

// eachLinkOf calls f for both directions of all links of a node.
func (c *testCluster) eachLinkOf(n core.NodeID, f func(*testPath)) {
	for _, other := range c.nodes {
		if other.self != n {
			f(c.link(n, other.self))
			f(c.link(other.self, n))
		}
	}
}

// replicate makes a leader send so many bytes per second to each follower.
func (c *testCluster) replicate(leader core.NodeID, rate uint64, followers ...core.NodeID) {
	for _, n := range followers {
		c.link(leader, n).rate = rate
	}
}

// timeLink advances a link by one heartbeat.
func (c *testCluster) timeLink(from, to *testNode) {
	const packets = 100
	l := c.link(from.self, to.self)
	l.stats.Written += l.rate / uint64(core.Second/beat)
	l.stats.Packets += packets
	l.stats.Retransmitted += uint64(packets * l.loss)
	l.written = append(l.written, l.stats.Written)
	l.read = max(l.read, l.written[max(len(l.written)-1-int(l.backlog/beat), 0)])
	to.lookup(from.self).Timed(c.now, &core.Beat{Sent: c.now, Echo: c.now - l.roundTrip, Written: []uint64{l.stats.Written}})
}

func (c *testCluster) measureLinks(n *testNode) {
	stats := core.NetworkStats{Clients: n.clients}
	for _, p := range n.peers {
		bulk := c.link(n.self, p.node).stats
		bulk.Read = c.link(p.node, n.self).read
		stats.Links = append(stats.Links, core.LinkStats{Node: p.node, Connections: []core.ConnectionStats{{}, bulk}})
	}
	n.MeasuredLinks(c.now, &stats)
}

// demotions runs the cluster, and returns the nodes that were demoted, once for each demotion.
func (c *testCluster) demotions(d core.Time) (nodes []core.NodeID) {
	for end := c.now + d; c.now < end; {
		var before []bool
		for _, n := range c.nodes {
			before = append(before, n.report.Demoted)
		}
		c.run(beat)
		for i, n := range c.nodes {
			if n.report.Demoted && !before[i] {
				nodes = append(nodes, n.self)
			}
		}
	}
	return nodes
}

// loadedCluster returns a cluster in which each of the first three nodes writes 40 MiB/s for one leader.
func loadedCluster(size int, leader core.NodeID) *testCluster {
	c := newTestCluster(size)
	c.replicate(leader, 40*mib, leader%3+1, (leader+1)%3+1)
	for _, n := range c.nodes[:3] {
		n.work, n.cpu = writing(ms, 40).work, 300*ms
	}
	c.run(5 * core.Second)
	return c
}

func narrow(l *testPath) {
	if l.rate > mib {
		l.rate, l.backlog = mib, 800*ms
	}
}

var slowMachines = map[string]struct {
	inject func(c *testCluster) // into node 1
	cause  core.Resource
}{
	"throttled volume": {func(c *testCluster) {
		c.nodes[0].queued, c.nodes[0].work = core.Second, writing(ms, 20).work
	}, core.DiskResource},
	"throttled volume that holds up its links": {func(c *testCluster) {
		c.nodes[0].queued, c.nodes[0].work = 500*ms, writing(ms, 20).work
		c.eachLinkOf(1, func(l *testPath) { l.backlog = core.Second })
	}, core.DiskResource},
	"long writes at the same rate": {func(c *testCluster) { c.nodes[0].queued, c.nodes[0].unloaded = 300*ms, 150*ms }, core.DiskResource},
	"narrow link":                  {func(c *testCluster) { c.eachLinkOf(1, narrow) }, core.NetworkResource},
	"packet loss at the same rate": {func(c *testCluster) {
		c.eachLinkOf(1, func(l *testPath) { l.loss, l.roundTrip = 0.2, 200*ms })
	}, core.NetworkResource},
	"starved CPU": {func(c *testCluster) {
		c.nodes[0].starved, c.nodes[0].queued, c.nodes[0].cpu = 90*ms, 200*ms, 50*ms
	}, core.CPUResource},
}

func TestSlowNodeIsDemotedOnceWithItsCause(t *testing.T) {
	for name, fault := range slowMachines {
		for _, size := range []int{3, 5, 7} {
			for _, leader := range []core.NodeID{1, 2} {
				c := loadedCluster(size, leader)
				fault.inject(c)
				soon, later := c.demotions(7*core.Second), c.demotions(30*core.Second)
				if r := &c.nodes[0].report; !slices.Equal(soon, []core.NodeID{1}) || later != nil || !r.SlowBy(fault.cause) {
					t.Errorf("%s, %d nodes, leader %d: demoted %v and later %v; pace of node 1: %+v", name, size, leader, soon, later, r.Pace)
				}
			}
		}
	}
}

func TestBusyNodeIsOnlyReportedAtItsLimit(t *testing.T) {
	for name, tt := range map[string]struct {
		load  func(c *testCluster)
		limit core.Resource // of node 1
	}{
		"the weakest of three saturated volumes": {func(c *testCluster) {
			c.nodes[0].queued, c.nodes[0].work = core.Second, writing(ms, 34).work
		}, core.DiskResource},
		"its own bulk load": {func(c *testCluster) {
			c.nodes[0].queued, c.nodes[0].work = core.Second, writing(ms, 125).work
		}, core.DiskResource},
		"all volumes throttled": {func(c *testCluster) {
			for _, n := range c.nodes {
				n.queued, n.work = core.Second, writing(ms, 20).work
			}
			c.run(4 * core.Second)
			c.nodes[1].queued, c.nodes[2].queued = 0, 0 // the backlog gathers at the weakest one
		}, core.DiskResource},
		"saturated links": {func(c *testCluster) {
			c.link(1, 2).backlog, c.link(1, 3).backlog = core.Second, core.Second
		}, core.NetworkResource},
		"saturated CPU": {func(c *testCluster) {
			c.nodes[0].starved, c.nodes[0].queued, c.nodes[0].work = 200*ms, 200*ms, writing(ms, 1).work
		}, core.CPUResource},
	} {
		c := loadedCluster(3, 1)
		tt.load(c)
		if demoted, p := c.demotions(core.Minute), c.nodes[0].report.Pace; demoted != nil || p.Slow || p.Bottleneck != tt.limit {
			t.Errorf("%s: demoted %v; pace of node 1: %+v", name, demoted, p)
		}
	}
}

func TestClientTrafficExplainsAFullInterface(t *testing.T) {
	c := loadedCluster(3, 1)
	c.eachLinkOf(1, narrow)
	for range 200 {
		c.nodes[0].clients.Sent += 10 * mib
		if demoted := c.demotions(beat); demoted != nil {
			t.Fatalf("demoted %v; pace of node 1: %+v", demoted, c.nodes[0].report.Pace)
		}
	}
}

func TestBurstsDoNotMakeADiskLookSlow(t *testing.T) {
	c := loadedCluster(3, 1)
	n := c.nodes[0]
	for i := range core.Time(300) {
		if n.queued, n.work = i%12*beat, writing(ms, 40).work; i%12 > 6 {
			n.queued, n.work = 0, core.DiskWork{}
		}
		if demoted := c.demotions(beat); demoted != nil {
			t.Fatalf("demoted %v; pace of node 1: %+v", demoted, n.report.Pace)
		}
	}
}

func TestDistanceIsNoDelay(t *testing.T) {
	c := newTestCluster(3)
	c.eachLinkOf(1, func(l *testPath) { l.roundTrip = 300 * ms })
	if demoted, p := c.demotions(core.Minute), c.nodes[0].report.Pace; demoted != nil || p.Bottleneck != core.NoResource {
		t.Errorf("demoted %v; pace of node 1: %+v", demoted, p)
	}
}

func TestNeitherEndOfTheOnlyBusyLinkIsBlamed(t *testing.T) {
	c := newTestCluster(3)
	c.replicate(1, 40*mib, 2)
	c.run(5 * core.Second)
	narrow(c.link(1, 2))
	if demoted := c.demotions(core.Minute); demoted != nil || c.nodes[0].report.Pace.Slow || c.nodes[1].report.Pace.Slow {
		t.Errorf("demoted %v; paces %+v and %+v", demoted, c.nodes[0].report.Pace, c.nodes[1].report.Pace)
	}
}

func TestSlowNodeReturnsOnlyWhenItKeepsUp(t *testing.T) {
	c := loadedCluster(3, 2)
	n := c.nodes[0]
	slowMachines["throttled volume"].inject(c)
	c.run(7 * core.Second)
	n.queued = 0 // a catch-up is paced, so nothing waits
	n.SetCatchingUp(true)
	if c.run(20 * core.Minute); !n.report.SlowBy(core.DiskResource) || n.report.Penalty != PenaltySlow {
		t.Errorf("while it cannot catch up: %+v", n.report)
	}
	n.work = writing(ms, 100).work
	if c.run(5 * core.Second); n.report.Pace.Bottleneck != core.NoResource || !n.report.Demoted || n.report.Penalty != PenaltyProbation {
		t.Errorf("after the repair: %+v", n.report)
	}
	if c.run(probationFirst); n.report.Demoted || n.report.Penalty != 0 {
		t.Errorf("after the probation: %+v", n.report)
	}
}

func TestNodeWithACPUQuotaStaysDemotedWhileItIsPaused(t *testing.T) {
	c := newTestCluster(3)
	n := c.nodes[0]
	n.cpu, n.queued = 50*ms, 70*ms
	pauses := func(seconds int) (demoted []core.NodeID) {
		for range seconds {
			n.starved = 90 * ms
			demoted = append(demoted, c.demotions(beat)...)
			n.starved = 0
			demoted = append(demoted, c.demotions(core.Second-beat)...)
		}
		return demoted
	}
	first := pauses(5)
	n.queued = 0
	if later := pauses(60); len(first) != 1 || later != nil || !n.report.SlowBy(core.CPUResource) {
		t.Errorf("demoted %v and later %v; pace %+v", first, later, n.report.Pace)
	}
	if c.run(loadWindow + confirmTime + probationFirst); n.report.Demoted {
		t.Errorf("without pauses: %+v", n.report)
	}
}

func TestSlowNodeDoesNotRecoverByTheFaultOfAnother(t *testing.T) {
	for name, second := range map[string]func(c *testCluster){
		"down": func(c *testCluster) { c.nodes[1].down, c.cluster.Nodes[1].Alive = true, false },
		"slow": func(c *testCluster) { c.nodes[1].flush = 300 * ms },
	} {
		for _, fault := range []string{"long writes at the same rate", "packet loss at the same rate"} {
			c := loadedCluster(3, 3)
			slowMachines[fault].inject(c)
			c.run(7 * core.Second)
			second(c)
			if c.run(20 * core.Second); !c.nodes[0].report.SlowBy(slowMachines[fault].cause) {
				t.Errorf("%s, node 2 is %s: node 1 reports %+v", fault, name, c.nodes[0].report)
			}
		}
	}
}

func TestLossyNodeStaysDemotedWhileALinkIsSilent(t *testing.T) {
	c := loadedCluster(3, 1)
	slowMachines["packet loss at the same rate"].inject(c)
	c.run(7 * core.Second)
	c.drop(2, 1)
	for range 20 {
		if c.run(beat); !c.nodes[0].report.Demoted {
			t.Fatalf("the demotion ended: %+v", c.nodes[0].report)
		}
	}
	healthy := c.nodes[1]
	if r := healthy.report; len(r.Unreachable) != 1 || r.Penalty != 0 {
		t.Errorf("node 2 must miss node 1 without a penalty: %+v", r)
	}
	healthy.lookup(1).Connected(c.now, 1)
	if r := healthy.Of(1); !r.Demoted || r.Penalty != PenaltySlow {
		t.Errorf("after a reconnection, node 2 knows node 1 as %+v", r)
	}
	healthy.lookup(1).Connected(c.now, 2)
	if r := healthy.Of(1); r.Demoted {
		t.Errorf("after a restart, node 2 knows node 1 as %+v", r)
	}
}

func TestSinglePauseDemotesNoNode(t *testing.T) {
	for _, pause := range []core.Time{60 * ms, 900 * ms} {
		c := newTestCluster(3)
		n := c.nodes[0]
		n.flush = 80 * ms
		c.run(5 * core.Second)
		c.now += pause / beat * beat
		n.Paused(c.now, pause)
		n.Delayed(pause)
		if demoted := c.demotions(10 * core.Second); demoted != nil {
			t.Errorf("a pause of %d ms demoted %v", pause/ms, demoted)
		}
	}
}
