package monitor

import (
	"fmt"
	"testing"

	"trine/internal/core"
)

func TestAQueueSaysWhyItGrows(t *testing.T) {
	at := func(n int64, in, change float64) *Object {
		return &Object{Kind: "queue", Waiting: &n, In: &in, Change: &change, Promise: Promise{State: ok}}
	}
	consumer := func(credit int32, lent int64) core.ConsumerInfo {
		return core.ConsumerInfo{Active: true, Credit: credit, Lent: lent}
	}
	full, idle := consumer(0, 20), consumer(3, 17)
	standby := core.ConsumerInfo{}
	for _, c := range []struct {
		evidence
		want string
	}{
		{evidence{Object: at(3118, 36, 36), known: true}, "Growing by 36/s: 36/s published, 0/s acknowledged. No consumers."},
		{evidence{Object: at(3118, 54, 36), settled: 18, known: true, consumers: []core.ConsumerInfo{full, standby}},
			"Growing by 36/s: 54/s published, 18/s acknowledged. " +
				"The only consumer is slow: 20 unacknowledged, which is the prefetch limit."},
		{evidence{Object: at(5, 1200, 0.25), settled: 1199.75, known: true, consumers: []core.ConsumerInfo{full, idle}},
			"Growing by 0.3/s: 1,200/s published, 1,200/s acknowledged. " +
				"1 of 2 consumers are slow: they have reached their prefetch limit."},
		{evidence{Object: at(5, 9, 1), settled: 8, known: true, consumers: []core.ConsumerInfo{idle, idle}},
			"Growing by 1/s: 9/s published, 8/s acknowledged. All 2 consumers are below the prefetch limit; the network or the node may be the bottleneck."},
		{evidence{Object: at(5, 9, 1), settled: 8, redelivered: 4, known: true, consumers: []core.ConsumerInfo{full}},
			"Growing by 1/s: 9/s published, 8/s acknowledged. " +
				"4/s are redelivered: consumers requeue them or disconnect before acknowledging."},
		{evidence{Object: at(600, 0, -2.5), known: true}, "Shrinking by 2.5/s: empty in about 4 minutes."},
		{evidence{Object: at(7, 0, 0), known: true, consumers: []core.ConsumerInfo{standby}},
			"No consumer is active; after a consumer timeout, deliveries resume when the client settles the overdue messages."},
		{evidence{Object: at(7, 0, 0), known: true}, "No consumers."},
		{evidence{Object: at(0, 50, 0), known: true}, ""},
		{evidence{Object: &Object{Promise: Promise{State: ok}}}, ""},
		{evidence{Object: &Object{Promise: Promise{State: down, WaitsFor: []core.NodeID{2, 3}}}},
			"Unavailable. Waiting for nodes 2 and 3."},
	} {
		if got := c.why(); got != c.want {
			t.Errorf("%q, should be %q", got, c.want)
		}
	}
}

