package main

import (
	"io"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// The simulator of a small module. The two mutants of Offset hide each other, one mutant of Steps loops forever,
// and one of Await blocks forever.
const (
	exampleSource = `package sim

import "sync"

const limit = 2 * 5

var mu sync.Mutex

func Await(err error) error {
	mu.Lock()
	defer mu.Unlock()
	done := make(chan bool)
	go close(done)
	if !<-done && err != nil {
		return err
	}
	if cap(done) > 0 {
		panic("impossible")
	}
	return nil
}

func Mask(bits int) uint64 { return 1<<bits - 1 }

func Quorum(votes, voters int, alone bool) bool {
	return votes > voters/2 ||
		alone
}

func Offset(a, b int) int { return a + b - b }

func Steps(n int) (steps int) {
	for i := 0; i < n; i = i + 1 {
		steps++
	}
	return steps
}

func Untested(name string, n int) (string, bool) { return name + "!", n == limit*2 }

func Safe(lagging bool) bool { return !lagging }

func Live(stalled bool) bool { return !stalled }

func Fair(starved bool) bool { return !starved }
`
	exampleTests = `package sim

import (
	"io"
	"testing"
)

func check(t *testing.T, ok bool) {
	if !ok {
		t.Error("wrong result")
	}
}

func TestQuorum(t *testing.T) { check(t, Quorum(2, 3, false) && !Quorum(0, 3, false)) }
func TestOffset(t *testing.T) { check(t, Offset(5, 1) == 5) }
func TestSteps(t *testing.T)  { check(t, Steps(3) == 3) }
func TestAwait(t *testing.T)  { check(t, Await(io.EOF) == io.EOF) }
func TestSafe(t *testing.T)   { check(t, !Safe(true)) }
func TestSeeds(t *testing.T)  { check(t, !Live(true) && !Fair(true)) }

func TestSeedsAreFair(t *testing.T) { check(t, !Fair(true)) }
`
)

func TestSearchNamesTheTestThatCatchesEachMutant(t *testing.T) {
	log.SetOutput(io.Discard)
	defer log.SetOutput(os.Stderr)
	const path = "internal/sim/sim.go"
	source, scratch := newTree(t.TempDir()), t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{"go.mod": "module trine\ngo 1.27\n", path: exampleSource, "internal/sim/sim_test.go": exampleTests} {
		must(writeFile(filepath.Join(source.root, name), text))
	}
	info, err := source.typeCheck([]string{path})
	must(err)
	mutants := mutantsOf(source.files[path], info, &area{name: "example"})
	for _, bug := range []knownBug{
		{"unsafe", "TestSafe", path, "Safe", "!lagging", "true"},
		{"stalled", "TestSeedsAreFair", path, "Live", "!stalled", "true"},
		{"unfair", "TestSeedsAreFair", path, "Fair", "!starved", "true"},
	} {
		m, err := bug.locate(source)
		must(err)
		mutants = append(mutants, m)
	}
	overlay, err := writeOverlay(source.root, scratch, mutants)
	must(err)
	all := regexp.MustCompile("")
	s := search{builder: builder{source.root, overlay, scratch}, mutants: mutants, packages: all, names: all, retry: time.Minute}
	must(s.run())

	want := map[string]string{
		"Quorum: votes > voters/2 {|| to &&} alone": "sim TestQuorum",
		"Quorum: votes {> to <=} voters/2":          "sim TestQuorum",
		"Quorum: votes {> to >=} voters/2":          "",
		"Quorum: voters {/ to *} 2":                 "sim TestQuorum",
		"Offset: a + b {- to +} b":                  "sim TestOffset",
		"Offset: a {+ to -} b":                      "sim TestOffset",
		"Steps: i {< to >=} n":                      "sim TestSteps",
		"Steps: i {< to <=} n":                      "sim TestSteps",
		"Steps: i {+ to -} 1":                       "sim TestSteps",
		"Steps: {drop} steps++":                     "sim TestSteps",
		"Await: {drop} go close(done)":              "sim TestAwait",
		"Await: !<-done {&& to ||} err != nil":      "",
		"Await: err {!= to ==} nil":                 "sim TestAwait",
		"Await: {ignore error} err != nil":          "sim TestAwait",
		"Untested: n {== to !=} limit*2":            "",
		"known: unsafe":                             "",              // only seeds count for a known bug
		"known: stalled":                            "sim TestSeeds", // the expected test misses it
		"known: unfair":                             "sim TestSeedsAreFair",
	}
	for _, m := range mutants {
		name := strings.TrimPrefix(m.name, "sim/sim.go ")
		if test, ok := want[name]; !ok || m.caughtBy != test {
			t.Errorf("%s: caught by %q (%s), want %q", name, m.caughtBy, m.failure, test)
		}
	}
	if len(mutants) != len(want) {
		t.Errorf("got %d mutants, want %d", len(mutants), len(want))
	}
}
