package topology

import (
	"fmt"
	"slices"
	"testing"

	"trine/internal/core"
)

func TestSlavesStayWhereTheyAre(t *testing.T) {
	node := func(id core.NodeID, alive bool) core.NodeInfo {
		return core.NodeInfo{Peer: core.Peer{Node: id}, Alive: alive, Addresses: map[string]string{AddressName: ":10911"}}
	}
	nodes := []core.NodeInfo{node(1, true), node(2, true), node(3, false), node(4, true)}
	for _, c := range []struct {
		mode     Mode
		has, out []core.NodeID
	}{
		{ModeSync, nil, []core.NodeID{2, 4}},                       // a new queue's slave is on a node that lives
		{ModeStrict, []core.NodeID{2, 3}, []core.NodeID{2, 3}},     // a dead slave is waited for
		{ModeStrict, []core.NodeID{2, 9}, []core.NodeID{2, 4}},     // but for one whose node was removed
		{ModeStrict, []core.NodeID{1, 3}, []core.NodeID{2, 4}},     // it had another master
		{ModeDLedger, []core.NodeID{2, 3}, []core.NodeID{2, 3, 4}}, // one more copy
		{ModeSingle, []core.NodeID{2, 3}, []core.NodeID{2}},
	} {
		g := Group{Name: "broker-2", Home: 2}
		g.Mode = c.mode
		if at := g.Places(nodes, c.has...); !slices.Equal(at, c.out) {
			t.Errorf("%s, copies at %v: wished at %v, not %v", c.mode, c.has, at, c.out)
		}
	}
}

// zonedNodes returns a node for each letter, which is its zone. W is a witness.
func zonedNodes(zones string) (nodes []core.NodeInfo) {
	for i, zone := range zones {
		n := core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 1)}, Alive: true, Rack: string(zone), Witness: zone == 'W'}
		if !n.Witness {
			n.Addresses = map[string]string{AddressName: ":10911"}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func TestGroupsAreSpreadOverZonesAndNodes(t *testing.T) {
	for _, c := range []struct {
		zones string
		mode  Mode
		want  string // the places of each node's group
	}{
		{"aaaa", ModeDLedger, "[[1 2 3] [2 3 4] [3 4 1] [4 1 2]]"},
		{"aabbcc", ModeSync, "[[1 3] [2 4] [3 5] [4 6] [5 1] [6 2]]"},
		{"aabbcc", ModeDLedger, "[[1 3 5] [2 4 6] [3 5 1] [4 6 2] [5 1 3] [6 2 4]]"},
		{"aabbW", ModeDLedger, "[[1 3 2 4] [2 4 3 1] [3 1 4 2] [4 2 1 3]]"},
		{"aabbW", ModeAsync, "[[1 3] [2 4] [3 1] [4 2]]"},
	} {
		var got [][]core.NodeID
		for _, n := range zonedNodes(c.zones) {
			if g := (Group{Home: n.Node}); !n.Witness {
				g.Mode = c.mode
				got = append(got, g.Places(zonedNodes(c.zones)))
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s in %s: %v, want %s", c.mode, c.zones, got, c.want)
		}
	}
}

func TestZoneRepairMovesOnlyWhatWasPlacedAutomatically(t *testing.T) {
	for _, c := range []struct {
		zones            string
		configured, from []core.NodeID
		manual           bool
		want             []core.NodeID
	}{
		{zones: "aaabc", from: []core.NodeID{1, 2, 3}, want: []core.NodeID{1, 4, 5}},
		{zones: "aabbcc", from: []core.NodeID{1, 2, 4}, want: []core.NodeID{1, 4, 5}},
		{zones: "aabbcc", from: []core.NodeID{1, 4, 6}},
		{zones: "aabbW", from: []core.NodeID{1, 2, 3}, want: []core.NodeID{1, 3, 2, 4}},
		{zones: "aabbW", from: []core.NodeID{1, 3, 2, 4}},
		{zones: "aabbWc", from: []core.NodeID{1, 3, 2, 4}, want: []core.NodeID{1, 3, 6}},
		{zones: "aaabc", from: []core.NodeID{1, 2, 3}, manual: true},
		{zones: "aaabc", from: []core.NodeID{1, 2, 3}, configured: []core.NodeID{1, 2}, want: []core.NodeID{1, 2, 4}},
		{zones: "aabbW", from: []core.NodeID{1, 2, 3}, configured: []core.NodeID{1, 2, 3}},
	} {
		g := Group{Home: 1}
		g.Mode, g.Nodes = ModeDLedger, c.configured
		s := core.Stream{Definition: core.Definition{Policy: g.Policy(), At: c.from}, Manual: c.manual}
		for _, id := range c.from {
			s.Members = append(s.Members, core.Member{Node: id, InSync: true})
		}
		var got []core.NodeID
		if a := g.zoneRepair(zonedNodes(c.zones), &s); a != nil {
			got = a.At
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: moves to %v", c, got)
		}
	}
}

func TestStoppedThirdZoneDoesNotCostSiteTolerance(t *testing.T) {
	nodes, want := zonedNodes("aabbWx"), []core.NodeID{1, 3, 2, 4}
	nodes[5].Alive, nodes[5].Incarnation = false, 1
	g := Group{Home: 1}
	g.Mode = ModeDLedger
	if at := g.Places(nodes); !slices.Equal(at, want) {
		t.Errorf("a new queue is placed on %v, want %v", at, want)
	}
	s := core.Stream{Definition: core.Definition{Policy: g.Policy(), At: want}}
	for _, id := range want {
		s.Members = append(s.Members, core.Member{Node: id, InSync: true})
	}
	if a := g.zoneRepair(nodes, &s); a != nil {
		t.Errorf("an existing queue moves to %v", a.At)
	}
}

func TestOnlyReplicasThatCanCatchUpCountAsRepairs(t *testing.T) {
	nodes := placer(zonedNodes("aabb"))
	s := core.Stream{Definition: core.Definition{Policy: core.Majority(3)},
		Members: []core.Member{{Node: 1, InSync: true}, {Node: 2, InSync: true}, {Node: 3, InSync: true}, {Node: 4}}}
	if !nodes.copying(&s) {
		t.Error("an added replica that is catching up does not count")
	}
	s.To, nodes[3].Alive = []core.NodeID{1, 3, 4}, false
	if nodes.copying(&s) {
		t.Error("a move to a failed node counts")
	}
}
