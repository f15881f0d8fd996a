package health

import (
	"testing"

	"trine/internal/core"
)

func TestNewConnectionDiscardsWhatWasKnownOfAPeer(t *testing.T) {
	c := newTestCluster(3)
	n, p := c.nodes[0], c.nodes[0].lookup(2)
	if withdrawn := p.Connected(c.now, 1); withdrawn || p.Introduced() || p.Report().Reported {
		t.Errorf("a healthy peer has reconnected: withdrawn %v, introduced %v, report %+v", withdrawn, p.Introduced(), p.Report())
	}
	p.Exited()
	p.Told(3, &core.Suspect{Peer: core.Peer{Incarnation: 1}})
	n.CheckFailure(p, c.cluster.Voters)
	if n.ForgetSuspicionsOf(3); !n.CheckFailure(p, c.cluster.Voters) || p.Failed() {
		t.Error("the suspicion of a node that has reconnected still counts")
	}
	if withdrawn := p.Connected(c.now, 2); !withdrawn || p.Suspected() {
		t.Errorf("a peer has restarted: withdrawn %v, suspected %v", withdrawn, p.Suspected())
	}
}

func TestReportSaysWhetherTheMetadataNeedsAWitness(t *testing.T) {
	d := New(1, core.Second)
	if d.SetLoneMetadata(true); !d.Of(1).LoneMetadata {
		t.Errorf("got %+v", d.Of(1))
	}
}

func TestSilenceIsJudgedByTheCurrentTimeout(t *testing.T) {
	l := newTestLink(core.Second)
	l.SetTimeout(3 * core.Second)
	if l.CheckSilence(l.now+3*core.Second, l.peer) || !l.CheckSilence(l.now+3*core.Second+1, l.peer) {
		t.Error("the peer does not become silent after exactly three seconds")
	}
}

func TestEachCutIsConfirmedBeforeItIsReported(t *testing.T) {
	c := newTestCluster(3)
	n := c.nodes[0]
	for cut := range 2 {
		c.drop(1, 3)
		for end := c.now + core.Minute; !n.cutOff(c.now, n.lookup(3)) && c.now < end; {
			c.run(beat)
		}
		for want, wait := range []core.Time{beat, cutConfirm} {
			if c.run(wait); len(n.report.Unreachable) != want {
				t.Errorf("cut %d: unreachable = %v, want %d nodes", cut, n.report.Unreachable, want)
			}
		}
		clear(c.dropped)
		c.run(2 * core.Second)
	}
}

func TestProbationRunsOnlyWhileTheDiskIsHealthy(t *testing.T) {
	c := newTestCluster(3)
	r := &c.nodes[0].report
	step := func(what string, flush, d core.Time, probation bool) {
		t.Helper()
		c.setFlushes(flush)
		if c.run(d); (r.ProbationEnds != 0) != probation {
			t.Fatalf("%s: got %+v, want probation = %v", what, *r, probation)
		}
	}
	step("stalled", core.Hour, 1500*ms, false)
	step("recovered", ms, 5*core.Second, true)
	step("slow", 300*ms, 4*core.Second, false)
	c.nodes[2].down = true
	step("slow, but needed", 300*ms, 2*core.Second, false)
	step("recovered again", ms, 8*core.Second, true)
}

func TestPeerThatMissesDataIsNoEvidenceOfLostPackets(t *testing.T) {
	l := newTestLink(core.Second)
	l.Heartbeat(l.now, l.peer, &core.Health{Reported: true, Overdue: []core.NodeID{1}})
	l.Evaluate(core.Now{Mono: l.now}, Cluster{})
	l.peer.Disconnected()
	l.Evaluate(core.Now{Mono: l.now + core.Second}, Cluster{})
	if len(l.report.LargePacketsLost) > 0 {
		t.Errorf("got %+v", l.report)
	}
}

func TestStallIsNoRelapseAfterALinkThatHasLasted(t *testing.T) {
	l := newTestLink(core.Second)
	l.pauseAfterStall(l.now, l.peer)
	l.connect()
	l.run(5*core.Second, func(*testLink) {})
	l.connect()
	if pause := l.pauseAfterStall(l.now, l.peer); pause != 0 {
		t.Errorf("the link stays closed for %v", pause)
	}
}
