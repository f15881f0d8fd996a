package monitor

import (
	"context"
	"testing"

	"trine/internal/core"
	"trine/internal/front/fronttest"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/socket"
	"trine/internal/service/auth"
	"trine/internal/service/counters"
)

// pullers is a source of a group whose partitions only connections tell of.
type pullers struct {
	groups  []Group
	clients []Client
}

func (pullers) Protocol() sharing.Protocol                  { return "rocketmq" }
func (c pullers) Groups(context.Context) ([]Group, error)   { return c.groups, nil }
func (c pullers) Clients(context.Context) ([]Client, error) { return c.clients, nil }
func readsOf(group string, partition int) socket.Reading {
	return socket.Reading{Name: "clicks", Group: group, Broker: "broker-1", Partition: partition}
}

func TestAGroupTellsWhichMemberReadsEachPartition(t *testing.T) {
	b := fronttest.New()
	t.Cleanup(b.Close)
	part := func(n int) Progress { return Progress{Topic: "clicks", Broker: "broker-1", Partition: n} }
	s := New(b, auth.NewNodes(b.Cluster(), nil), []Source{pullers{
		groups: []Group{{Protocol: "rocketmq", Name: "billing", Members: []Member{{ID: "x"}, {ID: "y"}},
			Partitions: []Progress{part(0), part(1), part(2), part(3)}}},
		clients: []Client{{Name: "x", Reads: []socket.Reading{readsOf("billing", 0), readsOf("other", 1)}},
			{Name: "y", Reads: []socket.Reading{readsOf("billing", 1), readsOf("billing", 2)}}},
	}}, nil)
	t.Cleanup(s.Close)
	all, err := s.Groups(t.Context())
	if err != nil || len(all.Items) != 1 {
		t.Fatal(all, err)
	}
	g := &all.Items[0]
	for i, want := range []string{"x", "y", "y", ""} {
		if got := g.Partitions[i].Member; got != want {
			t.Errorf("partition %d is read by %q, should be by %q", i, got, want)
		}
	}
	if g.Members[0].Partitions != 1 || g.Members[1].Partitions != 2 {
		t.Errorf("%+v", g.Members)
	}
}

func TestAConnectionIsFoundByTheNameThatRabbitMQGivesIt(t *testing.T) {
	_, v := newCrowd(t, 0)
	all := []Client{{Name: "shop", Address: "10.0.0.7:4711", Server: "10.0.0.1:5672"}, {Address: "10.0.0.8:4711", Server: "10.0.0.1:5672"}}
	for name, want := range map[string]int{"10.0.0.7:4711 -> 10.0.0.1:5672": 1, "SHOP": 1, "10.0.0.9": 0, ":4711": 2} {
		if p, err := FindClients(all, v, ClientFilter{Name: name}); err != nil || p.Filtered != want {
			t.Errorf("%q finds %+v, %v; should find %d", name, p, err, want)
		}
	}
}

func TestWhatReadersOfATopicGetIsRemembered(t *testing.T) {
	traffic := counters.New()
	s := &sampler{led: map[core.StreamID]*track{}, given: traffic}
	for i, n := range []int{0, 50, 100, 0, 0} {
		traffic.For("kafka").Out(7, n, n)
		s.sampleDeliveries(int64(i+100)*sampleEvery.Milliseconds(), traffic.Streams())
	}
	then := s.deliveryHistory(7)
	if len(then) != 4 || *then[0].Out != 10 || *then[1].Out != 20 || *then[2].Out != 0 {
		t.Errorf("%+v", then)
	}
	if now := s.deliveryRates(); now[7] != 6.67 {
		t.Errorf("%v a second within 15 s", now)
	}
	if len(s.deliveryHistory(8)) != 0 {
		t.Error("nobody got anything of another topic")
	}
}
