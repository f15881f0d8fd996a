package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"trine/internal/drill"
)

// report holds the results of the comparisons.
type report struct {
	Machine string    `json:"machine"`
	Version string    `json:"version"` // of Trine
	LavinMQ string    `json:"lavinmq_version,omitempty"`
	Began   string    `json:"began"`
	Flush   flushMode `json:"flush,omitempty"` // of Trine, in the rows that specify none
	Rows    []outcome `json:"rows"`

	Drills []drill.Result `json:"drills,omitempty"` // of the availability command

	DeadMachine []deadMachineResult `json:"dead_machine,omitempty"`
}

func newReport(o *options) *report {
	out, _ := exec.Command(o.trine, "version").Output() // starting the nodes reports a missing binary
	version, _, _ := strings.Cut(strings.TrimPrefix(string(out), "trine "), "\n")
	return &report{Machine: machine(), Version: version, LavinMQ: lavinMQVersion(), Flush: o.flushMode(nil),
		Began: time.Now().UTC().Format(time.RFC3339)}
}

// index returns the position of a row's first outcome, or -1.
func (r *report) index(name string) int {
	return slices.IndexFunc(r.Rows, func(o outcome) bool { return o.Row == name })
}

// indexInRound returns the position of a row's outcome in a round, or -1.
func (r *report) indexInRound(name string, round int) int {
	return slices.IndexFunc(r.Rows, func(o outcome) bool { return o.Row == name && o.Round == round })
}

// put adds or replaces an outcome, and saves the report to path unless that is empty.
func (r *report) put(out outcome, path string) {
	if i := r.indexInRound(out.Row, out.Round); i >= 0 {
		r.Rows[i] = out
	} else {
		r.Rows = append(r.Rows, out)
	}
	r.save(path)
}

// save writes the report to path unless that is empty.
func (r *report) save(path string) {
	if path == "" {
		return
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = os.WriteFile(path+".tmp", append(b, '\n'), 0o644)
	}
	if err == nil {
		err = os.Rename(path+".tmp", path)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench: failed to save the results:", err)
	}
}

// forget deletes the results of the named rows.
func (r *report) forget(names []string) {
	r.Rows = slices.DeleteFunc(r.Rows, func(out outcome) bool { return slices.Contains(names, out.Row) })
}

// err returns the errors of all rows.
func (r *report) err() (all error) {
	for _, out := range r.Rows {
		if out.Error != "" {
			all = errors.Join(all, fmt.Errorf("%s: %s", out.Row, out.Error))
		}
	}
	return all
}

// outcome is one comparison of a row: the measurements of both sides, in the order they were made.
type outcome struct {
	Row     string     `json:"row"`
	Round   int        `json:"round,omitempty"` // counts the comparisons of the row from 0
	What    string     `json:"what"`
	Peer    string     `json:"peer"`
	Measure string     `json:"measure,omitempty"` // what the ratio compares; "": CPU
	Trine   []measured `json:"trine"`
	Other   []measured `json:"other"`
	Cold    bool       `json:"peer_still_improving,omitempty"` // see repeatUntilWarm
	Error   string     `json:"error,omitempty"`
	Done    bool       `json:"done"` // false if the run was interrupted
}

// complete reports whether all runs of the comparison have succeeded.
func (o *outcome) complete() bool { return o.Done && o.Error == "" }

// fail records err unless it is nil or the row has already failed.
func (o *outcome) fail(err error) {
	if err != nil && o.Error == "" {
		o.Error = err.Error()
	}
}

func side(trine bool) string {
	if trine {
		return "trine"
	}
	return "peer"
}

func (o *outcome) add(trine bool, m measured) {
	if trine {
		o.Trine = append(o.Trine, m)
	} else {
		o.Other = append(o.Other, m)
	}
}

// mean gives the mean of one figure.
func mean(ms []measured, of func(measured) float64) float64 {
	sum := 0.0
	for _, m := range ms {
		sum += of(m)
	}
	return sum / float64(max(len(ms), 1))
}

// metric is a figure that the brokers are compared by.
type metric struct {
	name, unit     string
	of             func(measured) float64
	higherIsBetter bool
}

var (
	cpuMetric     = metric{name: "CPU time", unit: "µs", of: func(m measured) float64 { return m.CPU }}
	machineMetric = metric{name: "machine's CPU time", unit: "µs", of: func(m measured) float64 { return m.Machine }}
	rateMetric    = metric{name: "rate", of: func(m measured) float64 { return m.Rate }, higherIsBetter: true}
	p99Metric     = metric{name: "p99 latency", unit: "ms", of: func(m measured) float64 { return m.P99 }}
	memoryMetric  = metric{name: "memory", unit: "MiB", of: func(m measured) float64 { return m.RSS }}
	secondsMetric = metric{name: "time", unit: "s", of: func(m measured) float64 { return m.Seconds }}

	connectionMetric = metric{name: "memory per connection", unit: "KB", of: func(m measured) float64 { return m.PerConnection }}
	coreMetric       = metric{name: "share of a core", unit: "%", of: func(m measured) float64 { return m.Core }}
)

