package main

import (
	"context"
	"errors"
	"fmt"
	"html"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// chart is a bar chart in the README. It is drawn from a table of results in the manual, so the two always agree.
type chart struct {
	file, page string // relative to the repository
	title      string
	bars       func(table []map[string]string) ([]bar, error)
	reference  float64 // the position of a vertical line, or 0
}

type bar struct {
	label, text string
	value       float64
	otherBroker bool
}

var charts = []chart{
	{file: "docs/failover.svg", page: "docs/reference/AVAILABILITY.md", bars: failoverBars,
		title: "Longest wait of a Java client when a machine dies (HAProxy, default timeouts)"},
	{file: "docs/cpu.svg", page: "docs/reference/BENCHMARKS.md", bars: cpuBars, reference: 1,
		title: "Trine's CPU time per message at equal durability (the other broker needs 100%)"},
}

// chartsMain is bench/run charts.
func chartsMain(_ context.Context, _ *options, args []string) error {
	if len(args) > 0 {
		return errors.New("charts takes no arguments")
	}
	for _, c := range charts {
		svg, err := c.generate(".")
		if err != nil {
			return err
		}
		if err := os.WriteFile(c.file, []byte(svg), 0o644); err != nil {
			return err
		}
		fmt.Println("Wrote", c.file)
	}
	return nil
}

func (c chart) generate(repository string) (string, error) {
	page, err := os.ReadFile(filepath.Join(repository, c.page))
	if err != nil {
		return "", err
	}
	bars, err := c.bars(firstTable(string(page)))
	if err != nil {
		return "", fmt.Errorf("%s: %w", c.page, err)
	}
	return c.draw(bars), nil
}

// firstTable returns the rows of a page's first Markdown table, with their cells by column name.
func firstTable(page string) (rows []map[string]string) {
	var columns []string
	for line := range strings.Lines(page) {
		switch cells := strings.Split(line, "|"); {
		case !strings.HasPrefix(line, "|"):
			if columns != nil {
				return rows
			}
		case columns == nil:
			columns = cells
		case !strings.HasPrefix(line, "|-"):
			row := map[string]string{}
			for i := range min(len(cells), len(columns)) {
				row[strings.TrimSpace(columns[i])] = strings.TrimSpace(cells[i])
			}
			rows = append(rows, row)
		}
	}
	return rows
}

// failoverBars expects the row of the other broker below that of Trine.
func failoverBars(table []map[string]string) (bars []bar, err error) {
	for _, client := range []string{"RabbitMQ", "Kafka", "RocketMQ"} {
		i := slices.IndexFunc(table, func(row map[string]string) bool { return strings.HasPrefix(row["Client"], client+" Java") })
		if i < 0 || i+1 == len(table) {
			return nil, fmt.Errorf("no results for %s's Java client", client)
		}
		for _, row := range table[i : i+2] {
			b := longestWait(row["Load balancer"])
			if b.text == "" {
				return nil, fmt.Errorf("invalid times %q for %s", row["Load balancer"], row["Broker"])
			}
			b.label, b.otherBroker = client+" client, on "+row["Broker"], row["Broker"] != "Trine"
			bars = append(bars, b)
		}
	}
	return bars, nil
}

// longestWait returns the highest time in a cell such as "6.5 to >40 / 2.0".
func longestWait(cell string) (longest bar) {
	for word := range strings.FieldsSeq(cell) {
		number, exceeded := strings.CutPrefix(word, ">")
		seconds, err := strconv.ParseFloat(number, 64)
		if err == nil && (seconds > longest.value || exceeded && seconds == longest.value) {
			longest = bar{value: seconds, text: strings.Replace(word, ">", "over ", 1) + " s"}
		}
	}
	return longest
}

// cpuBars omits classic queues and publishing to streams, because only Trine flushes their messages.
func cpuBars(table []map[string]string) (bars []bar, err error) {
	for _, t := range []tableRow{
		{"amqp-quorum-3", "RabbitMQ quorum queue, 100 bytes, flushed"},
		{"amqp-1m-3", "RabbitMQ quorum queue, 1 MiB, flushed"},
		{"stream-first-1", "RabbitMQ stream, reading a backlog"},
		{"kafka-batch-1", "Kafka, 16 KiB batches, not flushed"},
		{"kafka-mebibyte-1", "Kafka, 1 MiB batches, not flushed"},
		{"kafka-fetch-first-1", "Kafka, reading a backlog"},
		{"rocket-one-4.9.7-64x128", "RocketMQ, 128 bytes, not flushed"},
	} {
		i := slices.IndexFunc(table, func(row map[string]string) bool { return strings.HasPrefix(row["Benchmark"], "`"+t.name+"`") })
		if i < 0 {
			return nil, fmt.Errorf("no result for %s", t.name)
		}
		ratio, err := strconv.ParseFloat(table[i]["Ratio"], 64)
		if err != nil {
			return nil, fmt.Errorf("invalid or disturbed ratio %q for %s; repeat that row", table[i]["Ratio"], t.name)
		}
		bars = append(bars, bar{label: t.workload, value: ratio, text: fmt.Sprintf("%.0f%%", 100*ratio)})
	}
	return bars, nil
}

// draw returns the chart in SVG. It has its own background, so that it is legible on light and dark pages.
func (c chart) draw(bars []bar) string {
	const width, left, length, top, pitch = 660, 350, 295, 40, 22
	highest, bottom := c.reference, top+pitch*len(bars)
	for _, b := range bars {
		highest = max(highest, b.value)
	}
	var svg strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&svg, format+"\n", args...) }
	line(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d"`, width, bottom+10)
	line(`  font-family="sans-serif" font-size="13" fill="#1f2328">`)
	line(`<rect width="100%%" height="100%%" rx="6" fill="#f6f8fa"/>`)
	line(`<text x="14" y="24" font-weight="bold">%s</text>`, html.EscapeString(c.title))
	for i, b := range bars {
		y, color := top+pitch*i, "#0969da"
		if b.otherBroker {
			color = "#8c959f"
		}
		line(`<text x="14" y="%d">%s</text>`, y+13, html.EscapeString(b.label))
		line(`<text x="%d" y="%d" text-anchor="end">%s</text>`, left-8, y+13, b.text)
		line(`<rect x="%d" y="%d" width="%.0f" height="16" fill="%s"/>`, left, y, length*b.value/highest, color)
	}
	if c.reference > 0 {
		line(`<path d="M%.0f %dV%d" stroke="#1f2328" stroke-dasharray="4"/>`, left+length*c.reference/highest, top-6, bottom)
	}
	line(`</svg>`)
	return svg.String()
}
