package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// nodesMain is bench/run nodes: what an idle node costs in clusters of different sizes.
func nodesMain(ctx context.Context, o *options, args []string) error {
	f := flag.NewFlagSet("nodes", flag.ExitOnError)
	sizes := f.String("sizes", "3,9,15,30", "comma-separated cluster sizes")
	cores := f.Int("cores", 0, "number of cores that each node is configured for (default: this machine's)")
	rest := f.Duration("rest", settle, "time after which a new cluster is considered idle")
	span := f.Duration("for", 10*time.Second, "duration of each measurement")
	if err := f.Parse(args); err != nil {
		return err
	}
	printMarkdownHeader(os.Stdout, "Nodes", "CPU, mean", "CPU, busiest node", "Memory", "Connections",
		"Sent per second, mean", "Sent per second, busiest node", "Packets sent per second, busiest node")
	for size := range strings.SplitSeq(*sizes, ",") {
		n, err := strconv.Atoi(size)
		if err != nil || n < 2 || n > 200 {
			return fmt.Errorf("invalid cluster size %q: must be a number from 2 to 200", size)
		}
		c := &cluster{o: o, row: &row{name: "nodes", nodes: n}, trine: true, log: "warn", cores: *cores}
		if err := measureIdleCluster(ctx, c, *rest, *span); err != nil {
			return fmt.Errorf("%d nodes: %w", n, err)
		}
	}
	return nil
}

func measureIdleCluster(ctx context.Context, c *cluster, rest, span time.Duration) error {
	if _, err := c.start(ctx); err != nil {
		return err
	}
	defer c.stop()
	if err := pause(ctx, rest); err != nil {
		return err
	}
	pids := c.pids()
	used, err := measureUsage(ctx, pids, span)
	if err != nil {
		return err
	}
	cpus := used.each(func(u nodeUsage) float64 { return 100 * u.cpu })
	sent := used.each(func(u nodeUsage) float64 { return u.peers.sent / 1024 })
	packets := used.each(func(u nodeUsage) float64 { return u.peers.packetsSent })
	connections := used.each(func(u nodeUsage) float64 { return u.peers.connections })
	rss, _ := memory(pids)
	n := float64(len(pids))
	fmt.Printf("| %.0f | %.1f%% | %.1f%% | %.0f MiB | %.0f | %.1f KiB | %.1f KiB | %.0f |\n", n, sum(cpus)/n,
		slices.Max(cpus), rss/n, slices.Max(connections), sum(sent)/n, slices.Max(sent), slices.Max(packets))
	return nil
}

// byteWorkload is a load on three nodes whose bytes per message are measured.
type byteWorkload struct {
	what     string
	load     func(context.Context, *cluster) (*load, error)
	layout   *layout
	replicas float64 // that keep the messages; 0 if the growth of the data directory says nothing about them
}

func byteWorkloads() []byteWorkload {
	return []byteWorkload{
		{"Kafka, 1 KiB in 16 KiB batches", kafkaLoad(fullBatch), nil, 3},
		{"Kafka, 1 KiB, one record per batch", kafkaLoad(oneRecord), nil, 3},
		{"Classic queue, 100 bytes, with a consumer", amqpLoad("classic"), nil, 0},
		{"Quorum queue, 100 bytes, with a consumer", amqpLoad("quorum"), nil, 0},
		{"RocketMQ DLedger, 128 bytes, 64 threads", rocketSends(1, rocketThreads, rocketBytes), dledgerGroup, 0},
		{"RocketMQ DLedger, 128 bytes, one thread", rocketSends(1, 1, rocketBytes), dledgerGroup, 0},
	}
}

// bytesMain is bench/run bytes: the disk and network bytes of a three-node cluster per message.
func bytesMain(ctx context.Context, o *options, args []string) error {
	f := flag.NewFlagSet("bytes", flag.ExitOnError)
	span := f.Duration("for", 5*time.Second, "duration of each measurement")
	if err := f.Parse(args); err != nil {
		return err
	}
	printMarkdownHeader(os.Stdout, "Workload", "From clients", "To clients", "Between nodes", "Written to disk",
		"Stored per replica")
	for _, w := range byteWorkloads() {
		if err := w.measure(ctx, o, *span); err != nil {
			return fmt.Errorf("%s: %w", w.what, err)
		}
	}
	return nil
}

