package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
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
	Part, Outcome string
	Key           string // the result is valid for every tree on which the part has this key
	Product       string
	Subject       string
	Commit        string
	Duration      time.Duration
	Log           string // relative to the journal's directory
}

// journal is a directory with the logs of all runs, and a file to which their results are appended.
type journal struct {
	dir     string
	results []result // oldest first
}

const resultsFile = "results.jsonl"

func openJournal(dir string) (j *journal, err error) {
	j = &journal{dir: dir}
	j.results, err = readJSON[result](j.path(resultsFile))
	return j, errors.Join(err, os.MkdirAll(dir, 0o755))
}

// lock keeps a second check from starting until the file is closed. The two would disturb each other's tests.
func (j *journal) lock() (io.Closer, error) {
	file, err := os.Open(j.dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		file.Close()
		return nil, fmt.Errorf("another check is running: failed to lock %s: %w", j.dir, err)
	}
	return file, nil
}

func (j *journal) path(name string) string { return filepath.Join(j.dir, name) }

func (j *journal) add(r result) error {
	j.results = append(j.results, r)
	return appendJSON(j.path(resultsFile), r)
}

// runs returns the valid results of a part, and the finished ones that are outdated.
func (j *journal) runs(c *candidate) (valid, outdated []result) {
	for _, r := range j.results {
		switch {
		case r.Part != c.name:
		case r.Key == c.key:
			valid = append(valid, r)
		case r.Outcome != interrupted:
			outdated = append(outdated, r)
		}
	}
	return valid, outdated
}

// passed reports whether the last finished run with a valid result has passed.
func (j *journal) passed(c *candidate) (ok bool) {
	valid, _ := j.runs(c)
	for _, r := range valid {
		if r.Outcome != interrupted {
			ok = r.Outcome == passed
		}
	}
	return ok
}

// describe returns the last result of a part, with an outcome that is worded for the table.
func (j *journal) describe(c *candidate) result {
	valid, outdated := j.runs(c)
	switch {
	case len(valid) > 0:
		r, failures := valid[len(valid)-1], 0
		for _, earlier := range valid {
			if earlier.Outcome == failed {
				failures++
			}
		}
		if failures > 0 && r.Outcome == passed {
			r.Outcome += fmt.Sprintf(" (%d failed before)", failures)
		}
		return r
	case len(outdated) > 0:
		r := outdated[len(outdated)-1]
		r.Outcome = fmt.Sprintf("not run (%s on %.8s)", r.Outcome, r.Commit)
		return r
	}
	return result{Outcome: "not run"}
}

// printTable prints the last result of each part. It returns an error unless all required parts have passed.
func (j *journal) printTable(out io.Writer, candidates []*candidate) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nPART\tRESULT\tREQUIRED\tESTIMATE\tMEASURED\tLOG")
	var open []string
	var total time.Duration
	for _, c := range candidates {
		r, required, measured := j.describe(c), cmp.Or(c.reason, "no"), "-"
		if r.Duration > 0 {
			measured = r.Duration.String()
		}
		switch {
		case c.reason == "" && c.subjectChanged:
			required = "no, but its subject changed"
		case c.reason == "":
		case !j.passed(c):
			open = append(open, c.name)
		case c.tier == release:
			total += r.Duration
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%dm\t%s\t%s\n", c.name, r.Outcome, required, c.minutes, measured, cmp.Or(r.Log, "-"))
	}
	fmt.Fprintf(w, "\nThe required parts that have passed took %v, without CI. The logs are in %s.\n", total, j.dir)
	if err := w.Flush(); err != nil || len(open) == 0 {
		return err
	}
	return fmt.Errorf("these parts have not passed: %s", strings.Join(open, " "))
}
