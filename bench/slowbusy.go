package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// busyRow is a heavy load on healthy machines, under which no node may be demoted or reported as slow.
type busyRow struct {
	name, title string
	load        func(context.Context, *cloudRun) (*flow, error)
}

var busyRows = []busyRow{
	{"saturation", "All volumes saturated", saturateVolumes},
	{"one-node", "One volume saturated", saturateOneVolume},
	{"cpu", "All cores busy", saturateCores},
}

func saturateVolumes(ctx context.Context, r *cloudRun) (*flow, error) {
	t, err := r.newTopic(ctx, 30, r.spec.nodes)
	if err != nil {
		return nil, err
	}
	return t.flow(ctx, bulkBytes, 0), nil
}

func saturateOneVolume(ctx context.Context, r *cloudRun) (_ *flow, err error) {
	t := &cloudTopic{name: fresh("unreplicated"), partitions: 1}
	t.client, err = r.createPartition(ctx, t.name, nil, []int32{victimNode}, kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return nil, err
	}
	r.closers = append(r.closers, t.client.Close)
	return t.flow(ctx, bulkBytes, 0), nil
}

func saturateCores(ctx context.Context, r *cloudRun) (*flow, error) {
	t, err := r.newTopic(ctx, 30, r.spec.nodes, oneRecord()...)
	if err != nil {
		return nil, err
	}
	end, err := spin(runtime.NumCPU())
	if err != nil {
		return nil, err
	}
	r.closers = append(r.closers, end)
	return t.flow(ctx, kafkaBytes, 0), nil
}

// busyResult is the outcome of a busyRow.
type busyResult struct {
	heavy, small periodFigures
	size         int // of the heavy load's messages
	findings     []finding
	figures      figures
}

// verdict returns an error if a node was demoted or reported as slow, or if the load did not run.
func (b *busyResult) verdict() error {
	if i := slices.IndexFunc(b.findings, finding.blamesNode); i >= 0 {
		return fmt.Errorf("a healthy node was reported after %v", b.findings[i])
	}
	if n := b.figures[figureDemotions]; n > 0 { // also those that ended between two status requests
		return fmt.Errorf("demotions in the logs: %g", n)
	}
	if b.heavy.rate == 0 || b.small.rate == 0 {
		return errors.New("a producer received no acknowledgment")
	}
	return nil
}

func (b *busyResult) columns(err error) []string {
	var shown []string
	for _, f := range b.findings {
		shown = append(shown, f.String())
	}
	verdict := "passed"
	if err != nil {
		verdict = "**failed**"
	}
	return []string{fmt.Sprintf("%.1f", b.heavy.rate*float64(b.size)/mebibyte), b.small.String(), b.figures.format(figureCPU),
		verdict, cmp.Or(strings.Join(shown, "<br>"), "–")}
}

// busyMain is bench/run availability busy.
func busyMain(ctx context.Context, common *options, args []string) error {
	o, flags := newSlowOptions(common, "busy", time.Minute)
	var names []string
	listFlag(flags, &names, "rows", "loads", "saturation", "one-node", "cpu")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; see bench/run availability busy -help", flags.Arg(0))
	}
	if err := o.prepare(); err != nil {
		return err
	}
	fmt.Printf("%s, %s; %v on volumes with %g MiB/s; flush mode %q.\n\n", machine(), time.Now().Format(time.DateOnly), o.span, o.throughput, o.flush)
	printMarkdownHeader(os.Stdout, "Load", "Broker", "MiB/s", "Small client", "CPU (%)", "No node reported", "Shown by the status")
	var failed error
	for _, busy := range busyRows {
		for _, broker := range o.brokers(&cloudRow{}) {
			if !slices.Contains(names, busy.name) || ctx.Err() != nil {
				continue
			}
			result := &busyResult{}
			row := &cloudRow{name: busy.name + "-" + broker, nodes: 3, flush: flushMode(o.flush),
				run: func(ctx context.Context, r *cloudRun) error { return busy.measure(ctx, r, result) }}
			r := &cloudRun{options: o.forRun(row, broker), spec: row, name: broker, number: 1}
			err := r.execute(ctx, true)
			result.figures = r.figures
			if err = cmp.Or(err, result.verdict()); err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
			}
			printMarkdownRow(os.Stdout, append([]string{busy.title, trineNames[broker]}, result.columns(err)...)...)
		}
	}
	fmt.Fprintln(os.Stderr, "\nThe logs and timelines are in", filepath.Join(o.work, "busy"))
	return errors.Join(failed, ctx.Err())
}

// measure runs the load beside a small client with three replicas.
func (b busyRow) measure(ctx context.Context, r *cloudRun, result *busyResult) (err error) {
	events := newTimeline()
	defer func() { err = errors.Join(err, r.keepLogs(filepath.Join(r.o.work, "busy", r.spec.name), events)) }()
	small, err := r.newSmallClient(ctx)
	if err != nil {
		return err
	}
	heavy, err := b.load(ctx, r)
	if err != nil {
		return err
	}
	if err := r.applyLimits(); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	began, status, recordCPU := time.Now(), r.watchStatus(ctx, events), r.watchCPU()
	events.setOrigin(began)
	events.start(ctx, "heavy", heavy)
	events.start(ctx, "small", small)
	if err := pause(ctx, r.o.span); err != nil {
		return err
	}
	recordCPU(r.figures)
	result.heavy, result.small, result.size = events.period("heavy", began, r.o.span), events.period("small", began, r.o.span), heavy.size
	result.findings, err = status.finish(began)
	return err
}
