package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"trine/internal/launch/netns"
	"trine/tests/support/outage"
)

// deadMachineStagger separates the faults of clusters that run at the same time, so that their elections do not
// compete for the CPUs.
const deadMachineStagger = 4 * time.Second

// deadMachineMode is a group of rows in the table.
type deadMachineMode struct {
	title, peer string
	clients     []*outage.Client
}

var deadMachineModes = []deadMachineMode{
	{"Quorum queue", "rabbitmq", []*outage.Client{outage.RabbitMQJavaQuorum, outage.PikaQuorum}},
	{"acks=all", "kafka", []*outage.Client{outage.KafkaJava, outage.Librdkafka, outage.FranzGo}},
	{"DLedger", "rocketmq", []*outage.Client{outage.RocketMQJava5}},
}

// deadMachineBatches are the clusters that run at the same time. Trine advertises either its own addresses or the load
// balancer's, so it needs two clusters. The other brokers serve both kinds of clients at once.
var deadMachineBatches = [][]string{{"trine-balanced", "trine-direct"}, {"rabbitmq", "kafka"}, {"rocketmq"}}

// deadMachineResult is one run of one cell.
type deadMachineResult struct {
	Cluster  string `json:"cluster"`
	Round    int    `json:"round"`
	Broker   string `json:"broker"`
	Client   string `json:"client"`
	Balanced bool   `json:"balanced"`
	outage.Interruption
}

// deadMachineRun is a cluster with running clients.
type deadMachineRun struct {
	name   string
	site   *outage.Site
	victim int
	loads  map[bool]*outage.Load // by whether the clients use the load balancer
}

func deadMachineMain(ctx context.Context, o *options, args []string) error {
	clusters := slices.Concat(deadMachineBatches...)
	flags := flag.NewFlagSet("dead-machine", flag.ExitOnError)
	flags.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench [OPTION]... dead-machine [CLUSTER]...   (default: all)\nclusters:", strings.Join(clusters, " "))
	}
	flags.Parse(args)
	for _, name := range flags.Args() {
		if !slices.Contains(clusters, name) {
			return fmt.Errorf("unknown cluster %q (use %s)", name, strings.Join(clusters, ", "))
		}
	}
	if err := netns.Isolate(); err != nil {
		return err
	}
	rep, err := loadReport(o)
	if err != nil {
		return err
	}
	classes := filepath.Join(o.work, "probes")
	if err := outage.CompileProbes(".", classes); err != nil {
		return err
	}
	var failures error
	for round := 1; round <= o.comparisons; round++ {
		for _, batch := range deadMachineBatches {
			missing := slices.DeleteFunc(slices.Clone(batch), func(name string) bool {
				done := slices.ContainsFunc(rep.DeadMachine, func(r deadMachineResult) bool { return r.Cluster == name && r.Round == round })
				otherSide := o.only != "" && strings.HasPrefix(name, "trine") != (o.only == "trine")
				return done || otherSide || ctx.Err() != nil || flags.NArg() > 0 && !slices.Contains(flags.Args(), name)
			})
			results, err := runDeadMachineBatch(ctx, o, classes, missing, round)
			rep.DeadMachine, failures = append(rep.DeadMachine, results...), errors.Join(failures, err)
			rep.save(o.json)
		}
	}
	rep.printDeadMachine(os.Stdout)
	return errors.Join(failures, ctx.Err())
}

// runDeadMachineBatch injects no fault until all clusters have started, and stops none until all have been measured.
func runDeadMachineBatch(ctx context.Context, o *options, classes string, names []string, round int) ([]deadMachineResult, error) {
	runs, failures := make([]deadMachineRun, len(names)), make([]error, len(names))
	for i, name := range names { // one at a time, because RabbitMQ needs minutes to start while the CPUs are busy
		fmt.Fprintf(os.Stderr, "%s run %d: starting %s\n", time.Now().Format(time.TimeOnly), round, name)
		runs[i] = deadMachineRun{name: name, loads: map[bool]*outage.Load{}}
		defer runs[i].close()
		failures[i] = runs[i].start(ctx, o, classes)
	}
	var running sync.WaitGroup
	results := make([][]deadMachineResult, len(names))
	for i := range runs {
		running.Go(func() {
			if failures[i] == nil {
				time.Sleep(time.Duration(i) * deadMachineStagger)
				results[i], failures[i] = runs[i].measure(ctx, round)
			}
			if failures[i] != nil {
				failures[i] = fmt.Errorf("run %d of %s: %w", round, names[i], failures[i])
			}
		})
	}
	running.Wait()
	return slices.Concat(results...), errors.Join(failures...)
}

