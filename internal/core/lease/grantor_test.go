package lease

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
	"trine/internal/core/stream"
)

// cluster has the same state for nodes 2 and 3.
type cluster struct {
	disconnected, failed, fenced, restarted bool
}

func (c cluster) Peer(n core.NodeID) Peer {
	p := Peer{ID: run(n), Connected: !c.disconnected, Failed: c.failed}
	if c.restarted {
		p.ID.Incarnation++
	}
	return p
}

func (c cluster) NodeOf(d core.DiskID) core.NodeID { return core.NodeID(d / 10) }
func (c cluster) Fenced(core.Peer) bool            { return c.fenced }

func TestSupportLastsAsLongAsPromised(t *testing.T) {
	g := NewGrantor(run(1), cluster{})
	g.Grant(second, 2, 5*second)
	g.Grant(2*second, 2, second)
	if !g.Supports(6*second-1, 2) || g.Supports(6*second, 2) || g.Supports(second, 3) {
		t.Error("node 2, and only node 2, must have support until the longest promise ends")
	}
	if g.Forget(2); g.Supports(2*second, 2) {
		t.Error("the support outlived the peer's run")
	}
}

func TestSuspectGetsNoSupportDuringTheHoldOff(t *testing.T) {
	g := NewGrantor(run(1), cluster{})
	g.HoldOff(second, 2)
	if g.Grant(second+holdOff, 2, second) || g.Supports(second+holdOff, 2) {
		t.Error("support during the hold-off")
	}
	if !g.Grant(second+holdOff+1, 2, second) {
		t.Error("no support after the hold-off")
	}
}

func TestVoteWaitsForTheLeadersLease(t *testing.T) {
	// Node 3 is the candidate. This node started at 1 s, and supports node 2 from 3 s to 4 s.
	for _, tt := range []struct {
		name    string
		now     core.Time
		leader  core.DiskID
		leased  bool
		cluster cluster
		want    bool
	}{
		{"leader is supported", 3500 * ms, 20, false, cluster{}, false},
		{"support has ended", 4 * second, 20, false, cluster{}, true},
		{"leader has failed", 3500 * ms, 20, false, cluster{failed: true}, true},
		{"leader is the candidate", 3500 * ms, 30, true, cluster{}, true},
		{"this node leads with a lease", 3500 * ms, 10, true, cluster{}, false},
		{"this node leads without a lease", 3500 * ms, 10, false, cluster{}, true},
		{"no leader", 3500 * ms, 0, true, cluster{}, true},
		{"just started", 1500 * ms, 0, false, cluster{}, false},
		{"just started, peer unreachable", 1500 * ms, 0, false, cluster{disconnected: true}, false},
		{"just started, peer restarted", 1500 * ms, 0, false, cluster{restarted: true}, true},
		{"just started, peer failed", 1500 * ms, 0, false, cluster{disconnected: true, failed: true}, true},
		{"just started, peer fenced", 1500 * ms, 0, false, cluster{disconnected: true, fenced: true}, true},
	} {
		g := NewGrantor(run(1), tt.cluster)
		g.Inherit([]core.Peer{run(1), run(2), run(3)}, 2*second)
		if tt.now >= 3*second {
			g.Grant(3*second, 2, second)
		}
		if got := g.MayVote(tt.now, Ballot{Candidate: 30, Leader: tt.leader, Leased: tt.leased}); got != tt.want {
			t.Errorf("%s: MayVote = %v, want %v", tt.name, got, tt.want)
		}
	}
}

// fences returns entries from index 1 on that fence the given runs.
func fences(runs ...core.Peer) []core.Entry {
	var entries []core.Entry
	for i, r := range runs {
		entries = append(entries, core.Entry{Index: core.Index(i + 1), Kind: core.EntryCatalog,
			Data: stream.Enclose(core.SessionOf(1), uint64(i+1), catalog.Fence(r))})
	}
	return entries
}

func TestFenceWaitsForTheEndOfSupport(t *testing.T) {
	earlier := core.Peer{Node: 2, Disk: 20, Incarnation: 7}
	// This node supports node 2 from 1 s to 2 s.
	for _, tt := range []struct {
		name       string
		now        core.Time
		entries    []core.Entry
		committed  core.Index
		admitted   int
		fencesSelf bool
	}{
		{"supported peer", second, fences(run(3), run(2), run(3)), 0, 1, false},
		{"support has ended", 2 * second, fences(run(2)), 0, 1, false},
		{"already committed", second, fences(run(2)), 1, 1, false},
		{"another run of the peer", second, fences(earlier), 0, 1, false},
		{"this node", second, fences(run(1), run(2)), 0, 1, true},
		{"this node, not admitted", second, fences(run(2), run(1)), 0, 0, false},
	} {
		g := NewGrantor(run(1), cluster{})
		g.Grant(second, 2, second)
		n, self := g.Admit(tt.now, tt.entries, tt.committed)
		if n != tt.admitted || self != tt.fencesSelf {
			t.Errorf("%s: Admit = %d, %v; want %d, %v", tt.name, n, self, tt.admitted, tt.fencesSelf)
		}
		if renewed := g.Grant(tt.now, 2, second); renewed != (n == len(tt.entries)) {
			t.Errorf("%s: support renewed = %v", tt.name, renewed)
		}
	}
}

func TestFenceWaitsForThePromisesOfAnEarlierRun(t *testing.T) {
	g := NewGrantor(run(1), cluster{disconnected: true})
	g.Inherit([]core.Peer{run(2)}, 5*second)
	if g.MayFence(5*second-1, run(2)) || !g.MayFence(5*second, run(2)) || !g.MayFence(second, run(3)) {
		t.Error("the fence of node 2, and only that, must wait until 5 s")
	}
}

func TestInheritedSupportDoesNotBlockTheSupportedCandidate(t *testing.T) {
	g := NewGrantor(run(1), cluster{})
	g.Inherit([]core.Peer{run(2)}, 2*second)
	if !g.MayVote(second, Ballot{Candidate: 20}) || g.MayVote(second, Ballot{Candidate: 30}) {
		t.Error("only node 2 must get a vote while an earlier run of this node may support it")
	}
}
