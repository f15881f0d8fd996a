package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// partTimeout ends a part that hangs, so that the others still run.
const partTimeout = 90 * time.Minute

var (
	list = flag.Bool("list", false, "print the table without running anything")
	try  = flag.Bool("try", false, "run the parts even if the work tree has changes, and do not record their results")
)

func main() {
	flag.Parse()
	signals := []os.Signal{syscall.SIGINT, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, _ := signal.NotifyContext(context.Background(), signals...)
	if err := run(ctx, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// run runs the named parts and groups, or all. It returns nil only if every part in its table has passed.
func run(ctx context.Context, names []string) error {
	selected, err := selectParts(names)
	if err != nil {
		return err
	}
	history, err1 := git("rev-list", "HEAD")
	dir, err2 := git("rev-parse", "--path-format=absolute", "--git-common-dir")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	commits, shown := strings.Fields(history), parts
	if *try {
		shown = selected
		if dir, err = os.MkdirTemp("", "trine-"); err != nil {
			return err
		}
	} else {
		for _, name := range overrides {
			os.Unsetenv(name)
		}
	}
	j, err := openJournal(filepath.Join(dir, "release-check"), commits)
	if err != nil {
		return err
	}
	if !*list {
		if err := errors.Join(checkTree(j.commit), j.lock()); err != nil {
			return err
		}
		err = runParts(ctx, j, selected)
	}
	return errors.Join(err, j.printTable(os.Stdout, shown))
}

func selectParts(names []string) ([]part, error) {
	matches := func(p part, name string) bool { return strings.HasPrefix(p.name+"-", name+"-") }
	for _, name := range names {
		if !slices.ContainsFunc(parts, func(p part) bool { return matches(p, name) }) {
			return nil, fmt.Errorf("unknown part or group %q; -list prints them", name)
		}
	}
	return slices.DeleteFunc(slices.Clone(parts), func(p part) bool {
		return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return matches(p, name) })
	}), nil
}

// runParts runs the parts that have not passed on this commit. A failure does not stop it.
func runParts(ctx context.Context, j *journal, selected []part) error {
	for _, p := range selected {
		if j.passed(p) {
			continue
		}
		start := time.Now()
		r := result{Commit: j.commit, Part: p.name, Outcome: passed, Log: j.nextLog(p)}
		fmt.Printf("%s  %s, about %d min; log: %s\n", start.Format(time.TimeOnly), p.name, p.minutes, j.path(r.Log))
		failure := runPart(ctx, p, j.path(r.Log))
		r.Duration = time.Since(start).Round(time.Second)
		stop := errors.Join(context.Cause(ctx), checkTree(j.commit))
		switch {
		case stop != nil:
			r.Outcome = interrupted
		case failure != nil:
			r.Outcome = failed
			fmt.Printf("%s  %s failed: %v\n", time.Now().Format(time.TimeOnly), p.name, failure)
		}
		if err := errors.Join(stop, j.add(r)); err != nil {
			return err
		}
	}
	return nil
}

// notRun matches what go test and gotestsum print, with exit status 0, for a skipped test or a pattern that selects none.
var notRun = regexp.MustCompile(`(?m)^(=== SKIP: .*| *--- SKIP: .*|ok .*\[no tests to run\])`)

func runPart(ctx context.Context, p part, logPath string) error {
	log, err := os.Create(logPath)
	if err != nil {
		return err
	}
	defer log.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, partTimeout, fmt.Errorf("timed out after %v", partTimeout))
	defer cancel()
	cmd := exec.Command("bash", "-c", prelude+p.script)
	cmd.Stdout, cmd.Stderr = log, log
	if err := supervise(ctx, cmd); err != nil {
		return err
	}
	output, err := os.ReadFile(logPath)
	if line := notRun.Find(output); line != nil {
		return fmt.Errorf("a test did not run: %s", line)
	}
	return err
}

// checkTree returns an error unless the work tree is exactly the commit for which results are recorded.
func checkTree(commit string) error {
	if *try {
		return nil
	}
	head, err1 := git("rev-parse", "HEAD")
	changes, err2 := git("status", "--porcelain", "--untracked-files=normal")
	switch {
	case err1 != nil || err2 != nil:
		return errors.Join(err1, err2)
	case head != commit:
		return fmt.Errorf("HEAD moved from %.8s to %.8s during the check; run it again", commit, head)
	case changes != "":
		return fmt.Errorf("the work tree has changes; commit or remove them:\n%s", changes)
	}
	return nil
}

func git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w", args[0], err)
	}
	return strings.TrimRight(string(output), "\n"), nil
}
