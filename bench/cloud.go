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

	"trine/internal/launch/cloud"
	"trine/internal/launch/netns"
)

const mebibyte = 1 << 20

// cloudOptions are the options of bench/run cloud.
type cloudOptions struct {
	*options
	machines   cloud.Config
	throughput float64 // MiB/s
	load       float64 // percent of the throughput; 0 selects each row's default
	baseline   string  // a second binary of Trine, or empty
	seed       uint64  // of the shapes
	data       float64 // GB in the topic of the rows that fill one
	crashAfter time.Duration
	specified  map[string]bool // the names of the options on the command line
}

// cloudRow is one workload on emulated machines.
type cloudRow struct {
	name, what string
	peer       string // empty if only Trine runs it
	nodes      int
	layout     *layout
	trineFlags []string
	flush      flushMode     // if empty, see options.flushMode
	warm, span time.Duration // the defaults of -warm and -span, unless they are 0
	fills      bool          // it begins by writing -data
	drawn      bool          // it depends on -seed, so its results include its description
	run        func(ctx context.Context, r *cloudRun) error
}

func cloudRows(seed uint64) []*cloudRow {
	return slices.Concat(generalCloudRows(), flushedRows(), durabilityRows(), shapeRows(seed))
}

func generalCloudRows() []*cloudRow {
	return []*cloudRow{
		{name: "kafka-paced", what: "a Kafka producer at a third of the throughput, and a small client", peer: "kafka", nodes: 1, run: pacedKafka},
		{name: "rocket-paced", what: "a RocketMQ producer at a third of the throughput, asynchronous flush", peer: "rocketmq", nodes: 1,
			layout: oneBroker, run: pacedRocket},
		{name: "saturated", what: "a small client beside a saturating Kafka load on 30 partitions", peer: "kafka", nodes: 3, run: saturatedKafka},
		{name: "rejoin", what: "a node that is down for 5 s at 80% of the throughput", peer: "kafka", nodes: 3, run: rejoinUnderLoad},
		{name: "catchup", what: "a node that catches up with cold data on idle volumes", peer: "kafka", nodes: 3, run: catchUpIdle},
		{name: "replicas", what: "trine cluster replicas 3 with cold data on idle volumes", nodes: 3, run: raiseReplicas,
			trineFlags: []string{"--kafka-replicas", "0", "--kafka-min-in-sync", "0"}},
		{name: "backlog-stream", what: "a RabbitMQ stream without consumers", peer: "rabbitmq", nodes: 1, run: queueBacklog("stream")},
		{name: "backlog-classic", what: "a classic queue without consumers", peer: "rabbitmq", nodes: 1, run: queueBacklog("classic")},
		{name: "backlog-quorum", what: "a quorum queue without consumers", peer: "rabbitmq", nodes: 3, run: queueBacklog("quorum")},
		{name: "backlog-dledger", what: "a DLedger topic without consumers", peer: "rocketmq", nodes: 3, layout: dledgerGroup, run: dledgerBacklog},
		{name: "partitions", what: "2,000 partitions with 500 records per second in total", peer: "kafka", nodes: 1, run: manyPartitions},
		{name: "ops-quorum", what: "single operations on quorum queues", peer: "rabbitmq", nodes: 3, run: quorumOperations},
		{name: "ops-kafka", what: "single Kafka operations", peer: "kafka", nodes: 3, run: kafkaOperations},
		{name: "ops-classic", what: "a classic queue's publisher that waits for each confirm", peer: "rabbitmq", nodes: 1, run: confirmEach},
		{name: "rolling", what: "a rolling restart at 70% of the throughput, which must lose no record", nodes: 3, run: rollingRestart},
	}
}

// cloudMain is bench/run cloud.
func cloudMain(ctx context.Context, o *options, args []string) error {
	co, rows, err := parseCloudOptions(o, args)
	if err != nil {
		return err
	}
	if err := cloud.Available(co.machines.FileSystem); err != nil {
		return err
	}
	if err := netns.IsolateWithMounts(); err != nil {
		return err
	}
	report := newCloudReport(co)
	var failed error
	for _, row := range rows {
		for run := 1; run <= o.comparisons; run++ {
			for _, broker := range co.brokers(row) {
				if ctx.Err() != nil {
					continue
				}
				r := &cloudRun{options: co.forRun(row, broker), spec: row, name: broker, number: run}
				err := r.execute(ctx, broker != row.peer)
				failed = errors.Join(failed, report.add(r, err))
			}
		}
	}
	report.print(os.Stdout)
	return errors.Join(failed, ctx.Err())
}

