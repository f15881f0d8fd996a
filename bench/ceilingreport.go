package main

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// ceilingResult is the measurement of one workload.
type ceilingResult struct {
	measured
	nodes []ceilingNode
}

type ceilingNode struct {
	*attribution
	cpu     time.Duration  // according to the kernel, including the tracer
	mutexes map[string]int // samples that hold each mutex
}

// share returns the fraction of the node's CPU time that a number of samples represents.
func (n *ceilingNode) share(samples int) float64 { return float64(samples) / float64(len(n.samples)) }

// micros returns the CPU time in microseconds that a number of samples represents.
func (n *ceilingNode) micros(samples int) float64 {
	return float64(n.cpu.Microseconds()) * float64(samples) / float64(len(n.samples)+n.tracer)
}

// ceilingRow describes one kind of section or one mutex. Its figures are those of the node where they are highest.
type ceilingRow struct {
	name       string
	shares     []string // of each node
	share      float64
	margin     float64 // of share, at 95% confidence
	perMessage float64 // microseconds per message of the whole cluster
}

// rows returns a row for each name that counts returns for a node, starting with the highest share.
func (r *ceilingResult) rows(counts func(*ceilingNode) map[string]int) (rows []ceilingRow) {
	highest := map[string]float64{}
	for _, n := range r.nodes {
		for name, samples := range counts(&n) {
			highest[name] = max(highest[name], n.share(samples))
		}
	}
	for _, name := range keysByValue(highest) {
		row := ceilingRow{name: name, share: highest[name]}
		for _, n := range r.nodes {
			samples := counts(&n)[name]
			row.shares = append(row.shares, fmt.Sprintf("%.1f %%", 100*n.share(samples)))
			row.perMessage = max(row.perMessage, n.micros(samples)/float64(r.Messages))
			if n.share(samples) == row.share {
				row.margin = 1.96 * math.Sqrt(row.share*(1-row.share)/float64(len(n.samples)))
			}
		}
		rows = append(rows, row)
	}
	return rows
}

func sectionSamples(n *ceilingNode) map[string]int {
	counts := map[string]int{}
	for name, s := range n.busiest {
		counts[name] = s.samples
	}
	return counts
}

// describe returns the highest number and total share of a section's instances on a node, and its main parts.
func (r *ceilingResult) describe(name string) (instances, parts string) {
	sum, total, count, share := map[string]int{}, 0, 0, 0.0
	for _, n := range r.nodes {
		if s := n.busiest[name]; s != nil {
			total, count, share = total+s.samples, max(count, n.instances[name]), max(share, n.share(n.totals[name]))
			for part, samples := range s.parts {
				sum[part] += samples
			}
		}
	}
	var list []string
	for _, part := range keysByValue(sum) {
		if percent := 100 * float64(sum[part]) / float64(total); percent >= 3 {
			list = append(list, fmt.Sprintf("%s %.0f %%", part, percent))
		}
	}
	if instances = "1"; count > 1 {
		instances = fmt.Sprintf("%d, together %.0f %%", count, 100*share)
	}
	return instances, strings.Join(list, ", ")
}

// slowestRow returns the row that allows the lowest rate.
func slowestRow(rows []ceilingRow) ceilingRow {
	return slices.MaxFunc(rows, func(a, b ceilingRow) int { return cmp.Compare(a.perMessage, b.perMessage) })
}

// summary returns the workload's row in the final table.
func (r *ceilingResult) summary(workload string) []string {
	sections, micros := r.rows(sectionSamples), 0.0
	for _, n := range r.nodes {
		micros += n.micros(len(n.samples))
	}
	top := sections[0]
	return []string{"`" + workload + "`", top.name,
		fmt.Sprintf("%.1f%% ± %.1f (1/%.1f)", 100*top.share, 100*top.margin, 1/top.share),
		significant(micros/float64(r.Messages), 3) + " µs", significant(1e6/slowestRow(sections).perMessage, 2)}
}

// print writes the sections and mutexes that have at least the given share of a node's CPU time.
func (r *ceilingResult) print(w io.Writer, least float64) {
	fmt.Fprintf(w, "%.0f messages/s, load %.1f, other processes %.0f %%\n", r.Rate, r.LoadAvg, 100*r.Others)
	header := ""
	for i, n := range r.nodes {
		header += fmt.Sprintf("| node %d\t", i+1)
		fmt.Fprintf(w, "node %d: %.3g us per message, %d samples, and %d of the tracer that are not counted\n",
			i+1, n.micros(len(n.samples))/float64(r.Messages), len(n.samples), n.tracer)
	}
	t := tabwriter.NewWriter(w, 0, 4, 1, ' ', 0)
	fmt.Fprintf(t, "| serial section\t| instances\t%s| per message\t| allows\t| main parts |\n", header)
	fmt.Fprintln(t, strings.Repeat("|---\t", len(r.nodes)+4)+"|---|")
	sections := r.rows(sectionSamples)
	slowest := slowestRow(sections)
	for _, row := range sections {
		if instances, parts := r.describe(row.name); row.share >= least {
			fmt.Fprintf(t, "| %s\t| %s\t| %s\t| %.3g us\t| %.0f/s\t| %s |\n", row.name, instances,
				strings.Join(row.shares, "\t| "), row.perMessage, 1e6/row.perMessage, parts)
		}
	}
	t.Flush()
	top := sections[0]
	fmt.Fprintf(w, "highest share: %s, %.1f %% ± %.1f (1/%.1f) of its node's CPU time\n",
		top.name, 100*top.share, 100*top.margin, 1/top.share)
	fmt.Fprintf(w, "ceiling: %.0f messages/s for the cluster, set by %s\n", 1e6/slowest.perMessage, slowest.name)
	var mutexes []string
	for _, row := range r.rows(func(n *ceilingNode) map[string]int { return n.mutexes }) {
		if row.share >= least && row.name != "node loop" && row.name != "node road" { // The table has these two.
			mutexes = append(mutexes, fmt.Sprintf("%s %.1f %%", row.name, 100*row.share))
		}
	}
	if len(mutexes) > 0 {
		fmt.Fprintln(w, "other mutexes held, all instances together:", strings.Join(mutexes, ", "))
	}
}
