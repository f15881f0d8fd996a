package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

// feature is a workload of bench/run features. It is measured at its usual size and at featureScale times that size.
type feature struct {
	name, peer string
	size       int
	unit       string // what size counts
	what       string
	setup      featureSetup
}

// featureSetup creates the queues, topics and clients of a measurement.
type featureSetup func(ctx context.Context, f *featureRun) (round, error)

// round does a fixed amount of work, waits for its results, and returns the number of messages. It fails unless the
// feature took effect. Only whole rounds are measured, so work that a broker defers is counted too.
type round func(ctx context.Context) (messages int, err error)

const (
	featureScale = 10
	featureBytes = 100 // of a message's body
	roundTimeout = time.Minute

	// Defaults of -warm and -span. They are shorter than in other benchmarks, because a run always finishes its round.
	featureWarm = 200 * time.Millisecond
	featureSpan = 700 * time.Millisecond
)

// features lists the first workload of each peer before the others, because it gets the longest warm-up.
var features = []feature{
	{"amqp-dead-letter", "rabbitmq", 2000, "messages", "reject to a dead-letter queue", amqpDeadLetters("classic")},
	{"amqp-dead-letter-quorum", "rabbitmq", 2000, "messages", "the same with quorum queues, at least once", amqpDeadLetters("quorum")},
	{"amqp-ttl", "rabbitmq", 2000, "messages", "expire to a dead-letter queue", amqpTTL},
	{"amqp-retry", "rabbitmq", 2000, "messages", "reject to a retry queue, and expire back", amqpRetry},
	{"amqp-delay", "rabbitmq", 2000, "messages", "delayed exchange; RabbitMQ uses a queue with TTLs", amqpDelay},
	{"amqp-requeue", "rabbitmq", 2000, "messages", "requeue each message once", amqpRequeue("classic")},
	{"amqp-requeue-quorum", "rabbitmq", 2000, "messages", "the same with a quorum queue", amqpRequeue("quorum")},
	{"amqp-priority", "rabbitmq", 2000, "messages", "a backlog with 32 priorities", amqpPriorities},
	{"amqp-unroutable", "rabbitmq", 100, "bindings", "return mandatory messages that match no binding", amqpUnroutable},
	{"amqp-consumers", "rabbitmq", 1000, "consumers", "one queue, with a channel for each consumer", amqpConsumers},
	{"amqp-transaction", "rabbitmq", 10, "messages per transaction", "commit nine of ten transactions", amqpTransactions},
	{"amqp-shared", "rabbitmq", 5000, "messages", "read a shared Kafka topic; RabbitMQ reads a stream", amqpShared},
	{"stream-filter", "rabbitmq", 10, "filter values", "read the batches with one filter value", streamFilter},
	{"amqp-headers", "rabbitmq", 100, "bindings", "route through a headers exchange", amqpBindings("headers")},
	{"amqp-topic", "rabbitmq", 1000, "bindings", "route through a topic exchange", amqpBindings("topic")},
	{"kafka-transaction", "kafka", 100, "records per transaction", "20 producers commit nine of ten transactions", kafkaCommits},
	{"kafka-compaction", "kafka", 10_000, "keys", "produce and compact", kafkaCompaction},
	{"kafka-shared", "kafka", 20_000, "messages", "read a shared RabbitMQ stream; Kafka reads a topic", kafkaShared},
	{"rocket-delay-level", "rocketmq", 2000, "messages", "delay level 1", rocketDelay("DELAY", "1")},
	{"rocket-scheduled", "rocketmq", 2000, "messages", "schedule for one second later", rocketDelay("TIMER_DELAY_MS", "1000")},
	{"rocket-tag", "rocketmq", 10, "tags", "pull the messages with one tag", rocketFilter("TAG")},
	{"rocket-sql", "rocketmq", 10, "property values", "pull the messages that match an SQL filter", rocketFilter("SQL92")},
	{"rocket-shared", "rocketmq", 5000, "messages", "read a shared Kafka topic; RocketMQ reads a topic", rocketShared},
}

// rows returns the feature's rows for the usual and the large size.
func (f feature) rows() (usual, large *row) {
	build := func(name string, size int) *row {
		r := &row{name: name, what: fmt.Sprintf("%s, %d %s", f.what, size, f.unit), peer: f.peer, nodes: 1,
			version: defaultVersions[f.peer], sample: f.sampler(size), measure: "cpu"}
		switch f.peer {
		case "rabbitmq":
			r.plugins = "stream"
		case "rocketmq":
			r.version, r.layout = "5.3.3", filteringBroker
		}
		return r
	}
	usual, large = build(f.name, f.size), build(fmt.Sprintf("%s-x%d", f.name, featureScale), f.size*featureScale)
	large.warm = noWarmUp // the usual size runs the same code
	return usual, large
}

// featureRun is one measurement of a feature on one broker.
type featureRun struct {
	*cluster
	size     int
	cleanups []func()
}

// cleanup registers a function that runs after the measurement, before those that were registered earlier.
func (f *featureRun) cleanup(do func()) { f.cleanups = append(f.cleanups, do) }

// close runs the registered cleanups.
func (f *featureRun) close() {
	for _, do := range slices.Backward(f.cleanups) {
		do()
	}
}

