package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"trine/internal/drill"
)

const (
	availabilityRate  = 40               // messages per second in each mode
	availabilityFault = 40 * time.Second // longer than the 30 s between the route refreshes of RocketMQ's clients

	drillCommand = "availability-drill" // the internal command that runs one availabilityJob
)

var availabilityFaults = []string{"kill", "pause", "cut"}

// availabilityMode is a replication mode of docs/MODES.md.
type availabilityMode struct {
	title     string
	name      string // in package drill
	cluster   string // shared by several modes; starts with the name of a script in internal/drill/peers
	trineOnly bool
}

var availabilityModes = []availabilityMode{
	{title: "Classic queue", name: "amqp-classic", cluster: "rabbitmq-4.2"},
	{title: "Mirrored queue", name: "amqp-mirrored", cluster: "rabbitmq-3.10"},
	{title: "Quorum queue", name: "amqp-quorum", cluster: "rabbitmq-4.2"},
	{title: "acks=all", name: "kafka-insync", cluster: "kafka"},
	{title: "acks=1", name: "kafka-acks1", cluster: "kafka"},
	{title: "acks=0", name: "kafka-acks0", cluster: "kafka"},
	{title: "`trine.mode=majority`", name: "kafka-majority", cluster: "kafka", trineOnly: true},
	{title: "Multiple masters", name: "rocket-java-masters", cluster: "rocketmq-masters"},
	{title: "Asynchronous slave", name: "rocket-java-async", cluster: "rocketmq-async"},
	{title: "Synchronous slave", name: "rocket-java-sync", cluster: "rocketmq-sync"},
	{title: "DLedger", name: "rocket-java-dledger", cluster: "rocketmq-dledger"},
}

// availabilityJob injects each of its faults once into a new cluster.
type availabilityJob struct {
	Cluster       string
	Trine         bool
	Round         int
	Modes, Faults []string
}

func (j availabilityJob) String() string {
	return fmt.Sprintf("%s-%s-%d", j.Cluster, side(j.Trine), j.Round)
}

func availabilityMain(ctx context.Context, o *options, args []string) error {
	if len(args) > 0 && args[0] == "slow" {
		return slowMain(ctx, o, args[1:])
	}
	if len(args) > 0 && args[0] == "busy" {
		return busyMain(ctx, o, args[1:])
	}
	flags := flag.NewFlagSet("availability", flag.ExitOnError)
	parallel := flags.Int("parallel", 2, "number of clusters that run at the same time")
	flags.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: bench [OPTION]... availability [OPTION]... [CLUSTER]...   (default: all)\n"+
			"       bench availability slow [OPTION]...   one slow machine\n"+
			"       bench availability busy [OPTION]...   busy, healthy machines")
		flags.PrintDefaults()
		fmt.Fprintln(os.Stderr, "clusters, selected by name or prefix:", strings.Join(availabilityClusters(nil), " "))
	}
	flags.Parse(args)
	if *parallel < 1 {
		return fmt.Errorf("invalid -parallel %d: the minimum is 1", *parallel)
	}
	for _, name := range flags.Args() {
		if len(availabilityClusters([]string{name})) == 0 {
			return fmt.Errorf("unknown cluster %q (use %s)", name, strings.Join(availabilityClusters(nil), ", "))
		}
	}
	rep, err := loadReport(o)
	if err != nil {
		return err
	}
	clusters := availabilityClusters(flags.Args())
	rep.runDrills(ctx, o, rep.missingDrills(o, clusters), *parallel)
	rep.printAvailability(os.Stdout)
	if missing := rep.missingDrills(o, clusters); len(missing) > 0 {
		err = fmt.Errorf("runs of %v failed; the logs are in %s", missing, o.work)
	}
	return errors.Join(err, rep.violations())
}

// availabilityClusters returns the clusters whose names have one of the prefixes, or all if the list is empty.
func availabilityClusters(prefixes []string) (names []string) {
	for _, m := range availabilityModes {
		matches := slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(m.cluster, p) })
		if (matches || len(prefixes) == 0) && !slices.Contains(names, m.cluster) {
			names = append(names, m.cluster)
		}
	}
	return names
}

