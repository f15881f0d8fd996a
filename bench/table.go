package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// tableRow is a row of the comparison table in docs/reference/BENCHMARKS.md.
type tableRow struct{ name, workload string }

// tableRows lists the first row of each peer configuration before the others, because it gets the longest warm-up.
var tableRows = []tableRow{
	{"kafka-record-1", "Produce, one record per batch"},
	{"kafka-batch-1", "Produce, 16 KiB batches"},
	{"kafka-mebibyte-1", "Produce, 1 MiB batches"},
	{"kafka-fetch-1", "Consume, 16 KiB batches"},
	{"kafka-fetch-first-1", "Consume, 16 KiB batches, first read"},
	{"kafka-fetch-mebibyte-1", "Consume, 1 MiB batches"},
	{"kafka-tls-batch-1", "Produce, 16 KiB batches, TLS"},
	{"kafka-tls-fetch-1", "Consume, 16 KiB batches, TLS"},
	{"kafka-batch-3", "Produce, 16 KiB batches, three nodes"},
	{"kafka-paced1000-3", "1,000 records per second, three nodes"},
	{"idle-kafka", "Empty node"},
	{"amqp-classic-1", "Classic queue"},
	{"amqp-confirmeach-1", "Classic queue, waiting for each confirm"},
	{"amqp-tls-classic-1", "Classic queue, TLS"},
	{"amqp-paced-1", "Classic queue, 3,000 messages per second"},
	{"amqp-16k-1", "Classic queues, 16 KiB"},
	{"amqp-1m-1", "Classic queues, 1 MiB"},
	{"amqp-fanout-1", "Fanout to 50 classic queues, 128 KiB"},
	{"amqp-quorum-3", "Quorum queue, three nodes"},
	{"amqp-paced-3", "Quorum queue, 3,000 messages per second, three nodes"},
	{"amqp-16k-3", "Quorum queues, 16 KiB, three nodes"},
	{"amqp-1m-3", "Quorum queues, 1 MiB, three nodes"},
	{"amqp-fanout-3", "Fanout to 50 quorum queues, 128 KiB, three nodes"},
	{"replicated-100b-3", "Classic queue with `--replicas 3`, beside a quorum queue"},
	{"replicated-16k-3", "Classic queues with `--replicas 3`, 16 KiB, beside quorum queues"},
	{"replicated-1m-3", "Classic queues with `--replicas 3`, 1 MiB, beside quorum queues"},
	{"replicated-lifecycle-3", "Declare, use and delete a classic queue with `--replicas 3`, beside an unreplicated one"},
	{"amqp10-classic-1", "AMQP 1.0, classic queue"},
	{"stream-both-1", "Stream, publish and consume"},
	{"stream-both-3", "Stream, publish and consume, three nodes"},
	{"stream-replay-1", "Stream, consume a backlog"},
	{"stream-first-1", "Stream, consume a backlog, first read"},
	{"idle-amqp", "Empty node"},
	{"mqtt-qos0-1", "MQTT, QoS 0"},
	{"mqtt-classic-1", "MQTT, QoS 1, clean sessions"},
	{"mqtt-quorum-3", "MQTT, QoS 1, persistent sessions, three nodes"},
	{"mqtt-connections", "MQTT, 15,000 idle connections"},
	{"mosquitto-qos0-1", "MQTT, QoS 0"},
	{"mosquitto-qos1-1", "MQTT, QoS 1, clean sessions"},
	{"mosquitto-connections", "MQTT, 15,000 idle connections"},
	{"lavinmq-window100-1", "Classic queue, 100 unconfirmed messages"},
	{"lavinmq-ackeach-1", "Classic queue, 100 unconfirmed messages, each acknowledged separately"},
	{"lavinmq-confirmeach-1", "Classic queue, waiting for each confirm"},
	{"lavinmq-idle", "Empty node"},
	{"rocket-grpc-5.3.3-saturated", "gRPC at saturation"},
	{"rocket-grpc-5.3.3-push", "gRPC, 1,000 messages per second"},
	{"rocket-dledger-5.3.3-64x128", "Send from 64 threads, DLedger on three nodes"},
	{"rocket-one-4.9.7-64x128", "Send from 64 threads"},
	{"rocket-one-4.9.7-1x128", "Send from one thread"},
	{"rocket-one-4.9.7-push", "Consume"},
	{"rocket-one-4.9.7-idle", "Empty node"},
}

var peerNames = map[string]string{"kafka": "Kafka", "rabbitmq": "RabbitMQ", "rocketmq": "RocketMQ", "lavinmq": "LavinMQ",
	"mosquitto": "Mosquitto"}

