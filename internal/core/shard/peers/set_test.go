package peers_test

import (
	"fmt"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/replica"
	"trine/internal/core/shard/peers"
	"trine/internal/core/shard/shardtest"
)

var equal = shardtest.Equal

type ids = []core.NodeID

func TestChangeOfHealthIsLoggedOnce(t *testing.T) {
	stalled, slow := core.Health{Disk: core.DiskStalled}, core.Health{Disk: core.DiskSlow}
	demoted, cut := core.Health{Disk: core.DiskStalled, Demoted: true, Penalty: 1}, core.Health{Unreachable: ids{2}, Penalty: 1}
	lossy := core.Health{LargePacketsLost: ids{2}}
	stalled.Stats.Pending, slow.Pace = 2*core.Second, core.Pace{Time: 300 * core.Millisecond, Bottleneck: core.DiskResource, Slow: true}
	for _, tt := range []struct {
		was, now core.Health
		want     string
	}{
		{core.Health{}, core.Health{}, "[]"},
		{core.Health{}, stalled, "[{8 disk stalled [flush_age_ms 2000]}]"},
		{core.Health{}, slow, "[{4 node is much slower than the other nodes [cause disk write_ms 300]}]"},
		{slow, core.Health{}, "[{0 node keeps up with the other nodes again []}]"},
		{stalled, demoted, "[{4 node demoted; giving up leadership [disk stalled]}]"},
		{demoted, stalled, "[]"},
		{demoted, core.Health{Demoted: true, Penalty: 1}, "[{0 disk recovered [was stalled]}]"},
		{core.Health{Penalty: 1}, core.Health{}, "[{0 node's probation period has ended []}]"},
		{core.Health{}, core.Health{Isolated: true}, "[]"},
		{core.Health{}, cut, "[{4 node is partially connected [unreachable [2]]}]"},
		{cut, core.Health{Unreachable: ids{2}, Penalty: 2}, "[]"},
		{cut, core.Health{Penalty: 1}, "[]"},
		{lossy, core.Health{LargePacketsLost: ids{2, 3}}, "[{8 large packets are lost on the path to peer, or a node is overloaded; check the MTU and the load [node 3]}]"},
	} {
		n := shardtest.NewNode(t, 1)
		n.Report(1, tt.was)
		n.Peers.CheckOwnVerdict()
		n.Take()
		n.Report(1, tt.now)
		epoch := n.Peers.CutEpoch
		n.Peers.CheckOwnVerdict()
		equal(t, "log", n.Take().Log, tt.want)
		equal(t, "new cut", n.Peers.CutEpoch-epoch == 1, len(tt.was.Unreachable) != len(tt.now.Unreachable))
	}
}

func TestEveryPartOfAVerdictCountsAsAChange(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	p := n.Peers.Get(2)
	for _, h := range []core.Health{{Reported: true}, {Isolated: true}, {Demoted: true}, {LoneMetadata: true}, {Reconnecting: true},
		{Pace: core.Pace{Slow: true}}, {Pace: core.Pace{Bottleneck: core.CPUResource}},
		{Disk: core.DiskSlow}, {Disk: core.DiskStalled}, {Penalty: 1}, {Unreachable: ids{3}}, {LargePacketsLost: ids{3}}} {
		*p.Report() = h
		equal(t, fmt.Sprintf("%+v", h), []bool{n.Peers.CheckVerdict(p), n.Peers.CheckVerdict(p)}, "[true false]")
		was := p.Verdict
		*p.Report() = core.Health{}
		n.Peers.CheckVerdict(p)
		equal(t, "recovered", []bool{p.Verdict.Recovered(&was), was.Recovered(&was)}, []bool{h.Demoted || h.Disk == core.DiskStalled, false})
	}
	n.LowOnSpace(2)
	was := p.Verdict
	equal(t, "low on space", []bool{n.Peers.HasSpace(1), n.Peers.HasSpace(2), n.Peers.HasSpace(9), was.Recovered(&was)}, "[true false false false]")
	n.Disconnect(2)
	equal(t, "disconnected", []bool{n.Peers.CheckVerdict(p), p.Verdict.Recovered(&was)}, "[true true]")
}

