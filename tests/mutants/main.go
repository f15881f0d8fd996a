package main

import (
	"cmp"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"trine/internal/launch/netns"
)

//go:embed equivalent.txt
var equivalentList string

var (
	source   = flag.String("source", ".", "root `directory` of the source to mutate")
	seed     = flag.Int("seed", 1, "seed of the sample")
	perArea  = flag.Int("per-area", 20, "number of generated mutants in each area")
	inAreas  = flag.String("areas", "", "`regexp` for the areas to sample; the known bugs are the area 'known'")
	only     = flag.String("run", "", "`regexp` for the IDs or names of the mutants to test")
	packages = flag.String("packages", "", "`regexp` for the packages whose tests are used, such as 'core/lease' or 'sim$'")
	tests    = flag.String("tests", "", "`regexp` for the names of the tests to use")
	full     = flag.Bool("full", false, "also try all seeds of CI on generated mutants")
	retry    = flag.Duration("retry", 5*time.Second, "CPU time for retrying each survivor without other mutants")
	list     = flag.Bool("list", false, "print the mutants without testing them")
	verbose  = flag.Bool("v", false, "log each test run, and also report the mutants that were caught")
)

func main() {
	log.SetFlags(log.Ltime)
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run() error {
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; use -run to select mutants", flag.Arg(0))
	}
	selectedMutants, err1 := regexp.Compile(*only)
	selectedTests, err2 := regexp.Compile(*tests)
	selectedPackages, err3 := regexp.Compile(*packages)
	root, err4 := filepath.Abs(*source)
	selectedAreas, err5 := regexp.Compile(*inAreas)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return err
	}
	// A mutant can make a client ignore its test server and connect to a default, such as a cloud's metadata address.
	if _, err := goCommand(root, "mod", "download"); err != nil {
		return err
	}
	if err := netns.Isolate(); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp("", "trine-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)

	t := newTree(root)
	candidates, err := generate(t, func(a area) bool { return selectedAreas.MatchString(a.name) })
	if err != nil {
		return err
	}
	stale := markEquivalent(equivalentList, candidates)
	if *inAreas != "" {
		stale = nil // the entries of the other areas have no candidates
	}
	mutants := sample(candidates, *seed, *perArea)
	slices.SortFunc(mutants, func(a, b *mutant) int {
		return cmp.Or(cmp.Compare(a.file.path, b.file.path), cmp.Compare(a.node.Pos(), b.node.Pos()), cmp.Compare(a.name, b.name))
	})
	log.Printf("sampled %d of %d generated mutants with seed %d", len(mutants), len(candidates), *seed)
	if selectedAreas.MatchString("known") {
		for _, bug := range knownBugs {
			m, err := bug.locate(t)
			if err != nil {
				return err
			}
			mutants = append(mutants, m)
		}
	}
	// The whole sample is compiled, so that the build cache serves any selection.
	overlay, err := writeOverlay(root, filepath.Join(scratch, "overlay"), mutants)
	if err != nil {
		return err
	}
	mutants = slices.DeleteFunc(mutants, func(m *mutant) bool { return !selectedMutants.MatchString(m.String()) })
	if len(mutants) == 0 {
		return fmt.Errorf("no mutant in the sample matches %q; -list prints them", *only)
	}
	if *list {
		for _, m := range mutants {
			fmt.Println(m)
		}
		return stale
	}
	s := search{builder: builder{root: root, overlay: overlay, scratch: scratch}, mutants: mutants, packages: selectedPackages, names: selectedTests,
		full: *full, retry: *retry, verbose: *verbose}
	if err := s.run(); err != nil {
		return err
	}
	return errors.Join(report(os.Stdout, mutants, *verbose), stale)
}
