package main

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/exp/trace"
)

// The node marks the sections that different goroutines run in turn with trace regions named KIND#INSTANCE, for example
// "unsynced writer#2". All other work is attributed to the goroutine that does it.
const (
	loopSection     = "event loop"
	exclusiveRegion = loopSection + "#0" // no other loop can run at the same time
	everyInstance   = "#*"               // suffix for work that counts toward all instances of its kind

	nodePackage    = "trine/internal/node."
	journalPackage = "trine/internal/journal."
	writerPackage  = "trine/internal/journal/writer."
	helperFunc     = nodePackage + "(*Node).help" // runs a loop or a writer on another goroutine
	stepFunc       = "trine/internal/core/shard.(*Shard).Step"
)

// ownerFuncs are the main functions of the goroutines that exist to run one section, with that section's possible
// kinds. All work of such a goroutine counts toward its section, also if the goroutine replaces an earlier one.
var ownerFuncs = map[string][]string{
	nodePackage + "(*loop).run":       {loopSection},
	nodePackage + "(*road).run":       {"synced writer", "unsynced writer", "catch-up writer", "large writer"},
	nodePackage + "(*laneReader).run": {"peer reader"},
	nodePackage + "(*lane).write":     {"peer writer"},
}

// stackRule names the samples whose stack contains a function that starts with one of the prefixes.
type stackRule struct {
	name     string
	prefixes []string
}

// sectionFuncs can run only in a section. Outside a region of that kind, they count toward every instance.
var sectionFuncs = []stackRule{
	{loopSection, []string{stepFunc}},
	{"synced writer", []string{journalPackage + "(*Journal).WriteEach"}},
	{"catch-up writer", []string{journalPackage + "(*Journal).WriteFill"}},
	{"large writer", []string{writerPackage + "(*Large).Write"}},
	{"unsynced writer", []string{writerPackage + "(*Unsynced).Write"}},
}

// sectionParts divide the time of a section. The first matching rule applies.
var sectionParts = []stackRule{
	{"Step", []string{stepFunc}},
	{"checksums", []string{"hash/crc32."}},
	{"encoding", []string{"trine/internal/peerwire.(*Buffer).Add", "trine/internal/peerwire.(*Buffer).Seal"}},
	{"socket writes", []string{"trine/internal/node/rawsys.(*Conn).TryWrite", "trine/internal/node/rawsys.(*Conn).WriteMapped",
		"net.(*conn).Write", "net.(*Buffers).WriteTo"}},
	{"socket reads", []string{"trine/internal/node/rawsys.(*Conn).Read", "net.(*conn).Read"}},
	{"callbacks", []string{"trine/internal/core/shard/step.(*Answer).Deliver", "trine/internal/core/shard/step.(*Lent).Deliver"}},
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
	parts   map[string]int // samples by the result of partOf
}

func kindOf(instance string) string {
	kind, _, _ := strings.Cut(instance, "#")
	return kind
}

// ownedSection returns region if the goroutine that enters it with this stack is the one that exists to run it.
func ownedSection(region string, entering cpuSample) string {
	for _, f := range entering.stack {
		if slices.Contains(ownerFuncs[f.Func], kindOf(region)) && !entering.in(helperFunc) {
			return region
		}
	}
	return ""
}

// partOf names what a sample of the given instance is spent on.
func partOf(s cpuSample, instance string) string {
	switch {
	case len(s.regions) == 0 || slices.Contains(s.regions, instance):
	case kindOf(instance) == loopSection && slices.Contains(s.regions, exclusiveRegion):
		return "exclusive step"
	default:
		return "running " + kindOf(s.regions[0])
	}
	return cmp.Or(matchRule(sectionParts, s), "other")
}

// attribution divides the CPU samples of one node among its serial sections.
type attribution struct {
	samples   []cpuSample         // without the tracer's
	tracer    int                 // number of samples that were removed
	busiest   map[string]*section // the busiest instance of each kind of section
	instances map[string]int      // number of instances that have samples
	totals    map[string]int      // samples of all instances
}