// brokers returns the names of the brokers that run a row.
func (o *cloudOptions) brokers(row *cloudRow) (names []string) {
	if o.only != "peer" {
		names = append(names, "trine")
	}
	if o.only != "peer" && o.baseline != "" {
		names = append(names, "baseline")
	}
	if o.only != "trine" && row.peer != "" {
		names = append(names, row.peer)
	}
	return names
}

// forRun returns the options with a row's defaults, and with the binary of a broker.
func (o *cloudOptions) forRun(row *cloudRow, broker string) *cloudOptions {
	run, common := *o, *o.options
	run.options = &common
	if !o.specified["warm"] {
		run.warm = cmp.Or(row.warm, o.warm)
	}
	if !o.specified["span"] {
		run.span = cmp.Or(row.span, o.span)
	}
	if broker == "baseline" {
		run.trine = o.baseline
	}
	if row.fills { // a broker may store two copies for a while
		run.machines.VolumeSize = max(o.machines.VolumeSize, int64(3*o.data*1e9/mebibyte)*mebibyte)
	}
	return &run
}

// parseCloudOptions accepts the common options both before and after the command's name, with defaults of its own.
func parseCloudOptions(o *options, args []string) (*cloudOptions, []*cloudRow, error) {
	co := &cloudOptions{options: o, machines: cloud.DefaultConfig(), specified: map[string]bool{}}
	common := *o
	o.span, o.warm, o.warmPeer, o.comparisons = 30*time.Second, 5*time.Second, 15*time.Second, 3
	flag.Visit(func(f *flag.Flag) {
		co.specified[f.Name] = true
		switch f.Name {
		case "span":
			o.span = common.span
		case "warm":
			o.warm = common.warm
		case "warm-peer":
			o.warmPeer = common.warmPeer
		case "comparisons":
			o.comparisons = common.comparisons
		}
	})
	f := co.flagSet()
	if err := f.Parse(args); err != nil {
		return nil, nil, err
	}
	f.Visit(func(f *flag.Flag) { co.specified[f.Name] = true })
	if !(co.data > 0 && co.data <= 1000) {
		return nil, nil, fmt.Errorf("invalid -data %v (use a positive number of up to 1000 GB)", co.data)
	}
	if o.comparisons < 1 || o.span <= 0 || !(co.throughput >= 1 && co.machines.Limits.IOPS >= 1) {
		return nil, nil, errors.New("-runs, -throughput and -iops must be at least 1, and -span must be positive")
	}
	if !(co.load >= 0 && co.load <= 100) {
		return nil, nil, fmt.Errorf("invalid -load %v (use a percentage of up to 100)", co.load)
	}
	co.machines.Limits.BytesPerSecond = co.throughput * mebibyte
	// The longest row is a rolling restart in which each node uses up its time to catch up.
	longest := max(o.warm, o.warmPeer) + o.span + 3*co.catchUpLimit()
	co.machines.VolumeSize = max(co.machines.VolumeSize, int64(1.25*co.throughput*longest.Seconds())*mebibyte)
	rows, err := chooseCloudRows(cloudRows(co.seed), f.Args())
	return co, rows, errors.Join(err, o.validate())
}

