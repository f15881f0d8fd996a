package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// figures are the results of a run, by their names in the JSON file. The figures of volumes are the mean of the nodes.
type figures map[string]float64

const (
	figureThroughput           = "mib_per_second"
	figureMessageRate          = "messages_per_second"
	figureP50                  = "p50_ms"
	figureP99                  = "p99_ms"
	figureSmallP50             = "small_client_p50_ms"
	figureSmallP99             = "small_client_p99_ms"
	figureWrittenPerByte       = "bytes_written_per_payload_byte"
	figureReadPerByte          = "bytes_read_per_payload_byte"
	figureBytesPerMessage      = "bytes_written_per_message"
	figureOperationsPerMessage = "operations_per_message"
	figureIOPS                 = "iops"
	figureFlushRate            = "flushes_per_second"
	figureCPU                  = "machine_cpu_percent" // of all cores, by all processes
	figureSeconds              = "seconds"             // until all replicas were in sync, or until the row gave up
	figureLagging              = "lagging_partitions"

	figureLateness   = "rig_lateness_ms"
	figureUnfinished = "unfinished" // 1 if the replicas did not catch up within the limit
	figureErrors     = "failed_messages"
	figureLost       = "lost_records"
	figureDemotions  = "demotions"
	figureElections  = "elections"
	figureStalls     = "disk_stalls"
)

// eventFigures count events that should not occur. A summary has their total, because a median could hide them.
var eventFigures = []string{figureUnfinished, figureErrors, figureLost, figureDemotions, figureElections, figureStalls}

func (f figures) setFinished(finished bool) {
	f[figureUnfinished] = 1
	if finished {
		f[figureUnfinished] = 0
	}
}

// summarize returns the total of each event, the worst lateness, and the median of each other figure.
func summarize(runs []figures) figures {
	values := map[string][]float64{}
	for _, run := range runs {
		for name, value := range run {
			values[name] = append(values[name], value)
		}
	}
	summary := figures{}
	for name, all := range values {
		slices.Sort(all)
		switch {
		case slices.Contains(eventFigures, name):
			summary[name] = sum(all)
		case name == figureLateness:
			summary[name] = slices.Max(all)
		default:
			summary[name] = (all[(len(all)-1)/2] + all[len(all)/2]) / 2
		}
	}
	return summary
}

// format returns the named figures with slashes between them, or "" if they were not measured.
func (f figures) format(names ...string) string {
	var parts []string
	for _, name := range names {
		switch value, measured := f[name]; {
		case !measured:
		case value < 0.005:
			parts = append(parts, "0")
		case value < 1:
			parts = append(parts, strconv.FormatFloat(value, 'f', 2, 64))
		default:
			parts = append(parts, significant(value, 3))
		}
	}
	return strings.Join(parts, " / ")
}

// cloudReport is the output of bench/run cloud.
type cloudReport struct {
	Machine    string         `json:"machine"`
	Date       string         `json:"date"`
	FileSystem string         `json:"file_system"`
	Throughput float64        `json:"volume_mib_per_second"`
	IOPS       float64        `json:"volume_iops"`
	Load       float64        `json:"load_percent,omitempty"`
	Span       float64        `json:"span_seconds"`
	Results    []*cloudResult `json:"results"`

	file string
}

// cloudResult has all runs of one row, or of one of its operations, with one broker.
type cloudResult struct {
	Row     string    `json:"row"`
	Broker  string    `json:"broker"`
	Summary figures   `json:"summary"`
	Runs    []figures `json:"runs"`
	Errors  []string  `json:"errors,omitempty"` // of the runs that failed, which are not in Runs
}

func newCloudReport(o *cloudOptions) *cloudReport {
	return &cloudReport{Machine: machine(), Date: time.Now().UTC().Format(time.RFC3339), FileSystem: o.machines.FileSystem,
		Throughput: o.throughput, IOPS: o.machines.Limits.IOPS, Load: o.load, Span: o.span.Seconds(), file: o.json}
}

