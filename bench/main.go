package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/apache/rocketmq-client-go/v2/rlog"

	"trine/internal/launch/cloud"
)

// options are what a run is told.
type options struct {
	trine, peers, work   string
	profile, json        string
	span, warm, warmPeer time.Duration
	only                 string
	streams, comparisons int
	trineDefaults        bool // see flushMode
}

// row is a benchmark that compares Trine with another broker, the peer. It has one of load, sample and run.
type row struct {
	name, what, peer string
	version          string // of the peer
	plugins          string // of RabbitMQ, comma-separated
	nodes            int
	layout           *layout   // of a RocketMQ broker group
	flush            flushMode // if empty, see options.flushMode
	tls              bool      // the Kafka or AMQP 0-9-1 clients use TLS; only on one node
	mqtt             bool      // the brokers listen for MQTT
	replicated       bool      // Trine runs with --replicas 3
	keepTrine        bool      // the next row of the group uses the same Trine processes

	load   func(ctx context.Context, c *cluster) (*load, error)           // measures CPU time and rate
	sample sampler                                                        // measures latency
	run    func(ctx context.Context, o *options, r *row) (outcome, error) // starts and stops the brokers itself

	measure string        // what sample measures, if it is not the p99 latency; see outcome.main
	cpu     bool          // sample also measures CPU time
	warm    time.Duration // for a peer that has just started; 0 selects the default of its kind
	spans   int           // length of a measurement as a multiple of -span, if more than one
}

func rowNames(rs []*row) (names []string) {
	for _, r := range rs {
		names = append(names, r.name)
	}
	return names
}

// defaultVersions are the versions of the peers in rows that specify none.
var defaultVersions = map[string]string{"kafka": "4.1.0", "rabbitmq": "4.2"}

func rows() []*row {
	all := slices.Concat(kafkaAndAMQPRows(), confirmRows("amqp", "rabbitmq"), largeMessageRows(), rabbitMQ4Rows(),
		replicatedRows(), topologyRows(), mqttRows(), lavinMQRows(), rocketRows())
	for _, r := range all {
		r.version = cmp.Or(r.version, defaultVersions[r.peer])
	}
	return all
}

