package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"trine/internal/launch"
)

// balancerHost is the address of HAProxy.
const balancerHost = "127.0.0.60"

// replicaSetup is a way to run three nodes.
type replicaSetup struct {
	name     string
	replicas int
	balanced bool
}

var replicaSetups = []replicaSetup{{"One replica", 1, false}, {"Three replicas", 3, false}, {"Three, through HAProxy", 3, true}}

func replicaWorkloads() []*row {
	return []*row{
		{what: "Classic queue, 100 bytes, with a consumer", load: amqpLoad("classic")},
		{what: "Kafka, 1 KiB in 16 KiB batches", load: kafkaLoad(fullBatch)},
		{what: "RocketMQ, 128 bytes, 64 threads", load: rocketSends(1, rocketThreads, rocketBytes)},
		{what: "Classic queue at 3,000 per second, median latency", sample: paced("classic")},
	}
}

// replicasMain runs bench/run replicas.
func replicasMain(ctx context.Context, o *options, args []string) error {
	f := flag.NewFlagSet("replicas", flag.ExitOnError)
	haproxy := f.String("haproxy", "haproxy", "path to the HAProxy binary")
	f.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench/run replicas [OPTION]...\n"+
			"Measures the CPU time per message of three nodes with one replica, with --replicas 3, and including HAProxy.")
		f.PrintDefaults()
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	if _, err := exec.LookPath(*haproxy); err != nil {
		return fmt.Errorf("invalid -haproxy: %w", err)
	}
	fmt.Printf("%s, load %.1f; the median of %d runs\n\n", machine(), loadAverage(), o.comparisons)
	printMarkdownHeader(os.Stdout, "Workload", replicaSetups[0].name, replicaSetups[1].name, replicaSetups[2].name)
	for _, r := range replicaWorkloads() {
		r.name, r.nodes = "replicas", 3
		results := make([][]float64, len(replicaSetups))
		for range o.comparisons {
			for i, setup := range replicaSetups {
				result, err := setup.measure(ctx, o, r, *haproxy)
				if err != nil {
					return fmt.Errorf("%s (%s): %w", r.what, setup.name, err)
				}
				results[i] = append(results[i], result)
			}
		}
		cells, unit := []string{r.what}, " µs"
		if r.sample != nil {
			unit = " ms"
		}
		for _, runs := range results {
			slices.Sort(runs)
			cells = append(cells, significant(runs[len(runs)/2], 2)+unit)
		}
		printMarkdownRow(os.Stdout, cells...)
	}
	return nil
}

// measure returns the CPU time per message in microseconds, or for a sampler the median latency in milliseconds.
func (s replicaSetup) measure(ctx context.Context, o *options, r *row, haproxy string) (float64, error) {
	c := &cluster{o: o, row: r, trine: true, log: "warn", kafkaReplicas: s.replicas, settings: []string{"--replicas", fmt.Sprint(s.replicas)}}
	if s.balanced { // the clients of a load balancer are not local
		c.settings = append(c.settings, "--load-balancer", balancerHost, "--proxy-protocol-from", balancerHost,
			"--loopback-users", "none", "--anonymous-from", "0.0.0.0/0")
	}
	if _, err := c.start(ctx); err != nil {
		return 0, err
	}
	defer c.stop()
	if s.balanced {
		if err := c.startHAProxy(ctx, haproxy); err != nil {
			return 0, err
		}
	}
	if r.sample != nil {
		m, err := r.sample(ctx, c, o.warm)
		return m.P50, err
	}
	m, err := sampleLoad(ctx, c, o.warm)
	return m.CPU, err
}

// startHAProxy adds HAProxy to the cluster's processes, and directs all clients to it.
func (c *cluster) startHAProxy(ctx context.Context, program string) error {
	file := filepath.Join(c.dir, "haproxy.cfg")
	generate := exec.CommandContext(ctx, c.o.trine, "config", "haproxy", "--http", trineHost(0), "--nodes", "3", "--wait", "1m", "--output", file)
	if out, err := generate.CombinedOutput(); err != nil {
		return fmt.Errorf("generate HAProxy's configuration: %w: %s", err, out)
	}
	p := &launch.Process{Name: "HAProxy", Program: program, Args: []string{"-db", "-f", file}, Log: filepath.Join(c.dir, "haproxy.log"),
		HTTP: launch.Address(balancerHost, "http")}
	c.nodes = append(c.nodes, p)
	for _, addresses := range [][]string{c.kafka, c.amqp, c.rocket} {
		for i, address := range addresses {
			addresses[i] = balancerHost + address[len(trineHost(i)):]
		}
	}
	if err := p.Start(); err != nil {
		return err
	}
	return launch.Cluster{p}.WaitReady(ctx, time.Minute)
}
