//go:build !nodrill

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli/term"
	"trine/internal/drill"
	"trine/internal/util/textfile"
)

func drillCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "drill", Short: "Inject faults into a test cluster and measure message loss and downtime"}
	var o drill.Options
	var asJSON, markdown, judgeGaps bool
	var from string
	run := &cobra.Command{
		Use:   "run",
		Short: "Start a test cluster, inject faults under load, and verify every message",
		Long:  drillRunHelp(),
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			var results []drill.Result
			var err error
			if from != "" {
				results, err = readResults(from)
			} else {
				results, err = runDrill(&o)
			}
			if err != nil && len(results) == 0 {
				return err
			}
			if err != nil {
				fmt.Fprintf(term.Stderr, "drill ended early; the results are partial: %v\n", err)
			}
			rows := drill.Rows(results)
			switch {
			case asJSON:
				err = term.PrintJSON(map[string]any{"rows": rows, "runs": results})
			case markdown:
				err = drill.Markdown(term.Stdout, rows)
			default:
				err = drill.Print(term.Stdout, rows)
			}
			if err == nil && (!drill.Kept(rows) || judgeGaps && !drill.GoalsMet(rows)) {
				err = term.ErrReported
			}
			return err
		},
	}
	f := run.Flags()
	f.StringSliceVar(&o.Modes, "mode", nil, "replication modes to test concurrently (default kafka-insync, kafka-majority, amqp-quorum)")
	f.StringSliceVar(&o.Faults, "fault", nil, "faults to inject (default kill)")
	f.BoolVar(&o.All, "all", false, "test all modes and faults")
	f.IntVar(&o.Rate, "rate", 2000, "total messages per second, across all modes that share a cluster")
	f.IntVar(&o.Runs, "runs", 1, "number of times to inject each fault")
	term.DurationVar(f, &o.Hold, "hold-followers", 0, "replication delay to add before the fault, so that followers lag behind the target node")
	term.DurationVar(f, &o.Silence, "silence", 5*time.Second, "duration of pauses, network partitions and connection resets")
	partialFaultFlags(f, &o)
	f.StringVar(&o.Older, "upgrade-from", "", "binary of an earlier release, for the upgrade and downgrade faults")
	f.StringVar(&o.Peer, "peer", "", "script that starts another broker to test instead of Trine")
	f.StringVar(&o.Keep, "keep", "", "directory in which to keep data and logs")
	addressFlag(f, &o.Address)
	f.BoolVar(&judgeGaps, "judge-gaps", false, "also exit with code 1 if a median interruption exceeds its failover time target")
	f.BoolVar(&asJSON, "json", false, "output the summary and all runs as JSON")
	f.BoolVar(&markdown, "markdown", false, "output the results as Markdown")
	f.StringVar(&from, "from", "", "print a report from saved --json results (comma-separated files) instead of running a drill")
	cmd.AddCommand(run, rowsCommand(), siteLossCommand(), soakCommand())
	return cmd
}

func drillRunHelp() string {
	return "Start a three-node test cluster and inject faults under load. The load uses each protocol over real\n" +
		"connections, and covers all selected replication modes at once. For each fault, the drill:\n\n" +
		"  1. Injects the fault into one node.\n" +
		"  2. Measures the interruption: the longest time during which clients receive no acknowledgment.\n" +
		"  3. Restores the node and waits until all replicas are in sync.\n" +
		"  4. Repeats these steps until the fault has been injected --runs times.\n" +
		"  5. Reads all messages back and reports how many were lost, duplicated, reordered or redelivered.\n\n" +
		"The exit code is 1 if any of the following occurs:\n\n" +
		"  - The guarantee of a replication mode is violated.\n" +
		"  - A run is invalid because the cluster was unhealthy.\n" +
		"  - With --judge-gaps, the median interruption for a fault exceeds that fault's failover time target.\n\n" +
		"--all runs the full test suite. The main combinations of mode and single-node fault are\n" +
		"tested --runs times. The others are tested a quarter or a seventh as often, but at least once.\n" +
		"With --runs 20, the suite takes about an hour.\n\n" + partialFaultsHelp +
		"--peer runs the same drill against another broker. The selected modes must use that broker's protocol.\n" +
		"The flag takes a script that runs the broker; internal/drill/peers has scripts for RabbitMQ, Kafka and\n" +
		"RocketMQ. A script must support two subcommands:\n" + drill.PeerHelp + "\n" +
		"The rocket-java-* modes require Java and the libraries that tests/install downloads.\n\n" +
		"Modes:\n" + modesHelp() + "\nFaults:\n" + faultsHelp()
}

