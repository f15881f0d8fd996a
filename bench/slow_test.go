package main

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"trine/internal/launch/cloud"
)

func TestSlowCellVerdict(t *testing.T) {
	before := periodFigures{200, 5 * time.Millisecond}
	for _, test := range []struct {
		name          string
		before, after periodFigures
		want          []string
	}{
		{"at both limits", before, periodFigures{180, 10 * time.Millisecond}, []string{"90%", "2.0× (5.0 → 10.0 ms)", "met"}},
		{"low rate", before, periodFigures{178, 5 * time.Millisecond}, []string{"89%", "1.0× (5.0 → 5.0 ms)", "**missed**"}},
		{"high p99", before, periodFigures{200, 11 * time.Millisecond}, []string{"100%", "2.2× (5.0 → 11.0 ms)", "**missed**"}},
		{"stopped", before, periodFigures{}, []string{"0%", "–", "**missed**"}},
		{"never started", periodFigures{}, periodFigures{}, []string{"–", "–", "overloaded before the fault"}},
		{"overloaded", periodFigures{100, time.Second}, periodFigures{100, time.Second},
			[]string{"100%", "1.0× (1000.0 → 1000.0 ms)", "overloaded before the fault"}},
	} {
		if got := (slowCell{offered: 200, before: test.before, after: test.after}).columns(); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestSlowTableMarksDemotionOfHealthyNode(t *testing.T) {
	period := periodFigures{200, 5 * time.Millisecond}
	result := &slowResult{victim: 3, cells: []slowCell{{role: slowLeader, before: period, after: period}},
		slowCase: slowCase{fault: slowFaults[0], onset: "sudden", load: "low", protocol: "quorum", broker: "trine", roles: []string{slowLeader}},
		findings: []finding{{Node: 3, Kind: findingDemoted, after: 2500 * time.Millisecond}, {Node: 3, Kind: "disk_slow", Text: "node 3: disk slow"},
			{Kind: findingReason, Text: "degraded"}, {Node: 2, Kind: findingDemoted, after: 4 * time.Second, ended: 1}}}
	want := []string{"Volume at 1/6", "sudden", "low", "Quorum queue", "Trine", "leader", "100%", "1.0× (5.0 → 5.0 ms)", "met",
		"node 3 after 2.5 s; **healthy** node 2 after 4.0 s (ended 1×)", "node 3: disk slow"}
	if got := result.rows()[0]; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	result.cells, result.err = nil, errors.New("node 1 exited")
	if got := result.rows()[0]; len(got) != len(want) || !slices.Contains(got, "run failed") {
		t.Errorf("row of a failed run: got %q", got)
	}
}

func TestSlowCasesSeparateRolesOnlyForRocketMQ(t *testing.T) {
	o, err := parseSlowOptions(&options{}, []string{"-faults", "cpu", "-onsets", "sudden", "-loads", "low", "-protocols", "kafka,dledger"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range o.cases() {
		got = append(got, c.String())
	}
	want := []string{"cpu-sudden-low-kafka-trine", "cpu-sudden-low-kafka-kafka", "cpu-sudden-low-dledger-trine",
		"cpu-sudden-low-dledger-rocketmq-leader", "cpu-sudden-low-dledger-rocketmq-follower"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSlowFaultsReachTheirFullStrength(t *testing.T) {
	healthy := cloud.Limits{BytesPerSecond: 60e6, WriteLatency: time.Millisecond}
	want := []cloud.Degradation{{BytesPerSecond: 10e6}, {WriteLatency: 150 * time.Millisecond}, {PacketLoss: 0.2}, {LinkBits: 10e6}, {Cores: 0.05}}
	for i, fault := range slowFaults {
		if got := fault.at(healthy, 1); got != want[i] {
			t.Errorf("%s: got %+v, want %+v", fault.name, got, want[i])
		}
	}
}

func TestBusyVerdictFailsOnlyIfNodeIsBlamed(t *testing.T) {
	for status, wantFailure := range map[string]bool{
		`{"causes": []}`: false,
		`{"warnings": [{"kind": "all_slow", "text": "all nodes are at their limit"}]}`: false,
		`{"reasons": [{"kind": "behind", "because": "replicas are catching up"}]}`:     false,
		`{"causes": [{"node": 2, "kind": "disk_slow", "text": "node 2: disk slow"}]}`:  true,
	} {
		findings, err := parseStatus([]byte(status))
		if err != nil {
			t.Fatal(err)
		}
		result := busyResult{heavy: periodFigures{rate: 1}, small: periodFigures{rate: 1}, findings: findings}
		if err := result.verdict(); (err != nil) != wantFailure {
			t.Errorf("%s: got %v, want a failure: %t", status, err, wantFailure)
		}
	}
	demoted, err := parseDemotions([]byte(`[{"node": 1}, {"node": 2, "health": {"demoted": true}}]`))
	if err != nil || len(demoted) != 1 || demoted[0].Node != 2 || !demoted[0].blamesNode() {
		t.Errorf("got %+v and error %v, want the demotion of node 2", demoted, err)
	}
}

func TestFlowThatSkipsOverdueMessagesHasNoBacklogAfterStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latency = 5 * time.Millisecond
		began, events := time.Now(), newTimeline()
		recovery := began.Add(5 * time.Second)
		f := &flow{rate: 100, window: 100, skipOverdue: true, send: func(_ int64, done func(error)) {
			time.AfterFunc(max(time.Until(recovery), latency), func() { done(nil) })
		}}
		events.start(context.Background(), "producer", f)
		time.Sleep(8 * time.Second)
		if err := drainFlows(context.Background(), f); err != nil {
			t.Fatal(err)
		}
		if got, want := events.period("producer", recovery.Add(time.Millisecond), 2*time.Second), (periodFigures{100, latency}); got != want {
			t.Errorf("after the stall: got %v, want %v", got, want)
		}
	})
}
