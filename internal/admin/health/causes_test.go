package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
)

func TestCausesAreNamed(t *testing.T) {
	now := time.Date(2030, 1, 1, 10, 0, 0, 0, time.UTC)
	at := func(seconds int64) core.Stamp { return core.Stamp(now.UnixMilli() + 1000*seconds) }
	type reports = map[int]core.Health
	ids := func(ns ...core.NodeID) []core.NodeID { return ns }
	for want, health := range map[string]reports{
		"": {1: {}, 2: {Stats: core.DiskStats{Latency: core.Second}}},
		"node 2: disk stalled for 14 s; 31 leaderships transferred": {2: {Disk: core.DiskStalled, DiskSince: at(-14), Moved: 31}},
		"node 2: disk stalled for 3 s": { // its clock is ahead
			2: {Disk: core.DiskStalled, DiskSince: at(60), Stats: core.DiskStats{Pending: 3 * core.Second}}},
		"node 1: network slow for 7 s, writes take 1.0 s, packets are lost": {1: {Pace: core.Pace{Slow: true,
			Bottleneck: core.NetworkResource, Since: at(-7), Time: core.Second, Links: []core.LinkPace{{Node: 2, Lossy: true}}}}},
		"node 2: short of CPU time for 4 s, writes take 2.0 s": {
			2: {Pace: core.Pace{Slow: true, Bottleneck: core.CPUResource, Since: at(-4), Time: 2 * core.Second}}},
		"node 3: disk slow for 5 s, writes take 240 ms": {
			3: {Disk: core.DiskSlow, DiskSince: at(-5), Stats: core.DiskStats{Latency: 240 * core.Millisecond}}},
		"node 3: disk slow for 9 s":                                 {3: {Disk: core.DiskSlow, DiskSince: at(-9), Pace: core.Pace{Time: core.Millisecond}}},
		"node 1: disk full for 2 min":                               {1: {Disk: core.DiskFull, DiskSince: at(-130)}},
		"node 1: isolated from the majority of the metadata voters": {1: {Isolated: true}},
		"node 2: recovered, but other nodes are preferred as leaders for another 20 s (until 10:00:20 UTC); 1 leadership transferred": {
			2: {ProbationEnds: at(20), Moved: 1}},
		"large packets are lost between nodes 1 and 3": {1: {LargePacketsLost: ids(3)}, 3: {LargePacketsLost: ids(1)}},
		"node 1 cannot reach node 3":                   {1: {Unreachable: ids(3)}, 3: {Unreachable: ids(1), Unheard: ids(1)}},
		"node 3 cannot reach node 1":                   {1: {Unreachable: ids(3), Unheard: ids(3)}, 3: {}},
		"node 1 cannot reach node 3|node 3 cannot reach node 1": {
			1: {Unreachable: ids(3), Unheard: ids(3)}},
	} {
		nodes := three("alive", "alive", "alive")
		for i := range nodes {
			h, reported := health[i+1]
			h.Reported = reported
			nodes[i].Health = h
		}
		var got []string
		for _, c := range causesOf(nodes, now) {
			got = append(got, c.Text)
		}
		if strings.Join(got, "|") != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if h := looked(nodes, nil, nil); (h.Verdict == OK) != (want == "" || strings.Contains(want, "other nodes are preferred as leaders")) {
			t.Errorf("%q: verdict %s", want, h.Verdict)
		}
	}
}

func TestNodeBehindALossyPathNeedsNoRestart(t *testing.T) {
	nodes := three("alive", "alive", "dead")
	nodes[0].Health = core.Health{Reported: true, LargePacketsLost: []core.NodeID{3}}
	const want = "check the MTU of the network between nodes 1 and 3"
	if h := looked(nodes, nil, nil); h.Verdict != Degraded || strings.Join(h.Next, "|") != want {
		t.Errorf("%s with the advice %q, want %q", h.Verdict, h.Next, want)
	}
}

func TestNodeBehindOneLossyLinkIsNotCalledDown(t *testing.T) {
	nodes := three("alive", "alive", "silent")
	nodes[0].Health = core.Health{Reported: true, LargePacketsLost: []core.NodeID{3}, Unreachable: []core.NodeID{3}, Unheard: []core.NodeID{3}}
	h := looked(nodes, []*core.Stream{on("amqp/q/%2F/orders", core.Majority(3), true, 1, 2, 3)}, answering(nodes))
	if len(h.Look) != 1 || h.Look[0].Why != "node 3 is unreachable" || len(h.Next) != 1 {
		t.Errorf("got %+v with the advice %q", h.Look, h.Next)
	}
}

func TestStalledReplicaBesideAWitnessLeavesOneCopy(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	nodes[1].Health, nodes[2].Witness = core.Health{Reported: true, Disk: core.DiskStalled}, true
	st := on("amqp/q/%2F/orders", core.Majority(3), true, 1, 2)
	st.Witness = core.Member{Node: 3, Disk: 3, InSync: true}
	h := looked(nodes, []*core.Stream{st}, answering(nodes))
	if len(h.Look) != 1 || h.Look[0].Why != "the disk of node 2 is stalled" || !strings.Contains(h.Look[0].Then, "latest messages exist only on that node") {
		t.Errorf("got %+v", h.Look)
	}
	if !slices.ContainsFunc(h.Reasons, func(r Reason) bool { return r.Kind == "one_copy" }) || h.Next[0] != "check or replace the disk of node 2" {
		t.Errorf("got reasons %v, next %q", h.Reasons, h.Next)
	}
}

func TestNodesAtTheirLimitGetOnlyAWarning(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	for i := range nodes {
		nodes[i].Health = core.Health{Reported: true, Pace: core.Pace{Bottleneck: core.DiskResource, Time: core.Time(i+1) * core.Second}}
	}
	const want = "the disk is at its limit on nodes 1, 2 and 3, where writes take up to 3.0 s; reduce the load, or use faster disks"
	if h := looked(nodes, nil, nil); h.Verdict != OK || len(h.Causes) != 0 || len(h.Warnings) != 1 || h.Warnings[0].Text != want {
		t.Errorf("verdict %s, causes %+v, warnings %+v; want OK with the warning %q", h.Verdict, h.Causes, h.Warnings, want)
	}
}