// attribute counts each sample toward every section that it occupies: its goroutine, and the sections that this
// goroutine is running. The scheduler and the garbage collector's workers run on all cores, so they count only toward
// the total.
func attribute(all []cpuSample) *attribution {
	a := &attribution{busiest: map[string]*section{}, instances: map[string]int{}, totals: map[string]int{}}
	a.samples = slices.DeleteFunc(slices.Clone(all), func(s cpuSample) bool { return s.in(tracerFuncs...) })
	a.tracer = len(all) - len(a.samples)

	names := goroutineNames(a.samples)
	occupied := make([][]string, len(a.samples))
	instances := map[string]bool{}
	for i, s := range a.samples {
		occupied[i] = occupiedSections(s, names[s.goroutine])
		for _, instance := range occupied[i] {
			instances[instance] = true
		}
	}
	byKind := map[string][]string{}
	for _, instance := range slices.Sorted(maps.Keys(instances)) {
		byKind[kindOf(instance)] = append(byKind[kindOf(instance)], instance)
	}
	for kind, list := range byKind {
		if separate := slices.DeleteFunc(slices.Clone(list), affectsAll); len(separate) > 0 {
			list = separate
		} else {
			list = list[:1]
		}
		a.count(kind, list, occupied)
	}
	return a
}

// affectsAll reports whether the work of an instance counts toward all instances of its kind.
func affectsAll(instance string) bool {
	return instance == exclusiveRegion || strings.HasSuffix(instance, everyInstance)
}

// occupiedSections returns the instances that cannot do other work during a sample.
func occupiedSections(s cpuSample, goroutine string) []string {
	if s.goroutine == trace.NoGoroutine || goroutine == "goroutine runtime.gcBgMarkWorker" {
		return nil
	}
	list := append(slices.Clone(s.regions), cmp.Or(s.owner, fmt.Sprintf("%s#%d", goroutine, s.goroutine)))
	kind := matchRule(sectionFuncs, s)
	if kind != "" && !slices.ContainsFunc(s.regions, func(r string) bool { return kindOf(r) == kind }) {
		list = append(list, kind+everyInstance)
	}
	return list
}

// count records the figures for one kind of section. occupied has the result of occupiedSections for each sample.
func (a *attribution) count(kind string, instances []string, occupied [][]string) {
	sections := map[string]*section{}
	for i, s := range a.samples {
		counted := slices.DeleteFunc(slices.Clone(occupied[i]), func(name string) bool { return kindOf(name) != kind })
		if len(counted) == 0 {
			continue
		}
		a.totals[kind]++
		if slices.ContainsFunc(counted, affectsAll) {
			counted = instances
		}
		for _, instance := range slices.Compact(slices.Sorted(slices.Values(counted))) {
			sections[instance] = cmp.Or(sections[instance], &section{parts: map[string]int{}})
			sections[instance].samples++
			sections[instance].parts[partOf(s, instance)]++
		}
	}
	a.instances[kind] = len(instances)
	for _, instance := range instances {
		if sec := sections[instance]; a.busiest[kind] == nil || sec.samples > a.busiest[kind].samples {
			a.busiest[kind] = sec
		}
	}
}

// goroutineNames names each goroutine after its entry function.
func goroutineNames(samples []cpuSample) map[trace.GoID]string {
	entries := map[trace.GoID]map[string]int{}
	for _, s := range samples {
		if entries[s.goroutine] == nil {
			entries[s.goroutine] = map[string]int{}
		}
		entries[s.goroutine][s.entry()]++
	}
	names := map[trace.GoID]string{}
	for id, counts := range entries { // The profiler truncates some stacks, so take the most frequent entry.
		names[id] = "goroutine " + path.Base(keysByValue(counts)[0])
	}
	return names
}

// keysByValue returns the keys of m in descending order of their values.
func keysByValue[V cmp.Ordered](m map[string]V) []string {
	return slices.SortedFunc(maps.Keys(m), func(a, b string) int {
		return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b))
	})
}
