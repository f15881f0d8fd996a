package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

const (
	ceilingNodes   = 3
	ceilingStreams = 64 // busy queues or partitions
)

// ceilingWorkload is a number of identical clients, each with its own connections and queues.
type ceilingWorkload struct {
	name, what string
	clients    int
	client     func(context.Context, *cluster) (*load, error)
	brokers    string // setting for all RocketMQ broker groups
}

func ceilingWorkloads() []ceilingWorkload {
	// A smaller buffer than the default keeps 64 producers from measuring the client's garbage collector.
	batches := func() []kgo.Opt { return append(fullBatch(), kgo.MaxBufferedRecords(256)) }
	sends := rocketSends(rocketQueues, rocketThreads/rocketQueues, rocketBytes) // 64 connections of 16 threads in all
	return []ceilingWorkload{
		{"kafka", "Kafka 1 KiB, 16 KiB batches, three replicas, acks=all", ceilingStreams, kafkaLoad(batches), ""},
		{"amqp-classic", "AMQP 100 B persistent, confirms and acks, classic", ceilingStreams, amqpLoad("classic"), ""},
		{"amqp-quorum", "AMQP 100 B persistent, confirms and acks, quorum", ceilingStreams, amqpLoad("quorum"), ""},
		{"amqp-retry", "AMQP 100 B persistent, half unroutable, half through a TTL retry queue", ceilingStreams / 2, retryLoad, ""},
		{"rocket-slave", "RocketMQ sync send 128 B, synchronous slaves", ceilingStreams / rocketQueues, sends,
			"brokerRole=SYNC_MASTER"},
		{"rocket-dledger", "RocketMQ sync send 128 B, DLedger", ceilingStreams / rocketQueues, sends,
			"enableDLegerCommitLog=true"},
	}
}

// ceilingMain is bench/run ceiling: the CPU time in the sections that only one goroutine can run at a time.
func ceilingMain(ctx context.Context, o *options, args []string) error {
	all := ceilingWorkloads()
	f := flag.NewFlagSet("ceiling", flag.ExitOnError)
	span := f.Duration("for", 20*time.Second, "duration of each measurement, in whole seconds")
	least := f.Float64("min", 1, "smallest share of a node's CPU time to list, in percent")
	cores := f.Int("cores", 16, "number of cores that each node is configured for, through GOMAXPROCS")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run ceiling [OPTION]... [WORKLOAD]...   (default: all workloads)\n"+
			"Measures the serial sections of three nodes with 64 busy queues or partitions, and the rate that they allow.")
		f.PrintDefaults()
		fmt.Fprintln(os.Stderr, "workloads:")
		for _, w := range all {
			fmt.Fprintf(os.Stderr, "  %-15s %s\n", w.name, w.what)
		}
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if *span < time.Second || *span%time.Second != 0 {
		return fmt.Errorf("invalid -for %v: must be a whole number of seconds, at least 1s", *span)
	}
	if *cores < 1 {
		return fmt.Errorf("invalid -cores %d: must be at least 1", *cores)
	}
	var chosen []ceilingWorkload
	for _, prefix := range f.Args() {
		found := slices.DeleteFunc(slices.Clone(all), func(w ceilingWorkload) bool { return !strings.HasPrefix(w.name, prefix) })
		if len(found) == 0 {
			return fmt.Errorf("unknown workload %q; see bench/run ceiling -help", prefix)
		}
		chosen = append(chosen, found...)
	}
	if len(chosen) == 0 {
		chosen = all
	}
	fmt.Printf("%s, nodes configured for %d cores, %s\n", machine(), *cores, time.Now().UTC().Format(time.RFC3339))
	var failed error
	var summary [][]string
	for _, w := range chosen {
		result, err := w.measure(ctx, o, *span, *cores)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", w.name, err))
			continue
		}
		fmt.Printf("\n%s: %s\n", w.name, w.what)
		result.print(os.Stdout, *least/100)
		summary = append(summary, result.summary(w.name))
	}
	fmt.Println()
	printMarkdownHeader(os.Stdout, "Workload", "Busiest serial section", "Share of a node's CPU time",
		"CPU time per message, all nodes", "Ceiling in messages per second")
	for _, cells := range summary {
		printMarkdownRow(os.Stdout, cells...)
	}
	return failed
}

