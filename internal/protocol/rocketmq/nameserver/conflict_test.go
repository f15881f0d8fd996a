package nameserver

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/protocol/rocketmq/nameserver/route"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
)

func TestRegistrationReplacesOnlyBrokersOfThisCluster(t *testing.T) {
	b := fronttest.New(fronttest.RealTime())
	defer b.Close()
	nodes := b.Cluster().Nodes()
	nodes[0].Addresses = map[string]string{topology.AddressName: ":10911"}
	b.SetNodes(append(nodes, core.NodeInfo{Peer: core.Peer{Node: 2, Incarnation: 2},
		Addresses: map[string]string{topology.AddressName: "127.0.0.2:10911"}}))
	view := topology.NewView(b, topology.GroupConf{Mode: topology.ModeSingle}, 0)
	h := &Herald{own: NewGroups(b, view, Options{Cluster: "C", PortStep: 10})}

	for _, c := range []struct {
		name, addr string
		id         int64
		want       error
	}{
		{"an earlier run of this node", "127.0.0.1:10911", 0, nil},
		{"a node that stood in", "127.0.0.2:10921", 0, nil},
		{"a foreign master", "127.0.0.9:10911", 0, errNameInUse},
		{"a foreign slave", "127.0.0.9:10911", 1, errNameInUse},
		{"a foreign master on a node's host", "127.0.0.2:30911", 0, errNameInUse},
	} {
		t.Run(c.name, func(t *testing.T) {
			keys, err := OpenFile(filepath.Join(t.TempDir(), "keys"))
			if err != nil {
				t.Fatal(err)
			}
			defer keys.Close()
			s := serve(t, "127.0.0.1:0", keys)
			defer s.end()
			first, second := s.calls(), s.calls()
			defer first.hangUp()
			defer second.hangUp()

			r := &route.Registration{Cluster: "C", Name: "broker-1", ID: c.id, Addr: c.addr}
			body, _ := r.Body()
			err = first.ask(wire.RegisterBroker, func(w *wire.Writer) { first.identify(w, r) }, body)
			if err != nil || first.cmd.Code != wire.Success {
				t.Fatalf("register the first broker: %v, %s", err, first.cmd.Remark)
			}

			if err := second.tell(h, "broker-1"); !errors.Is(err, c.want) {
				t.Errorf("got error %v, want %v", err, c.want)
			}
			_, brokers := ask(t, first, wire.BrokerCluster)
			if registered := strings.Contains(brokers, "127.0.0.1:10911"); registered != (c.want == nil) {
				t.Errorf("this node is registered: %t; brokers: %s", registered, brokers)
			}
		})
	}
}
