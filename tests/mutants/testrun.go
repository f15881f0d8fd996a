package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// test is a top-level test in a binary that contains the mutants.
type test struct {
	name   string
	label  string // with its package and tier
	binary string
	dir    string

	// measure sets these from a run without mutants.
	cost    time.Duration
	reaches map[int]bool
}

// result is the outcome of one run of a test.
type result struct {
	failure string // empty if the test passed
	cpu     time.Duration
	reached map[int]bool
}

// builder compiles test binaries with an overlay.
type builder struct{ root, overlay, scratch string }

// packageLabel returns a name such as "core/lease" or "sim (full)".
func packageLabel(pkg, tags string) string {
	label := strings.TrimPrefix(pkg, "./internal/")
	if tags != "" {
		label += " (" + tags + ")"
	}
	return label
}

// tests compiles a package, and returns its tests. tags is empty for the tier of `make test`.
func (b builder) tests(pkg, tags string) ([]*test, error) {
	label := packageLabel(pkg, tags)
	binary := filepath.Join(b.scratch, strings.ReplaceAll(label, "/", "-")+".test")
	if _, err := goCommand(b.root, "test", "-c", "-vet=off", "-overlay", b.overlay, "-tags", tags, "-o", binary, pkg); err != nil {
		return nil, err
	}
	if _, err := os.Stat(binary); errors.Is(err, os.ErrNotExist) {
		return nil, nil // the package has no tests
	}
	names, err := exec.Command(binary, "-test.list", "^(Test|Fuzz)").Output()
	if err != nil {
		return nil, fmt.Errorf("failed to list the tests of %s: %w", pkg, err)
	}
	var tests []*test
	for _, name := range strings.Fields(string(names)) {
		tests = append(tests, &test{name: name, label: label + " " + name, binary: binary, dir: filepath.Join(b.root, pkg)})
	}
	return tests, nil
}

// measure runs the test without mutants, to learn its cost and the mutants that would make a difference to it.
func (t *test) measure() error {
	r, err := t.run(nil, time.Hour)
	if err != nil {
		return err
	}
	if r.failure != "" {
		return fmt.Errorf("%s fails without any mutant: %s", t.label, r.failure)
	}
	t.cost, t.reaches = r.cpu, r.reached
	return nil
}

// limit returns the CPU time after which a run counts as an endless loop. Unlike elapsed time, CPU time hardly
// depends on the load of the machine.
func (t *test) limit() time.Duration { return 5*t.cost + 2*time.Second }

// run runs the test with some mutants enabled, with a limit on its CPU time and 8 GiB of memory.
func (t *test) run(mutants []*mutant, limit time.Duration) (result, error) {
	var enabled []string
	for _, m := range mutants {
		enabled = append(enabled, strconv.Itoa(m.index))
	}
	reached := t.binary + ".reached"
	if err := os.WriteFile(reached, nil, 0o600); err != nil {
		return result{}, err
	}
	limit = limit.Truncate(time.Second)
	script := fmt.Sprintf(`ulimit -t %.0f; ulimit -d 8388608; exec "$@"`, limit.Seconds())
	cmd := exec.Command("sh", "-c", script, "sh", t.binary, "-test.run", "^"+t.name+"$", "-test.failfast")
	cmd.Dir = t.dir
	// The simulator's variables would select other seeds than those of CI.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SIM_") })
	cmd.Env = append(cmd.Env, "MUTANTS_ENABLED="+strings.Join(enabled, " "), "MUTANTS_REACHED="+reached,
		"GOMAXPROCS=1", "GOGC=400", "RAPID_SEED=1", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s")
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		return result{}, err
	}
	r := result{cpu: cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), reached: map[int]bool{}}
	switch {
	case err == nil:
	case cmd.ProcessState.Exited():
		r.failure = summarize(string(output))
	case r.cpu > limit/2: // the kernel enforces the limit by samples, which are inexact under load
		r.failure = fmt.Sprintf("exceeded %v of CPU time", limit)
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
