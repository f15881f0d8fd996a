package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

// sweepProtocol is a protocol that bench/run sweep measures with messages of different sizes.
type sweepProtocol struct {
	name, peer string
	limit      int // Trine's default maximum size of a message
	connect    connector
}

var sweepProtocols = []sweepProtocol{
	{"amqp", "rabbitmq", 16 << 20, connectAMQP("classic", 1)},
	{"amqp10", "rabbitmq", 16 << 20, connectAMQP10},
	{"stream", "rabbitmq", 1 << 20, connectStream},
	{"stomp", "rabbitmq", 4 << 20, connectSTOMP},
	{"mqtt", "rabbitmq", 16 << 20, connectMQTT},
	{"mosquitto", "mosquitto", 16 << 20, connectMQTT},
	{"kafka", "kafka", 1 << 20, connectKafka},
	{"rocket", "rocketmq", 4 << 20, connectRocket},
	{"grpc", "rocketmq", 4 << 20, connectGRPC},
}

// sweepSizes are the sizes that are measured below a protocol's limit.
var sweepSizes = []int{100, 1 << 10, 16 << 10, 128 << 10, 1 << 20}

const (
	sweepPublishers = 4
	// A burst has up to sweepBurst messages and sweepBurstBytes, or one larger message.
	sweepBurst      = 16
	sweepBurstBytes = 256 << 10
	// headerRoom is subtracted from the limit, because some protocols count their headers toward it.
	headerRoom = 1 << 10
)

// rows returns one row for each size. All rows of a peer have the same configuration, so that they share the brokers.
func (p sweepProtocol) rows() (rs []*row) {
	sizes := slices.DeleteFunc(slices.Clone(sweepSizes), func(size int) bool { return size >= p.limit })
	for _, size := range append(sizes, p.limit) {
		t := roundTrip{publishers: sweepPublishers, burst: min(max(sweepBurstBytes/size, 1), sweepBurst),
			bytes: min(size, p.limit-headerRoom), connect: p.connect}
		r := &row{name: p.name + "-" + strings.ReplaceAll(formatSize(size), " ", ""), what: formatSize(size),
			peer: p.peer, version: defaultVersions[p.peer], nodes: 1, keepTrine: true, load: t.load}
		switch p.peer {
		case "rabbitmq":
			r.plugins, r.mqtt = "stream,stomp,mqtt", true
		case "mosquitto":
			r.mqtt = true
		case "rocketmq":
			r.version, r.layout = "5.3.3", oneProxy
		}
		rs = append(rs, r)
	}
	return rs
}

func formatSize(bytes int) string {
	switch {
	case bytes >= 1<<20:
		return fmt.Sprint(bytes>>20, " MiB")
	case bytes >= 1<<10:
		return fmt.Sprint(bytes>>10, " KiB")
	}
	return fmt.Sprint(bytes, " B")
}

// sweepMain is bench/run sweep. Like tableMain, it resumes from the -json file, and repeats the named rows.
func sweepMain(ctx context.Context, o *options, args []string) error {
	flags := flag.NewFlagSet("sweep", flag.ExitOnError)
	flags.DurationVar(&o.warm, "warm", featureWarm, "minimum time for which a workload runs before each measurement")
	flags.DurationVar(&o.span, "for", featureSpan, "minimum duration of each measurement")
	flags.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench [OPTION]... sweep [OPTION]... [PROTOCOL | ROW]...   (default: all)")
		flags.PrintDefaults()
		for _, p := range sweepProtocols {
			fmt.Fprintf(os.Stderr, "  %-10s %s\n", p.name, strings.Join(rowNames(p.rows()), " "))
		}
	}
	flags.Parse(args)
	rs, err := chooseSweepRows(flags.Args())
	if err != nil {
		return err
	}
	rep, err := loadReport(o)
	if err != nil {
		return err
	}
	if flags.NArg() > 0 {
		rep.forget(rowNames(rs))
	}
	rep.resume(ctx, o, rs)
	rep.printSweep(os.Stdout)
	return errors.Join(ctx.Err(), rep.err())
}

// chooseSweepRows returns the named rows and those of the named protocols, or all.
func chooseSweepRows(names []string) (rs []*row, err error) {
	known := map[string]bool{}
	for _, p := range sweepProtocols {
		for _, r := range p.rows() {
			known[p.name], known[r.name] = true, true
			if len(names) == 0 || slices.Contains(names, p.name) || slices.Contains(names, r.name) {
				rs = append(rs, r)
			}
		}
	}
	for _, name := range names {
		if !known[name] {
			return nil, fmt.Errorf("unknown protocol or row %q; see bench/run sweep -help", name)
		}
	}
	return rs, nil
}

// printSweep writes the measured sizes in Markdown.
func (r *report) printSweep(w io.Writer) {
	fmt.Fprintf(w, "CPU time per message, measured with Trine %s on %s. %s\n\n", r.Version, r.Machine, r.describeComparisons())
	printMarkdownHeader(w, "Protocol", "Compared with", "Size", "Trine", "Other broker", "Ratio", "Whole-machine ratio",
		"Trine's rate", "Other broker's rate", "Rate ratio")
	for _, p := range sweepProtocols {
		for _, row := range p.rows() {
			s := r.series(row.name)
			if len(s) == 0 {
				continue
			}
			printMarkdownRow(w, slices.Concat([]string{"`" + p.name + "`", peerNames[p.peer], row.what},
				s.compare(cpuMetric), s.compare(machineMetric)[2:], s.compare(rateMetric))...)
		}
	}
}
