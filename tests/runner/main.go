package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

const usage = `Usage:
  testrunner run [flags] PART...       run parts or groups of tests/runner/table.go, such as quick, ci or sim
  testrunner list [SELECTION]          print the parts that run each test, such as those of ./internal/drill
  testrunner release [flags] [PART...] run the release check, or some of its parts, and record the results
  testrunner summary [flags]           print the times and the summary of .ci/run

The flag -h describes the flags of a command.`

// resultsVariable names a directory that collects the results of several runs, for one summary at the end.
const resultsVariable = "TRINE_TEST_RESULTS"

// timesShown is the number of packages, and of tests, whose times are printed.
const timesShown = 30

// errReported is a failure that the output has described already. The summary then remains the last line.
var errReported = errors.New("tests failed")

func main() {
	signals := []os.Signal{syscall.SIGINT, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, _ := signal.NotifyContext(context.Background(), signals...)
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, usage)
		os.Exit(2)
	}
	var err error
	switch command, args := os.Args[1], os.Args[2:]; command {
	case "run":
		err = runCommand(ctx, args)
	case "list":
		err = listCommand(args)
	case "release":
		err = releaseCommand(ctx, args)
	case "summary":
		err = summaryCommand(args)
	case "wrap":
		err = wrap(args[0], args[1:])
		if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.Exited() {
			os.Exit(exit.ExitCode())
		}
	default:
		err = fmt.Errorf("unknown command %q\n%s", command, usage)
	}
	if err != nil {
		if err != errReported {
			fmt.Fprintln(os.Stderr, "error:", err)
		}
		os.Exit(1)
	}
}

func loadPlan() (*tree, plan, error) {
	files := os.DirFS(".")
	if err := requireRoot(files); err != nil {
		return nil, nil, err
	}
	t, err := loadTree(files)
	if err != nil {
		return nil, nil, err
	}
	p, err := newPlan(table, t)
	return t, p, err
}

func runCommand(ctx context.Context, args []string) error {
	s := &session{}
	flags := flag.NewFlagSet("run", flag.ExitOnError)
	only := flags.String("only", "", "a `selection` such as './internal/drill TestShort*'; other tests and all scripts are omitted")
	flags.BoolVar(&s.goOnly, "go-only", false, "omit all scripts, and the tests with the build tag full")
	flags.DurationVar(&s.fuzzTime, "fuzztime", 20*time.Second, "time for each fuzz target")
	_ = flags.Parse(args) // it exits on an error
	parts, err := selectParts(table, flags.Args())
	if err != nil || len(parts) == 0 {
		return cmp.Or(err, errors.New("specify a part or a group, such as quick or ci"))
	}
	if s.tree, s.plan, err = loadPlan(); err != nil {
		return err
	}
	s.scripts = !s.goOnly && *only == ""
	s.plan.keep(func(t *test) bool { return !s.goOnly || !t.full })
	if s.goOnly { // with the small size, a repetition would add nothing
		s.plan.dropRepetitions(parts)
	}
	if *only != "" {
		if err := s.plan.restrict(parts, *only); err != nil {
			return fmt.Errorf("invalid -only for %s: %w", strings.Join(flags.Args(), " "), err)
		}
	}
	if s.scratch, err = os.MkdirTemp("", "trine-tests-"); err != nil {
		return err
	}
	defer os.RemoveAll(s.scratch)
	collected := os.Getenv(resultsVariable)
	os.Unsetenv(resultsVariable)
	if s.report, err = openReport(cmp.Or(collected, s.scratch), os.Stdout); err != nil {
		return err
	}
	s.runParts(ctx, parts)
	if collected == "" && ctx.Err() == nil {
		if !s.goOnly && parts[len(parts)-1].tier != quick {
			s.report.fail(s.report.printTimes(timesShown))
		}
		s.report.fail(s.report.printSummary())
	}
	return errors.Join(s.report.err, context.Cause(ctx))
}

func listCommand(args []string) error {
	t, p, err := loadPlan()
	if err != nil {
		return err
	}
	listed, err := choose(t.tests, cmp.Or(strings.TrimSpace(strings.Join(args, " ")), "./..."))
	if err != nil {
		return err
	}
	parts := map[*test][]string{}
	for _, part := range table {
		for i := range part.steps {
			for _, c := range p[&part.steps[i]] {
				parts[c.test] = append(parts[c.test], part.name)
			}
		}
	}
	for _, c := range listed {
		fmt.Printf("%s: %s\n", c.test, strings.Join(slices.Compact(parts[c.test]), " "))
	}
	return nil
}

func loadCheck(trial bool) (*check, error) {
	t, p, err := loadPlan()
	if err != nil {
		return nil, err
	}
	return newCheck(t, p, trial)
}

func releaseCommand(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("release", flag.ExitOnError)
	list := flags.Bool("list", false, "print the table without running anything")
	trial := flags.Bool("try", false, "run the parts even if the work tree has changes, and do not record their results")
	_ = flags.Parse(args) // it exits on an error
	c, err := loadCheck(*trial)
	if err != nil {
		return err
	}
	if *list {
		return c.printTable(os.Stdout, c.candidates)
	}
	return c.run(ctx, flags.Args())
}

func summaryCommand(args []string) error {
	flags := flag.NewFlagSet("summary", flag.ExitOnError)
	rows := flags.Int("n", timesShown, "number of packages and tests whose times are printed")
	record := flags.Bool("record", false, "record a pass for the release check")
	commit := flags.String("commit", "", "for -record, the commit on whose clean checkout the tests started")
	_ = flags.Parse(args) // it exits on an error
	r, err1 := openReport(cmp.Or(os.Getenv(resultsVariable), "bin/test-results"), os.Stdout)
	parts, err2 := selectParts(table, []string{string(quick), string(ci)})
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if err := r.printTimes(*rows); err != nil {
		return err
	}
	elapsed, failure := r.requirePassed(parts)
	fmt.Printf("\nThe tests took %v. Their output and times are in %s.\n", elapsed, r.dir)
	if failure != nil {
		fmt.Println("error:", failure)
	} else if *record {
		c, err := loadCheck(false)
		if err == nil {
			err = c.recordCI(*commit, elapsed)
		}
		if err != nil {
			fmt.Println("This run does not count for the release check:", err)
		}
	}
	if err := r.printSummary(); err != nil || failure == nil {
		return err
	}
	return errReported
}