func (o *cloudOptions) flagSet() *flag.FlagSet {
	f := flag.NewFlagSet("cloud", flag.ExitOnError)
	f.IntVar(&o.comparisons, "runs", o.comparisons, "number of runs of each row and broker, of which the median is reported")
	f.DurationVar(&o.span, "span", o.span, "duration of each measurement; some rows have a shorter default")
	f.DurationVar(&o.warm, "warm", o.warm, "time for which the load runs before Trine is measured; some rows have a shorter default")
	f.DurationVar(&o.warmPeer, "warm-peer", o.warmPeer, "time for which the load runs before the other broker is measured")
	f.StringVar(&o.only, "only", o.only, "run only one side: trine or peer")
	f.StringVar(&o.trine, "trine", o.trine, "path to the trine binary")
	f.StringVar(&o.baseline, "baseline", "", "path to a second trine binary, whose runs alternate with those of the first")
	f.BoolVar(&o.trineDefaults, "trine-defaults", o.trineDefaults, "let Trine flush by default in the rows that specify no flush mode")
	f.Uint64Var(&o.seed, "seed", 1, "seed of the shapes")
	f.Float64Var(&o.data, "data", 3, "GB in the topic of crash and replay")
	f.DurationVar(&o.crashAfter, "crash-after", 10*time.Second, "time between the last write and the crash")
	f.StringVar(&o.json, "json", o.json, "file for the results in JSON format, replaced after each run")
	f.StringVar(&o.profile, "profile", o.profile, "directory for the logs and CPU profiles of Trine's nodes")
	f.StringVar(&o.machines.FileSystem, "fs", o.machines.FileSystem, "file system of the volumes: ext4 or xfs")
	f.Float64Var(&o.throughput, "throughput", o.machines.Limits.BytesPerSecond/mebibyte, "throughput of each volume in MiB/s")
	f.Float64Var(&o.machines.Limits.IOPS, "iops", o.machines.Limits.IOPS, "operations per second of each volume")
	f.Float64Var(&o.load, "load", 0, "load of the paced rows, rejoin and rolling, in percent of the throughput (default: see the rows)")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run cloud [OPTION]... [ROW]...   (default: all rows; a prefix selects several)\n"+
			"Measures Trine and the other brokers on emulated cloud volumes. Requires root, iptables, FUSE and loop devices.")
		f.PrintDefaults()
		fmt.Fprintln(os.Stderr, "rows:")
		for _, row := range cloudRows(o.seed) {
			fmt.Fprintf(os.Stderr, "  %-26s %s (nodes: %d)\n", row.name, row.what, row.nodes)
		}
	}
	return f
}

// catchUpLimit returns how long a restarted node may take to catch up under load.
func (o *cloudOptions) catchUpLimit() time.Duration {
	return min(max(4*o.span, 20*time.Second), 5*time.Minute)
}

// chooseCloudRows returns the rows with the given names. A name that no row has is used as a prefix.
func chooseCloudRows(all []*cloudRow, prefixes []string) (chosen []*cloudRow, err error) {
	if len(prefixes) == 0 {
		return all, nil
	}
	for _, prefix := range prefixes {
		if strings.HasPrefix(prefix, "-") {
			return nil, fmt.Errorf("option %s must come before the names of rows", prefix)
		}
		found := slices.DeleteFunc(slices.Clone(all), func(r *cloudRow) bool { return !strings.HasPrefix(r.name, prefix) })
		if i := slices.IndexFunc(found, func(r *cloudRow) bool { return r.name == prefix }); i >= 0 {
			found = found[i : i+1]
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("unknown row %q; see bench/run cloud -help", prefix)
		}
		chosen = append(chosen, found...)
	}
	return chosen, nil
}

// cloudRun is one run of a row with one broker, on new machines.
type cloudRun struct {
	*cluster
	options *cloudOptions
	spec    *cloudRow
	name    string // of the broker in the report
	number  int

	figures    figures            // of the row as a whole
	operations []operationFigures // instead, for rows that time several operations
	closers    []func()
	took       time.Duration
}

type operationFigures struct {
	name string
	figures
}

// peerPorts are the ports between the nodes of each broker. RabbitMQ replicates streams on ports from 6000.
var peerPorts = map[string]string{"trine": "7400", "kafka": "9093,9094", "rabbitmq": "6000:6500,25672:25674", "rocketmq": "40911:40913"}

func (r *cloudRun) broker() string {
	if r.trine {
		return "trine"
	}
	return r.spec.peer
}

