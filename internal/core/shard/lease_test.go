package shard

import (
	"testing"

	"trine/internal/core"
	"trine/internal/core/shard/request"
)

func TestRaftLeaderIsConfirmedOnceForEachNewLease(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[0], c.define("log", core.Majority(3), 1, 2, 3)
	replica := n.copies[id]
	c.run(3 * core.Second) // the group is quiesced
	asked := map[core.StreamID]int{}
	c.drop = func(_ core.NodeID, s Send) bool {
		if m, ok := s.Msg.(*core.Replicate); ok && m.Type == core.RepReadIndex && m.From == diskID(1) && s.To == 2 {
			asked[m.Stream]++
		}
		return false
	}
	n.lease.Disconnected(2)
	n.lease.Disconnected(3)
	if c.run(core.Second / 2); !n.LeaseValid(c.now) || asked[core.CatalogStream] == 0 || asked[id] != 0 {
		t.Fatalf("leased = %v after the requests %v, want a new lease and a confirmation only of the metadata", n.LeaseValid(c.now), asked)
	}
	if n.lease.Authoritative(&replica.Replica) {
		t.Error("the leader serves under a new lease without a confirmation")
	}
	for range 2 {
		if c.run(core.Second / 2); !n.lease.Authoritative(&replica.Replica) || asked[id] != 1 {
			t.Errorf("certain = %v after %d requests, want true after one", n.lease.Authoritative(&replica.Replica), asked[id])
		}
	}
}

func TestLeaderElectedUnderTheCurrentLeaseNeedsNoConfirmation(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", core.Majority(3), 1, 2, 3)
	old := c.nodes[0]
	old.copies[id].Log.Yield(c.now, diskID(2))
	old.copies[id].Mark()
	c.drop = func(_ core.NodeID, s Send) bool {
		m, ok := s.Msg.(*core.Replicate)
		return ok && m.Type == core.RepReadIndex
	}
	if c.run(core.Second / 2); !n.copies[id].Leads || !n.lease.Authoritative(&n.copies[id].Replica) {
		t.Errorf("leads = %v and certain = %v, want both", n.copies[id].Leads, n.lease.Authoritative(&n.copies[id].Replica))
	}
}

// A queue with a waiting consumer must be able to deliver at once, so its leader does not wait to be asked.
func TestNewLeaseConfirmsTheLeaderOfAnIdleQueue(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	id := c.create(core.Definition{Name: "queue", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3},
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	c.run(3 * core.Second)
	n.lease.Disconnected(2)
	n.lease.Disconnected(3)
	if c.run(core.Second / 2); n.copies[id].Log.Status().Confirmed != n.lease.Number() {
		t.Errorf("confirmed for lease %d, want %d", n.copies[id].Log.Status().Confirmed, n.lease.Number())
	}
}

func TestNewLeaseConfirmsOnlyRaftLeadersThatAreInUse(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	for _, tt := range []struct {
		replica  *copyOf
		quiesced bool
		confirms int
	}{
		{n.agreed, true, 1},
		{n.copies[c.define("busy", core.Majority(3), 1, 2, 3)], false, 1},
		{n.copies[c.define("idle", core.Majority(3), 1, 2, 3)], true, 0},
		{n.copies[c.define("follower", core.Majority(3), 2, 1, 3)], false, 0},
		{n.copies[c.define("mirror", core.Mirror(2, core.FlushEach), 1, 2)], false, 0},
	} {
		group := spyOn(tt.replica)
		group.status.Quiet = tt.quiesced
		if n.leaseAcquired(); group.confirms != tt.confirms {
			t.Errorf("%s: %d confirmations, want %d", tt.replica.Name(), group.confirms, tt.confirms)
		}
	}
}

func TestNewLeaseDoesNotWakeEmptyQueuesWithoutConsumers(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	queue := core.Definition{Name: "used", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3},
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}}
	used := c.create(queue)
	queue.Name = "empty"
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &request.Define{Args: &queue, Done: func(*core.Stream, error) {}}})
	c.run(3 * core.Second)
	if empty := n.copies[n.meta.Catalog.ByName("empty").ID]; !empty.Ready {
		t.Fatal("the empty queue is not ready")
	}
	n.loop.Out = &Turn{}
	n.leaseAcquired()
	n.finish()
	requests := 0
	for _, m := range sentBy[*core.Replicate](n.loop.Out) {
		if m.Type == core.RepReadIndex && m.Stream != core.CatalogStream {
			if requests++; m.Stream != used {
				t.Errorf("the empty queue asked disk %d to confirm its leader", m.To)
			}
		}
	}
	if requests == 0 {
		t.Error("the queue with a message did not confirm its leader")
	}
}
