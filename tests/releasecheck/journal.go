package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"text/tabwriter"
	"time"
)

// The outcomes of a part.
const (
	passed      = "passed"
	failed      = "failed"
	interrupted = "interrupted" // by a signal, or because the work tree changed
)

// result is one run of a part.
type result struct {
	Commit, Part, Outcome string
	Duration              time.Duration
	Log                   string // relative to the journal's directory
}

// journal is a directory with the logs of all runs, and a file to which their results are appended.
type journal struct {
	dir     string
	file    *os.File
	commit  string   // that is being checked
	results []result // of the commit and its ancestors, oldest run first
}

// openJournal loads the results of commits, which are the commit to check and then its ancestors.
func openJournal(dir string, commits []string) (*journal, error) {
	j := &journal{dir: dir, commit: commits[0]}
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		j.file, err = os.OpenFile(j.path("results.jsonl"), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	}
	if err != nil {
		return nil, err
	}
	for lines := json.NewDecoder(j.file); lines.More(); {
		var r result
		if err := lines.Decode(&r); err != nil {
			return nil, fmt.Errorf("%s: %w; remove the damaged line", j.file.Name(), err)
		}
		if slices.Contains(commits, r.Commit) {
			j.results = append(j.results, r)
		}
	}
	return j, nil
}

// lock keeps a second check from starting until this process ends. The two would disturb each other's tests.
func (j *journal) lock() error {
	if err := syscall.Flock(int(j.file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return fmt.Errorf("another check is running: failed to lock %s: %w", j.file.Name(), err)
	}
	return nil
}

func (j *journal) path(name string) string { return filepath.Join(j.dir, name) }

func (j *journal) add(r result) error {
	j.results = append(j.results, r)
	return json.NewEncoder(j.file).Encode(r)
}

// runs returns the results of a part on this commit, and the finished ones on its ancestors.
func (j *journal) runs(p part) (own, older []result) {
	for _, r := range j.results {
		switch {
		case r.Part != p.name:
		case r.Commit == j.commit:
			own = append(own, r)
		case r.Outcome != interrupted:
			older = append(older, r)
		}
	}
	return own, older
}

func (j *journal) passed(p part) bool {
	own, _ := j.runs(p)
	return countOutcome(own, passed) > 0
}

func countOutcome(results []result, outcome string) (n int) {
	for _, r := range results {
		if r.Outcome == outcome {
			n++
		}
	}
	return n
}

func (j *journal) nextLog(p part) string {
	own, _ := j.runs(p)
	return fmt.Sprintf("%.8s-%s-%d.log", j.commit, p.name, len(own)+1)
}

// printTable prints the last result of each part. It returns an error unless all of them have passed on this commit.
func (j *journal) printTable(out io.Writer, shown []part) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nPART\tRESULT\tTIME\tLOG")
	open := 0
	for _, p := range shown {
		r := result{Outcome: "not run"}
		switch own, older := j.runs(p); {
		case len(own) > 0:
			r = own[len(own)-1]
			if n := countOutcome(own, failed); n > 0 && r.Outcome == passed {
				r.Outcome += fmt.Sprintf(" (%d failed before)", n)
			}
		case len(older) > 0:
			r = older[len(older)-1]
			r.Outcome = fmt.Sprintf("not run (%s on %.8s)", r.Outcome, r.Commit)
		}
		duration := fmt.Sprintf("about %dm", p.minutes)
		if r.Log != "" {
			duration = r.Duration.String()
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", p.name, r.Outcome, duration, cmp.Or(r.Log, "-"))
		if !j.passed(p) {
			open++
		}
	}
	fmt.Fprintf(w, "\n%d of %d parts passed on %.8s. The logs are in %s.\n", len(shown)-open, len(shown), j.commit, j.dir)
	if err := w.Flush(); err != nil || open == 0 {
		return err
	}
	return fmt.Errorf("%d of %d parts have not passed", open, len(shown))
}
