package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"trine/tests/support/testsize"
)

var goCommand = cmp.Or(os.Getenv("GO"), "go")

// lessGC saves CPU time in the go command, in its tools, and in the tests that mostly compute.
const lessGC = "GOGC=400"

// session runs parts in the work tree.
type session struct {
	tree     *tree
	plan     plan
	report   *report
	scratch  string
	goOnly   bool // whether to run only the tests that need nothing but Go, with their small size
	scripts  bool // whether to run the steps that are scripts
	fuzzTime time.Duration

	brokers sync.Mutex // is held while a broker is built
}

// runParts runs the parts in order. A failure does not stop it, and is recorded in the report.
func (s *session) runParts(ctx context.Context, parts []*part) {
	var background sync.WaitGroup
	for _, p := range parts {
		if p.background {
			background.Go(func() { s.runPart(ctx, p) })
		} else {
			s.runPart(ctx, p)
		}
	}
	background.Wait()
}

func (s *session) runPart(ctx context.Context, p *part) {
	for i := range p.steps {
		st := &p.steps[i]
		if st.script != "" && !s.scripts || st.script == "" && len(s.plan[st]) == 0 {
			continue
		}
		r := &stepRun{session: s, part: p, step: st, label: p.label(i), dir: filepath.Join(s.scratch, p.name)}
		start := time.Now()
		err := r.run(ctx)
		s.report.addStep(timing{Step: r.label, Start: start, Wall: time.Since(start), CPU: r.cpu}, err)
		if ctx.Err() != nil || err != nil && st.script != "" {
			return
		}
	}
}

// stepRun is one run of a step.
type stepRun struct {
	*session
	part  *part
	step  *step
	label string
	dir   string        // for the temporary files of the part
	cpu   time.Duration // of all commands so far
}

func (r *stepRun) run(ctx context.Context) error {
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	chosen := r.plan[r.step]
	if r.step.script != "" {
		r.report.printf("%s: %s\n", r.label, strings.Join(strings.Fields(r.step.script), " "))
		return r.runScript(ctx)
	}
	r.report.printf("%s: compiling and running %d tests in %d packages\n", r.label, len(chosen), len(directories(chosen)))
	if !r.step.fuzz {
		return r.runTests(ctx, chosen)
	}
	var errs []error
	for _, c := range chosen {
		errs = append(errs, r.runTests(ctx, []choice{c}, "-fuzz=^"+c.name+"$", "-fuzztime="+r.fuzzTime.String()))
	}
	return errors.Join(errs...)
}

