//go:build full

package workloads

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"trine/internal/admin/health"
)

// slowMachine matches the log entries and causes that correctly report an overloaded test machine.
var slowMachine = regexp.MustCompile(`disk[ _](stalled|slow)|node is much slower|probation`)

// warningWatcher finds the warnings that an operator would see.
type warningWatcher struct {
	run     *run
	startup map[*node]int // the length of each log before the load; it has warnings about the test's settings
	slept   bool          // the nodes may announce that they keep history for another hour
}

func newWarningWatcher(r *run, slept bool) *warningWatcher {
	w := &warningWatcher{run: r, startup: map[*node]int{}, slept: slept}
	for _, n := range r.members {
		w.startup[n] = len(n.Output())
	}
	return w
}

func (w *warningWatcher) checkLog(n *node, _ []*flow) error {
	for line := range strings.Lines(n.Output()[w.startup[n]:]) {
		expected := slowMachine.MatchString(line) || w.slept && strings.Contains(line, "reason=downtime")
		if !expected && (strings.Contains(line, " level=WARN ") || strings.Contains(line, " level=ERROR ")) {
			return fmt.Errorf("%s has logged: %s", n.Name, line)
		}
	}
	return nil
}

// watchStatus fails the run if a warning lasts. A replica of a new queue may briefly be reported as missing.
func (w *warningWatcher) watchStatus(ctx context.Context) {
	const interval, samplesMax = 2 * time.Second, 3
	for samples := 0; sleep(ctx, interval); {
		report, err := readStatus(w.run.members[0])
		if err != nil || len(report.Unanswered) > 0 {
			continue // the machine is slow; checkStatus requires a response at the end
		}
		warning := w.findWarning(report)
		samples++
		if warning == nil {
			samples = 0
		} else if samples >= samplesMax {
			w.run.abort(warning)
		}
	}
}

func (w *warningWatcher) checkStatus(n *node, _ []*flow) error {
	report, err := readStatus(n)
	if err != nil {
		return err
	}
	return w.findWarning(report)
}

func readStatus(n *node) (report health.Report, err error) {
	body, err := httpGet(n.HTTP, "/api/trine/v1/health")
	if err == nil {
		err = json.Unmarshal(body, &report)
	}
	return report, err
}

func (w *warningWatcher) findWarning(r health.Report) error {
	slow := slices.ContainsFunc(r.Causes, func(c health.Cause) bool { return slowMachine.MatchString(c.Kind) })
	warnings := slices.DeleteFunc(r.Warnings, func(x health.Warning) bool {
		return x.Kind == "at_limit" || w.slept && x.Kind == "clock_in_doubt" // the first is true of an overloaded test machine
	})
	if r.Verdict != health.OK && !slow || len(warnings) > 0 || r.RecentLoss != "" {
		return fmt.Errorf("the status is %s, with the reasons %+v, the warnings %+v and the loss %q", r.Verdict, r.Reasons, warnings, r.RecentLoss)
	}
	return nil
}
