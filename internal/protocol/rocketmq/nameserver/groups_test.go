package nameserver

import (
	"strconv"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol/rocketmq/topology"
)

func TestGroupsAddressIsALivingNodes(t *testing.T) {
	s := &Groups{o: Options{PortStep: 10}}
	node := func(id core.NodeID, alive bool) core.NodeInfo {
		return core.NodeInfo{Peer: core.Peer{Node: id, Incarnation: core.Incarnation(id)}, Alive: alive,
			Addresses: map[string]string{topology.AddressName: "10.0.0." + strconv.Itoa(int(id)) + ":10911"}}
	}
	for _, one := range []struct {
		mode   topology.Mode
		alive  [3]bool
		addr   string // "": none
		master bool
	}{
		{topology.ModeSingle, [3]bool{true, true, true}, "10.0.0.1:10911", true},
		{topology.ModeSingle, [3]bool{false, true, true}, "", false},
		{topology.ModeAsync, [3]bool{false, true, true}, "10.0.0.2:10921", false}, // reads only
		{topology.ModeDLedger, [3]bool{true, true, true}, "10.0.0.1:10911", true},
		{topology.ModeDLedger, [3]bool{false, true, true}, "10.0.0.2:10921", true},
		{topology.ModeDLedger, [3]bool{false, false, true}, "10.0.0.3:10921", true},
	} {
		g := &topology.Group{Name: "broker-1", Home: 1}
		g.GroupConf = topology.GroupConf{Mode: one.mode, Nodes: []core.NodeID{1, 2, 3}}
		var nodes []core.NodeInfo
		for i, a := range one.alive {
			nodes = append(nodes, node(core.NodeID(i+1), a))
		}
		p, ok := s.placeOf(g, nodes, "")
		if ok != (one.addr != "") || p.addr != one.addr || ok && p.master != one.master {
			t.Errorf("%s with %v: %q %v %v", one.mode, one.alive, p.addr, p.master, ok)
		}
		for _, as := range []string{"doubted", "leaving"} { // as good as dead, to clients
			for i := range nodes {
				nodes[i].Alive = true
				nodes[i].Doubted, nodes[i].Leaving = as == "doubted" && !one.alive[i], as == "leaving" && !one.alive[i]
			}
			q, also := s.placeOf(g, nodes, "")
			if also != ok || q.addr != p.addr || q.master != p.master {
				t.Errorf("%s with %v, the others %s: %q %v %v", one.mode, one.alive, as, q.addr, q.master, also)
			}
		}
	}
}

func TestRoutesAvoidIsolatedAndStalledNodes(t *testing.T) {
	stalled := core.Health{Demoted: true, Disk: core.DiskStalled}
	for _, c := range []struct {
		mode   topology.Mode
		cutOff bool
		health core.Health // of node 1
		node   core.NodeID
		master bool
	}{
		{topology.ModeSingle, true, core.Health{}, 1, true},
		{topology.ModeAsync, true, core.Health{}, 1, true},
		{topology.ModeSync, true, core.Health{}, 2, false},
		{topology.ModeDLedger, true, core.Health{}, 2, true},
		{topology.ModeSingle, false, stalled, 1, true},
		{topology.ModeAsync, false, stalled, 2, true},
		{topology.ModeDLedger, false, stalled, 1, true},
	} {
		gs := &Groups{o: Options{PortStep: 10}}
		gs.SetCutOff(c.cutOff)
		g := &topology.Group{Name: "broker-1", Home: 1}
		g.GroupConf = topology.GroupConf{Mode: c.mode, Nodes: []core.NodeID{1, 2}}
		var nodes []core.NodeInfo
		for id := core.NodeID(1); id <= 3; id++ {
			nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: id}, Alive: true, Self: id == 1,
				Addresses: map[string]string{topology.AddressName: "host" + strconv.Itoa(int(id)) + ":10911"}})
		}
		nodes[0].Health = c.health
		if p, _ := gs.placeOf(g, nodes, ""); p.node != c.node || p.master != c.master {
			t.Errorf("%+v: got node %d, master = %v", c, p.node, p.master)
		}
	}
}

func TestBrokerHasItsFixedPortOnlyAtASharedAddress(t *testing.T) {
	for _, c := range []struct {
		name     string
		hosts    [2]string
		balancer string // of node 1
		want     string
	}{
		{"separate addresses", [2]string{"a", "b"}, "", "a:10911"},
		{"shared address", [2]string{"lb", "lb"}, "", "lb:10921"},
		{"first node behind a load balancer", [2]string{"lb", "b"}, "lb", "lb:10921"},
		{"own address despite a load balancer", [2]string{"a", "b"}, "lb", "a:10911"},
		{"no advertised host", [2]string{"", ""}, "", "dialed:10911"},
	} {
		nodes := make([]core.NodeInfo, 2)
		for i := range nodes {
			nodes[i] = core.NodeInfo{Peer: core.Peer{Node: core.NodeID(i + 1)}, Alive: true,
				Addresses: map[string]string{topology.AddressName: c.hosts[i] + ":10911"}}
		}
		nodes[0].Addresses[front.LoadBalancerKey] = c.balancer
		g := &topology.Group{Name: "broker-1", Home: 1}
		g.GroupConf = topology.GroupConf{Mode: topology.ModeSingle, Nodes: []core.NodeID{1}}
		if p, _ := (&Groups{o: Options{PortStep: 10}}).placeOf(g, nodes, "dialed:9876"); p.addr != c.want {
			t.Errorf("%s: got %q, want %q", c.name, p.addr, c.want)
		}
	}
}
