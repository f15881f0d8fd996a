package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"
)

// The files of a report. Both have one JSON object on each line.
const (
	eventsFile = "events.json" // the events of go test -json
	timesFile  = "times.json"  // timings
)

// timing is the cost of a step, of one of its packages, or of one of its tests.
type timing struct {
	Step          string
	Package, Test string    `json:",omitempty"`
	Start         time.Time `json:",omitzero"`
	Wall          time.Duration
	CPU           time.Duration `json:",omitempty"` // including child processes; unknown for a test
	Failed        bool          `json:",omitempty"` // only for a step
}

// report is a directory with the results of one or more runs.
type report struct {
	dir string
	out io.Writer

	mu     sync.Mutex
	events *os.File
	err    error // the failed steps, and any failure to write the report
}

func openReport(dir string, out io.Writer) (*report, error) {
	dir, err := filepath.Abs(dir)
	if err := errors.Join(err, os.MkdirAll(dir, 0o755)); err != nil {
		return nil, err
	}
	r := &report{dir: dir, out: out}
	r.events, err = os.OpenFile(r.path(eventsFile), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	return r, err
}

func (r *report) path(name string) string { return filepath.Join(r.dir, name) }

func (r *report) printf(format string, args ...any) {
	fmt.Fprint(r.out, time.Now().Format(time.TimeOnly)+"  "+fmt.Sprintf(format, args...))
}

func (r *report) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.err = errors.Join(r.err, err)
	}
}

// event is a line of go test -json.
type event struct {
	Time        time.Time `json:",omitzero"`
	Action      string
	Package     string  `json:",omitempty"`
	Test        string  `json:",omitempty"`
	Output      string  `json:",omitempty"`
	Elapsed     float64 `json:",omitempty"`
	FailedBuild string  `json:",omitempty"`
}

func (r *report) addEvent(e event) { r.fail(json.NewEncoder(r.events).Encode(e)) }

// addStep records a finished step. The summary shows its failure like that of a package.
func (r *report) addStep(t timing, failure error) {
	t.Failed = failure != nil
	r.fail(appendJSON(r.path(timesFile), t))
	if failure != nil {
		r.printf("FAIL  %s: %v\n", t.Step, failure)
		r.addEvent(event{Time: time.Now(), Action: "output", Package: t.Step, Output: failure.Error() + "\n"})
		r.addEvent(event{Time: time.Now(), Action: "fail", Package: t.Step})
		r.fail(fmt.Errorf("%s failed", t.Step))
	}
}

// events receives the output of one go test -json.
type events struct {
	report   *report
	step     string
	partial  []byte
	outcomes map[string]string // by package and test, as in "./a TestB/c"
	failed   []string
	skipped  []string
}

func (r *report) newEvents(step string) *events {
	return &events{report: r, step: step, outcomes: map[string]string{}}
}

func (es *events) Write(data []byte) (int, error) {
	es.partial = append(es.partial, data...)
	for {
		line, rest, complete := bytes.Cut(es.partial, []byte("\n"))
		if !complete {
			return len(data), nil
		}
		es.partial = rest
		var e event
		switch {
		case json.Unmarshal(line, &e) != nil:
			fmt.Fprintf(es.report.out, "%s\n", line)
		case e.Package == "": // the compiler's output
			fmt.Fprint(es.report.out, e.Output)
		default:
			es.add(e)
		}
	}
}

func (es *events) add(e event) {
	dir := strings.TrimPrefix(e.Package, module+"/")
	// gotestsum keeps one result for each package name, so a later step would otherwise hide a crash in an earlier one.
	e.Package += " [" + es.step + "]"
	es.report.addEvent(e)
	if e.Action != "pass" && e.Action != "fail" && e.Action != "skip" {
		return
	}
	name := strings.TrimSpace("./" + dir + " " + e.Test)
	es.outcomes[name] = e.Action
	elapsed := time.Duration(e.Elapsed * float64(time.Second))
	switch e.Action {
	case "fail":
		es.failed = append(es.failed, name)
	case "skip":
		es.skipped = append(es.skipped, name)
	}
	if e.Test == "" {
		es.report.printf("%s  %s (%v)\n", strings.ToUpper(e.Action), name, elapsed.Round(time.Second/10))
	} else if !strings.Contains(e.Test, "/") {
		es.report.fail(appendJSON(es.report.path(timesFile), timing{Step: es.step, Package: dir, Test: e.Test, Wall: elapsed}))
	}
}

