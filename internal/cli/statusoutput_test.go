package cli

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"trine/internal/admin/health"
	"trine/internal/service/monitor"
)

func TestStatusWrapsLongListsOfNames(t *testing.T) {
	const then = "becomes unavailable"
	var s clusterStatus
	s.Look = []health.Look{
		{State: "at_risk", Kind: "topic", Count: 9, Why: "node 3 is down", Then: then,
			Names: []string{"orders (3 partitions)", "payments", "__consumer_offsets (16 partitions)"}},
		{State: "at_risk", Kind: "queue", VHost: "/", Count: 1, Why: "lagging", Then: then, Names: []string{"jobs"}},
	}
	var b bytes.Buffer
	s.looks(&b, &statusOptions{})
	const want = `
AT RISK                                           REASON          IF ANOTHER NODE FAILS
topic    orders (3 partitions), payments,         node 3 is down  becomes unavailable
         __consumer_offsets (16 partitions)
         and 6 more (see trine status --at-risk)
queue    jobs                                     lagging         becomes unavailable
`
	if got := regexp.MustCompile(` +\n`).ReplaceAllString(b.String(), "\n"); got != want {
		t.Errorf("got:%s\nwant:%s", got, want)
	}
}

func TestModeShowsAMinimumOfOneInSyncReplica(t *testing.T) {
	for mode, want := range map[string]string{"insync": "\tinsync (min 1)\t", "mirror": "\tmirror\t"} {
		var line strings.Builder
		s := streamStatus{Stream: health.Stream{Name: "amqp/q/%2F/jobs", Mode: mode}}
		s.print(&line, false)
		if !strings.Contains(line.String(), want) {
			t.Errorf("got %q, want %q", line.String(), want)
		}
	}
}

func TestStatusPredictsTheFailureOfTheBucket(t *testing.T) {
	var s clusterStatus
	s.Bucket = &health.BucketRisk{Effect: "One. Two.", UnreadableCount: 3, UnknownCount: 1,
		TierSizes:  monitor.TierSizes{LocalBytes: 3e8, RemoteBytes: 5e9, RemoteOnlyBytes: 47e8, UploadLagBytes: 12e6},
		Unreadable: []health.RemoteHistory{{Stream: "kafka/clicks/0", First: 10, Last: 1999, Bytes: 2e9}}}
	const want = `
TIERED STORAGE: 300 MB local, 5.0 GB remote (4.7 GB only in the bucket), upload lag 12 MB.
One.
Two.
The sizes and offsets of 1 partition have not been reported.

IF THE BUCKET FAILS  UNREADABLE OFFSETS  SIZE
clicks/0             10 to 1999          2.0 GB
and 2 more (see trine status --at-risk)
`
	if got := string(s.screen(&statusOptions{})); !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s\nwant:%s", got, want)
	}
}

func TestHeadlineCountsInternalTopicsAtRisk(t *testing.T) {
	var s clusterStatus
	s.Counts, s.Reasons = health.Counts{All: 2, Survive: 2}, []health.Reason{{Kind: "at_risk", Count: 1}}
	var b bytes.Buffer
	s.headline(&b)
	if want := "1 internal topic is at risk."; !strings.Contains(b.String(), want) {
		t.Errorf("got %q, want it to contain %q", b.String(), want)
	}
}

func TestStatusSummarizesInternalStateAfterTheUsersObjects(t *testing.T) {
	var s clusterStatus
	s.Look = []health.Look{
		{State: "down", Protocol: "rocketmq", Kind: "topic", Count: 1, Internal: 1, Names: []string{"%RETRY%a"}, Why: "outage"},
		{State: "down", Count: 2, Internal: 2, Names: []string{"deleted/7-1/amqp/q/%2F/jobs"}, Why: "outage"},
		{State: "at_risk", Protocol: "amqp", Count: 17, Internal: 17, Names: []string{"amqp/mqtt/sessions/0"}, Why: "outage", Then: "stops"},
		{State: "at_risk", Protocol: "kafka", Kind: "topic", Count: 2, Internal: 1, Names: []string{"orders", "__consumer_offsets"},
			Why: "outage", Then: "stops"},
		{State: "at_risk", Protocol: "rocketmq", Count: 1, Internal: 1, Names: []string{"offsets"}, Why: "outage", Then: "loses"},
		{State: "at_risk", Protocol: "amqp", Kind: "queue", VHost: "shop", Count: 1, Names: []string{"carts"}, Why: "outage", Then: "stops"},
	}
	s.Repairs = []health.Repair{{Text: "blocked", Minor: true}}
	s.Streams = []streamStatus{{Stream: health.Stream{Name: "amqp/q/shop/carts", Queue: true, Mode: "single"}}}
	screen := func(o statusOptions) string {
		return regexp.MustCompile(`  +`).ReplaceAllString(string(s.screen(&o)), "|")
	}
	const want = `
DOWN|REASON
internal|dead letters of 2 deleted queues|outage
internal|RocketMQ state|outage

AT RISK|REASON|IF ANOTHER NODE FAILS
topic|orders|outage|stops
queue (vhost shop)|carts|outage|stops
internal|Kafka and MQTT state|outage|stops
internal|RocketMQ state|outage|loses

KIND|NAME|MODE|LEADER|EPOCH|IN SYNC|REPLICAS (LAG)
queue|carts (vhost shop)|single|none|0|0 of 0|
`
	if got := screen(statusOptions{}); !strings.HasSuffix(got, want) {
		t.Errorf("got:\n%s\nwant:%s", got, want)
	}
	detailed := screen(statusOptions{atRisk: true, all: true})
	for _, want := range []string{"internal|__consumer_offsets|", "|amqp/mqtt/sessions/0|", "|and 16 more", "|amqp/q/shop/carts\n"} {
		if !strings.Contains(detailed, want) {
			t.Errorf("%q is missing from:\n%s", want, detailed)
		}
	}
}

func TestStatusPointsToTheQueuesAtRisk(t *testing.T) {
	var s clusterStatus
	s.Counts = health.Counts{All: 3, AtRisk: 2}
	s.Zones = make([]health.ZoneRisk, 1)
	s.Zones[0].StopsCount, s.Zones[0].Stops = 2, []health.AtRisk{{Name: "jobs"}}
	got := string(s.screen(&statusOptions{}))
	for _, want := range []string{"2 are at risk.", "jobs and 1 more", "run trine status --at-risk"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from:\n%s", want, got)
		}
	}
}

func TestStatusPrintsNoPeriodAfterCommandInWarning(t *testing.T) {
	var s clusterStatus
	s.Warnings = []health.Warning{{Text: "no zone is set for node 1"}, {Text: "run: trine queue requeue jobs --vhost /"}}
	const want = "WARNING: no zone is set for node 1.\nWARNING: run: trine queue requeue jobs --vhost /\n"
	if got := string(s.screen(&statusOptions{})); !strings.Contains(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