const partialFaultsHelp = "Partial faults (disk-*, cut-*, zone-* and bucket-*) affect a disk, a network link, a zone or the bucket, and last\n" +
	"for --duration. Each run uses a new cluster and measures the interruption for both producers and consumers.\n" +
	"The drill checks that clients keep working during the fault, that trine status reports the cause,\n" +
	"and that the cluster recovers automatically.\n\n" +
	"The bucket-* faults use tiered Kafka topics and a bucket in the drill's own process. The drill also checks that\n" +
	"no write fails, that trine status predicted which history becomes unreadable, and that a consumer of that\n" +
	"history is never reset and receives every message after the fault.\n\n" +
	"By default, each node is in a separate zone. If --zones is less than the number of nodes, zone faults\n" +
	"are injected into each zone in turn, --runs times per zone.\n\n"

func partialFaultFlags(f *pflag.FlagSet, o *drill.Options) {
	term.DurationVar(f, &o.Duration, "duration", 0, "duration of a partial fault (default 10s)")
	f.BoolVar(&o.MetadataLeader, "metadata-leader", false, "inject partial faults into the metadata leader")
	f.IntVar(&o.Topology.Nodes, "nodes", 0, "cluster size for the disk-*, cut-* and zone-* faults, 3 to 9 (default 3)")
	f.IntVar(&o.Topology.Zones, "zones", 0, "number of zones over which the nodes are spread")
	f.BoolVar(&o.Topology.Witness, "witness", false, "run the last node as a witness in its own zone")
	f.BoolVar(&o.Topology.Grow, "grow", false, "start with three nodes in one zone; add the others after creating queues and topics")
	term.DurationVar(f, &o.Topology.Latency, "zone-latency", 0, "network delay between zones, in each direction")
}

// addressFlag adds --address. Its default depends on the process ID, so that concurrent drills do not collide.
func addressFlag(f *pflag.FlagSet, address *string) {
	f.StringVar(address, "address", "", "base IP address; node N listens on this address plus N (default: derived from the process ID)")
	pid := os.Getpid()
	*address = fmt.Sprintf("127.%d.%d.0", 100+pid/250%100, 1+pid%250)
}

func runDrill(o *drill.Options) ([]drill.Result, error) {
	var err error
	if o.Program, err = os.Executable(); err != nil {
		return nil, fmt.Errorf("locate the trine executable: %w", err)
	}
	ctx, cancel := term.UntilInterrupted()
	defer cancel()
	o.Said = func(line string) { fmt.Fprintln(term.Stderr, line) }
	return drill.Run(ctx, *o)
}

func readResults(files string) (all []drill.Result, err error) {
	for _, name := range strings.Split(files, ",") {
		b, err := textfile.Read(name, textfile.LargeMax)
		if err != nil {
			return nil, err
		}
		var one struct{ Runs []drill.Result }
		if err := json.Unmarshal(b, &one); err != nil {
			return nil, fmt.Errorf("read %q: %w", name, err)
		}
		all = append(all, one.Runs...)
	}
	return all, nil
}

func modesHelp() string {
	var b strings.Builder
	for _, m := range drill.Modes {
		fmt.Fprintf(&b, "  %-27s %s\n", m.Name, m.Says)
	}
	return b.String()
}

func faultsHelp() string {
	var b strings.Builder
	for _, f := range drill.Faults {
		fmt.Fprintf(&b, "  %-20s %s\n", f.Name, f.Says)
	}
	return b.String()
}
