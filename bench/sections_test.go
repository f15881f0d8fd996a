package main

import (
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
	loopServe  = nodePackage + "(*loop).serve"
	loopHelped = nodePackage + "(*loop).helped"
	roadRun    = nodePackage + "(*road).run"
	writeLazy  = "trine/internal/journal.(*Journal).WriteLazy"
	writeEach  = "trine/internal/journal.(*Journal).WriteEach"
	shardStep  = "trine/internal/core/shard.(*Shard).Step"
	readClient = "trine/internal/front.read"
)

// samplesOf returns n samples of a goroutine. The functions are listed outermost first.
func samplesOf(n int, id trace.GoID, funcs ...string) []cpuSample {
	s := cpuSample{goroutine: id}
	for _, f := range slices.Backward(funcs) {
		s.stack = append(s.stack, trace.StackFrame{Func: f})
	}
	return slices.Repeat([]cpuSample{s}, n)
}

func TestAttributeFindsBusiestInstances(t *testing.T) {
	for _, tt := range []struct {
		name    string
		samples [][]cpuSample
		want    map[string]int
	}{
		{"a lock counts all of its holders", [][]cpuSample{
			samplesOf(5, 1, loopRun, loopServe, shardStep),
			samplesOf(1, 1, loopRun, "runtime.selectgo"),
			samplesOf(3, 2, readClient, helperFunc, loopHelped),
			samplesOf(2, 2, readClient),
			samplesOf(4, 3, roadRun, helperFunc, loopHelped),
			samplesOf(7, 3, roadRun, writeEach),
		}, map[string]int{loopSection: 13, "synced writer": 7, "goroutine front.read": 2}},
		{"an unlisted goroutine appears", [][]cpuSample{
			samplesOf(9, 1, "runtime.goexit", "sync.(*WaitGroup).Go.func1", nodePackage+"encodeAll", "runtime.memmove"),
			samplesOf(1, 1, "truncated.stack"),
		}, map[string]int{"goroutine node.encodeAll": 10}},
		{"goroutines that run the same code are separate", [][]cpuSample{
			samplesOf(3, 1, readClient), samplesOf(4, 2, readClient), samplesOf(2, 3, readClient),
		}, map[string]int{"goroutine front.read": 4}},
		{"helpers count toward the busiest of several writers", [][]cpuSample{
			samplesOf(5, 1, roadRun, writeLazy),
			samplesOf(6, 2, roadRun, writeLazy),
			samplesOf(2, 3, readClient, helperFunc, writeLazy),
		}, map[string]int{"unsynced writer": 8}},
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

func TestCeilingReportExcludesTracer(t *testing.T) {
	a := attribute(slices.Concat(
		samplesOf(15, 1, loopRun, loopServe, shardStep, "runtime.memmove"),
		samplesOf(5, 1, loopRun, loopServe, "trine/internal/link.AppendFrames", "hash/crc32.Update"),
		samplesOf(20, 1, loopRun, loopServe, "runtime.traceStack"),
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
	for _, rule := range slices.Concat(sharedSections, sectionParts, []stackRule{{"helper", []string{helperFunc}}}) {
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

// TestReadCPUSamplesIdentifiesGoroutines also checks that the trace reader supports this version of Go.
func TestReadCPUSamplesIdentifiesGoroutines(t *testing.T) {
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
}

// burnCPU uses 300 ms of CPU time, however busy the machine is.
func burnCPU(done chan<- struct{}) {
	defer close(done)
	for start := cpu(self); statOf(self[0]) != nil && cpu(self)-start < 300*time.Millisecond; {
	}
}
