package shard

import (
	"slices"
	"testing"

	"trine/internal/core"
	"trine/internal/core/catalog"
)

func TestVoterRenewsNoLeaseOnceItHasStoredAFence(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	renews := func() bool {
		turn := c.step(n, Event{Kind: Message, Peer: runOf(3), Msg: &core.Beat{Sent: c.now, Health: core.Health{Reported: true}}})
		return slices.ContainsFunc(turn.Sends, func(s Send) bool { _, ok := s.Msg.(*core.BeatAnswer); return ok })
	}
	if !renews() {
		t.Fatal("a healthy node gets no lease")
	}
	n.propose(catalog.Fence(runOf(3)), func(core.Index, []byte, error) {})
	turn := c.step(n)
	if renews() {
		t.Error("renewed the lease while the fence is in the log")
	}
	// The other nodes hear nothing more of node 3, and it cannot register again.
	c.drop = func(from core.NodeID, s Send) bool {
		_, beat := s.Msg.(*core.Beat)
		return from == 3 && (!beat || s.To != 1)
	}
	c.perform(n, turn)
	c.run(3 * core.Second)
	if !n.fenced(runOf(3)) || !n.peers[3].Supportable() {
		t.Fatalf("fenced = %v, supportable = %v; want both", n.fenced(runOf(3)), n.peers[3].Supportable())
	}
	if renews() {
		t.Error("renewed the lease of a fenced node")
	}
	if n.fenced(core.Peer{Node: 3, Disk: diskID(3), Incarnation: 99}) {
		t.Error("the fence also applies to the node's next process")
	}
}

func TestRestartedVoterAssumesThatItStillSupportsItsPeers(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	n.grantor.Forget(2)
	n.beginLease()
	end := c.now + n.failureTimeout()
	if n.grantor.MayFence(end-1, runOf(2)) || !n.grantor.MayFence(end, runOf(2)) {
		t.Error("a fence must wait for exactly one failure timeout after the start")
	}
}

func TestSupportEndsWhenThePeersProcessHasExited(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[1]
	if !n.grantor.Supports(c.now, 3) {
		t.Fatal("a healthy peer has no support")
	}
	if c.step(n, Event{Kind: LinkDown, Peer: runOf(3), Gone: true}); n.grantor.Supports(c.now, 3) {
		t.Error("the support continues until a majority has confirmed the exit")
	}
}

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
	n.lease.Release()
	if c.run(core.Second / 2); !n.leased() || asked[core.CatalogStream] == 0 || asked[id] != 0 {
		t.Fatalf("leased = %v after the requests %v, want a new lease and a confirmation only of the metadata", n.leased(), asked)
	}
	if n.certain(replica) {
		t.Error("the leader serves under a new lease without a confirmation")
	}
	for range 2 {
		if c.run(core.Second / 2); !n.certain(replica) || asked[id] != 1 {
			t.Errorf("certain = %v after %d requests, want true after one", n.certain(replica), asked[id])
		}
	}
}

func TestLeaderElectedUnderTheCurrentLeaseNeedsNoConfirmation(t *testing.T) {
	c := newTestCluster(t, 3)
	n, id := c.nodes[1], c.define("log", core.Majority(3), 1, 2, 3)
	old := c.nodes[0]
	old.copies[id].rep.Yield(c.now, diskID(2))
	old.mark(old.copies[id])
	c.drop = func(_ core.NodeID, s Send) bool {
		m, ok := s.Msg.(*core.Replicate)
		return ok && m.Type == core.RepReadIndex
	}
	if c.run(core.Second / 2); !n.copies[id].leads || !n.certain(n.copies[id]) {
		t.Errorf("leads = %v and certain = %v, want both", n.copies[id].leads, n.certain(n.copies[id]))
	}
}

// A queue with a waiting consumer must be able to deliver at once, so its leader does not wait to be asked.
func TestNewLeaseConfirmsTheLeaderOfAnIdleQueue(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	id := c.create(core.Definition{Name: "queue", Policy: core.Majority(3), At: []core.NodeID{1, 2, 3},
		Queue: &core.QueueSettings{TTLMs: -1, DeliveryLimit: -1}})
	c.run(3 * core.Second)
	n.lease.Release()
	if c.run(core.Second / 2); n.copies[id].rep.Status().Confirmed != n.lease.Number() {
		t.Errorf("confirmed for lease %d, want %d", n.copies[id].rep.Status().Confirmed, n.lease.Number())
	}
}

// After a restart, the voter would not know that it had promised anything to that process.
func TestVoterThatCannotWriteSupportsOnlyRegistrationsOnItsDisk(t *testing.T) {
	n := newTestCluster(t, 3).nodes[0]
	stored := core.Revision(n.agreed.rep.Status().Persisted)
	for _, tt := range []struct {
		disk       core.DiskState
		registered core.Revision
		answers    int
	}{{core.DiskSlow, stored + 1, 1}, {core.DiskFull, stored, 1}, {core.DiskFull, stored + 1, 0}, {core.DiskStalled, stored + 1, 0}} {
		n.out, n.ownHealth().Disk, n.peers[3].stood = &Turn{}, tt.disk, tt.registered
		if n.answerBeat(n.peers[3], &core.Beat{}); len(n.out.Sends) != tt.answers {
			t.Errorf("%+v with the metadata stored up to %d: sent %d answers", tt, stored, len(n.out.Sends))
		}
	}
}

func TestUnansweredConfirmationIsRepeatedOncePerHeartbeat(t *testing.T) {
	c := newTestCluster(t, 3)
	n := c.nodes[0]
	replica := n.copies[c.define("log", core.Majority(3), 1, 2, 3)]
	group := spyOn(replica, c.now)
	group.status.Confirmed, replica.electedIn, replica.confirmAt = 0, n.lease.Number(), 0
	if !n.confirmed(replica) {
		t.Error("an election under the current lease does not count as a confirmation")
	}
	replica.electedIn--
	for _, step := range []struct {
		after    core.Time
		requests int
	}{{0, 1}, {n.opt.Beat - 1, 1}, {n.opt.Beat, 2}} {
		if n.now.Mono = c.now + step.after; n.confirmed(replica) || group.confirms != step.requests {
			t.Errorf("after %v: %d requests, want %d and no confirmation", step.after, group.confirms, step.requests)
		}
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
		group := spyOn(tt.replica, c.now)
		group.status.Quiet = tt.quiesced
		if n.leaseAcquired(); group.confirms != tt.confirms {
			t.Errorf("%s: %d confirmations, want %d", n.nameOf(tt.replica), group.confirms, tt.confirms)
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
	n.inbox = append(n.inbox, Event{Kind: Asked, Ask: &Ask{Define: &queue, StreamDone: func(*core.Stream, error) {}}})
	c.run(3 * core.Second)
	if empty := n.copies[n.machine.ByName("empty").ID]; empty.lender == nil {
		t.Fatal("the empty queue is not ready")
	}
	n.out = &Turn{}
	n.leaseAcquired()
	n.finish()
	requests := 0
	for _, m := range sentBy[*core.Replicate](n.out) {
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