func TestLeadershipsAreReviewedAgainOnceThePenaltiesHaveSettled(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	s, p := n.Peers, n.Peers.Get(2)
	for _, tt := range []struct {
		own, peer peers.Flags
		want      string // review, penalized
	}{
		{peers.Flags{}, peers.Flags{Disk: core.DiskSlow}, "[false false]"}, {peers.Flags{}, peers.Flags{Penalty: 1}, "[true true]"},
		{peers.Flags{}, peers.Flags{LowOnSpace: true}, "[true true]"}, {peers.Flags{Penalty: 1}, peers.Flags{}, "[true true]"},
		{peers.Flags{}, peers.Flags{}, "[true false]"},
	} {
		s.Verdict.Flags, p.Verdict.Flags = tt.own, tt.peer
		equal(t, fmt.Sprint(tt), []bool{s.UpdatePenalties(), s.Penalized}, tt.want)
	}
	n.Advance(600*core.Millisecond - 1)
	equal(t, "before", []bool{s.Settling(n.Loop.Now.Mono), s.Evaluate()}, "[true false]")
	n.Advance(1)
	equal(t, "after", []bool{s.Settling(n.Loop.Now.Mono), s.Evaluate(), s.Evaluate()}, "[false true false]")
}

func TestPeerIsUnstableAfterItWasLowOnSpaceTwiceInAMinute(t *testing.T) {
	for interval, want := range map[core.Time]bool{core.Minute - 1: true, core.Minute: false} {
		n := shardtest.NewNode(t, 2)
		unstable := func() bool { return n.Peers.Unstable(n.Loop.Now.Mono, 2) }
		for _, d := range []core.Time{core.Second, interval} {
			equal(t, "before the relapse", unstable(), false)
			n.LowOnSpace(2)
			n.Advance(d)
			n.Peers.ReceiveHeartbeat(n.Peers.Get(2), &core.Beat{})
		}
		n.Advance(10*core.Second - 1)
		equal(t, "review, unstable", []bool{n.Peers.Evaluate(), unstable()}, []bool{false, want})
		n.Advance(1)
		equal(t, "after 10 s", []bool{n.Peers.Evaluate(), n.Peers.Evaluate(), unstable()}, []bool{want, false, false})
	}
}

func TestReportIncludesTheMetadataLeaderAndProbesASlowIdleDisk(t *testing.T) {
	n := shardtest.NewNode(t, 1)
	n.Peers.Measured(&core.DiskStats{Latency: core.Second / 2, Idle: core.Second}, nil)
	n.Metadata.Log.State.Lone = true
	n.Peers.Evaluate()
	equal(t, "as a follower", []bool{n.Peers.Own().LoneMetadata, n.Take().ProbeDisk}, "[false true]")
	n.Metadata.Elect()
	n.Peers.Evaluate()
	equal(t, "as the leader", n.Peers.Own().LoneMetadata, true)
}

func TestMeasurementsArePublishedMoreOftenDuringTrouble(t *testing.T) {
	for node, want := range map[core.NodeID]core.Time{0: 15 * core.Second, 1: core.Second / 2, 2: core.Second / 2} {
		n := shardtest.NewNode(t, 2)
		if n.Peers.Publish(); node != 0 {
			n.Peers.Health(node).Disk = core.DiskSlow
		}
		for _, d := range []core.Time{want - 1, 1} {
			n.Take()
			n.Advance(d)
			n.Peers.PublishMeasurements()
			equal(t, fmt.Sprint("trouble on node ", node), n.Take().View.Nodes != nil, d == 1)
		}
	}
}

func TestStalledLinkIsClosedAndLoggedWithItsPause(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	connections := []core.ConnectionStats{{Reading: true}, {Reading: true}}
	for range 2 { // only the second stall causes a pause
		n.Peers.Get(2).Connected(n.Loop.Now.Mono, 2)
		n.Peers.Get(2).Announced([]uint64{1 << 20})
		for range 20 {
			n.Advance(n.Heartbeat)
			connections[0].Read++
			n.Peers.Measured(&core.DiskStats{}, &core.NetworkStats{Links: []core.LinkStats{{Node: 2, Connections: connections}}})
		}
	}
	turn := n.Take()
	equal(t, "resets", turn.Resets, []core.LinkReset{{Node: 2}, {Node: 2, Pause: 10 * core.Second}})
	equal(t, "log", turn.Log[1].Args, "[node 2 reconnect_after_ms 10000]")
}

