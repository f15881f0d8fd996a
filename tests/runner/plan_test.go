package main

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func file(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }

// testFile returns a Go file with a header, such as a build constraint, and with empty tests.
func testFile(header string, names ...string) *fstest.MapFile {
	text := header + "\n\npackage p\n"
	for _, name := range names {
		text += "func " + name + "(t *testing.T) {}\n"
	}
	return file(text)
}

func sampleFiles() fstest.MapFS {
	return fstest.MapFS{
		"a/a_test.go":          testFile("", "TestFast", "TestSlow", "TestMain", "Testimony"),
		"a/root_test.go":       testFile("//go:build full", "TestRoot"),
		"a/b/b_test.go":        testFile("//go:build !race", "TestB", "FuzzB"),
		"a/testdata/x_test.go": testFile("", "TestData"),
		"ab/ab_test.go":        file("package p\nfunc ExampleRun() {\n// Output: 1\n}\nfunc ExampleCompileOnly() {}"),
	}
}

func mustLoad(t *testing.T, files fstest.MapFS) *tree {
	t.Helper()
	loaded, err := loadTree(files)
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

func testsOf(chosen []choice) (names []string) {
	for _, c := range chosen {
		names = append(names, c.names()...)
	}
	return names
}

func TestSelectionMatchesPackagesAndNames(t *testing.T) {
	tests := mustLoad(t, sampleFiles()).tests
	for selection, want := range map[string]string{
		"./...":                      "TestFast TestSlow TestB FuzzB TestRoot ExampleRun",
		"./a":                        "TestFast TestSlow TestRoot",
		"./ab ./a/b ./...":           "ExampleRun TestB FuzzB TestFast TestSlow TestRoot",
		"./a/... -./a":               "TestB FuzzB",
		"./a/... Fuzz* TestRoot":     "FuzzB TestRoot",
		"./a -TestSlow":              "TestFast TestRoot",
		"./a Test*t -TestRoot":       "TestFast",
		"./a TestSlow/x TestSlow/yz": "TestSlow/x TestSlow/yz",
	} {
		chosen, err := choose(tests, selection)
		if got := testsOf(chosen); err != nil || !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: got %v, %v; want %s", selection, got, err, want)
		}
	}
}

func TestWordThatMatchesNothingIsAnError(t *testing.T) {
	tests := mustLoad(t, sampleFiles()).tests
	for selection, word := range map[string]string{
		"./a ./gone":                "./gone",
		"./a ./ab TestFast":         "./ab",
		"./a TestFast TestFas":      "TestFas",
		"./a TestFast TestB":        "TestB",
		"./a -TestGone":             "-TestGone",
		"./a TestFast -TestSlow":    "-TestSlow",
		"./a -./ab":                 "-./ab",
		"./a TestFast TestGone/x":   "TestGone/x",
		"./a TestFast Test[":        "Test[",
		"./a TestF* TestS* -TestS*": "TestS*",
	} {
		if _, err := choose(tests, selection); err == nil || err.Error() != "no test matches "+word {
			t.Errorf("%s: got error %v, want one for %s", selection, err, word)
		}
	}
}

func sampleTable() []part {
	return []part{
		{name: "quick", tier: quick, steps: []step{{owns: []string{"./a -TestSlow"}}}},
		{name: "ci", tier: ci, steps: []step{{rest: []string{"./..."}}}},
		{name: "long", tier: release, steps: []step{{owns: []string{"./a/b TestB", "./a TestSlow/x/y"}, repeats: []string{"./a/b"}}}},
		{name: "race", tier: release, steps: []step{{race: true, repeats: []string{"./a/..."}}}},
	}
}

