package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/monitor"
	"trine/internal/service/tier"
)

// summary returns the verdict, the reasons, the affected queues and topics, and the advice of a report.
func summary(h *Report) string {
	var parts []string
	for _, r := range h.Reasons {
		parts = append(parts, r.Because)
	}
	for _, l := range h.Look {
		parts = append(parts, fmt.Sprintf("%s %s: %s", l.State, strings.Join(l.Names, ", "), l.Why))
	}
	return strings.Join(slices.Concat([]string{h.Verdict}, parts, h.Next), "; ")
}

// checkWith returns the report of node 1 if every leader has nothing to add to the metadata.
func checkWith(nodes []core.NodeInfo, bucket tier.Status, streams ...*core.Stream) *Report {
	nodes[0].Leads = true
	snapshot := func(n core.NodeID) *Snapshot {
		return &Snapshot{Now: front.SystemClock()(), Node: n, Nodes: nodes, Streams: streams, Tier: bucket, Damage: func(core.StreamID) string { return "" },
			Survey: func(core.StreamID) core.Survey { return core.Survey{Leads: true} }}
	}
	h, _ := snapshot(1).Check(snapshot)
	return h
}

func expectSummary(t *testing.T, h *Report, want, unwanted string) {
	t.Helper()
	if got := summary(h); !strings.Contains(got, want) || strings.Contains(got, unwanted) {
		t.Errorf("got %q, want %q without %q", got, want, unwanted)
	}
}

func TestMinimumOfZonesIsOnlyAWarning(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	nodes[0].Rack, nodes[1].Rack, nodes[2].Rack = "a", "b", "c"
	h := checkWith(nodes, tier.Status{}, on("kafka/payments/0", core.InSync(2, 1, core.FlushLazy).WithMinZones(2), false, 1, 2))
	expectSummary(t, h, "ok; single payments: writes require all 2 zones", "at_risk")
	if len(h.Warnings) != 1 || h.Warnings[0].Kind != "min_zones" {
		t.Errorf("got the warnings %v, want min_zones", h.Warnings)
	}
}

func TestPausedNodeIsNotToBeRestarted(t *testing.T) {
	orders := on("amqp/q/%2F/orders", core.Majority(3), true, 1, 2, 3)
	nodes := three("alive", "alive", "dead")
	nodes[2].Suspended = true
	h := checkWith(nodes, tier.Status{}, orders)
	expectSummary(t, h, "orders: node 3 is not responding; wait up to 15 s for node 3", "down")
	if got := h.Nodes[2].Label(); got != "not responding" || h.Nodes[2].State != "dead" {
		t.Errorf("got the label %q and the state %q", got, h.Nodes[2].State)
	}
	nodes[2].Gone = true
	expectSummary(t, checkWith(nodes, tier.Status{}, orders), "restart node 3", "not responding")

	nodes = three("alive", "silent", "silent") // without a quorum, no node is suspended
	nodes[1].Since, nodes[2].Since = core.Stamp(time.Now().UnixMilli()), core.Stamp(time.Now().Add(-time.Minute).UnixMilli())
	expectSummary(t, checkWith(nodes, tier.Status{}, orders), "restart node 3;", "restart nodes")
}

func TestReadOnlyListFollowsTheRulesForFullDisks(t *testing.T) {
	policy, working := core.InSync(3, 2, core.FlushLazy), tier.Status{URL: "s3://b"}
	tiered := on("kafka/tiered/0", policy, false, 1, 2, 3)
	tiered.Keep.Tier.Upload = true
	streams := []*core.Stream{tiered, on("kafka/plain/0", policy, false, 1, 2, 3), on("kafka/__consumer_offsets/0", policy, false, 1, 2, 3)}
	check := func(bucket tier.Status, full ...int) *Report {
		nodes := three("alive", "alive", "alive")
		for _, n := range full {
			nodes[n-1].Cramped = true
		}
		return checkWith(nodes, bucket, streams...)
	}
	expectSummary(t, check(working, 2), "free up disk space on node 2", "read_only")
	expectSummary(t, check(working, 1), "read_only tiered: the disk of node 1 is full", "read_only plain")
	expectSummary(t, check(tier.Status{URL: "s3://b", Error: "timeout", UploadDelayMs: 1}, 2), "read_only tiered: the disk of node 2 is full",
		"read_only plain")
	expectSummary(t, check(working, 2, 3), "read_only tiered, plain: the disks of nodes 2 and 3 are full", "__consumer_offsets")
}

func TestUnavailableInternalTopicDegradesStatus(t *testing.T) {
	transactions := on("kafka/__transaction_state/0", core.InSync(2, 2, core.FlushLazy), false, 1)
	expectSummary(t, checkWith(three("alive", "alive", "alive"), tier.Status{}, transactions), "degraded; too few replicas are in sync", "ok;")
}

func TestBucketIsNotBlamedForFaultsOfTheCluster(t *testing.T) {
	tiered := on("kafka/tiered/0", core.InSync(2, 2, core.FlushLazy), false, 1, 2)
	failing := tier.Status{URL: "s3://b", Problems: []tier.Problem{{Stream: tiered.ID, Name: tiered.Name, Error: "not committed"}}}
	expectSummary(t, checkWith(three("alive", "alive", "dead"), failing, tiered), "tiered storage keeps failing", "read_only")
	expectSummary(t, checkWith(three("alive", "dead", "alive"), failing, tiered), "restart node 2", "tiered storage")
	expectSummary(t, checkWith(three("alive", "dead", "dead"), tier.Status{URL: "s3://b", Error: "no quorum"}, tiered), "critical", "bucket")

	full := three("alive", "dead", "alive")
	full[0].Cramped, tiered.Members[1].InSync = true, false
	expectSummary(t, checkWith(full, failing, tiered), "restart node 2", "tiered storage")
}

func TestStalledLeaderExplainsFollowersWithoutProgress(t *testing.T) {
	var s stalls
	s.addFollower(1, 3)
	if got := s.remedies([]Cause{{Node: 1, Kind: causeStalled}}, nil); len(got) > 0 {
		t.Errorf("got the advice %q", got)
	}
}

func TestOutageOfSeveralNodesIsListedOnce(t *testing.T) {
	nodes := three("alive", "alive", "alive")
	report := ReplicaReport{ID: core.CatalogStream, Outages: []monitor.Outage{{Kind: "no_writable_broker", Text: "text", Remedy: "remedy"}}}
	if got := summary(looked(nodes, nil, answering(nodes, from{2, report}, from{3, report}))); got != "degraded; text; remedy" {
		t.Errorf("got %q", got)
	}
}
