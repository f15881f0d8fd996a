package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"trine/internal/launch/cloud"
	"trine/internal/launch/netns"
)

const (
	gradualSteps = 10 // one per second
	slowLeader   = "leader"
	slowFollower = "follower"
)

// slowFault is one way in which a machine becomes slow.
type slowFault struct {
	name, title string
	// at returns the fault at a strength above 0, of which 1 is the full strength.
	at func(healthy cloud.Limits, strength float64) cloud.Degradation
}

var slowFaults = []slowFault{
	{"throughput", "Volume at 1/6", func(healthy cloud.Limits, s float64) cloud.Degradation {
		return cloud.Degradation{BytesPerSecond: interpolate(healthy.BytesPerSecond, healthy.BytesPerSecond/6, s)}
	}},
	{"latency", "Writes of 150 ms", func(healthy cloud.Limits, s float64) cloud.Degradation {
		return cloud.Degradation{WriteLatency: time.Duration(interpolate(float64(healthy.WriteLatency), float64(150*time.Millisecond), s))}
	}},
	{"loss", "20% packet loss", func(_ cloud.Limits, s float64) cloud.Degradation { return cloud.Degradation{PacketLoss: 0.2 * s} }},
	{"link", "Link of 10 Mbit/s", func(_ cloud.Limits, s float64) cloud.Degradation {
		return cloud.Degradation{LinkBits: interpolate(1e9, 10e6, s)}
	}},
	{"cpu", "1/20 of a core", func(_ cloud.Limits, s float64) cloud.Degradation {
		return cloud.Degradation{Cores: interpolate(1, 0.05, s)}
	}},
}

// interpolate returns the value at a fraction of the way between two others, on a logarithmic scale.
func interpolate(from, to, fraction float64) float64 {
	return to * math.Pow(from/to, 1-fraction)
}

// slowProtocols maps each workload to the other broker that runs it.
var slowProtocols = map[string]string{"kafka": "kafka", "quorum": "rabbitmq", "dledger": "rocketmq"}

// slowOptions are the options of bench/run availability slow and busy.
type slowOptions struct {
	*cloudOptions
	flush                                   string
	before, grace                           time.Duration
	faults, onsets, loads, protocols, roles []string
}

// slowCase is what one run measures.
type slowCase struct {
	fault                 slowFault
	onset, load, protocol string
	broker                string
	roles                 []string // of the slow node; each has a producer
}

func (c slowCase) String() string {
	parts := []string{c.fault.name, c.onset, c.load, c.protocol, c.broker}
	if len(c.roles) == 1 {
		parts = append(parts, c.roles[0])
	}
	return strings.Join(parts, "-")
}

// newSlowOptions returns the defaults, and a flag set with the options that both commands have.
func newSlowOptions(o *options, command string, span time.Duration) (*slowOptions, *flag.FlagSet) {
	s := &slowOptions{cloudOptions: &cloudOptions{options: o, machines: cloud.DefaultConfig(),
		specified: map[string]bool{"span": true, "warm": true}}}
	flag.Visit(func(f *flag.Flag) {
		if f.Name == "span" {
			span = o.span
		}
	})
	f := flag.NewFlagSet("availability "+command, flag.ExitOnError)
	f.DurationVar(&o.span, "span", span, "duration of each measurement")
	f.StringVar(&o.trine, "trine", o.trine, "path to the trine binary")
	f.StringVar(&o.work, "work", o.work, "working directory; the logs are kept in its subdirectory "+command)
	f.StringVar(&s.baseline, "baseline", "", "path to a second trine binary, whose runs alternate with those of the first")
	f.StringVar(&s.flush, "flush", string(defaultFlush), "flush mode of acks=all: defaults, flushed or unflushed")
	f.Float64Var(&s.throughput, "throughput", 40, "throughput of each volume in MiB/s")
	return s, f
}

// prepare validates the common options, and moves the program into its own namespaces.
func (o *slowOptions) prepare() error {
	if !slices.Contains([]flushMode{defaultFlush, flushed, unflushed}, flushMode(o.flush)) {
		return fmt.Errorf("invalid -flush %q (use defaults, flushed or unflushed)", o.flush)
	}
	if o.span <= 0 || !(o.throughput >= 1) {
		return errors.New("-throughput must be at least 1, and -span must be positive")
	}
	o.machines.Limits.BytesPerSecond = o.throughput * mebibyte
	o.machines.VolumeSize = max(o.machines.VolumeSize, int64(1.25*o.throughput*(o.span+time.Minute).Seconds())*mebibyte)
	if err := cmp.Or(o.validate(), cloud.Available(o.machines.FileSystem)); err != nil {
		return err
	}
	return netns.IsolateWithMounts()
}