func (r *deadMachineRun) start(ctx context.Context, o *options, classes string) error {
	dir, err := filepath.Abs(filepath.Join(o.work, r.name))
	if err = errors.Join(err, os.RemoveAll(dir)); err != nil {
		return err
	}
	config := outage.Config{Repository: ".", Trine: o.trine, Dir: dir}
	isTrine, direct, balanced := strings.HasPrefix(r.name, "trine"), r.name != "trine-balanced", r.name != "trine-direct"
	if isTrine {
		var flags []string
		if o.flushMode(nil) == unflushed { // RocketMQ is measured only with DLedger
			flags = []string{"--kafka-settings", kafkaUnflushed}
		}
		r.site, err = outage.StartTrine(config, balanced, flags...)
	} else {
		r.site, err = outage.StartPeer(ctx, config, r.name)
	}
	if err != nil {
		return err
	}
	if r.victim, err = r.site.Leader(ctx); err != nil {
		return err
	}
	var clients []*outage.Client
	for _, m := range deadMachineModes {
		if isTrine || m.peer == r.name {
			clients = append(clients, m.clients...)
		}
	}
	if balanced {
		if err := r.site.StartBalancer(ctx, r.victim); err != nil {
			return err
		}
		if r.loads[true], err = r.site.StartLoad(ctx, classes, outage.Balanced, clients...); err != nil {
			return err
		}
	}
	if direct {
		r.loads[false], err = r.site.StartLoad(ctx, classes, r.victim, clients...)
	}
	return err
}

func (r *deadMachineRun) close() {
	for _, load := range r.loads {
		if load != nil {
			load.Close()
		}
	}
	if r.site != nil {
		r.site.Close()
	}
}

// checkBeforeFault returns an error unless the victim still has its roles, and all clients work.
func (r *deadMachineRun) checkBeforeFault(ctx context.Context) error {
	leader, err := r.site.Leader(ctx)
	owner := r.victim
	if err == nil && r.loads[true] != nil {
		owner, err = r.site.AddressOwner(ctx)
	}
	if err == nil && (leader != r.victim || owner != r.victim) {
		return fmt.Errorf("a role moved away from machine %d before the fault: the leader is %d, and %d has the address", r.victim, leader, owner)
	}
	for _, load := range r.loads {
		err = errors.Join(err, load.AwaitFlowing(ctx, time.Minute))
	}
	return err
}

func (r *deadMachineRun) measure(ctx context.Context, round int) (results []deadMachineResult, err error) {
	if err := r.checkBeforeFault(ctx); err != nil {
		return nil, err
	}
	fault, err := r.site.PowerOff(r.victim)
	if err != nil {
		return nil, err
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(availabilityFault):
	}
	for balanced, load := range r.loads {
		byClient, err := load.Interruptions(fault, fault.Add(availabilityFault))
		if err != nil {
			return nil, err
		}
		for client, i := range byClient {
			results = append(results, deadMachineResult{r.name, round, r.site.Broker, client.Name, balanced, i})
		}
	}
	return results, nil
}

// printDeadMachine writes a Markdown row for each client and broker that has been measured.
func (r *report) printDeadMachine(w io.Writer) {
	fmt.Fprintf(w, "Measured with Trine %s on %s.\n\n", r.Version, r.Machine)
	printMarkdownHeader(w, "Mode", "Client", "Broker", "Direct", "Load balancer", "Runs")
	for _, m := range deadMachineModes {
		title := m.title
		for _, client := range m.clients {
			name := client.Name
			for _, cluster := range []string{"trine", m.peer} {
				broker, runs := "", map[bool][]outage.Interruption{}
				for _, d := range r.DeadMachine {
					if d.Client == client.Name && strings.HasPrefix(d.Cluster, cluster) {
						broker, runs[d.Balanced] = d.Broker, append(runs[d.Balanced], d.Interruption)
					}
				}
				if broker != "" {
					printMarkdownRow(w, title, name, broker, deadMachineCell(runs[false]), deadMachineCell(runs[true]),
						fmt.Sprint(min(len(runs[false]), len(runs[true]))))
					title, name = "", ""
				}
			}
		}
	}
}

func deadMachineCell(runs []outage.Interruption) string {
	if len(runs) == 0 {
		return "no valid run"
	}
	var producers, consumers []interruption
	for _, i := range runs {
		producers = append(producers, cappedInterruption(i.Producer, i.ProducerWaiting))
		consumers = append(consumers, cappedInterruption(i.Consumer, i.ConsumerWaiting))
	}
	return interruptionRange(producers) + " / " + interruptionRange(consumers)
}

// cappedInterruption counts a client that was still waiting at the end as interrupted for the whole fault.
func cappedInterruption(length time.Duration, waiting bool) interruption {
	if waiting {
		return interruption{availabilityFault, true}
	}
	return interruption{length, false}
}
