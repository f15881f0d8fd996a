//go:build full

package faults

import (
	"errors"
	"testing"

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