func (w ceilingWorkload) measure(ctx context.Context, o *options, span time.Duration, cores int) (*ceilingResult, error) {
	c := &cluster{o: o, row: &row{name: "ceiling-" + w.name, nodes: ceilingNodes}, trine: true, log: "warn", pprof: true,
		cores: cores}
	if _, err := c.start(ctx); err != nil {
		return nil, err
	}
	defer c.stop()
	dir := cmp.Or(o.profile, c.dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	base := func(node int) string { return filepath.Join(dir, fmt.Sprintf("%s-node%d", c.row.name, node+1)) }
	result, err := w.record(ctx, c, span, base)
	if err != nil {
		return nil, err
	}
	c.kill()
	mutexes := &mutexIndex{root: ".", ranges: map[string][]lockedRange{}}
	for i := range result.nodes {
		samples, err := readCPUSamples(base(i) + ".trace")
		if err != nil {
			return nil, err
		}
		n := &result.nodes[i]
		if n.attribution = attribute(samples); n.busiest[loopSection] == nil {
			return nil, fmt.Errorf("none of the %d samples of node %d is in the event loop; "+
				"increase -for, or update sectionFuncs in bench/sections.go", len(samples), i+1)
		}
		if n.mutexes, err = mutexes.count(n.samples); err != nil {
			return nil, fmt.Errorf("read the broker's source code: %w", err)
		}
	}
	return result, nil
}

// record runs the workload, traces each node into the files that base names, and measures the nodes' CPU time.
func (w ceilingWorkload) record(ctx context.Context, c *cluster, span time.Duration,
	base func(node int) string) (*ceilingResult, error) {
	loads, err := w.start(ctx, c)
	defer loads.end()
	if err == nil {
		err = pause(ctx, c.o.warm)
	}
	if err != nil {
		return nil, err
	}
	pids := c.pids()
	result := &ceilingResult{nodes: make([]ceilingNode, len(pids))}
	var traces errgroup.Group
	for i := range pids {
		traces.Go(func() error { return recordTrace(ctx, trineHost(i), span, base(i)) })
		result.nodes[i].cpu = -cpu(pids[i : i+1])
	}
	used, before := spending(pids), loads.done()
	err = pause(ctx, span)
	used.until(&result.measured, loads.done()-before)
	for i := range pids {
		result.nodes[i].cpu += cpu(pids[i : i+1])
	}
	if result.Messages == 0 {
		err = errors.Join(err, fmt.Errorf("no messages were acknowledged in %v", span))
	}
	return result, errors.Join(err, traces.Wait(), loads.err())
}

// start starts the clients, distributed evenly over the nodes. The caller ends them, also after an error.
func (w ceilingWorkload) start(ctx context.Context, c *cluster) (loadGroup, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for node := 0; node < ceilingNodes && w.brokers != ""; node++ {
		if err := updateBrokerConfig(ctx, node, w.brokers); err != nil {
			return nil, fmt.Errorf("set %s on node %d: %w", w.brokers, node+1, err)
		}
	}
	loads := make(loadGroup, w.clients)
	var starts errgroup.Group
	for i := range loads {
		view := *c
		view.home = i % ceilingNodes
		starts.Go(func() (err error) {
			loads[i], err = w.client(ctx, &view)
			return err
		})
		time.Sleep(time.Millisecond) // fresh derives the names of queues from the clock.
	}
	err := starts.Wait()
	return slices.DeleteFunc(loads, func(l *load) bool { return l == nil }), err
}

// loadGroup is a set of loads that are measured together.
type loadGroup []*load

func (g loadGroup) done() (sum int64) {
	for _, l := range g {
		sum += l.done.Load()
	}
	return sum
}

func (g loadGroup) err() (first error) {
	for _, l := range g {
		first = cmp.Or(first, l.err())
	}
	return first
}

func (g loadGroup) end() {
	for _, l := range g { // Stop all traffic first, so that closing does not compete with it.
		l.cancel()
	}
	for _, l := range g {
		l.end()
	}
}