func kafkaAndAMQPRows() []*row {
	return []*row{
		{name: "kafka-record-1", what: "Kafka 1 KiB, one record per batch, one node, acks=all",
			peer: "kafka", nodes: 1, load: kafkaLoad(oneRecord)},
		{name: "kafka-record-3", what: "Kafka 1 KiB, one record per batch, three nodes, acks=all",
			peer: "kafka", nodes: 3, load: kafkaLoad(oneRecord)},
		{name: "kafka-batch-1", what: "Kafka 1 KiB, 16 KiB batches, one node, acks=all",
			peer: "kafka", nodes: 1, load: kafkaLoad(fullBatch)},
		{name: "kafka-batch-3", what: "Kafka 1 KiB, 16 KiB batches, three nodes, acks=all",
			peer: "kafka", nodes: 3, load: kafkaLoad(fullBatch)},
		{name: "kafka-mebibyte-1", what: "Kafka 1 KiB, 1 MiB batches, one node, acks=all",
			peer: "kafka", nodes: 1, load: kafkaLoad(mebibyteBatch)},
		{name: "kafka-mebibyte-3", what: "Kafka 1 KiB, 1 MiB batches, three nodes, acks=all",
			peer: "kafka", nodes: 3, load: kafkaLoad(mebibyteBatch)},
		{name: "kafka-fetch-1", what: "Kafka 1 KiB consumed, 16 KiB batches, one node",
			peer: "kafka", nodes: 1, load: kafkaFetch(fullBatch)},
		{name: "kafka-fetch-first-1", what: "Kafka 1 KiB consumed for the first time, 16 KiB batches, one node",
			peer: "kafka", nodes: 1, load: kafkaFirstRead},
		{name: "kafka-fetch-mebibyte-1", what: "Kafka 1 KiB consumed, 1 MiB batches, one node",
			peer: "kafka", nodes: 1, load: kafkaFetch(mebibyteBatch)},
		{name: "kafka-tls-batch-1", what: "same as kafka-batch-1, with TLS",
			peer: "kafka", nodes: 1, tls: true, load: kafkaLoad(fullBatch)},
		{name: "kafka-tls-fetch-1", what: "same as kafka-fetch-1, with TLS",
			peer: "kafka", nodes: 1, tls: true, load: kafkaFetch(fullBatch)},
		{name: "kafka-share-1", what: "Kafka 1 KiB produced, then acknowledged by a share group of ten, 16 KiB batches, one node",
			peer: "kafka", version: "4.2.0", nodes: 1, load: kafkaShare},
		{name: "kafka-paced1000-3", what: "Kafka end to end at 1,000/s, acks=all, three nodes, p99",
			peer: "kafka", nodes: 3, sample: kafkaPaced(1000)},
		{name: "kafka-paced3000-3", what: "Kafka end to end at 3,000/s, acks=all, three nodes, p99",
			peer: "kafka", nodes: 3, sample: kafkaPaced(3000)},
		{name: "kafka-txn-1", what: "Kafka transactions of 100 records, one node, p99", peer: "kafka", nodes: 1,
			version: "4.2.0", sample: kafkaTransactions, cpu: true, warm: slowWarmUp},
		{name: "kafka-txn-3", what: "Kafka transactions of 100 records, three nodes, p99", peer: "kafka", nodes: 3,
			version: "4.2.0", sample: kafkaTransactions, cpu: true, warm: slowWarmUp},
		{name: "kafka-rebalance-1", what: "Kafka consumer group of ten (KIP-848), rebalance time", peer: "kafka",
			nodes: 1, version: "4.2.0", sample: kafkaRebalance, measure: "seconds", warm: noWarmUp},
		{name: "amqp-classic-1", what: "AMQP 100 B persistent, confirms and acks, classic, one node",
			peer: "rabbitmq", nodes: 1, load: amqpLoad("classic")},
		{name: "amqp-tls-classic-1", what: "same as amqp-classic-1, with TLS",
			peer: "rabbitmq", nodes: 1, tls: true, load: amqpLoad("classic")},
		{name: "amqp-quorum-3", what: "AMQP 100 B persistent, confirms and acks, quorum, three nodes",
			peer: "rabbitmq", nodes: 3, load: amqpLoad("quorum")},
		{name: "amqp310-classic-1", what: "same as amqp-classic-1, compared with RabbitMQ 3.10",
			peer: "rabbitmq", version: "3.10", nodes: 1, load: amqpLoad("classic")},
		{name: "amqp310-quorum-3", what: "same as amqp-quorum-3, compared with RabbitMQ 3.10",
			peer: "rabbitmq", version: "3.10", nodes: 3, load: amqpLoad("quorum")},
		{name: "amqp310-mirror-3", what: "AMQP 100 B persistent, confirms and acks, mirrored (ha-mode all), three nodes",
			peer: "rabbitmq", version: "3.10", nodes: 3, load: amqpLoad("mirrored")},
		{name: "amqp-paced-1", what: "AMQP end to end at 3,000/s, classic, one node, p99", peer: "rabbitmq",
			nodes: 1, sample: paced("classic")},
		{name: "amqp-paced-3", what: "AMQP end to end at 3,000/s, quorum, three nodes, p99", peer: "rabbitmq",
			nodes: 3, sample: paced("quorum"), spans: 3},
		{name: "amqp310-paced-3", what: "AMQP end to end at 3,000/s, mirrored, three nodes, p99", peer: "rabbitmq",
			version: "3.10", nodes: 3, sample: paced("mirrored")},
		{name: "idle-kafka", what: "idle memory after a cold start, compared with Kafka", peer: "kafka", nodes: 1, run: idle},
		{name: "idle-amqp", what: "idle memory after a cold start, compared with RabbitMQ", peer: "rabbitmq", nodes: 1, run: idle},
		{name: "start-kafka", what: "cold start to first acknowledgment, Kafka", peer: "kafka",
			nodes: 1, run: coldStart},
		{name: "start-amqp", what: "cold start to first acknowledgment, AMQP", peer: "rabbitmq",
			nodes: 1, run: coldStart},
		{name: "restart-kafka", what: "restart after SIGKILL, many partitions", peer: "kafka",
			nodes: 1, run: restart},
		{name: "restart-amqp", what: "restart after SIGKILL, many classic queues", peer: "rabbitmq",
			nodes: 1, run: restart},
	}
}

// confirmRows returns the rows for a classic queue whose publisher allows few unconfirmed messages.
func confirmRows(prefix, peer string) []*row {
	rs := []*row{
		{name: "window100-1", what: "100 unconfirmed, one ack for 100", load: amqpWindowLoad("classic", 100, 100)},
		{name: "ackeach-1", what: "100 unconfirmed, one ack for each", load: amqpWindowLoad("classic", 100, 1)},
		{name: "confirmeach-1", what: "waiting for each confirm", load: amqpWindowLoad("classic", 1, 1)},
	}
	for _, r := range rs {
		r.name, r.peer, r.nodes = prefix+"-"+r.name, peer, 1
		r.what = "AMQP 100 B persistent, " + r.what + ", classic, one node, compared with " + peerNames[peer]
	}
	return rs
}