func TestUnlistedTestsRunInCI(t *testing.T) {
	files, table := sampleFiles(), sampleTable()
	files["new/new_test.go"] = testFile("//go:build full", "TestNew")
	p, err := newPlan(table, mustLoad(t, files))
	if err != nil {
		t.Fatal(err)
	}
	got := map[string][]string{}
	for _, part := range table {
		got[part.name] = testsOf(p[&part.steps[0]])
	}
	want := map[string][]string{
		"quick": {"TestFast"},
		"ci":    {"TestSlow", "FuzzB", "TestRoot", "ExampleRun", "TestNew"},
		"long":  {"TestB", "TestSlow/x/y", "FuzzB"},
		"race":  {"TestFast", "TestSlow", "TestRoot"},
	}
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got the tests %v, want %v", got, want)
	}
	wantFlags := []string{"-test.run=^(TestSlow|TestRoot)$", "-test.skip=^TestSlow$/^x$/^y$"}
	if got := testFlags(p[&table[1].steps[0]], "a"); !slices.Equal(got, wantFlags) {
		t.Errorf("CI has the flags %q, want %q", got, wantFlags)
	}
}

func TestInconsistentTableIsAnError(t *testing.T) {
	for want, change := range map[string]func([]part){
		"long: ./a TestFast already belongs to quick": func(table []part) { table[2].steps[0].owns = []string{"./a TestFast"} },
		"./ab ExampleRun runs in no tier":             func(table []part) { table[1].steps[0].rest = []string{"./a/..."} },
		"quick: no test matches ./a TestRoot":         func(table []part) { table[0].steps[0].owns = []string{"./a TestRoot"} },
		"long: only repeats can exclude":              func(table []part) { table[2].steps[0].owns = []string{"./a/b -TestB/x"} },
		"ci: rest cannot name subtests":               func(table []part) { table[1].steps[0].rest = []string{"./... -TestRoot/x"} },
	} {
		table := sampleTable()
		change(table)
		if _, err := newPlan(table, mustLoad(t, sampleFiles())); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

func TestFileThatNoTierCompilesIsAnError(t *testing.T) {
	for _, constraint := range []string{"full && long", "!full", "race"} {
		_, err := loadTree(fstest.MapFS{"a/a_test.go": testFile("//go:build "+constraint, "TestA")})
		if err == nil || !strings.Contains(err.Error(), "a/a_test.go runs in no tier") {
			t.Errorf("%s: got error %v, want one that names the file", constraint, err)
		}
	}
	_, err := loadTree(fstest.MapFS{"a/go.mod": file("module other"), "a/b/b_test.go": testFile("", "TestB")})
	if err == nil || !strings.Contains(err.Error(), "a/b/b_test.go runs in no tier") {
		t.Errorf("got error %v, want one that names the file in the other module", err)
	}
}

func TestRealTableIsValid(t *testing.T) {
	root := os.DirFS("../..")
	loaded, err := loadTree(root)
	if err == nil {
		_, err = newPlan(table, loaded)
	}
	if err != nil {
		t.Fatal(err)
	}
	script := ""
	for _, p := range table {
		if selected, _ := selectParts(table, []string{p.name}); len(selected) != 1 {
			t.Errorf("the name %s selects %d parts", p.name, len(selected))
		}
		if group, _, _ := strings.Cut(p.name, "-"); (group == string(quick) || group == string(ci) || p.tier != release) && group != string(p.tier) {
			t.Errorf("%s is in the tier %s, but .ci/run runs the groups quick and ci", p.name, p.tier)
		}
		for _, name := range slices.Concat(p.readPaths(), strings.Fields(p.subject), computing) {
			if _, err := os.Stat("../../" + name); err != nil {
				t.Errorf("%s: %v", p.name, err)
			}
		}
		for _, s := range p.steps {
			script += s.script + "\n"
		}
	}
	if output, err := exec.Command("bash", "-n", "-c", script).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, output)
	}
}

func TestEveryRotatingPartFitsIntoTheCheck(t *testing.T) {
	left := checkMinutes
	for _, p := range table {
		if p.tier == release && !p.rotates() {
			left -= p.minutes
		}
	}
	for _, p := range table {
		if p.tier == release && p.minutes == 0 {
			t.Errorf("%s has no estimate", p.name)
		}
		if p.rotates() && p.minutes > left {
			t.Errorf("%s takes %d minutes, but only %d are left for the rotation; divide it, or shorten the other parts",
				p.name, p.minutes, left)
		}
	}
}