// main returns the metric that the row is about.
func (o *outcome) main() metric {
	switch o.Measure {
	case "rss":
		return memoryMetric
	case "connection":
		return connectionMetric
	case "seconds":
		return secondsMetric
	case "p99":
		return p99Metric
	}
	return cpuMetric
}

// bestPeerRun returns the peer's better run, or the zero value if there is none.
func (o *outcome) bestPeerRun(m metric) (best measured) {
	for i, run := range o.Other {
		if i == 0 || m.of(run) > m.of(best) == m.higherIsBetter {
			best = run
		}
	}
	return best
}

// compare returns three cells: the mean of Trine's runs, the peer's better run, and their ratio. A missing figure is
// a dash. The ratio is in parentheses if other processes disturbed one of these runs, or if the peer was not warm.
func (o *outcome) compare(m metric) []string {
	cells := []string{"-", "-", "-"}
	trine, best := mean(o.Trine, m.of), o.bestPeerRun(m)
	peer := m.of(best)
	for i, value := range []float64{trine, peer} {
		if value > 0 {
			cells[i] = strings.TrimSpace(significant(value, 3) + " " + m.unit)
		}
	}
	if trine > 0 && peer > 0 {
		cells[2] = significant(trine/peer, 2)
		if o.Cold || best.disturbed() || slices.ContainsFunc(o.Trine, measured.disturbed) {
			cells[2] = "(" + cells[2] + ")"
		}
	}
	return cells
}

func (m measured) disturbed() bool { return m.Others > othersMax }

// significant formats a positive number with that many significant digits and with thousands separators.
func significant(value float64, digits int) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(value, 'g', digits, 64), 64)
	decimals := digits - 1 - int(math.Floor(math.Log10(rounded)+1e-9))
	s := strconv.FormatFloat(rounded, 'f', max(decimals, 0), 64)
	for i := len(s) - 3; i > 0 && decimals <= 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// cells returns a row's line in the summary.
func (s series) cells() []string {
	load, others, failure := 0.0, 0.0, ""
	for _, o := range s {
		for _, m := range slices.Concat(o.Trine, o.Other) {
			load, others = max(load, m.LoadAvg), max(others, m.Others)
		}
		failure = cmp.Or(failure, o.Error)
	}
	cells := slices.Concat([]string{s[0].What}, s.compare(s[0].main()), s.compare(machineMetric),
		s.compare(rateMetric)[:2], s.compare(memoryMetric)[:2],
		[]string{fmt.Sprintf("%.1f", load), fmt.Sprintf("%.0f %%", 100*others)})
	if failure != "" {
		cells = append(cells, "FAILED: "+failure)
	}
	return cells
}

// line is the row for who watches.
func (o *outcome) line() string {
	main := o.main()
	s := o.Row + ":"
	for _, side := range []struct {
		name string
		ms   []measured
	}{{"trine", o.Trine}, {o.Peer, o.Other}} {
		if len(side.ms) > 0 {
			s += " " + side.name
		}
		for _, m := range side.ms {
			s += fmt.Sprintf(" %.3g %s", main.of(m), main.unit)
			if main.name == cpuMetric.name {
				s += fmt.Sprintf(" (%.0f/s)", m.Rate)
			} else if m.CPU > 0 {
				s += fmt.Sprintf(" (p50 %.3g ms, CPU %.3g us)", m.P50, m.CPU)
			} else if m.Core > 0 {
				s += fmt.Sprintf(" (%.2g%% of a core, connected in %.1f s, peak %.0f MiB)", m.Core, m.Seconds, m.Peak)
			} else if m.Unowned > 0 {
				s += fmt.Sprintf(" (max %.0f ms, a partition was unassigned for %.0f ms)", m.Most, m.Unowned)
			}
		}
	}
	if o.Error != "" {
		s += " FAILED: " + o.Error
	}
	return s
}

// print writes the table.
func (r *report) print(w io.Writer) {
	fmt.Fprintf(w, "%s, %s\n", r.Machine, r.Began)
	t := tabwriter.NewWriter(w, 0, 4, 1, ' ', 0)
	columns := []string{"row", "Trine", "peer", "ratio", "Trine machine", "peer machine", "machine ratio",
		"Trine rate", "peer rate", "Trine memory", "peer memory", "load", "others"}
	fmt.Fprintf(t, "| %s\t|\n%s|\n", strings.Join(columns, "\t| "), strings.Repeat("|---\t", len(columns)))
	for i, o := range r.Rows {
		if r.index(o.Row) != i {
			continue
		}
		for _, c := range r.series(o.Row).cells() {
			fmt.Fprintf(t, "| %s\t", c)
		}
		fmt.Fprintln(t, "|")
	}
	t.Flush()
	fmt.Fprintf(w, "Trine: the mean of its runs. peer: its better run. %s\n"+
		"machine: the CPU time of the whole machine, less the client's. load: the highest load average.\n"+
		"others: the highest CPU share of processes other than the broker and the client.\n"+
		"A ratio in parentheses is unreliable: other processes used more than %.0f %%, or the peer was still improving.\n",
		r.describeComparisons(), 100*othersMax)
}

// othersMax is how much of the processors others may use while something is compared.
const othersMax = 0.05
