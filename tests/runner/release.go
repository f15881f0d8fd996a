package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// partTimeout ends a part that hangs, so that the others still run.
const partTimeout = 90 * time.Minute

// overrides are the environment variables that would test another binary, or less than a part says.
var overrides = []string{"TRINE", "TRINE_TEST_BINARY", "SIM_SEED", "SIM_SEEDS", "SIM_SHARDS", "LAYOUTS", "CLIENTS", "SUITE_ARGS",
	"HA_CLIENTS", "HA_CPU_LOAD", "SEQUENCE_SEEDS", "SEQUENCE_SCRIPT", "TRINE_PREVIOUS_BINARY", "WORKLOAD_SEEDS", "CHURN_KINDS",
	"CONSOLE_STORY"}

// check is the release check of one commit.
type check struct {
	*journal
	commit, product string
	candidates      []*candidate // the first one stands for .ci/run, which records its own result
	trial           bool         // whether the work tree may have changes, and the results are discarded
}

func newCheck(t *tree, p plan, trial bool) (*check, error) {
	commit, err1 := git("rev-parse", "HEAD")
	tracked, err2 := git("ls-files", "-z")
	dir, err3 := journalDirectory(trial)
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(strings.Split(tracked, "\x00"), func(name string) bool {
		_, err := os.Stat(name) // a work tree with changes can lack tracked files
		return err != nil
	})
	files, err1 := newSnapshot(t, names)
	j, err2 := openJournal(dir)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	c := &check{journal: j, commit: commit, product: files.productKey(), trial: trial}
	for i := range table {
		if part := &table[i]; part.tier == release {
			c.candidates = append(c.candidates, &candidate{part: part, key: files.partKey(part, p), subjectKey: files.subjectKey(part)})
		}
	}
	rotate(c.candidates, j.results, c.product)
	wholeCI := &candidate{part: &part{name: ".ci/run", tier: ci, minutes: 50}, key: files.treeKey(), reason: "always"}
	c.candidates = slices.Insert(c.candidates, 0, wholeCI)
	return c, nil
}

func journalDirectory(trial bool) (string, error) {
	if trial {
		return os.MkdirTemp("", "trine-check-")
	}
	if dir := os.Getenv("RELEASE_RESULTS"); dir != "" {
		return filepath.Abs(dir)
	}
	dir, err := git("rev-parse", "--path-format=absolute", "--git-common-dir")
	return filepath.Join(dir, "release-check"), err
}

// run runs the named parts and groups, or else the required parts without a valid pass. A failure does not stop it.
// It then prints the table, and returns nil only if all required parts and all named parts have passed.
func (c *check) run(ctx context.Context, names []string) error {
	named, err := selectParts(table, names)
	if err != nil {
		return err
	}
	var selected []*candidate
	for _, p := range c.candidates[1:] {
		if slices.Contains(named, p.part) {
			p.reason, selected = "named", append(selected, p)
		} else if len(names) == 0 && p.reason != "" && !c.passed(p) {
			selected = append(selected, p)
		}
	}
	if len(selected) < len(named) {
		return errors.New("the release check runs only parts of the release tier; use make test-parts for the others")
	}
	lock, err := c.lock()
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := c.checkTree(); err != nil {
		return err
	}
	shown := selected
	if len(names) == 0 {
		shown = c.candidates
	}
	for _, p := range selected {
		if err = c.runPart(ctx, p); err != nil {
			break
		}
	}
	return errors.Join(err, c.printTable(os.Stdout, shown))
}

// runPart runs a part and records its result. It returns an error if the check cannot continue.
func (c *check) runPart(ctx context.Context, p *candidate) error {
	start := time.Now()
	r := c.newResult(p)
	r.Log = fmt.Sprintf("%d-%s-%.8s.log", len(c.results)+1, p.name, c.commit)
	fmt.Printf("%s  %s, about %d min; log: %s\n", start.Format(time.TimeOnly), p.name, p.minutes, c.path(r.Log))
	failure := c.supervisePart(ctx, p.name, c.path(r.Log))
	r.Duration = time.Since(start).Round(time.Second)
	stop := errors.Join(context.Cause(ctx), c.checkTree())
	switch {
	case failure != nil && ctx.Err() == nil: // even if the tree has changed, as it does when fuzzing saves an input
		r.Outcome = failed
		fmt.Printf("%s  %s failed: %v\n", time.Now().Format(time.TimeOnly), p.name, failure)
	case stop != nil:
		r.Outcome = interrupted
	}
	return errors.Join(stop, c.add(r))
}

func (c *check) newResult(p *candidate) result {
	return result{Part: p.name, Outcome: passed, Key: p.key, Product: c.product, Subject: p.subjectKey, Commit: c.commit}
}

func (c *check) supervisePart(ctx context.Context, name, logPath string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.Create(logPath)
	if err != nil {
		return err
	}
	defer log.Close()
	ctx, cancel := context.WithTimeoutCause(ctx, partTimeout, fmt.Errorf("timed out after %v", partTimeout))
	defer cancel()
	cmd := exec.Command(self, "run", name)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return name == resultsVariable || !c.trial && slices.Contains(overrides, name)
	})
	return supervise(ctx, cmd)
}

// recordCI records that .ci/run has passed. It started on a clean checkout of commit.
func (c *check) recordCI(commit string, elapsed time.Duration) error {
	for _, name := range overrides {
		if os.Getenv(name) != "" {
			return fmt.Errorf("%s is set", name)
		}
	}
	if commit == "" {
		return errors.New("the work tree had changes, or is not a Git clone")
	}
	c.commit = commit
	if err := c.checkTree(); err != nil {
		return err
	}
	r := c.newResult(c.candidates[0])
	r.Duration = elapsed
	return c.add(r)
}

// checkTree returns an error unless the work tree is exactly the commit for which results are recorded.
func (c *check) checkTree() error {
	if c.trial {
		return nil
	}
	head, err1 := git("rev-parse", "HEAD")
	changes, err2 := git("status", "--porcelain", "--untracked-files=normal")
	switch {
	case err1 != nil || err2 != nil:
		return errors.Join(err1, err2)
	case head != c.commit:
		return fmt.Errorf("HEAD moved from %.8s to %.8s during the check; run it again", c.commit, head)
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
