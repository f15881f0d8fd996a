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

// TestShortSoakFindsNoViolation uses a generous limit for stops, because it also runs against a broker with the race
// detector on a loaded machine. `make soak` measures the stops.
func TestShortSoakFindsNoViolation(t *testing.T) {
	s := &soak{options: SoakOptions{Program: broker(t), Seed: 1, MaxStop: 3 * time.Minute, Progress: func(line string) { t.Log(line) }},
		plan: &soakPlan{eventLoops: []int{2, 3, 4}}}
	const length = 4 * time.Second
	for _, faults := range [][]soakFault{
		{{kind: faultKill, nodes: []int{1}}, {kind: faultPoorNetwork, delay: 5 * time.Millisecond, loss: 0.005}},
		{{kind: faultPause, nodes: []int{2}}},
		{{kind: faultDiskStall, nodes: []int{3}}},
		{{kind: faultCutInbound, nodes: []int{1}}},
		{{kind: faultPower, nodes: []int{2}}},
		{{kind: faultLargePackets, nodes: []int{3}, maxPacket: 1000, direction: bothDirections}},
	} {
		for i := range faults {
			faults[i].length = length
		}
		s.plan.episodes = append(s.plan.episodes, episode{pause: length, faults: faults})
	}
	alone(t)
	r, err := s.runInDirectory(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var report strings.Builder
	if err := r.Print(&report); err != nil || len(r.Violations) > 0 || r.Faults != 7 {
		t.Fail()
	}
	t.Log(report.String())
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
