//go:build full

package drill

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// runShortSoak injects each group of faults for the given time, and fails the test on any violation.
func runShortSoak(t *testing.T, length, maxStop time.Duration, memory int, groups [][]soakFault) *SoakResult {
	t.Helper()
	s := &soak{options: SoakOptions{Program: broker(t), Seed: 1, MaxStop: maxStop, Progress: func(line string) { t.Log(line) }},
		plan: &soakPlan{eventLoops: []int{2, 3, 4}, memory: memory, flushDelay: 3 * time.Millisecond}}
	planned := 0
	for _, faults := range groups {
		for i := range faults {
			faults[i].length = length
		}
		planned += len(faults)
		s.plan.episodes = append(s.plan.episodes, episode{pause: 4 * time.Second, faults: faults})
	}
	alone(t)
	r, err := s.runInDirectory(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range firstNodes(nodes) {
		if s.cluster.machines[n] == nil {
			t.Errorf("node %d did not run on a file system image", n)
		}
		if s.cluster.cgroups[n] == nil {
			t.Errorf("node %d did not run in a control group", n)
		}
	}
	var report strings.Builder
	if err := r.Print(&report); err != nil || len(r.Violations) > 0 || r.Faults != planned {
		t.Fail()
	}
	t.Log(report.String())
	return r
}

// TestShortSoakFindsNoViolation checks messages but not stops, because the race detector slows its brokers down.
func TestShortSoakFindsNoViolation(t *testing.T) {
	const memory = 8 * soakMemory // a node cannot account for the memory of the race detector
	runShortSoak(t, 4*time.Second, 3*time.Minute, memory, [][]soakFault{
		{{kind: faultKill, nodes: []int{1}}, {kind: faultPoorNetwork, delay: 5 * time.Millisecond, loss: 0.005}},
		{{kind: faultPause, nodes: []int{2}}},
		{{kind: faultDiskStall, nodes: []int{3}}},
		{{kind: faultCutInbound, nodes: []int{1}}},
		{{kind: faultPower, nodes: []int{2}}},
		{{kind: faultVolume, nodes: []int{1}}, {kind: faultClock, clockNode: 3, clockOffset: 365 * 24 * time.Hour}},
		{{kind: faultLargePackets, nodes: []int{3}, maxPacket: 1000, direction: bothDirections}},
	})
}

// TestClientsResumeWhileSilentFaultsLast has faults that last longer than clients may stop, so only a failover passes.
func TestClientsResumeWhileSilentFaultsLast(t *testing.T) {
	r := runShortSoak(t, 20*time.Second, 2*DefaultMaxStop, soakMemory, [][]soakFault{
		{{kind: faultPause, nodes: []int{2}}},
		{{kind: faultLargePackets, nodes: []int{3}, maxPacket: 1000, direction: bothDirections}},
	})
	if r.StatusCompared == 0 {
		t.Error("no status was compared with a fault")
	}
}

func TestInterruptedSoakLeavesNothingBehind(t *testing.T) {
	program := broker(t)
	alone(t)
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	s := &soak{plan: &soakPlan{eventLoops: []int{1, 2, 3},
		episodes: []episode{{faults: []soakFault{{kind: faultUnplug, nodes: []int{1, 2}, length: time.Hour}}}}}}
	s.options = SoakOptions{Program: program, MaxStop: time.Minute, Progress: func(string) {
		if s.cluster != nil { // the fault begins
			time.AfterFunc(2*time.Second, interrupt) // when transactions are stuck
		}
	}}
	if _, err := s.runInDirectory(ctx); err == nil || !strings.Contains(err.Error(), "interrupted") {
		t.Fatalf("got error %v, want an interruption", err)
	}
	for _, n := range firstNodes(nodes) {
		if !s.cluster.Gone(n) {
			t.Errorf("node %d is still running", n)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(os.TempDir(), "trine-soak-*")); len(left) > 0 {
		t.Errorf("%q was not removed", left)
	}
}
