//go:build full

package faults

import (
	"errors"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"trine/internal/launch/netns"
	"trine/tests/support/nodes"
)

func TestPartitionedLeaderIsReplacedAndCatchesUp(t *testing.T) {
	c := nodes.StartNetworked(t, netns.Config{Hosts: 3}, "--event-loops", "2")
	client := kafka(t, c.Addresses("9092", 0))
	topic(t, client, "orders", "majority")
	produce(t, client, "orders", lines(0, 100))
	leader := c.Until(t, 1, c.Whole).Streams[0].Leader
	other := c.Network.Others(leader)[0]

	heal, err := c.Network.Inject(c.Network.Around(leader), netns.Fault{Partition: true})
	if err != nil {
		t.Fatal(err)
	}
	c.Until(t, other, func(s *nodes.Status) error {
		if now := s.Streams[0].Leader; now == leader || now == 0 {
			return errors.New("no other node leads the partition")
		}
		return nil
	})
	produce(t, kafka(t, c.Hosts[other-1]+":9092"), "orders", lines(100, 100))

	if err := heal(); err != nil {
		t.Fatal(err)
	}
	c.Until(t, leader, c.Whole)
	same(t, "orders", everything(t, c.Addresses("9092", 0), "orders", 200), lines(0, 200))
}

// Node 1 has seen node 3 exit, and cannot see it return and form a majority with node 2.
func TestNodeThatIsCutOffDuringARestartRedirectsItsClients(t *testing.T) {
	c := nodes.StartNetworked(t, netns.Config{Hosts: 3})
	ch := channel(t, c.Hosts[0])
	nodes.Must(ch.QueueDeclare("orders", true, false, false, false, amqp.Table{"x-queue-type": "quorum"}))(t)
	nodes.Must(ch.Consume("orders", "", true, false, false, false, nil))(t)
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	c.Until(t, 1, c.Whole)

	c.Nodes[2:].Kill()
	eventually(t, func() error {
		if !strings.Contains(c.Nodes[0].Output(), "peer process has exited") {
			return errors.New("node 1 has not noticed the exit")
		}
		return nil
	})
	heal := nodes.Must(c.Network.Inject(c.Network.Around(1), netns.Fault{Partition: true}))(t)
	defer func() { nodes.Check(t, heal()) }()
	nodes.Check(t, c.Nodes[2].Start())
	select {
	case e := <-closed:
		if e == nil || e.Code != amqp.ConnectionForced {
			t.Errorf("the consumer got %v, want CONNECTION_FORCED", e)
		}
	case <-time.After(20 * time.Second):
		t.Error("the consumer is still connected to the isolated node")
	}
}