func TestSuspicionsAreSentToTheOtherPeers(t *testing.T) {
	n := shardtest.NewNode(t, 4)
	s, p := n.Peers, n.Peers.Get(2)
	sent := func() (list []string) {
		for _, x := range n.Take().Sends {
			m := x.Msg.(*core.Suspect)
			list = append(list, fmt.Sprint(x.To, ":", m.Peer.Node, m.Evidence, m.Back))
		}
		return list
	}
	n.Disconnect(2, 4)
	equal(t, "exited", fmt.Sprint(s.Exit(p), s.Exit(p), sent()), "true false [3:2 true false]")
	equal(t, "another peer connects", fmt.Sprint(s.Connect(s.Get(4), shardtest.Process(4)), sent()), "false [4:2 true false]")
	equal(t, "usable", []bool{s.Usable(1), s.Usable(2), s.Usable(3), s.Usable(9), s.DiskFailed(20)}, "[true false true true false]")
	n.Fail(2)
	equal(t, "failed", []bool{s.DiskFailed(10), s.DiskFailed(20), s.DiskFailed(30), s.DiskFailed(99)}, "[false true false true]")
	n.Advance(1)
	equal(t, "restarted", fmt.Sprint(s.Connect(p, core.Peer{Node: 2, Disk: 21, Incarnation: 9}), sent()), "true [3:2 false true 4:2 false true]")
	equal(t, "disks", ids{s.NodeOf(10), s.NodeOf(20), s.NodeOf(21), s.NodeOf(99)}, "[1 2 2 0]")
	equal(t, "processes", []bool{s.Connected(2, 9) == p, s.Connected(2, 2) == nil, p.FirstSeen == n.Loop.Now.Mono}, "[true true true]")
}

// A restarted node finds its peers' processes in its stored metadata before it connects to them.
func TestRegisteredProcessIsExpectedBeforeItConnects(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	s, info := n.Peers, &core.NodeInfo{Peer: shardtest.Process(3), Alive: true, Revision: 7}
	equal(t, "removed node", fmt.Sprint(s.Track(&core.NodeInfo{Peer: info.Peer, Removed: true}), s.Get(3)), "<nil> <nil>")
	equal(t, "new node", fmt.Sprint(s.Track(info), n.Take().Dials, s.Get(3).Registered), "<nil> [3] 7")
	for name, other := range map[string]core.NodeInfo{
		"unknown": {Peer: shardtest.Process(4), Alive: true}, "connected": {Peer: core.Peer{Node: 2, Incarnation: 9}, Alive: true}, "fenced": {Peer: info.Peer},
	} {
		p, _ := s.Expect(&other)
		equal(t, name+" node is expected", p != nil, false)
	}
	p, previous := s.Expect(info)
	again, _ := s.Expect(info)
	equal(t, "expected", fmt.Sprint(p.ID, previous, p.FirstSeen, again), fmt.Sprint(info.Peer, 0, 0, nil))
	info.Incarnation = 4
	_, previous = s.Expect(info)
	s.Connect(p, info.Peer)
	equal(t, "connected", fmt.Sprint(previous, p.FirstSeen == n.Loop.Now.Mono, s.Track(info)), "3 true <nil>")
	info.Revision++
	equal(t, "registered again", s.Track(info) == p, true)
	equal(t, "fenced", s.Track(&core.NodeInfo{Peer: info.Peer, Revision: 9}), nil)
	s.Disconnect(p)
	equal(t, "disconnected", s.Track(info), nil)
}

func TestHeartbeatsAreNumberedAndProbesAnswered(t *testing.T) {
	n, order := shardtest.NewNode(t, 3), ""
	for range 2 {
		n.Peers.SendHeartbeats(func(p *peers.Peer, b *core.Beat) { order += fmt.Sprint(p.Node, "#", b.Seq) }, func(*peers.Peer) { order += " " })
	}
	equal(t, "heartbeats", fmt.Sprint(order, len(n.Take().Sends)), "2#1 3#1 2#2 3#2 4")
	n.Peers.ReceiveHeartbeat(n.Peers.Get(2), &core.Beat{WantsProbe: true})
	equal(t, "probes", len(shardtest.Sent[*core.Probe](n.Take())), 1)
}

