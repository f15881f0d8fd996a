package main

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"runtime/pprof"
	runtimetrace "runtime/trace"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/exp/trace"
)

const (
	loopRun    = nodePackage + "(*loop).run"
	roadRun    = nodePackage + "(*road).run"
	peerRun    = nodePackage + "(*laneReader).run"
	writeLazy  = writerPackage + "(*Unsynced).Write"
	readClient = "trine/internal/front.read"
)

// samplesOf returns n samples of a goroutine. Frames are listed outermost first. One that contains # is a region, and
// one that starts with = is the section that the goroutine owns.
func samplesOf(n int, id trace.GoID, frames ...string) []cpuSample {
	s := cpuSample{goroutine: id}
	for _, f := range frames {
		if owner, ok := strings.CutPrefix(f, "="); ok {
			s.owner = owner
		} else if strings.Contains(f, "#") {
			s.regions = append(s.regions, f)
		} else {
			s.stack = slices.Insert(s.stack, 0, trace.StackFrame{Func: f})
		}
	}
	return slices.Repeat([]cpuSample{s}, n)
}

func TestAttributeFindsBusiestInstances(t *testing.T) {
	for _, tt := range []struct {
		name    string
		samples [][]cpuSample
		want    map[string]int
	}{
		{"a loop counts all of its holders, and so do their goroutines", [][]cpuSample{
			samplesOf(5, 1, "=event loop#0", loopRun, "event loop#0", stepFunc),
			samplesOf(1, 1, "=event loop#0", loopRun, "runtime.selectgo"),
			samplesOf(3, 2, readClient, helperFunc, "event loop#0"),
			samplesOf(2, 2, readClient),
			samplesOf(4, 3, "=synced writer#0", roadRun, helperFunc, "event loop#0"),
			samplesOf(7, 3, "=synced writer#0", roadRun, "synced writer#0"),
		}, map[string]int{loopSection: 13, "synced writer": 11, "goroutine front.read": 5}},
		{"the exclusive step counts toward every loop", [][]cpuSample{
			samplesOf(3, 1, "=event loop#0", loopRun, "event loop#0", stepFunc),
			samplesOf(5, 2, "=event loop#1", loopRun, "event loop#1", stepFunc),
			samplesOf(4, 3, "=event loop#2", loopRun, "event loop#2", stepFunc),
			samplesOf(2, 4, readClient, helperFunc, "event loop#2", stepFunc),
		}, map[string]int{loopSection: 9, "goroutine front.read": 2}},
		{"a replaced reader is one instance", [][]cpuSample{
			samplesOf(3, 1, "=peer reader#2.1", peerRun),
			samplesOf(4, 2, "=peer reader#2.1", peerRun, "peer reader#2.1"),
			samplesOf(5, 3, "=peer reader#2.2", peerRun),
		}, map[string]int{"peer reader": 7}},
		{"an unlisted goroutine appears", [][]cpuSample{
			samplesOf(9, 1, "runtime.goexit", "sync.(*WaitGroup).Go.func1", nodePackage+"encodeAll", "runtime.memmove"),
			samplesOf(1, 1, "truncated.stack"),
		}, map[string]int{"goroutine node.encodeAll": 10}},
		{"goroutines that run the same code are separate", [][]cpuSample{
			samplesOf(3, 1, readClient), samplesOf(4, 2, readClient), samplesOf(2, 3, readClient),
		}, map[string]int{"goroutine front.read": 4}},
		{"a write outside a region counts toward every writer", [][]cpuSample{
			samplesOf(5, 1, "=unsynced writer#0", roadRun, "unsynced writer#0", writeLazy),
			samplesOf(6, 2, "=unsynced writer#1", roadRun, "unsynced writer#1", writeLazy),
			samplesOf(2, 3, readClient, helperFunc, writeLazy),
		}, map[string]int{"unsynced writer": 8, "goroutine front.read": 2}},
		{"the parallel runtime is not a section", [][]cpuSample{
			samplesOf(5, trace.NoGoroutine, "runtime.schedule"),
			samplesOf(5, 1, "runtime.gcBgMarkWorker", "runtime.gcDrain"),
			samplesOf(1, 2, readClient, "runtime.gcAssistAlloc", "runtime.gcDrainN"),
		}, map[string]int{"goroutine front.read": 1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := sectionSamples(&ceilingNode{attribution: attribute(slices.Concat(tt.samples...))})
			if !maps.Equal(got, tt.want) {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}

func TestOwnedSectionExcludesOtherSections(t *testing.T) {
	for _, tt := range []struct {
		region string
		stack  []string
		owned  bool
	}{
		{"event loop#1", []string{loopRun}, true},
		{"peer writer#2.1", []string{loopRun}, false},
		{"unsynced writer#1", []string{roadRun}, true},
		{"unsynced writer#1", []string{roadRun, helperFunc}, false},
		{"event loop#1", []string{readClient, loopRun + "Queued"}, false},
	} {
		if got := ownedSection(tt.region, samplesOf(1, 1, tt.stack...)[0]); (got != "") != tt.owned {
			t.Errorf("%v entering %q owns %q, want owned = %t", tt.stack, tt.region, got, tt.owned)
		}
	}
}

func TestCeilingReportExcludesTracer(t *testing.T) {
	a := attribute(slices.Concat(
		samplesOf(15, 1, "=event loop#0", loopRun, "event loop#0", stepFunc, "runtime.memmove"),
		samplesOf(5, 1, "=event loop#0", loopRun, "event loop#0", "hash/crc32.Update"),
		samplesOf(20, 1, "=event loop#0", loopRun, "event loop#0", "runtime.traceStack"),
		samplesOf(60, trace.NoGoroutine, "runtime.schedule"),
	))
	r := ceilingResult{measured{Messages: 100_000}, []ceilingNode{{attribution: a, cpu: time.Second}}}
	var out strings.Builder
	r.print(&out, 0.01)
	for _, want := range []string{"node 1: 8 us per message", "25.0 %", "| 2 us", "Step 75 %, checksums 25 %",
		"(1/4.0)", "ceiling: 500000 messages/s"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output does not contain %q:\n%s", want, &out)
		}
	}
}

func TestMutexIndexFollowsLockAndUnlock(t *testing.T) {
	const source = `package store
func (s *Store) put() {
	before()
	s.j.mu.Lock()
	locked()
	s.j.mu.Unlock()
	after()
	s.Lock()
	defer s.Unlock()
	s.wait()
}
func (s *Store) wait() {
	locked()
	s.Unlock()
	released()
	s.Lock()
}`
	x := &mutexIndex{root: t.TempDir(), ranges: map[string][]lockedRange{}}
	if err := os.Mkdir(filepath.Join(x.root, "internal"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(x.root, "internal", "store.go"), []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		lines []uint64 // innermost first
		want  string
	}{
		{[]uint64{3}, ""}, {[]uint64{4}, ""}, {[]uint64{5}, "store j.mu"}, {[]uint64{7}, ""},
		{[]uint64{13, 10}, "store Store"}, {[]uint64{15, 10}, ""},
	} {
		var s cpuSample
		for _, line := range tt.lines {
			s.stack = append(s.stack, trace.StackFrame{Func: "trine/internal.f", File: "trine/internal/store.go", Line: line})
		}
		counts, err := x.count([]cpuSample{s})
		if got := strings.Join(keysByValue(counts), ","); err != nil || got != tt.want {
			t.Errorf("lines %v hold %q (error %v), want %q", tt.lines, got, err, tt.want)
		}
	}
}

// TestRulesNameExistingFunctions fails if a function of the broker is renamed, which would silently change the results.
func TestRulesNameExistingFunctions(t *testing.T) {
	others := []stackRule{{"helper", []string{helperFunc}}, {"owner", slices.Collect(maps.Keys(ownerFuncs))}}
	for _, rule := range slices.Concat(sectionFuncs, sectionParts, others) {
		for _, prefix := range rule.prefixes {
			name, ok := strings.CutPrefix(prefix, "trine/")
			if !ok {
				continue
			}
			dir, name, _ := strings.Cut(name, ".")
			declaration := strings.NewReplacer("(*", "*", ").", ") ").Replace(name) + "("
			files, _ := filepath.Glob(filepath.Join("..", dir, "*.go"))
			if !slices.ContainsFunc(files, func(file string) bool {
				source, _ := os.ReadFile(file)
				return strings.Contains(string(source), declaration)
			}) {
				t.Errorf("rule %q: %s not found", rule.name, prefix)
			}
		}
	}
}

// TestReadCPUSamplesIdentifiesGoroutinesAndRegions also checks that the trace reader supports this version of Go.
func TestReadCPUSamplesIdentifiesGoroutinesAndRegions(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "trace"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := pprof.StartCPUProfile(&strings.Builder{}); err != nil {
		t.Fatal(err)
	}
	defer pprof.StopCPUProfile()
	if err := runtimetrace.Start(f); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go burnCPU(done)
	<-done
	runtimetrace.Stop()
	samples, err := readCPUSamples(f.Name())
	if err != nil {
		t.Fatal(err)
	}
	got := sectionSamples(&ceilingNode{attribution: attribute(samples)})
	if !slices.ContainsFunc(keysByValue(got), func(name string) bool { return strings.HasSuffix(name, ".burnCPU") }) {
		t.Errorf("burnCPU is not among the sections %v", got)
	}
	if got["test section"] == 0 {
		t.Errorf("the region of burnCPU is not among the sections %v", got)
	}
}

// burnCPU uses 300 ms of CPU time, however busy the machine is.
func burnCPU(done chan<- struct{}) {
	defer close(done)
	defer runtimetrace.StartRegion(context.Background(), "test section#1").End()
	for start := cpu(self); statOf(self[0]) != nil && cpu(self)-start < 300*time.Millisecond; {
	}
}
