package main

import (
	"cmp"
	"maps"
	"path"
	"slices"

	"golang.org/x/exp/trace"
)

const (
	nodePackage = "trine/internal/node."
	helperFunc  = nodePackage + "(*Node).help" // runs the loop or a write path on another goroutine
	loopSection = "event loop"
)

// stackRule names the samples whose stack contains a function that starts with one of the prefixes.
type stackRule struct {
	name     string
	prefixes []string
}

// sharedSections are the sections that different goroutines run in turn, under a lock. All other work is attributed
// to the goroutine that does it, so it needs no entry here.
var sharedSections = []stackRule{
	{loopSection, []string{nodePackage + "(*loop).serve", nodePackage + "(*loop).helped"}},
	{"synced writer", []string{"trine/internal/journal.(*Journal).WriteEach"}},
	{"catch-up writer", []string{"trine/internal/journal.(*Journal).WriteFill"}},
	{"unsynced writer", []string{"trine/internal/journal.(*Journal).WriteLazy"}},
}

// sectionParts divide the time of a section. The first matching rule applies.
var sectionParts = []stackRule{
	{"Step", []string{"trine/internal/core/shard.(*Shard).Step"}},
	{"checksums", []string{"hash/crc32."}},
	{"encoding", []string{"trine/internal/link.AppendFrames"}},
	{"socket writes", []string{"trine/internal/node/rawsys.(*Conn).TryWrite", "net.(*conn).Write", "net.(*Buffers).WriteTo"}},
	{"socket reads", []string{"trine/internal/node/rawsys.(*Conn).Read", "net.(*conn).Read"}},
	{"callbacks", []string{"trine/internal/core/shard.(*Answer).Deliver", "trine/internal/core/shard.(*Lent).Deliver"}},
	{"write calls", []string{"trine/internal/node/rawsys.(*file).WriteAt", "os.(*File).Write"}},
	{"flushes", []string{"trine/internal/node/rawsys.(*file).Sync", "os.(*File).Sync"}},
	{"other system calls", []string{"syscall."}},
	{"allocation", []string{"runtime.mallocgc"}},
	{"copying", []string{"runtime.memmove"}},
}

// tracerFuncs identify the cost of the measurement itself.
var tracerFuncs = []string{"runtime.trace", "runtime.(*trace", "runtime/trace.", "runtime/pprof.", "net/http/pprof."}

func matchRule(rules []stackRule, s cpuSample) string {
	for _, r := range rules {
		if s.in(r.prefixes...) {
			return r.name
		}
	}
	return ""
}

// section is work that only one goroutine can run at a time.
type section struct {
	samples int
	parts   map[string]int // samples by the names in sectionParts, and "other"
}

func (sec *section) add(s cpuSample) {
	if sec.parts == nil {
		sec.parts = map[string]int{}
	}
	sec.samples++
	sec.parts[cmp.Or(matchRule(sectionParts, s), "other")]++
}

// attribution divides the CPU samples of one node among its serial sections.
type attribution struct {
	samples   []cpuSample         // without the tracer's
	tracer    int                 // number of samples that were removed
	busiest   map[string]*section // the busiest instance of each kind of section
	instances map[string]int      // number of instances that have samples
	totals    map[string]int      // samples of all instances
}

// attribute assigns each sample to the shared section that it is in, or else to its goroutine. The scheduler and
// the garbage collector's workers run on all cores, so they count only toward the total.
func attribute(all []cpuSample) *attribution {
	a := &attribution{busiest: map[string]*section{}, instances: map[string]int{}, totals: map[string]int{}}
	a.samples = slices.DeleteFunc(slices.Clone(all), func(s cpuSample) bool { return s.in(tracerFuncs...) })
	a.tracer = len(all) - len(a.samples)

	names := goroutineNames(a.samples)
	byGoroutine := map[trace.GoID]*section{}
	helped := map[string][]cpuSample{}
	for _, s := range a.samples {
		if name := matchRule(sharedSections, s); name != "" && s.in(helperFunc) {
			helped[name] = append(helped[name], s)
		} else if s.goroutine != trace.NoGoroutine && names[s.goroutine] != "goroutine runtime.gcBgMarkWorker" {
			byGoroutine[s.goroutine] = cmp.Or(byGoroutine[s.goroutine], &section{})
			byGoroutine[s.goroutine].add(s)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byGoroutine)) {
		name, sec := names[id], byGoroutine[id]
		a.instances[name]++
		a.totals[name] += sec.samples
		if a.busiest[name] == nil || sec.samples > a.busiest[name].samples {
			a.busiest[name] = sec
		}
	}
	// A stack does not show which instance a helper ran, so assume the worst case.
	for name, samples := range helped {
		a.busiest[name], a.instances[name] = cmp.Or(a.busiest[name], &section{}), max(a.instances[name], 1)
		a.totals[name] += len(samples)
		for _, s := range samples {
			a.busiest[name].add(s)
		}
	}
	return a
}

// goroutineNames names each goroutine after the shared section that it owns, or else after its entry function.
func goroutineNames(samples []cpuSample) map[trace.GoID]string {
	names := map[trace.GoID]string{}
	entries := map[trace.GoID]map[string]int{}
	for _, s := range samples {
		if name := matchRule(sharedSections, s); name != "" && !s.in(helperFunc) {
			names[s.goroutine] = name
		}
		if entries[s.goroutine] == nil {
			entries[s.goroutine] = map[string]int{}
		}
		entries[s.goroutine][s.entry()]++
	}
	for id, counts := range entries {
		if names[id] == "" { // The profiler truncates some stacks, so take the most frequent entry.
			names[id] = "goroutine " + path.Base(keysByValue(counts)[0])
		}
	}
	return names
}

// keysByValue returns the keys of m in descending order of their values.
func keysByValue[V cmp.Ordered](m map[string]V) []string {
	return slices.SortedFunc(maps.Keys(m), func(a, b string) int {
		return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b))
	})
}