// listFlag defines an option that selects some of the choices, and all of them by default.
func listFlag(f *flag.FlagSet, list *[]string, name, what string, choices ...string) {
	*list = choices
	all := strings.Join(choices, ",")
	f.Func(name, fmt.Sprintf("comma-separated %s (default %s)", what, all), func(value string) error {
		*list = nil
		for item := range strings.SplitSeq(value, ",") {
			if !slices.Contains(choices, item) {
				return fmt.Errorf("unknown name %q (use %s)", item, all)
			}
			if !slices.Contains(*list, item) {
				*list = append(*list, item)
			}
		}
		return nil
	})
}

func parseSlowOptions(common *options, args []string) (*slowOptions, error) {
	o, f := newSlowOptions(common, "slow", 6*time.Second)
	var faults []string
	for _, fault := range slowFaults {
		faults = append(faults, fault.name)
	}
	listFlag(f, &o.faults, "faults", "faults", faults...)
	listFlag(f, &o.onsets, "onsets", "onsets of the fault", "sudden", "gradual")
	listFlag(f, &o.loads, "loads", "loads", "low", "moderate")
	listFlag(f, &o.protocols, "protocols", "workloads", "kafka", "quorum", "dledger")
	listFlag(f, &o.roles, "roles", "roles of the slow node", slowLeader, slowFollower)
	f.StringVar(&o.only, "only", o.only, "run only one side: trine or peer")
	f.DurationVar(&o.warm, "warm", o.warm, "time for which the load runs before Trine is measured")
	f.DurationVar(&o.warmPeer, "warm-peer", cmp.Or(o.warmPeer, 15*time.Second), "time for which the load runs before the other broker is measured")
	f.DurationVar(&o.before, "before", 5*time.Second, "duration of the measurement before the fault")
	f.DurationVar(&o.grace, "grace", 10*time.Second, "time from the fault's full strength to the second measurement")
	f.Float64Var(&o.load, "load", 30, "the moderate load, in percent of the throughput")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q; see bench/run availability slow -help", f.Arg(0))
	}
	if o.before <= 0 || o.grace < 0 || !(o.load > 0 && o.load <= 100) {
		return nil, errors.New("-before must be positive, -grace must not be negative, and -load must be a percentage above 0")
	}
	o.machines.Degradable = true
	return o, nil
}

// cases returns the selected runs.
func (o *slowOptions) cases() (all []slowCase) {
	for _, fault := range slowFaults {
		if !slices.Contains(o.faults, fault.name) {
			continue
		}
		for _, onset := range o.onsets {
			for _, load := range o.loads {
				for _, protocol := range o.protocols {
					all = append(all, o.forBrokers(slowCase{fault: fault, onset: onset, load: load, protocol: protocol})...)
				}
			}
		}
	}
	return all
}

// forBrokers returns a run for each broker. RocketMQ has only one DLedger group, so it needs a run for each role.
func (o *slowOptions) forBrokers(c slowCase) (all []slowCase) {
	for _, c.broker = range o.brokers(&cloudRow{peer: slowProtocols[c.protocol]}) {
		together := len(o.roles)
		if c.broker == "rocketmq" {
			together = 1
		}
		for c.roles = range slices.Chunk(o.roles, together) {
			all = append(all, c)
		}
	}
	return all
}