// rabbitMQ4Rows returns the rows for AMQP 1.0 and the stream protocol.
func rabbitMQ4Rows() []*row {
	rs := []*row{
		{name: "amqp10-classic-1", what: "AMQP 1.0, 100 B durable, each message settled, classic, one node",
			nodes: 1, load: amqp10Load("classic")},
		{name: "amqp10-quorum-3", what: "AMQP 1.0, 100 B durable, each message settled, quorum, three nodes",
			nodes: 3, load: amqp10Load("quorum")},
		{name: "stream-both-1", what: "Stream protocol, 100 B in batches of 100, published and consumed, one node",
			plugins: "stream", nodes: 1, load: streamLoad(true)},
		{name: "stream-both-3", what: "Stream protocol, 100 B in batches of 100, published and consumed, three nodes",
			plugins: "stream", nodes: 3, load: streamLoad(true)},
		{name: "stream-publish-1", what: "Stream protocol, 100 B in batches of 100, published, one node",
			plugins: "stream", nodes: 1, load: streamLoad(false)},
		{name: "stream-replay-1", what: "Stream protocol, 100 B, consumed from the start, one node",
			plugins: "stream", nodes: 1, load: streamReplay},
		{name: "stream-first-1", what: "Stream protocol, 100 B, consumed for the first time, one node",
			plugins: "stream", nodes: 1, load: streamFirstRead},
	}
	for _, r := range rs {
		r.peer = "rabbitmq"
	}
	return rs
}

func main() {
	cloud.RunEmulator()
	if len(os.Args) == 2 && os.Args[1] == "spin" {
		spinMain()
		return
	}
	var o options
	flag.StringVar(&o.trine, "trine", "bin/trine", "path to the trine binary")
	flag.StringVar(&o.peers, "peers", "bench/peers", "directory of the scripts that run the real brokers")
	flag.StringVar(&o.work, "work", filepath.Join(os.TempDir(), "trine-bench"), "working directory for data (its contents are deleted)")
	flag.StringVar(&o.profile, "profile", "", "directory for CPU profiles of Trine's nodes")
	flag.DurationVar(&o.span, "span", 4*time.Second, "duration of each measurement")
	flag.DurationVar(&o.warm, "warm", 2*time.Second, "time for which the load runs before each measurement")
	flag.DurationVar(&o.warmPeer, "warm-peer", 0, "fixed warm-up time for the other broker in each row (default: until its result stops improving)")
	flag.IntVar(&o.comparisons, "comparisons", 1, "number of comparisons for each row, of which the median is reported")
	flag.StringVar(&o.only, "only", "", "run only one side: trine or peer")
	flag.BoolVar(&o.trineDefaults, "trine-defaults", false,
		"let Trine flush before acks=all and SEND_OK, as it does by default, although the other broker does not")
	flag.IntVar(&o.streams, "streams", 5000, "number of queues or partitions in the restart benchmarks")
	flag.StringVar(&o.json, "json", "", "file for the results in JSON format, updated after each measurement")
	flag.Usage = usage
	flag.Parse()
	if err := o.validate(); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(2)
	}
	rlog.SetLogLevel("fatal")
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	if other := map[string]func(context.Context, *options, []string) error{
		"streams": streamsMain, "calm": calmMain, "declare": declareMain, "queues": queuesMain, "features": featuresMain,
		"backlog": backlogMain, "mirror": mirrorMain, "move": moveMain, "kafka-link": kafkaLinkMain, "standby": standbyMain,
		"catchup": catchUpMain, "ceiling": ceilingMain, "tier": tierMain, "neighbors": neighborsMain, generatorCommand: generatorMain,
		"availability": availabilityMain, "dead-machine": deadMachineMain, "stalled": stalledMain, "replicas": replicasMain, drillCommand: drillMain,
		"charts": chartsMain, "failover": failoverMain, "table": tableMain,
		"cloud": cloudMain, "console": consoleMain, "sweep": sweepMain, "nodes": nodesMain, "bytes": bytesMain}[flag.Arg(0)]; other != nil {
		if err := other(ctx, &o, flag.Args()[1:]); err != nil {
			exit(ctx, err)
		}
		return
	}
	chosen, err := choose(flag.Args())
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(2)
	}
	rep, err := loadReport(&o)
	if err != nil {
		exit(ctx, err)
	}
	otherRow := func(out outcome) bool {
		return !slices.ContainsFunc(chosen, func(r *row) bool { return r.name == out.Row })
	}
	rep.Rows = slices.DeleteFunc(rep.Rows, func(out outcome) bool { return !otherRow(out) })
	rep.measure(ctx, &o, chosen)
	rep.Rows = slices.DeleteFunc(rep.Rows, otherRow) // they stay in the file
	rep.print(os.Stdout)
	if err := rep.err(); err != nil {
		os.Exit(1)
	}
}