// share makes a topic of Trine, such as kafka/orders, available to the clients of another protocol.
func (f *featureRun) share(ctx context.Context, name, with string) error {
	out, err := exec.CommandContext(ctx, f.o.trine, "stream", "share", name, "--with", with, "--http", trineHost(0)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("share %s with %s: %w: %s", name, with, err, out)
	}
	return nil
}

func (f feature) sampler(size int) sampler {
	return func(ctx context.Context, c *cluster, warm time.Duration) (m measured, err error) {
		run := &featureRun{cluster: c, size: size}
		defer run.close()
		next, err := f.setup(ctx, run)
		if err != nil {
			return m, fmt.Errorf("set up: %w", err)
		}
		syscall.Sync() // so that the writes of the setup are not measured
		used := spending(c.pids())
		messages, err := next.repeat(ctx, 0)
		// A round that lasts longer than the span needs no warm-up, so it is the measurement unless a profile is wanted.
		if err == nil && (time.Since(used.began) < c.o.span || c.o.profile != "") {
			if left := warm - time.Since(used.began); left > 0 {
				if _, err := next.repeat(ctx, left); err != nil {
					return m, err
				}
			}
			defer c.profiles(c.o.span)()
			used = spending(used.pids)
			messages, err = next.repeat(ctx, c.o.span)
		}
		used.until(&m, messages)
		return m, err
	}
}

// repeat runs at least one round, continues until the duration has passed, and returns the number of messages.
func (r round) repeat(ctx context.Context, duration time.Duration) (total int64, err error) {
	for end := time.Now().Add(duration); total == 0 || time.Now().Before(end); {
		limited, cancel := context.WithTimeout(ctx, roundTimeout)
		messages, err := r(limited)
		cancel()
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return 0, err
		}
		total += int64(messages)
	}
	return total, nil
}

// featuresMain is bench/run features. Like tableMain, it resumes from the -json file, and repeats the named features.
func featuresMain(ctx context.Context, o *options, args []string) error {
	flags := flag.NewFlagSet("features", flag.ExitOnError)
	flags.DurationVar(&o.warm, "warm", featureWarm, "minimum time for which a workload runs before each measurement")
	flags.DurationVar(&o.span, "for", featureSpan, "minimum duration of each measurement")
	flags.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench [OPTION]... features [OPTION]... [FEATURE]...   (names or prefixes; default: all)")
		flags.PrintDefaults()
		for _, f := range features {
			fmt.Fprintf(os.Stderr, "  %-24s %s (%d %s)\n", f.name, f.what, f.size, f.unit)
		}
	}
	flags.Parse(args)
	chosen, err := chooseFeatures(flags.Args())
	if err != nil {
		return err
	}
	var rs []*row
	for _, f := range chosen {
		usual, large := f.rows()
		rs = append(rs, usual, large)
	}
	rep, err := loadReport(o)
	if err != nil {
		return err
	}
	if flags.NArg() > 0 {
		rep.forget(rowNames(rs))
	}
	rep.resume(ctx, o, rs)
	rep.printFeatures(os.Stdout)
	return errors.Join(ctx.Err(), rep.err())
}

// chooseFeatures returns the features with the given names, or all. A name that no feature has is used as a prefix.
func chooseFeatures(names []string) ([]feature, error) {
	selected := map[string]bool{}
	for _, name := range names {
		exact, found := slices.ContainsFunc(features, func(f feature) bool { return f.name == name }), false
		for _, f := range features {
			if f.name == name || !exact && strings.HasPrefix(f.name, name) {
				selected[f.name], found = true, true
			}
		}
		if !found {
			return nil, fmt.Errorf("unknown feature %q; see bench/run features -help", name)
		}
	}
	return slices.DeleteFunc(slices.Clone(features), func(f feature) bool { return len(names) > 0 && !selected[f.name] }), nil
}

// printFeatures writes the measured features in Markdown.
func (r *report) printFeatures(w io.Writer) {
	fmt.Fprintf(w, "CPU time per message, measured with Trine %s on %s. %s\n\n", r.Version, r.Machine, r.describeComparisons())
	printMarkdownHeader(w, "Feature", "Size", "Trine", "Other broker", "Ratio", "Whole-machine ratio",
		"Trine at 10×", "Other broker at 10×", "Ratio at 10×", "Trine's growth")
	for _, f := range features {
		usualRow, largeRow := f.rows()
		usual, large := r.series(usualRow.name), r.series(largeRow.name)
		if len(usual) == 0 || len(large) == 0 {
			continue
		}
		printMarkdownRow(w, slices.Concat([]string{"`" + f.name + "`", significant(float64(f.size), 2) + " " + f.unit},
			usual.compare(cpuMetric), usual.compare(machineMetric)[2:], large.compare(cpuMetric), []string{growth(usual, large)})...)
	}
}

// growth formats the factor by which Trine's CPU time per message increases with the size.
func growth(usual, large series) string {
	before, after := mean(usual.median(cpuMetric).Trine, cpuMetric.of), mean(large.median(cpuMetric).Trine, cpuMetric.of)
	if before == 0 || after == 0 {
		return "-"
	}
	return significant(after/before, 2)
}