// missingDrills returns the jobs that are needed for -comparisons valid runs in each cell.
func (r *report) missingDrills(o *options, clusters []string) (jobs []availabilityJob) {
	for round := 1; round <= o.comparisons; round++ {
		for _, cluster := range clusters {
			for _, trine := range []bool{false, true} {
				j := availabilityJob{Cluster: cluster, Trine: trine, Round: round}
				for _, m := range availabilityModes {
					if m.cluster == cluster && (trine || !m.trineOnly) {
						j.Modes = append(j.Modes, m.name)
					}
				}
				for _, fault := range availabilityFaults {
					if slices.ContainsFunc(j.Modes, func(mode string) bool { return len(r.validDrills(trine, mode, fault)) < round }) {
						j.Faults = append(j.Faults, fault)
					}
				}
				if len(j.Faults) > 0 && (o.only == "" || trine == (o.only == "trine")) {
					jobs = append(jobs, j)
				}
			}
		}
	}
	return jobs
}

// runDrills runs the jobs in order, and saves the report after each.
func (r *report) runDrills(ctx context.Context, o *options, jobs []availabilityJob, parallel int) {
	var mu sync.Mutex
	var running sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for _, j := range jobs {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			results, err := j.run(ctx, o)
			if err != nil {
				fmt.Fprintf(os.Stderr, "%v: %v\n", j, err)
			}
			mu.Lock()
			defer mu.Unlock()
			r.Drills = append(r.Drills, results...)
			r.save(o.json)
		})
	}
	running.Wait()
}

// run executes drillMain in a new network namespace, because the other brokers listen on all addresses.
func (j availabilityJob) run(ctx context.Context, o *options) (results []drill.Result, err error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(j)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "unshare", "-rn", "sh", "-c", `ip link set lo up && exec "$@"`, "sh",
		program, "-trine", o.trine, "-work", o.work, drillCommand, string(encoded))
	// At this rate, Java's optimizing compiler would only take CPU time away from the brokers.
	cmd.Env = append(os.Environ(), "JIT_LEVEL=1")
	cmd.Env = append(cmd.Env, o.flushMode(nil).trineEnv()...) // the nodes inherit them
	if j.Cluster == "rabbitmq-4.2" {                          // as bench/peers/rabbitmq installs it; the script's default is Debian's package
		peers := cmp.Or(os.Getenv("PEERS_DIR"), "/tmp/trine-peers")
		prefix := cmp.Or(os.Getenv("RABBITMQ_CONDA_PREFIX"), peers+"/rabbitmq/conda-4.2")
		cmd.Env = append(cmd.Env, "RABBITMQ_INSTALLATION="+prefix+"/lib/rabbitmq",
			"PATH="+prefix+"/lib/erlang/bin:"+prefix+"/bin:"+os.Getenv("PATH"))
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Linux's autogroups divide CPU time evenly among sessions
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if len(out) > 0 {
		err = errors.Join(err, json.Unmarshal(out, &results))
	}
	return results, err
}

// drillMain runs the job in its argument, and prints the results as JSON.
func drillMain(ctx context.Context, o *options, args []string) error {
	var j availabilityJob
	if err := json.Unmarshal([]byte(strings.Join(args, "")), &j); err != nil {
		return fmt.Errorf("invalid job: %w", err)
	}
	dir, err := filepath.Abs(filepath.Join(o.work, j.String()))
	if err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	d := drill.Options{Program: o.trine, Modes: j.Modes, Faults: j.Faults, Rate: availabilityRate * len(j.Modes), Runs: 1,
		Availability: true, Silence: availabilityFault, Keep: dir, Address: "127.0.1.0",
		Said: func(line string) { fmt.Fprintf(os.Stderr, "%v: %s\n", j, line) }}
	if !j.Trine {
		script, _, _ := strings.Cut(j.Cluster, "-")
		d.Peer = filepath.Join("internal/drill/peers", script)
	}
	results, err := drill.Run(ctx, d)
	if err != nil && len(results) > 0 { // the interrupted series has not read all messages back
		last := results[len(results)-1].Fault
		results = slices.DeleteFunc(results, func(r drill.Result) bool { return r.Fault == last })
	}
	return errors.Join(err, json.NewEncoder(os.Stdout).Encode(results))
}
