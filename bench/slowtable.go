package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// The target for clients of the healthy nodes, relative to their figures before the fault.
const (
	targetRate = 0.9
	targetP99  = 2
)

var trineNames = map[string]string{"trine": "Trine", "baseline": "Trine (baseline)"}

// slowResult is the outcome of a slowCase.
type slowResult struct {
	slowCase
	victim   int
	cells    []slowCell // by role
	findings []finding
	figures  figures // the CPU usage and the rig's lateness during the fault
	err      error
}

// slowCell is what one producer measured.
type slowCell struct {
	role          string
	offered       float64 // messages per second
	before, after periodFigures
	failed        int64 // messages
}

// verdict judges the cell only if the healthy cluster kept up with the load. Otherwise, the target would be too easy.
func (c slowCell) verdict() string {
	switch {
	case c.before.rate < targetRate*c.offered:
		return "overloaded before the fault"
	case c.after.rate >= targetRate*c.before.rate && c.after.p99 <= targetP99*c.before.p99:
		return "met"
	}
	return "**missed**"
}

// columns returns the rate, the p99 and the verdict.
func (c slowCell) columns() []string {
	if c.before.rate == 0 {
		return []string{"–", "–", c.verdict()}
	}
	rate, p99 := fmt.Sprintf("%.0f%%", 100*c.after.rate/c.before.rate), "–"
	if c.after.rate > 0 {
		p99 = fmt.Sprintf("%.1f× (%.1f → %.1f ms)", ms(c.after.p99)/ms(c.before.p99), ms(c.before.p99), ms(c.after.p99))
	}
	return []string{rate, p99, c.verdict()}
}

// demotions describes which nodes were demoted, and when.
func (r *slowResult) demotions() string {
	if r.broker == slowProtocols[r.protocol] {
		return "–"
	}
	var all []string
	for _, f := range r.findings {
		if f.Kind != findingDemoted {
			continue
		}
		text := fmt.Sprintf("node %d after %.1f s", f.Node, f.after.Seconds())
		if f.Node != r.victim || f.after < 0 {
			text = "**healthy** " + text
		}
		if f.ended > 0 {
			text += fmt.Sprintf(" (ended %d×)", f.ended)
		}
		all = append(all, text)
	}
	return cmp.Or(strings.Join(all, "; "), "none")
}

// causes returns the first text of each cause that the status has shown.
func (r *slowResult) causes() string {
	var all []string
	for _, f := range r.findings {
		if f.Node != 0 && f.Kind != findingDemoted {
			all = append(all, f.Text)
		}
	}
	return cmp.Or(strings.Join(all, "<br>"), "–")
}

// details returns the progress report of a run.
func (r *slowResult) details() string {
	var text strings.Builder
	for _, c := range r.cells {
		fmt.Fprintf(&text, "  slow %-9s %v -> %v; %d failed; target: %s\n", c.role+":", c.before, c.after, c.failed, c.verdict())
	}
	for _, f := range r.findings {
		fmt.Fprintf(&text, "  %v\n", f)
	}
	if r.err != nil {
		fmt.Fprintf(&text, "  failed: %v\n", r.err)
	} else {
		fmt.Fprintf(&text, "  slow node: %d; CPU: %s%%; rig late: %s ms\n", r.victim, r.figures.format(figureCPU), r.figures.format(figureLateness))
	}
	return text.String()
}

// rows returns a row of the table for each role.
func (r *slowResult) rows() (rows [][]string) {
	workload := map[string]string{"kafka": "acks=all", "quorum": "Quorum queue", "dledger": "DLedger"}[r.protocol]
	broker := cmp.Or(trineNames[r.broker], peerNames[r.broker])
	for i, role := range r.roles {
		outcome := []string{"run failed", "–", "–", "–", "–"}
		if r.err == nil {
			outcome = append(r.cells[i].columns(), r.demotions(), r.causes())
		}
		rows = append(rows, slices.Concat([]string{r.fault.title, r.onset, r.load, workload, broker, role}, outcome))
	}
	return rows
}

func (o *slowOptions) printTable(w io.Writer, results []*slowResult) {
	fmt.Fprintf(w, "\n%s, %s; volumes with %g MiB/s; flush mode %q.\n"+
		"The low load is %d messages of 1 KiB per second for each role. The moderate load is %g MiB/s in total, in messages of 16 KiB.\n"+
		"The rate and the p99 cover %v, from %v after the fault has its full strength, relative to the %v before the fault.\n"+
		"The target is %g%% of the rate and at most %d times the p99. The time to a demotion counts from the start of the fault.\n\n",
		machine(), time.Now().Format(time.DateOnly), o.throughput, o.flush, lowRate, o.load/100*o.throughput,
		o.span, o.grace, o.before, 100*targetRate, targetP99)
	printMarkdownHeader(w, "Fault", "Onset", "Load", "Workload", "Broker", "Slow node", "Rate", "p99", "Target", "Demoted", "Cause in the status")
	for _, result := range results {
		for _, row := range result.rows() {
			printMarkdownRow(w, row...)
		}
	}
}
