package main

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// area is a subject from which mutants are sampled. Each area contributes equally, whatever its size.
type area struct {
	name  string
	files []string // patterns below internal/
}

var areas = []area{
	{"replication", []string{"core/replica/*.go", "core/shard/replicate.go"}},
	{"elections", []string{"core/election/*.go", "core/shard/elections/*.go", "core/catalog/elect.go"}},
	{"leases", []string{"core/lease/*.go", "core/shard/leases/*.go"}},
	{"health", []string{"core/health/*.go", "core/shard/peers/*.go", "core/shard/transfer/successor.go"}},
	{"catch-up", []string{"core/catchup/*.go", "core/pace/*.go", "core/shard/rebuild/*.go"}},
	{"status", []string{"core/forecast/*.go", "core/progress.go"}},
	{"standby", []string{"standby/*.go"}},
}

// sourceFiles returns the area's files without tests, relative to root.
func (a area) sourceFiles(root string) ([]string, error) {
	var files []string
	for _, pattern := range a.files {
		matches, _ := filepath.Glob(filepath.Join(root, "internal", pattern))
		if len(matches) == 0 {
			return nil, fmt.Errorf("no file matches %q of the area %s; update tests/mutants/areas.go", pattern, a.name)
		}
		for _, path := range matches {
			if !strings.HasSuffix(path, "_test.go") {
				files = append(files, strings.TrimPrefix(path, root+"/"))
			}
		}
	}
	return files, nil
}

// sample returns the mutants of each area whose names have the lowest hashes. Adding or removing a candidate
// therefore replaces at most one mutant in the sample.
func sample(candidates []*mutant, seed, perArea int) []*mutant {
	rank := map[*mutant]string{}
	for _, m := range candidates {
		rank[m] = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d %s", seed, m.name)))
	}
	ranked := slices.SortedFunc(slices.Values(candidates), func(a, b *mutant) int { return cmp.Compare(rank[a], rank[b]) })
	var selected []*mutant
	count := map[string]int{}
	for _, m := range ranked {
		if count[m.area]++; count[m.area] <= perArea {
			selected = append(selected, m)
		}
	}
	return selected
}