// execute starts the machines and the broker, runs the row, and removes everything again.
func (r *cloudRun) execute(ctx context.Context, trine bool) (err error) {
	defer func(began time.Time) { r.took = time.Since(began) }(time.Now())
	r.figures = figures{}
	name := fmt.Sprintf("cloud-%s-%d", r.spec.name, r.number)
	if r.name == "baseline" {
		name += "-baseline"
	}
	r.cluster = &cluster{o: r.options.options, trine: trine, log: "info", row: &row{name: name, flush: r.spec.flush,
		peer: r.spec.peer, version: cmp.Or(defaultVersions[r.spec.peer], "5.3.3"), nodes: r.spec.nodes, layout: r.spec.layout}}
	r.settings = r.brokerSettings()
	config := r.options.machines
	config.Nodes, config.PeerPorts = r.spec.nodes, peerPorts[r.broker()]
	if r.rig, err = cloud.New(ctx, filepath.Join(r.o.work, "cloud-machines"), config); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.rig.Close()) }()
	if _, err := r.start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute+10*r.o.span+time.Duration(r.options.data*float64(time.Minute)))
	defer cancel()
	err = errors.Join(r.spec.run(ctx, r), r.rig.Check(), r.readLogs())
	cancel()
	r.rig.SetLimited(false)
	for _, closeClient := range r.closers {
		closeClient()
	}
	r.stop()
	return err
}

// brokerSettings returns only what the emulation requires. All else keeps the defaults of the scripts in bench/peers.
func (r *cloudRun) brokerSettings() []string {
	switch r.broker() {
	case "trine":
		return r.spec.trineFlags
	case "kafka": // replication gets a port of its own, so that clients are not delayed
		return []string{"listeners=PLAINTEXT://127.0.0.@N:9092,CONTROLLER://127.0.0.@N:9093,REPLICATION://127.0.0.@N:9094",
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,REPLICATION:PLAINTEXT",
			"inter.broker.listener.name=REPLICATION"}
	case "rabbitmq": // it does not find the limit of a nested control group
		return []string{fmt.Sprint("total_memory_available_override_value = ", r.options.machines.Memory)}
	}
	return nil
}

// readLogs counts the demotions and stalled disks in Trine's logs. With -profile, it also saves the logs.
func (r *cloudRun) readLogs() error {
	for i, node := range r.nodes {
		log, err := os.ReadFile(node.Log)
		if err != nil {
			return err
		}
		r.figures[figureDemotions] += float64(strings.Count(string(log), `msg="node demoted`))
		r.figures[figureStalls] += float64(strings.Count(string(log), `msg="disk stalled`))
		if r.o.profile != "" {
			file := filepath.Join(r.o.profile, fmt.Sprintf("%s-node%d.log", r.row.name, i+1))
			if err := errors.Join(os.MkdirAll(r.o.profile, 0o755), os.WriteFile(file, log, 0o644)); err != nil {
				return err
			}
		}
	}
	return nil
}

// applyLimits ends the setup: it writes the dirty pages, and turns on the limits of the volumes and the network.
func (r *cloudRun) applyLimits() error {
	err := r.rig.Sync()
	r.rig.SetLimited(true)
	return err
}

// watchCPU starts a period. The returned function ends it, and records whether the machine lacked CPU time.
func (r *cloudRun) watchCPU() (end func(figures)) {
	broker, client := r.pids(), []int{os.Getpid()}
	r.rig.TakeLateness()
	began, used, byBroker, byClient := time.Now(), machineCPU(), cpu(broker), cpu(client)
	percent := func(used time.Duration) float64 {
		return min(100*used.Seconds()/time.Since(began).Seconds()/processors, 100)
	}
	return func(f figures) {
		f[figureLateness] = ms(r.rig.TakeLateness())
		f[figureCPU] = percent(machineCPU() - used)
		if len(broker) > 0 && !slices.ContainsFunc(broker, gone) { // a restart loses the process's CPU time
			f[figureBrokerCPU], f[figureClientCPU] = percent(cpu(broker)-byBroker), percent(cpu(client)-byClient)
		}
	}
}

func (r *cloudRun) warmUp(ctx context.Context) error {
	if r.trine {
		return pause(ctx, r.o.warm)
	}
	return pause(ctx, r.o.warmPeer)
}

// bulkRate returns the large messages per second that use a percentage of a volume's throughput, unless -load overrides it.
func (r *cloudRun) bulkRate(percent float64) float64 {
	return cmp.Or(r.options.load, percent) / 100 * r.options.machines.Limits.BytesPerSecond / bulkBytes
}