func (t tableRow) row() *row {
	all := rows()
	return all[slices.IndexFunc(all, func(r *row) bool { return r.name == t.name })]
}

// tableMain is bench/run table. If the -json file exists, it keeps the results in it, and makes only the comparisons
// that are missing or have failed. Rows that are named lose their earlier results, and no others are measured.
func tableMain(ctx context.Context, o *options, names []string) error {
	rep, err := loadReport(o)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(tableRows, func(t tableRow) bool { return t.name == name }) {
			return fmt.Errorf("the table has no row %q; see docs/reference/BENCHMARKS.md for the names", name)
		}
	}
	rep.forget(names)
	var selected []*row
	for _, t := range tableRows {
		if len(names) == 0 || slices.Contains(names, t.name) {
			selected = append(selected, t.row())
		}
	}
	if len(names) == 0 {
		selected = withoutAbsentPeers(selected)
	}
	rep.resume(ctx, o, selected)
	rep.printTable(os.Stdout)
	return errors.Join(ctx.Err(), rep.err())
}

// resume is like measure, but omits the comparisons that are already complete.
func (r *report) resume(ctx context.Context, o *options, rs []*row) {
	for round := range o.comparisons {
		pending := slices.DeleteFunc(slices.Clone(rs), func(row *row) bool {
			i := r.indexInRound(row.name, round)
			return i >= 0 && r.Rows[i].complete()
		})
		r.measureRound(ctx, o, pending, round)
	}
}

// loadReport returns the report in the -json file, or a new one if there is no such file.
func loadReport(o *options) (*report, error) {
	now := newReport(o)
	b, err := os.ReadFile(o.json)
	if errors.Is(err, fs.ErrNotExist) {
		return now, nil
	}
	var saved report
	if err == nil {
		err = json.Unmarshal(b, &saved)
	}
	if err != nil {
		return nil, fmt.Errorf("read earlier results from %s: %w", o.json, err)
	}
	if saved.Machine != now.Machine || saved.Version != now.Version {
		return nil, fmt.Errorf("%s has results for Trine %s on %s; delete it or specify another -json file",
			o.json, saved.Version, saved.Machine)
	}
	if cmp.Or(saved.Flush, unflushed) != now.Flush {
		return nil, fmt.Errorf("%s has results for another value of -trine-defaults; delete it or specify another -json file", o.json)
	}
	saved.LavinMQ = cmp.Or(saved.LavinMQ, now.LavinMQ)
	if now.LavinMQ != "" && now.LavinMQ != saved.LavinMQ {
		return nil, fmt.Errorf("%s has results for LavinMQ %s; delete it or specify another -json file", o.json, saved.LavinMQ)
	}
	return &saved, nil
}

// printTable writes the measured rows of the table in Markdown.
func (r *report) printTable(w io.Writer) {
	fmt.Fprintf(w, "Measured with Trine %s on %s. %s\n\n", r.Version, r.Machine, r.describeComparisons())
	printMarkdownHeader(w, "Compared with", "Workload", "Measurement", "Trine", "Other broker", "Ratio", "Whole-machine ratio",
		"Trine's rate", "Other broker's rate", "Rate ratio", "Benchmark")
	for _, t := range tableRows {
		row, s := t.row(), r.series(t.name)
		if len(s) == 0 {
			continue
		}
		if row.peer == "lavinmq" {
			row.version = r.LavinMQ
		}
		metrics, rates := []metric{s[0].main()}, []string{"", "", ""}
		switch {
		case row.load != nil:
			rates = s.compare(rateMetric)
		case row.cpu:
			metrics = append(metrics, cpuMetric)
		case s[0].Measure == "connection":
			metrics = append(metrics, coreMetric)
		case s[0].Measure == "rss":
			metrics = append(metrics, metric{name: "startup time", unit: "s", of: secondsMetric.of})
		}
		for _, m := range metrics {
			wholeMachine := ""
			if m.name == cpuMetric.name {
				wholeMachine = s.compare(machineMetric)[2]
			}
			printMarkdownRow(w, slices.Concat([]string{strings.TrimSpace(peerNames[row.peer] + " " + row.version), t.workload, m.name},
				s.compare(m), []string{wholeMachine}, rates, []string{"`" + t.name + "`"})...)
		}
	}
}

func printMarkdownHeader(w io.Writer, columns ...string) {
	printMarkdownRow(w, columns...)
	fmt.Fprintln(w, strings.Repeat("|---", len(columns))+"|")
}

func printMarkdownRow(w io.Writer, cells ...string) {
	fmt.Fprintln(w, "|", strings.Join(cells, " | "), "|")
}
