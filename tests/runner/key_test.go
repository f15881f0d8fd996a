package main

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func keyedFiles() fstest.MapFS {
	return fstest.MapFS{
		"go.mod":                      file("module trine\n"),
		"README.md":                   file(""),
		"manual/guide.md":             file(""),
		"cmd/trine/main.go":           file(`package main; import "trine/internal/log"`),
		"internal/log/log.go":         file("package log"),
		"internal/log/static/page.js": file(""),
		"internal/log/log_test.go":    testFile("", "TestLog"),
		"internal/log/testdata/data":  file(""),
		"internal/sim/sim.go":         file("package sim"),
		"tests/a/a_test.go":           file(`package a; import "trine/tests/support"; func TestA(t *testing.T) {}`),
		"tests/a/testdata/script":     file(""),
		"tests/support/support.go":    file(`package support; import "trine/internal/sim"`),
		"tests/support/own_test.go":   testFile("", "TestSupport"),
	}
}

func keyedTable() []part {
	return []part{
		{name: "ci", tier: ci, steps: []step{{rest: []string{"./..."}}}},
		{name: "a", tier: release, subject: "internal/log", reads: "manual", steps: []step{{owns: []string{"./tests/a"}}}},
		{name: "script", tier: release, steps: []step{{script: "true"}}},
	}
}

func keys(t *testing.T, files fstest.MapFS, table []part) map[string]string {
	t.Helper()
	loaded := mustLoad(t, files)
	p, err := newPlan(table, loaded)
	if err != nil {
		t.Fatal(err)
	}
	s, err := newSnapshot(loaded, slices.Collect(maps.Keys(files)))
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{"ci": s.treeKey(), "a": s.partKey(&table[1], p), "script": s.partKey(&table[2], p),
		"subject": s.subjectKey(&table[1])}
}

func changedKeys(before, after map[string]string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if before[name] != after[name] {
			names = append(names, name)
		}
	}
	return names
}

func TestKeyChangesOnlyWithTheProductAndThePartsTests(t *testing.T) {
	before := keys(t, keyedFiles(), keyedTable())
	for name, want := range map[string]string{
		"go.mod":                      "a ci script",
		"cmd/trine/main.go":           "a ci script",
		"internal/log/log.go":         "a ci script subject",
		"internal/log/static/page.js": "a ci script subject",
		"internal/log/log_test.go":    "ci",
		"internal/log/testdata/data":  "ci",
		"README.md":                   "ci",
		"tests/support/own_test.go":   "ci",
		"manual/guide.md":             "a ci",
		"tests/a/a_test.go":           "a ci",
		"tests/a/testdata/script":     "a ci",
		"tests/support/support.go":    "a ci",
		"internal/sim/sim.go":         "a ci",
	} {
		files := keyedFiles()
		files[name].Data = append(files[name].Data, '\n')
		if got := changedKeys(before, keys(t, files, keyedTable())); !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("editing %s changed the keys %v, want %s", name, got, want)
		}
	}
}

func TestKeyChangesWithTheStepsButNotWithTheEstimate(t *testing.T) {
	table := keyedTable()
	table[1].steps[0].env, table[2].minutes = "SEEDS=2", 7
	if got := changedKeys(keys(t, keyedFiles(), keyedTable()), keys(t, keyedFiles(), table)); !slices.Equal(got, []string{"a"}) {
		t.Errorf("the keys %v changed, want only a", got)
	}
}
