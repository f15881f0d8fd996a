package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"trine/tests/support/testsize"
)

// test is a top-level test in a binary that contains the mutants.
type test struct {
	name   string
	label  string // with its package and size
	binary string
	large  bool // whether it runs with its large size
	dir    string
	broker string // the trine binary with the mutants, if the test can start one

	// measure sets these from a run without mutants.
	cost    usage
	reaches map[int]bool
}

// result is the outcome of one run of a test.
type result struct {
	usage
	failure string // empty if the test passed
	reached map[int]bool
}

// builder compiles test binaries with an overlay.
type builder struct{ root, overlay, scratch string }

// packageLabel returns a name such as "core/lease" or "sim (large)".
func packageLabel(pkg string, large bool) string {
	label := strings.TrimPrefix(strings.TrimPrefix(pkg, "./"), "internal/")
	if large {
		label += " (large)"
	}
	return label
}

// tests compiles a package, and returns the tests that need only Go.
func (b builder) tests(pkg string, large bool) ([]*test, error) {
	label := packageLabel(pkg, large)
	binary := filepath.Join(b.scratch, strings.ReplaceAll(label, "/", "-")+".test")
	if _, err := goCommand(b.root, "test", "-c", "-vet=off", "-ldflags=-w", "-overlay", b.overlay, "-o", binary, pkg); err != nil {
		return nil, err
	}
	if _, err := os.Stat(binary); errors.Is(err, os.ErrNotExist) {
		return nil, nil // the package has no tests
	}
	names, err := exec.Command(binary, "-test.list", "^(Test|Fuzz)").Output()
	if err != nil {
		return nil, fmt.Errorf("failed to list the tests of %s: %w", pkg, err)
	}
	broker, err := b.broker(pkg)
	if err != nil {
		return nil, err
	}
	var tests []*test
	for _, name := range strings.Fields(string(names)) {
		tests = append(tests, &test{name: name, label: label + " " + name, large: large,
			binary: binary, dir: filepath.Join(b.root, pkg), broker: broker})
	}
	return tests, nil
}

// broker builds the trine binary with the mutants and returns its path, if a package's tests start brokers.
func (b builder) broker(pkg string) (string, error) {
	imports, err := goCommand(b.root, "list", "-f", "{{.TestImports}} {{.XTestImports}}", pkg)
	if err != nil || !strings.Contains(imports, "trine/tests/support/nodes") {
		return "", err
	}
	binary := filepath.Join(b.scratch, "trine")
	_, err = goCommand(b.root, "build", "-buildvcs=false", "-ldflags=-w", "-overlay", b.overlay, "-o", binary, "./cmd/trine")
	return binary, err
}

// measure runs the test without mutants, to learn its cost and the mutants that would make a difference to it. A test
// that fails then, for example because it counts the allocations of the switches, catches nothing.
func (t *test) measure() error {
	r, err := t.run(nil, usage{cpu: time.Hour, idle: 10 * time.Minute})
	if r.failure != "" {
		log.Printf("warning: omitting %s, which fails without any mutant: %s", t.label, r.failure)
		return nil
	}
	t.cost, t.reaches = r.usage, r.reached
	return err
}

// limit returns the times after which a run counts as an endless loop or a deadlock.
func (t *test) limit() usage {
	return usage{cpu: 5*t.cost.cpu + 500*time.Millisecond, idle: 3*t.cost.idle + time.Second}
}

// run runs the test with some mutants enabled, with limits on its time and 8 GiB of memory.
func (t *test) run(mutants []*mutant, limit usage) (result, error) {
	var enabled []string
	for _, m := range mutants {
		enabled = append(enabled, strconv.Itoa(m.index))
	}
	scratch, err := os.MkdirTemp("", "m") // a short name, because tests create sockets in it
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(scratch)
	reached := filepath.Join(scratch, "reached")
	if err := os.WriteFile(reached, nil, 0o600); err != nil {
		return result{}, err
	}
	cmd := exec.Command("sh", "-c", `ulimit -d 8388608; exec "$@"`, "sh", t.binary, "-test.run", "^"+t.name+"$", "-test.failfast")
	var output strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.dir, &output, &output
	// The simulator's variables would select other seeds than those of CI.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SIM_") })
	cmd.Env = append(cmd.Env, "MUTANTS_ENABLED="+strings.Join(enabled, " "), "MUTANTS_REACHED="+reached, "TMPDIR="+scratch,
		"TRINE_TEST_BINARY="+t.broker, "GOMAXPROCS=1", "GOGC=400", "RAPID_SEED=1", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s")
	if t.large {
		cmd.Env = append(cmd.Env, testsize.Large)
	}
	r := result{reached: map[int]bool{}}
	r.usage, r.failure, err = supervise(cmd, limit)
	switch {
	case cmd.ProcessState == nil:
		return result{}, err
	case cmd.ProcessState.Success():
		r.failure = ""
	case r.failure != "":
	case cmd.ProcessState.Exited():
		r.failure = summarize(output.String())
	default:
		return result{}, fmt.Errorf("%s was interrupted after %v of CPU time: %w", t.label, r.cpu, err)
	}
	numbers, err := os.ReadFile(reached)
	for _, field := range strings.Fields(string(numbers)) {
		n, _ := strconv.Atoi(field)
		r.reached[n] = true
	}
	return r, err
}

// testMessage matches a panic, and what a test has logged or reported.
var testMessage = regexp.MustCompile(`(?m)(^panic: |^fatal error: |\w+\.go:\d+: ).*`)

// summarize returns the first and the last message of a failed test. Either can be a mere log entry.
func summarize(output string) string {
	switch all := testMessage.FindAllString(output, -1); len(all) {
	case 0:
		return fmt.Sprintf("%.150q", output)
	case 1:
		return fmt.Sprintf("%.150s", all[0])
	default:
		return fmt.Sprintf("%.150s ... %.150s", all[0], all[len(all)-1])
	}
}