func TestClockOffsetComesFromTheFastestRecentHeartbeat(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	for _, tt := range []struct {
		after        core.Time
		behind, want core.Stamp
	}{{10 * core.Second, 10, 0}, {0, 50, 0}, {5 * core.Second, 30, 0}, {5 * core.Second, 40, 30}, {10 * core.Second, 60, 40}, {5 * core.Second, 60, 60}, {0, -10, 0}, {0, -11, -11}} {
		n.Advance(tt.after)
		n.Peers.ObserveClock(n.Peers.Get(2), &core.Beat{Sent: n.Loop.Now.Mono - core.Time(tt.behind)*core.Millisecond, Wall: n.Loop.Now.Wall - tt.behind})
		equal(t, fmt.Sprint(tt), n.Peers.ClockAhead(2), tt.want)
	}
}

func TestViewShowsWhichNodesClientsShouldAvoid(t *testing.T) {
	n := shardtest.NewNode(t, 3)
	n.Meta.CheckLeader(&replica.Status{Leader: 30})
	n.Peers.SetLowOnSpace(true)
	nodes := n.Take().View.Nodes
	equal(t, "first view", fmt.Sprint(nodes[0].Self, nodes[0].Cramped, nodes[1].Cramped, nodes[1].Leads, nodes[2].Leads, nodes[1].Since), "true true false false true 0")
	n.Peers.UpdateDoubts(false)
	equal(t, "without a change", len(n.Take().View.Nodes), 0)
	n.Fail(2)
	n.Peers.UpdateDoubts(false)
	nodes = n.Take().View.Nodes
	equal(t, "after an exit", fmt.Sprint(nodes[1].Silent, nodes[1].Gone, nodes[1].Since, nodes[2].Silent, nodes[2].Since), "true true 100000 false 0")
	n.Advance(core.Millisecond)
	n.Peers.UpdateDoubts(true)
	nodes = n.Take().View.Nodes
	equal(t, "without a lease", fmt.Sprint(n.Peers.Isolated, nodes[0].Doubted, nodes[0].Since, nodes[1].Since), "true true 100001 100000")
}

func TestOnlyReachableNodesWithAWorkingDiskCanFlush(t *testing.T) {
	n := shardtest.NewNode(t, 4)
	n.Report(2, core.Health{Disk: core.DiskFull})
	n.Disconnect(3)
	var reachable, flushes []bool
	for id := range core.NodeID(5) {
		reachable, flushes = append(reachable, n.Peers.Reachable(id)), append(flushes, n.Peers.CanFlush(id))
	}
	equal(t, "reachable", reachable, "[false true true false true]")
	equal(t, "can flush", flushes, "[false true false false true]")
	equal(t, "usable, and connected", fmt.Sprint(n.Peers.Usable(2), n.Peers.Connected(3, 3) != nil), "false false")
}

func TestHealthyPeerIsNotDoubtedAndAnUnconnectedNodeIsFoundByItsDisk(t *testing.T) {
	n := shardtest.NewNode(t, 2)
	n.Apply(catalog.RegisterRun(shardtest.Process(3), catalog.Registration{Newest: core.ClusterVersion}))
	n.Peers.Publish()
	equal(t, "doubted", n.Take().View.Nodes[1].Doubted, false)
	equal(t, "node that does not vote", n.Peers.NodeOf(shardtest.Disk(3)), 3)
}

func TestClockOfANewProcessIsMeasuredAfresh(t *testing.T) {
	for _, registeredFirst := range []bool{false, true} {
		n := shardtest.NewNode(t, 2)
		p, next := n.Peers.Get(2), shardtest.Process(2)
		n.Peers.ObserveClock(p, &core.Beat{Sent: core.Hour, Wall: n.Loop.Now.Wall})
		n.Peers.Disconnect(p)
		next.Incarnation++
		if registeredFirst {
			n.Peers.Expect(&core.NodeInfo{Peer: next, Alive: true})
		}
		n.Peers.Connect(p, next)
		n.Peers.ObserveClock(p, &core.Beat{Sent: core.Second, Wall: n.Loop.Now.Wall - 50})
		equal(t, "offset", n.Peers.ClockAhead(2), core.Stamp(50))
	}
}
