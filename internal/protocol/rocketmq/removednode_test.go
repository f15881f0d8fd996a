package rocketmq_test

import (
	"net"
	"slices"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	. "trine/tests/support/rocketmqtest"
)

func TestBrokerOfARemovedNodeIsWritableInEveryMode(t *testing.T) {
	for _, mode := range []topology.Mode{topology.ModeSingle, topology.ModeAsync, topology.ModeSync, topology.ModeStrict, topology.ModeDLedger} {
		for _, configured := range [][]core.NodeID{nil, {7, 8, 9}} { // a restore or a standby link configures nodes
			s := Simulate(t, Options{}, fronttest.Nodes(3))
			s.Node.View.SetGroup("broker-7", func(g *topology.GroupConf) { g.Mode, g.Nodes = mode, configured }, func(error) {})
			s.Await(t, "the broker", func() bool { return len(s.Node.View.Groups()) == 4 })
			s.Node.View.Ensure(&topology.Change{Topic: "t", Wishes: s.Node.View.Everywhere(1, 1, wire.PermRead|wire.PermWrite)}, func(error) {})
			s.Await(t, "a queue on the broker", func() bool { return s.Store.Queue("t", "broker-7", 0) != nil })

			route, _ := s.Gateway.Routes.Route([]byte("t"), s.Addr)
			if len(route.Queues) != 4 || route.Queues[3].Perm&wire.PermWrite == 0 || !strings.HasSuffix(route.Brokers[3].Addrs[0].Addr, ":10981") {
				t.Errorf("mode %s on nodes %v: the route is %+v, want broker-7 writable on port 10981", mode, configured, route)
			}
		}
	}
}

func TestDetachedBrokerIsUnavailableWhileItsQueuesAreDown(t *testing.T) {
	s := Simulate(t, Options{}, fronttest.Nodes(3))
	s.Node.View.Ensure(&topology.Change{Topic: "t", Wishes: []topology.Wish{{Group: "broker-2", Read: 1, Write: 1, Perm: 6}}}, func(error) {})
	s.Await(t, "the queue", func() bool { return s.Store.Queue("t", "broker-2", 0) != nil })
	nodes := s.Broker.Cluster().Nodes()
	nodes[1].Draining, nodes[1].Alive = true, false
	s.Broker.SetNodes(nodes)
	queue := s.Store.Queue("t", "broker-2", 0)

	for leader, want := range map[core.NodeID]bool{2: false, 3: true} {
		stream := *queue.Stream.Load()
		stream.Leader, stream.Members = leader, []core.Member{{Node: leader, InSync: true}}
		queue.Stream.Store(&stream)
		route, _ := s.Gateway.Routes.Route([]byte("t"), s.Addr)
		if len(route.Queues) != 1 || (route.Queues[0].Perm&wire.PermWrite != 0) != want {
			t.Errorf("queue on node %d: the route is %+v, want writable = %v", leader, route, want)
		}
		if topics, all := s.Node.View.UnavailableTopics(s.Node.View.Group("broker-2")); slices.Contains(topics, "t") == want || all == want {
			t.Errorf("queue on node %d: the unavailable topics are %v, all = %v", leader, topics, all)
		}
	}
}

func TestBrokerWhosePortIsTakenIsAnOutage(t *testing.T) {
	const host = "127.77.0.6"
	taken, err := net.Listen("tcp", host+":10931")
	if err != nil {
		t.Fatal(err)
	}
	s := serveAt(t, host, host).Monitoring
	if outages := s.Outages(); len(outages) != 1 || !strings.Contains(outages[0].Text, "broker-2 is unreachable on node 1") {
		t.Errorf("got %+v, want an outage of broker-2", outages)
	}
	taken.Close()
	Await(t, "the end of the outage", func() bool { return len(s.Outages()) == 0 })
}