func TestQueueBelowItsMinimumOfZonesIsReadOnly(t *testing.T) {
	st := &core.Stream{ID: 1, Leader: 1, Witness: core.Member{Node: 5, Disk: 5, InSync: true},
		Definition: core.Definition{Name: "amqp/q/%2F/q", Policy: core.Majority(3).WithMinZones(2), Queue: &core.QueueSettings{}}}
	var view []core.NodeInfo
	for i, rack := range []string{"west", "west", "east", "east", "third"} {
		id, disk := core.NodeID(i+1), core.DiskID(i+1)
		view = append(view, core.NodeInfo{Peer: core.Peer{Node: id, Disk: disk}, Rack: rack, Alive: rack != "east", Self: i == 0,
			Voter: true, Witness: i == 4})
		if i < 4 {
			st.Members = append(st.Members, core.Member{Node: id, Disk: disk, InSync: true})
		}
	}
	describe := func() *evidence {
		of := &figures{of: map[core.StreamID]*figure{1: {Queue: true, Ready: 7}}}
		return &evidence{Object: list(shapes([]*core.Stream{st}), of, nil, view, func(*core.Stream) *core.Survey { return nil })[0]}
	}
	e := describe()
	if e.Promise.String() != "read-only: 4 replicas, flushed by a majority, in at least 2 zones" || e.Waiting == nil || *e.Waiting != 7 ||
		e.why() != "Consumers still receive messages, but new messages are rejected. Waiting for nodes 3 and 4." {
		t.Errorf("got %s, %v waiting: %s", e.Promise, e.Waiting, e.why())
	}

	// The other site runs and leads the queue, but this node cannot reach it.
	st.Leader, st.Policy.MinZones, view[0].Health.Unreachable = 3, 0, []core.NodeID{3, 4}
	view[2].Alive, view[2].Silent, view[3].Alive, view[3].Silent = true, true, true, true
	if p := describe().Promise; p.State != unknown || p.UnreachableLeader != 3 || p.LosesNothing {
		t.Errorf("beyond a cut: %#v", p)
	}
}

func TestPartlyUnavailableTopicKeepsItsFigures(t *testing.T) {
	var streams []*core.Stream
	var view []core.NodeInfo
	of := &figures{of: map[core.StreamID]*figure{}}
	for n := core.NodeID(1); n <= 3; n++ {
		view = append(view, core.NodeInfo{Peer: core.Peer{Node: n, Disk: core.DiskID(n)}, Alive: true, Voter: n == 1, Self: n == 1})
		for q := range 2 {
			st := &core.Stream{ID: core.StreamID(len(streams) + 1), Leader: n, Members: []core.Member{{Node: n, Disk: core.DiskID(n), InSync: true}},
				Definition: core.Definition{Name: fmt.Sprintf("rocket/orders/broker-%d/%d", n, q), Policy: core.Single(core.FlushLazy)}}
			streams, of.of[st.ID] = append(streams, st), &figure{Committed: 10, Rates: &[3]float64{5}}
		}
	}
	_, viewer := newCrowd(t, 0)
	for _, c := range []struct {
		fail       core.NodeID
		label, why string
		stored     int64
	}{
		{3, "2 of 6 down", "2 of 6 queues are unavailable. Waiting for node 3.", 40},
		{2, "4 of 6 down", "4 of 6 queues are unavailable. Waiting for nodes 2 and 3.", 20},
	} {
		view[c.fail-1].Alive = false
		all := list(shapes(streams), of, nil, view, func(*core.Stream) *core.Survey { return nil })
		o := all[0]
		if o.Promise.Label() != c.label || !o.Partial || o.Stored == nil || *o.Stored != c.stored || *o.In != float64(c.stored/2) {
			t.Errorf("got %+v, want %q with %d messages", o, c.label, c.stored)
		}
		if outages := Outages(all, viewer); len(outages) != 1 || outages[0].Why != c.why {
			t.Errorf("got the outages %+v, want %q", outages, c.why)
		}
	}
	o := list(shapes(streams[2:]), of, nil, view, func(*core.Stream) *core.Survey { return nil })[0]
	if o.Promise.Label() != "down" || o.Partial || o.Stored != nil {
		t.Errorf("with all queues down: got %+v", o)
	}
}

func TestMajorityIsPromisedOnlyOnceEveryPartitionHasEnoughVoters(t *testing.T) {
	partition := func(voters int) *core.Stream {
		st := &core.Stream{Definition: core.Definition{Policy: core.Majority(3)}, Members: make([]core.Member, 3)}
		for i := range voters {
			st.Members[i].InSync = true
		}
		return st
	}
	for voters, want := range map[int]string{
		1: "3 replicas, only 1 voting until the others catch up",
		2: "3 replicas, flushed by a majority",
	} {
		if got := wording(partition(3), partition(voters)); got != want {
			t.Errorf("%d voters: got %q, want %q", voters, got, want)
		}
	}
}