func (o *options) validate() error {
	if o.comparisons < 1 {
		return fmt.Errorf("invalid -comparisons %d: the minimum is 1", o.comparisons)
	}
	if o.only != "" && o.only != "trine" && o.only != "peer" {
		return fmt.Errorf("invalid -only %q (use trine or peer)", o.only)
	}
	if _, err := os.Stat(filepath.Dir(o.json)); err != nil {
		return fmt.Errorf("invalid -json %q: %w", o.json, err)
	}
	return nil
}

// exit ends the program after a failure or an interruption.
func exit(ctx context.Context, err error) {
	if ctx.Err() != nil {
		fmt.Fprintln(os.Stderr, "bench: interrupted")
	} else {
		fmt.Fprintln(os.Stderr, "bench:", err)
	}
	os.Exit(1)
}

func usage() {
	fmt.Fprintln(os.Stderr, "usage: bench [OPTION]... [ROW]...   (default: all rows)\n"+
		"       bench table [ROW]...          the comparison table of docs/reference/BENCHMARKS.md, in Markdown\n"+
		"       bench dead-machine [NAME]...  waits of a dead machine's clients: the first table of docs/reference/AVAILABILITY.md\n"+
		"       bench charts                  the charts of the README, from those two tables\n"+
		"       bench availability [NAME]...  interruptions and lost messages in each mode, for clients of healthy nodes\n"+
		"       bench availability slow       rate and latency while one machine has a slow volume, network or CPU\n"+
		"       bench availability busy       checks that busy, healthy nodes are not demoted\n"+
		"       bench features [FEATURE]...   CPU time of each feature, at its usual size and at ten times that\n"+
		"       bench sweep [PROTOCOL]...     CPU time of each protocol, with messages from 100 bytes to the default maximum\n"+
		"       bench neighbors [JOB]...      latency of a queue and a topic beside one heavy job at a time\n"+
		"       bench cloud [OPTION]...       rates, latencies and device usage on emulated cloud volumes\n"+
		"       bench nodes [OPTION]...       idle cost of a node in clusters of different sizes\n"+
		"       bench bytes [OPTION]...       disk and network bytes per message\n"+
		"       bench streams [OPTION]...     cost of many idle streams, and their failover time\n"+
		"       bench console [OPTION]...     lists and search of the web console, with many queues and clients\n"+
		"       bench failover [WORKLOAD]...  failover and restart with many messages, queues, groups or sessions\n"+
		"       bench calm [OPTION]...        spurious elections while other processes saturate the CPUs\n"+
		"       bench catchup [OPTION]...     bandwidth of a replica that catches up, and its effect on live writes\n"+
		"       bench ceiling [OPTION]...     CPU time in serial sections, which limits the rate on many cores\n"+
		"       bench declare [OPTION]...     queues declared per second\n"+
		"       bench queues [OPTION]...      many queues with one message per second each\n"+
		"       bench backlog [OPTION]...     memory and disk usage of queue backlogs\n"+
		"       bench replicas [OPTION]...    cost of --replicas 3, and of a load balancer\n"+
		"       bench stalled [OPTION]...     rate of a consumer beside 1,000 consumers that read nothing\n"+
		"       bench mirror [OPTION]...      adding a replica to a large mirrored queue under load\n"+
		"       bench kafka-link [OPTION]...  CPU usage of a link from Kafka, compared with MirrorMaker 2\n"+
		"       bench move [OPTION]...        moving a large Kafka partition to another node under load\n"+
		"       bench tier [OPTION]...        tiered storage: disk usage, replay, a replaced disk, an outage and CPU time\n"+
		"       bench standby [OPTION]...     CPU cost of a standby link, under load and idle")
	flag.PrintDefaults()
	fmt.Fprintln(os.Stderr, "rows:")
	for _, r := range rows() {
		fmt.Fprintf(os.Stderr, "  %-27s %s\n", r.name, r.what)
	}
}

// choose returns the rows with the given names. A name that no row has is used as a prefix.
func choose(names []string) ([]*row, error) {
	all := rows()
	if len(names) == 0 {
		return withoutAbsentPeers(all), nil
	}
	var chosen []*row
	for _, n := range names {
		found := slices.DeleteFunc(slices.Clone(all), func(r *row) bool { return !strings.HasPrefix(r.name, n) })
		if i := slices.IndexFunc(found, func(r *row) bool { return r.name == n }); i >= 0 {
			found = found[i : i+1]
		}
		if strings.HasPrefix(n, "-") {
			return nil, fmt.Errorf("option %s must come before the names of rows", n)
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("unknown row %q; see bench/run -help", n)
		}
		chosen = append(chosen, found...)
	}
	return chosen, nil
}