// slowMain is bench/run availability slow.
func slowMain(ctx context.Context, common *options, args []string) error {
	o, err := parseSlowOptions(common, args)
	if err != nil {
		return err
	}
	if err := o.prepare(); err != nil {
		return err
	}
	var results []*slowResult
	var failed error
	cases := o.cases()
	for i, c := range cases {
		result, began := &slowResult{slowCase: c}, time.Now()
		row := &cloudRow{name: c.String(), peer: slowProtocols[c.protocol], nodes: 3, flush: flushMode(o.flush),
			run: func(ctx context.Context, r *cloudRun) error { return o.measure(ctx, r, result) }}
		if c.protocol == "dledger" {
			row.layout = dledgerGroup
		}
		r := &cloudRun{options: o.forRun(row, c.broker), spec: row, name: c.broker, number: 1}
		result.err = r.execute(ctx, c.broker != row.peer)
		if ctx.Err() != nil {
			break
		}
		if result.err != nil {
			failed = errors.Join(failed, fmt.Errorf("%v: %w", c, result.err))
		}
		results = append(results, result)
		fmt.Fprintf(os.Stderr, "[%d/%d] %v (%.0f s)\n%s", i+1, len(cases), c, time.Since(began).Seconds(), result.details())
	}
	o.printTable(os.Stdout, results)
	fmt.Fprintln(os.Stderr, "\nThe logs and timelines are in", filepath.Join(o.work, "slow"))
	return errors.Join(failed, ctx.Err())
}

// measure runs the producers of a case through its fault, and fills in the result.
func (o *slowOptions) measure(ctx context.Context, r *cloudRun, result *slowResult) (err error) {
	events := newTimeline()
	defer func() {
		err = errors.Join(err, r.keepLogs(filepath.Join(o.work, "slow", result.slowCase.String()), events))
	}()
	load, err := r.newSlowLoad(ctx, result.slowCase)
	if err != nil {
		return err
	}
	if err := r.applyLimits(); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	status := r.watchStatus(ctx, events)
	for _, p := range load.producers {
		events.start(ctx, p.role, p.flow)
	}
	if err := errors.Join(r.warmUp(ctx), pause(ctx, o.before)); err != nil {
		return err
	}
	if err := load.checkLeaders(ctx); err != nil {
		return err
	}
	onset := time.Now()
	events.setOrigin(onset)
	recordCPU := r.watchCPU()
	defer func() { err = errors.Join(err, r.rig.Degrade(load.victim, cloud.Degradation{})) }()
	if err := o.inject(ctx, r.rig, load.victim, result.slowCase); err != nil {
		return err
	}
	events.note("the fault of node %d has its full strength", load.victim)
	from := time.Now().Add(o.grace)
	if err := pause(ctx, o.grace+o.span); err != nil {
		return err
	}
	recordCPU(r.figures)
	result.victim, result.figures = load.victim, r.figures
	result.findings, err = status.finish(onset)
	for _, p := range load.producers {
		result.cells = append(result.cells, slowCell{role: p.role, offered: p.flow.rate, failed: p.flow.rejected.Load(),
			before: events.period(p.role, onset.Add(-o.before), o.before), after: events.period(p.role, from, o.span)})
	}
	return err
}

// inject returns when the fault has its full strength.
func (o *slowOptions) inject(ctx context.Context, rig *cloud.Rig, node int, c slowCase) error {
	steps, schedule := int64(1), clockOf(1)
	if c.onset == "gradual" {
		steps = gradualSteps
	}
	for step := range steps {
		if !schedule.await(ctx, step) {
			return ctx.Err()
		}
		if err := rig.Degrade(node, c.fault.at(o.machines.Limits, float64(step+1)/float64(steps))); err != nil {
			return err
		}
	}
	return nil
}

// keepLogs replaces the contents of a directory with the timeline and the logs of the nodes.
func (r *cloudRun) keepLogs(dir string, events *timeline) error {
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return err
	}
	peers := cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers")
	for i := range r.spec.nodes {
		pattern := map[string]string{"kafka": fmt.Sprintf("%s/kafka/cluster/%d/log", peers, i+1),
			"rabbitmq": fmt.Sprintf("%s/rabbitmq/run/node%d/*/*.log", peers, i+1),
			"rocketmq": fmt.Sprintf("%s/rocketmq/procs/node-%d/logs/rocketmqlogs/broker*.log", peers, i)}[r.broker()]
		files, _ := filepath.Glob(pattern) // a missing log of another broker is not an error
		if r.trine {
			files = []string{r.nodes[i].Log}
		}
		var all []byte
		for _, file := range files {
			log, err := os.ReadFile(file)
			if err != nil {
				return err
			}
			all = append(all, log...)
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("node%d.log", i+1)), all, 0o644); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, "timeline.txt"), []byte(events.String()), 0o644)
}