// variable returns the value of a variable that scripts and the field env can use.
func (r *stepRun) variable(name string) string {
	return map[string]string{"SCRATCH": r.dir, "PEERS": cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers")}[name]
}

func (r *stepRun) runScript(ctx context.Context) error {
	env := []string{"SCRATCH=" + r.variable("SCRATCH"), "PEERS=" + r.variable("PEERS")}
	if !r.part.background {
		return r.command(ctx, r.report.out, env, "bash", "-euo", "pipefail", "-c", r.step.script)
	}
	var output strings.Builder
	if err := r.command(ctx, &output, env, "bash", "-euo", "pipefail", "-c", r.step.script); err != nil {
		return fmt.Errorf("%w\n%s", err, &output)
	}
	return nil
}

// command runs a program to its end, and counts its CPU time.
func (r *stepRun) command(ctx context.Context, out io.Writer, env []string, args ...string) error {
	if r.part.background {
		args = append([]string{"nice", "-n", "19"}, args...)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), out, out
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	err := cmd.Run()
	if cmd.ProcessState != nil {
		r.cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return err
}

// goTool runs a subcommand of go that compiles, with or without the race detector.
func (r *stepRun) goTool(ctx context.Context, out io.Writer, race bool, subcommand string, args ...string) error {
	env, flags := []string{lessGC}, []string{goCommand, subcommand}
	if race {
		env, flags = append(env, "CGO_ENABLED=1"), append(flags, "-race")
	} else if !r.step.fuzz {
		cache, err := exec.Command(goCommand, "env", "GOCACHE").Output()
		tool, err2 := filepath.Abs("tests/toolexec")
		if err := errors.Join(err, err2); err != nil {
			return err
		}
		flags = append(flags, fmt.Sprintf("-toolexec='%s' '%s/trine-binaries'", tool, strings.TrimSpace(string(cache))))
	}
	return r.command(ctx, out, env, append(flags, args...)...)
}

// broker returns the binary that the tests start. Without it, each package would link its own.
func (r *stepRun) broker(ctx context.Context) (string, error) {
	if binary := os.Getenv("TRINE_TEST_BINARY"); binary != "" && !r.step.racedBroker {
		return binary, nil
	}
	r.brokers.Lock()
	defer r.brokers.Unlock()
	binary := filepath.Join(r.scratch, fmt.Sprint("broker-race-", r.step.racedBroker), "trine")
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	err := r.goTool(ctx, r.report.out, r.step.racedBroker, "build", "-buildvcs=false", "-ldflags=-w", "-o", binary, "./cmd/trine")
	if err != nil {
		return "", fmt.Errorf("failed to build the broker: %w", err)
	}
	return binary, nil
}

func (r *stepRun) runTests(ctx context.Context, chosen []choice, flags ...string) error {
	wrapper, err := r.prepareWrapper(ctx, chosen)
	if err != nil {
		return err
	}
	var packages []string
	if r.part.tier != quick && !r.goOnly {
		packages = append(packages, "-tags=full")
	}
	for _, dir := range directories(chosen) {
		packages = append(packages, "./"+dir)
	}
	if r.step.race { // compile first, because these tests are slow enough without sharing the CPU
		err := r.goTool(ctx, r.report.out, true, "list", append([]string{"-export", "-deps", "-test", "-f={{/**/}}"}, packages...)...)
		if err != nil {
			return err
		}
	}
	parallel, timeout := max(r.step.parallel, 1), "35m"
	if r.step.parallel == manyPackages {
		parallel = runtime.NumCPU() + 3
	}
	if r.part.background || r.part.tier == release {
		timeout = "75m"
	}
	// -count=1, because the test cache does not track the programs that tests start. `make lint` runs go vet.
	flags = append(flags, "-json", "-count=1", "-vet=off", "-timeout="+timeout, "-p="+strconv.Itoa(parallel), "-exec="+wrapper)
	events := r.report.newEvents(r.label)
	err = r.goTool(ctx, events, r.step.race, "test", append(flags, packages...)...)
	// On a developer's machine, a test may lack something such as IPv6.
	return errors.Join(err, events.check(chosen, r.goOnly || r.part.tier == quick))
}

// wrapping tells the wrapper how to run the test binaries of one go test. That command has one set of flags and one
// environment for all packages, and running it once for each package would repeat much of its work.
type wrapping struct {
	Step     string
	Times    string                    // the file to which the wrapper appends a timing
	Packages map[string]wrappedPackage // by absolute directory, without symbolic links
}

type wrappedPackage struct {
	Dir        string
	Flags, Env []string
}

// prepareWrapper returns the value of the flag -exec that runs the chosen tests.
func (r *stepRun) prepareWrapper(ctx context.Context, chosen []choice) (string, error) {
	dirs := directories(chosen)
	var env []string
	for entry := range strings.FieldsSeq(r.step.env) {
		env = append(env, os.Expand(entry, r.variable))
	}
	if !r.step.small && !r.goOnly && r.part.tier != quick {
		env = append(env, testsize.Large)
	}
	if r.tree.testDependencies(dirs)["tests/support/nodes"] {
		binary, err := r.broker(ctx)
		if err != nil {
			return "", err
		}
		env = append(env, "TRINE_TEST_BINARY="+binary)
	}
	root, err1 := workingDirectory()
	self, err2 := os.Executable()
	w := wrapping{Step: r.label, Times: r.report.path(timesFile), Packages: map[string]wrappedPackage{}}
	for _, dir := range dirs {
		p := wrappedPackage{Dir: dir, Flags: testFlags(chosen, dir), Env: env}
		if !r.step.race && slices.ContainsFunc(computing, func(prefix string) bool { return within(dir, prefix) }) {
			p.Env = append(slices.Clone(env), lessGC)
		}
		w.Packages[filepath.Join(root, dir)] = p
	}
	file := filepath.Join(r.dir, "wrapping.json")
	text, err3 := json.Marshal(w)
	return fmt.Sprintf("'%s' wrap '%s'", self, file), errors.Join(err1, err2, err3, os.WriteFile(file, text, 0o644))
}

func workingDirectory() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// wrap runs a test binary for go test -exec, in the directory of its package.
func wrap(file string, command []string) error {
	var w wrapping
	text, err1 := os.ReadFile(file)
	dir, err2 := workingDirectory()
	if err := errors.Join(err1, err2, json.Unmarshal(text, &w)); err != nil {
		return err
	}
	p, ok := w.Packages[dir]
	if !ok {
		return fmt.Errorf("no tests were chosen in %s", dir)
	}
	os.Unsetenv("GOGC") // some tests measure the memory use of a broker
	cmd := exec.Command(command[0], append(command[1:], p.Flags...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), p.Env...), os.Stdout, os.Stderr
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGQUIT, syscall.SIGTERM) // go test sends SIGQUIT to a binary that hangs
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s) // it may have exited already
		}
	}()
	err := cmd.Wait()
	cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return errors.Join(err, appendJSON(w.Times, timing{Step: w.Step, Package: p.Dir, Start: start, Wall: time.Since(start), CPU: cpu}))
}
