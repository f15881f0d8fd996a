package admin

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/protocol"
)

func TestProberReportsPortsThatKeepFailing(t *testing.T) {
	var nodes []core.NodeInfo
	for id := core.NodeID(1); id <= 2; id++ {
		nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: id}, Addresses: map[string]string{front.LoadBalancerKey: "mq",
			"kafka": fmt.Sprintf("mq:9%d92", id), "rocket": "mq:10911", "http": fmt.Sprintf("node%d:15672", id)}})
	}
	own := ownPorts(&nodes[1], &ListenerSettings{BrokerPorts: []protocol.BrokerPort{
		{Broker: "broker-1", Home: 1, Offset: 10}, {Broker: "broker-2", Home: 2, Offset: 20}}})
	all := []string{"mq:10911", "mq:10931", "mq:9292"}
	for name, c := range map[string]struct {
		rounds [][]string // the addresses that answer
		want   core.Unanswered
	}{
		"all answer":      {[][]string{all, all}, core.Unanswered{Confirmed: true}},
		"one failure":     {[][]string{all, nil}, core.Unanswered{Confirmed: true}},
		"no route":        {[][]string{nil, nil}, core.Unanswered{Addresses: all}},
		"balancer failed": {[][]string{all, nil, nil}, core.Unanswered{Addresses: all, Confirmed: true}},
		"new node": {[][]string{{"mq:9192", "mq:10911"}, {"mq:9192", "mq:10911"}},
			core.Unanswered{Addresses: all[1:], Confirmed: true, Streams: "kafka/"}},
		"port added": {[][]string{{"mq:9192"}, {"mq:9192"}, all}, core.Unanswered{Confirmed: true}},
	} {
		var p portProber
		var got core.Unanswered
		for _, open := range c.rounds {
			p.answers = func(_ context.Context, address string) bool { return slices.Contains(open, address) }
			got = p.probe(t.Context(), own, nodes)
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestLoadBalancersOnTheClientsMachinesAreNotProbed(t *testing.T) {
	for _, c := range []struct {
		balancer, link string
		want           bool
	}{{"", "node:7400", false}, {"mq", "node:7400", true}, {"127.0.0.1", "node:7400", false}, {"127.0.0.9", "127.0.0.1:7400", true}} {
		n := core.NodeInfo{Addresses: map[string]string{front.LoadBalancerKey: c.balancer, "link": c.link}}
		if got := hasSharedBalancer(&n); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
