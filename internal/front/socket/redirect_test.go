package socket

import (
	"testing"

	"trine/internal/core"
	"trine/internal/front"
)

// voters returns n running voters, of which the first is this node.
func voters(n int) (nodes []core.NodeInfo) {
	for i := range n {
		nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 1)}, Alive: true, Voter: true, Self: i == 0})
	}
	return nodes
}

func TestRedirectsArePaced(t *testing.T) {
	const ms, s = core.Millisecond, core.Second
	for _, c := range []struct {
		lasted, age     core.Time
		quorumLost, due bool
	}{
		{0, 3600 * s, false, true},
		{s, 10 * ms, false, true},
		{10 * s, 10 * ms, false, false},
		{10 * s, s, false, true},
		{30 * s, 3600 * s, true, false},
		{600 * s, 30 * s, true, false},
		{61 * s, 61 * s, true, true},
	} {
		r := front.Reach{Isolated: true, QuorumLost: c.quorumLost}
		if got := redirectDue(&r, c.lasted, c.age); got != c.due {
			t.Errorf("%+v: due = %v", c, got)
		}
	}
}

type fixedNodes struct {
	front.Cluster
	nodes []core.NodeInfo
}

func (f fixedNodes) Nodes() []core.NodeInfo { return f.nodes }

func TestReturningClientIsRefusedOncePerRedirect(t *testing.T) {
	healthy, isolated := fixedNodes{nodes: voters(3)}, fixedNodes{nodes: voters(3)}
	isolated.nodes[0].Doubted = true
	var g Returning
	check := func(what string, now core.Time, key string, c front.Cluster, want bool) {
		t.Helper()
		if _, refused := g.Take(now, key, c); refused != want {
			t.Errorf("%s: refused = %v", what, refused)
		}
	}
	g.Expect(1, "a", "isolated")
	g.Expect(1, "a", "isolated")
	check("another client", 2, "b", isolated, false)
	check("first connection", 2, "a", isolated, true)
	check("second connection", 2, "a", isolated, true)
	check("third connection", 2, "a", isolated, false)
	g.Expect(1, "a", "isolated")
	check("after the repair", 2, "a", healthy, false)
	g.Expect(1, "a", "isolated")
	check("much later", 1+returningWait, "a", isolated, false)
}

func TestReturningClientIsRefusedAlthoughOthersConnectFirst(t *testing.T) {
	const ms = core.Millisecond
	isolated := fixedNodes{nodes: voters(3)}
	isolated.nodes[0].Doubted = true
	g := Returning{RefuseFor: core.Second}
	check := func(now core.Time, want bool) {
		t.Helper()
		if _, refused := g.Take(now, "a", isolated); refused != want {
			t.Errorf("at %d ms: refused = %v, want %v", now/ms, refused, want)
		}
	}
	check(0, false)
	g.Expect(0, "a", "isolated")
	check(10*ms, true)
	check(20*ms, true)
	check(999*ms, true)
	check(1000*ms, false)
	g.Expect(2000*ms, "a", "isolated")
	check(7000*ms, true) // a client with a long reconnect delay
	check(7001*ms, false)
}
