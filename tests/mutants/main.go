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
)

//go:embed equivalent.txt
var equivalentList string

var (
	source   = flag.String("source", ".", "root `directory` of the source to mutate")
	seed     = flag.Int("seed", 1, "seed of the sample")
	perArea  = flag.Int("per-area", 17, "number of generated mutants in each area; 0 selects only the known bugs")
	only     = flag.String("run", "", "`regexp` for the IDs or names of the mutants to test")
	packages = flag.String("packages", "", "`regexp` for the packages whose tests are used, such as 'core/lease' or 'sim$'")
	tests    = flag.String("tests", "", "`regexp` for the names of the tests to use")
	full     = flag.Bool("full", false, "also try the seeds of the full tier on generated mutants")
	retry    = flag.Duration("retry", 5*time.Second, "CPU time for retrying each survivor without other mutants")
	list     = flag.Bool("list", false, "print the mutants without testing them")
	verbose  = flag.Bool("v", false, "log each test run")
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
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	scratch, err := os.MkdirTemp("", "trine-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)

	t := newTree(root)
	var mutants []*mutant
	for _, bug := range knownBugs {
		m, err := bug.locate(t)
		if err != nil {
			return err
		}
		mutants = append(mutants, m)
	}
	var stale error
	if *perArea > 0 {
		candidates, err := generate(t, areas, scratch)
		if err != nil {
			return err
		}
		stale = markEquivalent(equivalentList, candidates)
		sampled := sample(candidates, *seed, *perArea)
		slices.SortFunc(sampled, func(a, b *mutant) int { return cmp.Compare(a.name, b.name) })
		mutants = append(mutants, sampled...)
		log.Printf("sampled %d of %d generated mutants with seed %d", len(sampled), len(candidates), *seed)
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
	s := search{builder: builder{root, overlay, scratch}, mutants: mutants, packages: selectedPackages, names: selectedTests,
		full: *full, retry: *retry, verbose: *verbose}
	if err := s.run(); err != nil {
		return err
	}
	return errors.Join(report(os.Stdout, mutants), stale)
}