func (w byteWorkload) measure(ctx context.Context, o *options, span time.Duration) error {
	c, err := start(ctx, o, &row{name: "bytes", nodes: 3, layout: w.layout}, true)
	if err != nil {
		return err
	}
	defer c.stop()
	setup, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	l, err := w.load(setup, c)
	if err != nil {
		return err
	}
	defer l.end()
	if err := pause(ctx, o.warm); err != nil {
		return err
	}
	// Flushing takes time, so the bytes that are written have their own count of messages.
	written, err := deviceBytesWritten(c.dir)
	if err != nil {
		return err
	}
	flushed := l.done.Load()
	stored, messages, began := onDisk(c.dir), l.done.Load(), time.Now()
	used, err := measureUsage(ctx, c.pids(), span)
	messages, took := l.done.Load()-messages, time.Since(began)
	if messages == 0 {
		err = errors.Join(err, fmt.Errorf("no messages were acknowledged in %v", span))
	}
	if err := errors.Join(err, l.err()); err != nil {
		return err
	}
	perMessage := func(of func(nodeUsage) float64) string {
		return formatBytes(sum(used.each(of)) * took.Seconds() / float64(messages))
	}
	perReplica := ""
	if w.replicas > 0 {
		perReplica = formatBytes((onDisk(c.dir) - stored) * (1 << 20) / float64(messages) / w.replicas)
	}
	total, err := deviceBytesWritten(c.dir)
	if err != nil {
		return err
	}
	toDisk := formatBytes((total - written) / float64(l.done.Load()-flushed))
	printMarkdownRow(os.Stdout, w.what, perMessage(func(u nodeUsage) float64 { return u.clients.received }),
		perMessage(func(u nodeUsage) float64 { return u.clients.sent }),
		perMessage(func(u nodeUsage) float64 { return u.peers.sent }), toDisk, perReplica)
	return nil
}

func formatBytes(n float64) string {
	if n < 100 {
		return fmt.Sprintf("%.0f", n)
	}
	return significant(n, 3)
}

// nodeUsage is what a node uses per second, apart from the number of connections.
type nodeUsage struct {
	nodeTraffic
	cpu float64 // cores
}

type clusterUsage []nodeUsage

func (c clusterUsage) each(of func(nodeUsage) float64) (values []float64) {
	for _, u := range c {
		values = append(values, of(u))
	}
	return values
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

// measureUsage observes the processes for the given time.
func measureUsage(ctx context.Context, pids []int, span time.Duration) (clusterUsage, error) {
	began := time.Now()
	before, err := readCounters(ctx, pids)
	if err == nil {
		err = pause(ctx, span)
	}
	if err != nil {
		return nil, err
	}
	seconds := time.Since(began).Seconds()
	used, err := readCounters(ctx, pids)
	rate := func(now, then traffic) traffic {
		return traffic{now.connections, (now.sent - then.sent) / seconds, (now.received - then.received) / seconds,
			(now.packetsSent - then.packetsSent) / seconds}
	}
	for i, now := range used {
		then := before[i]
		used[i] = nodeUsage{nodeTraffic{rate(now.peers, then.peers), rate(now.clients, then.clients)},
			(now.cpu - then.cpu) / seconds}
	}
	return used, err
}

// readCounters returns the totals of each process since its start.
func readCounters(ctx context.Context, pids []int) (totals clusterUsage, err error) {
	sockets, err := readTraffic(ctx)
	if err != nil {
		return nil, err
	}
	for _, pid := range pids {
		totals = append(totals, nodeUsage{sockets[pid], cpu([]int{pid}).Seconds()})
	}
	return totals, nil
}
