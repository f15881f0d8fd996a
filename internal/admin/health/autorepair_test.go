package health

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"trine/internal/admin/metrics"
	"trine/internal/core"
	"trine/internal/core/wire"
	"trine/internal/front"
)

// storedEntries is a front.Cluster that only has metadata entries.
type storedEntries struct {
	front.Cluster
	values map[string][]byte
}

func (storedEntries) Now() core.Now { return front.SystemClock()() }

func (s storedEntries) Get(key string) (core.Document, bool) {
	value, ok := s.values[key]
	return core.Document{Key: key, Value: value}, ok
}

func TestStatusDescribesTheRepairOfTheCurrentOutage(t *testing.T) {
	now := time.Now()
	var nodes []core.NodeInfo
	for id := core.NodeID(1); id <= 3; id++ {
		nodes = append(nodes, core.NodeInfo{Peer: core.Peer{Node: id, Disk: core.DiskID(id)}, Alive: id < 3, Self: id == 1, Voter: true, Revision: 7})
	}
	streams := []*core.Stream{{Members: []core.Member{{Node: 1}, {Node: 3}}}, {Members: []core.Member{{Node: 3}}}}
	pinned := []core.RepairObstacle{{Reason: core.RepairPinned, Replicas: 2, Example: "kafka/a/0"}}
	const pinnedText = "cannot repair topic \"a\" partition 0 and 1 more: the placement is manual or fixed; restart node 3 or use trine stream move"
	for _, c := range []struct {
		delay    core.Time
		record   core.Repair
		want     []string
		replicas string // pending, running, blocked and off
	}{
		{core.Hour, core.Repair{Failure: 7, State: core.RepairPending, BeginsAt: core.Stamp(now.Add(5 * time.Minute).UnixMilli()), Replicas: 5, Obstacles: pinned},
			[]string{"automatic repair of 3 replicas on node 3 begins in 5 min unless the node returns", pinnedText}, "[3 0 2 0]"},
		{core.Hour, core.Repair{Failure: 7, State: core.RepairRunning, Replicas: 1},
			[]string{"automatic repair is replacing 1 replica on node 3"}, "[0 1 0 0]"},
		{core.Hour, core.Repair{Failure: 7, State: core.RepairBlocked, Replicas: 2, Obstacles: pinned},
			[]string{"automatic repair of 2 replicas on node 3 is blocked", pinnedText}, "[0 0 2 0]"},
		{core.Hour, core.Repair{Failure: 7, State: core.RepairBlocked, Replicas: 1,
			Obstacles: []core.RepairObstacle{{Reason: core.RepairNoSpace, Replicas: 1, Example: "kafka/a/0", Target: 2, Bytes: 300 << 20}}},
			[]string{"automatic repair of 1 replica on node 3 is blocked", "cannot repair topic \"a\" partition 0: not enough disk space; " +
				"restart node 3, add a node, or free up 315 MB, starting with node 2"}, "[0 0 1 0]"},
		{core.Hour, core.Repair{Failure: 4, State: core.RepairCompleted}, nil, "[0 0 0 0]"},
		{0, core.Repair{Failure: 7, State: core.RepairRunning, Replicas: 2},
			[]string{"automatic repair is off, so 1 replica on node 3 will not be replaced (see trine cluster repair-after)"}, "[0 0 0 1]"},
	} {
		c.record.Node = 3
		cluster := storedEntries{values: map[string][]byte{core.RepairDelayKey: core.EncodeRepairDelay(c.delay),
			core.RepairKey(3): wire.Append(nil, c.record.Fields)}}
		var got []string
		for _, r := range repairsOf(cluster, nodes, streams, now) {
			got = append(got, r.Text)
			for _, o := range r.Obstacles {
				got = append(got, o.Text)
			}
		}
		var m metrics.Repairs
		countRepairs(&m, cluster, nodes, streams)
		var replicas []int
		for _, s := range m.Replicas {
			replicas = append(replicas, s.Value)
		}
		if !slices.Equal(got, c.want) || fmt.Sprint(replicas) != c.replicas {
			t.Errorf("%+v: %q and the metrics %v, want %q and %s", c.record, got, replicas, c.want, c.replicas)
		}
	}
}

func TestRepairIsMinorOnlyWithoutASpareNodeAndEarlyInTheOutage(t *testing.T) {
	for name, c := range map[string]struct {
		replicas []core.NodeID
		delay    core.Time
		downFor  time.Duration
		want     bool
	}{
		"replicas on all nodes": {[]core.NodeID{1, 2, 3}, core.Hour, time.Minute, true},
		"only replica":          {[]core.NodeID{3}, core.Hour, time.Minute, true},
		"repair is off":         {[]core.NodeID{1, 2, 3}, 0, time.Minute, true},
		"spare node":            {[]core.NodeID{1, 3}, core.Hour, time.Minute, false},
		"delay has passed":      {[]core.NodeID{1, 2, 3}, core.Minute, time.Minute, false},
		"alert has fired":       {[]core.NodeID{1, 2, 3}, core.Hour, 30 * time.Minute, false},
	} {
		now, nodes := time.Now(), three("alive", "alive", "dead")
		nodes[2].Since = core.Stamp(now.Add(-c.downFor).UnixMilli())
		record := core.Repair{Node: 3, Failure: nodes[2].Revision, State: core.RepairBlocked, Replicas: 1}
		cluster := storedEntries{values: map[string][]byte{core.RepairDelayKey: core.EncodeRepairDelay(c.delay),
			core.RepairKey(3): wire.Append(nil, record.Fields)}}
		streams := []*core.Stream{on("kafka/a/0", core.Majority(3), false, c.replicas...)}
		if got := repairsOf(cluster, nodes, streams, now); len(got) != 1 || got[0].Minor != c.want {
			t.Errorf("%s: got %+v, want one repair with Minor=%t", name, got, c.want)
		}
	}
	moving := on("kafka/a/0", core.Majority(2), false, 1, 2, 3)
	if !core.HasSpareNode(3, three("alive", "alive", "dead"), []*core.Stream{moving}) {
		t.Error("the target of a move does not count as a spare node")
	}
}