// check returns an error that names the tests that have failed, were skipped or did not run.
func (es *events) check(chosen []choice, allowSkips bool) error {
	var errs []error
	for _, name := range es.failed {
		errs = append(errs, errors.New("failed: "+name))
	}
	if !allowSkips {
		for _, name := range es.skipped {
			errs = append(errs, errors.New("skipped: "+name))
		}
	}
	for _, c := range chosen {
		for _, name := range c.names() {
			// A package that has crashed or does not compile has been reported already.
			if name = "./" + c.dir + " " + name; es.outcomes[name] == "" && es.outcomes["./"+c.dir] == "pass" {
				errs = append(errs, errors.New("did not run: "+name))
			}
		}
	}
	return errors.Join(errs...)
}

// appendJSON adds a line to a file. Several processes can do so at once.
func appendJSON(file string, value any) error {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(value), f.Close())
}

// readJSON returns the lines of a file, or nothing if it does not exist.
func readJSON[T any](file string) (values []T, err error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for lines := json.NewDecoder(bytes.NewReader(text)); lines.More(); {
		var value T
		if err := lines.Decode(&value); err != nil {
			return nil, fmt.Errorf("%s: %w; remove the damaged line", file, err)
		}
		values = append(values, value)
	}
	return values, err
}

// printTimes prints the cost of all steps, and of the most expensive packages and tests.
func (r *report) printTimes(rows int) error {
	timings, err := readJSON[timing](r.path(timesFile))
	var steps, packages, tests []timing
	inTests := map[string]time.Duration{}
	for _, t := range timings {
		switch {
		case t.Package == "":
			steps = append(steps, t)
		case t.Test == "":
			packages = append(packages, t)
			inTests[t.Step] += t.CPU
		case t.Wall >= time.Second:
			tests = append(tests, t)
		}
	}
	slices.SortStableFunc(steps, func(a, b timing) int { return a.Start.Compare(b.Start) })
	slices.SortStableFunc(packages, func(a, b timing) int { return cmp.Compare(b.CPU, a.CPU) })
	slices.SortStableFunc(tests, func(a, b timing) int { return cmp.Compare(b.Wall, a.Wall) })
	seconds := func(d time.Duration) time.Duration { return d.Round(time.Second) }
	w := tabwriter.NewWriter(r.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nSTEP\tSTART\tTIME\tCPU IN TESTS\tCPU IN BUILDS AND SCRIPTS")
	for _, t := range steps {
		fmt.Fprintf(w, "%s\t%v\t%v\t%v\t%v\n", t.Step, seconds(t.Start.Sub(steps[0].Start)), seconds(t.Wall),
			seconds(inTests[t.Step]), seconds(t.CPU-inTests[t.Step]))
	}
	fmt.Fprintln(w, "\nCPU\tTIME\tSTEP\tPACKAGE")
	for _, t := range packages[:min(rows, len(packages))] {
		fmt.Fprintf(w, "%v\t%v\t%s\t./%s\n", seconds(t.CPU), seconds(t.Wall), t.Step, t.Package)
	}
	fmt.Fprintln(w, "\nTIME\tSTEP\tTEST")
	for _, t := range tests[:min(rows, len(tests))] {
		fmt.Fprintf(w, "%v\t%s\t./%s %s\n", seconds(t.Wall), t.Step, t.Package, t.Test)
	}
	return errors.Join(err, w.Flush())
}

// printSummary prints the output of the failed tests, and the numbers of tests and failures.
func (r *report) printSummary() error {
	cmd := exec.Command(goCommand, "tool", "gotestsum", "--format=none", "--raw-command", "--", "cat", r.path(eventsFile))
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), lessGC), r.out, r.out
	return cmd.Run()
}

// requirePassed returns an error unless all steps of the parts have passed and no test was skipped. It also returns
// the time from the start of the first step to the end of the last.
func (r *report) requirePassed(parts []*part) (time.Duration, error) {
	timings, err1 := readJSON[timing](r.path(timesFile))
	events, err2 := readJSON[event](r.path(eventsFile))
	errs := []error{err1, err2}
	steps := slices.DeleteFunc(timings, func(t timing) bool { return t.Package != "" })
	for _, p := range parts {
		for i := range p.steps {
			switch n := slices.IndexFunc(steps, func(t timing) bool { return t.Step == p.label(i) }); {
			case n < 0:
				errs = append(errs, fmt.Errorf("%s did not run", p.label(i)))
			case steps[n].Failed:
				errs = append(errs, fmt.Errorf("%s failed", p.label(i)))
			}
		}
	}
	for _, e := range events {
		if e.Action == "skip" {
			errs = append(errs, fmt.Errorf("%s %s was skipped", e.Package, e.Test))
		}
	}
	var elapsed time.Duration
	for _, first := range steps {
		for _, last := range steps {
			elapsed = max(elapsed, last.Start.Add(last.Wall).Sub(first.Start))
		}
	}
	return elapsed.Round(time.Second), errors.Join(errs...)
}
