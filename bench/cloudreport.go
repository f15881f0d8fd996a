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
	figureBrokerCPU            = "broker_cpu_percent"
	figureClientCPU            = "client_cpu_percent"
	figureSeconds              = "seconds" // until all replicas were in sync, or until the row gave up
	figureLagging              = "lagging_partitions"

	figureReady     = "seconds_until_ready"
	figureAvailable = "seconds_until_available" // all partitions
	figureStartRead = "mib_read_until_available"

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
	Seed       uint64         `json:"seed"`
	Data       float64        `json:"data_gb"`
	Results    []*cloudResult `json:"results"`

	file string
}

// cloudResult has all runs of one row, or of one of its operations, with one broker.
type cloudResult struct {
	Row     string    `json:"row"`
	Broker  string    `json:"broker"`
	Shape   string    `json:"shape,omitempty"`
	Flush   flushMode `json:"flush,omitempty"` // empty for RabbitMQ's protocols and DLedger
	Span    float64   `json:"span_seconds"`
	Summary figures   `json:"summary"`
	Runs    []figures `json:"runs"`
	Errors  []string  `json:"errors,omitempty"` // of the runs that failed, which are not in Runs
}

func newCloudReport(o *cloudOptions) *cloudReport {
	return &cloudReport{Machine: machine(), Date: time.Now().UTC().Format(time.RFC3339), FileSystem: o.machines.FileSystem,
		Throughput: o.throughput, IOPS: o.machines.Limits.IOPS, Load: o.load, Seed: o.seed, Data: o.data, file: o.json}
}

func (p *cloudReport) result(row string, r *cloudRun) *cloudResult {
	for _, result := range p.Results {
		if result.Row == row && result.Broker == r.name {
			return result
		}
	}
	result := &cloudResult{Row: row, Broker: r.name, Span: r.o.span.Seconds()}
	if r.spec.peer != "rabbitmq" && r.spec.layout != dledgerGroup {
		result.Flush = r.o.flushMode(r.row)
	}
	if r.spec.drawn {
		result.Shape = fmt.Sprintf("%s, nodes: %d", strings.TrimSuffix(r.spec.what, ", "+string(flushed)), r.spec.nodes)
	}
	p.Results = append(p.Results, result)
	return result
}

// add records and prints a run, and saves the report. It returns the run's error with its context.
func (p *cloudReport) add(r *cloudRun, failure error) error {
	label := fmt.Sprintf("%s, %s, run %d", r.spec.name, r.name, r.number)
	fmt.Fprintf(os.Stderr, "%s: took %.0f s\n", label, r.took.Seconds())
	record := func(row string, f figures) {
		result := p.result(row, r)
		result.Runs = append(result.Runs, f)
		result.Summary = summarize(result.Runs)
		run := *result
		run.Summary, run.Runs = f, []figures{f}
		printMarkdownRow(os.Stderr, run.cells()...)
	}
	switch {
	case failure != nil:
		result := p.result(r.spec.name, r)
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
	fmt.Fprintf(w, "\n%s, %s; %s on volumes with %g MiB/s and %g IOPS.\n"+
		"Figures are medians, and those of volumes are per node. Events are totals, and the rig's lateness is the maximum.\n\n",
		p.Machine, p.Date, p.FileSystem, p.Throughput, p.IOPS)
	printMarkdownHeader(w, "Row", "Broker", "Flush", "Runs", "MiB/s", "Messages/s", "p50 / p99 (ms)", "Small client (ms)",
		"Written / read per byte", "Bytes / operations per message", "IOPS / flushes per second", "Rig late (ms)",
		"CPU of machine / broker / client (%)", "Notes")
	for _, result := range p.Results {
		printMarkdownRow(w, result.cells()...)
	}
}

func (r *cloudResult) cells() []string {
	f, runs := r.Summary, strconv.Itoa(len(r.Runs))
	if _, hasRate := f[figureMessageRate]; hasRate {
		runs += fmt.Sprintf(" × %g s", r.Span)
	}
	return []string{r.Row, r.Broker, string(r.Flush), runs, f.format(figureThroughput), f.format(figureMessageRate),
		f.format(figureP50, figureP99), f.format(figureSmallP50, figureSmallP99), f.format(figureWrittenPerByte, figureReadPerByte),
		f.format(figureBytesPerMessage, figureOperationsPerMessage), f.format(figureIOPS, figureFlushRate), f.format(figureLateness),
		f.format(figureCPU, figureBrokerCPU, figureClientCPU), r.notes()}
}

func (r *cloudResult) notes() string {
	var notes []string
	f := r.Summary
	if r.Shape != "" {
		notes = append(notes, r.Shape)
	}
	if ready := f.format(figureReady); ready != "" {
		notes = append(notes, fmt.Sprintf("ready after %s s, all partitions available after %s s, read %s MiB",
			ready, f.format(figureAvailable), f.format(figureStartRead)))
	}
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