func (p *cloudReport) result(row, broker string) *cloudResult {
	for _, result := range p.Results {
		if result.Row == row && result.Broker == broker {
			return result
		}
	}
	p.Results = append(p.Results, &cloudResult{Row: row, Broker: broker})
	return p.Results[len(p.Results)-1]
}

// add records and prints a run, and saves the report. It returns the run's error with its context.
func (p *cloudReport) add(r *cloudRun, failure error) error {
	label := fmt.Sprintf("%s, %s, run %d", r.spec.name, r.broker(), r.number)
	fmt.Fprintf(os.Stderr, "%s: took %.0f s\n", label, r.took.Seconds())
	record := func(row string, f figures) {
		result := p.result(row, r.broker())
		result.Runs = append(result.Runs, f)
		result.Summary = summarize(result.Runs)
		printMarkdownRow(os.Stderr, (&cloudResult{Row: row, Broker: r.broker(), Summary: f, Runs: []figures{f}}).cells()...)
	}
	switch {
	case failure != nil:
		result := p.result(r.spec.name, r.broker())
		result.Errors = append(result.Errors, failure.Error())
		fmt.Fprintln(os.Stderr, "  failed:", failure)
		failure = fmt.Errorf("%s: %w", label, failure)
	case len(r.operations) == 0:
		record(r.spec.name, r.figures)
	default:
		maps.Copy(r.operations[0].figures, r.figures) // the events of the whole run
		for _, o := range r.operations {
			record(r.spec.name+" "+o.name, o.figures)
		}
	}
	return errors.Join(failure, p.save())
}

func (p *cloudReport) save() error {
	if p.file == "" {
		return nil
	}
	encoded, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(p.file, append(encoded, '\n'), 0o644)
}

func (p *cloudReport) print(w io.Writer) {
	fmt.Fprintf(w, "\n%s, %s; %s on volumes with %g MiB/s and %g IOPS, measured for %g s.\n"+
		"Figures are medians, and those of volumes are per node. Events are totals, and the rig's lateness is the maximum.\n\n",
		p.Machine, p.Date, p.FileSystem, p.Throughput, p.IOPS, p.Span)
	printMarkdownHeader(w, "Row", "Broker", "Runs", "MiB/s", "Messages/s", "p50 / p99 (ms)", "Small client (ms)",
		"Written / read per byte", "Bytes / operations per message", "IOPS / flushes per second", "Rig late (ms)", "CPU (%)", "Notes")
	for _, result := range p.Results {
		printMarkdownRow(w, result.cells()...)
	}
}

func (r *cloudResult) cells() []string {
	f := r.Summary
	return []string{r.Row, r.Broker, strconv.Itoa(len(r.Runs)), f.format(figureThroughput), f.format(figureMessageRate),
		f.format(figureP50, figureP99), f.format(figureSmallP50, figureSmallP99), f.format(figureWrittenPerByte, figureReadPerByte),
		f.format(figureBytesPerMessage, figureOperationsPerMessage), f.format(figureIOPS, figureFlushRate), f.format(figureLateness),
		f.format(figureCPU), r.notes()}
}

func (r *cloudResult) notes() string {
	var notes []string
	f := r.Summary
	if unfinished := int(f[figureUnfinished]); unfinished > 0 {
		notes = append(notes, fmt.Sprintf("did not catch up in %d of %d runs", unfinished, len(r.Runs)))
	}
	if seconds := f.format(figureSeconds); seconds != "" && 2*int(f[figureUnfinished]) < len(r.Runs) {
		notes = append(notes, "in sync after "+seconds+" s")
	} else if seconds != "" {
		notes = append(notes, "gave up after "+seconds+" s")
	}
	_, watched := f[figureElections]
	for _, name := range eventFigures {
		count, measured := f[name]
		showZero := name == figureLost || watched && name != figureErrors
		if measured && name != figureUnfinished && (count > 0 || showZero) {
			notes = append(notes, fmt.Sprintf("%s: %.0f", strings.ReplaceAll(name, "_", " "), count))
		}
	}
	if len(r.Errors) > 0 {
		notes = append(notes, fmt.Sprint("failed runs: ", len(r.Errors)))
	}
	return strings.Join(notes, "; ")
}
