//go:build !nodrill

package main

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/drill"
)

const siteLossHelp = "Start two test clusters with a standby link between them. Kafka, RabbitMQ and RocketMQ clients that\n" +
	"know both sites send messages while the drill performs these steps:\n\n" +
	"  1. Measure the lag of the standby for --duration, and compare it with the link's status.\n" +
	"  2. Switch the roles, and read all messages from the new primary.\n" +
	"  3. Kill all nodes of the primary, and promote the standby.\n" +
	"  4. Restart the killed site, and rejoin it.\n\n" +
	"The exit code is 1 if any of the following occurs:\n\n" +
	"  - The switch loses an acknowledged message.\n" +
	"  - An acknowledged message is neither on the new primary nor set aside by the rejoin.\n" +
	"  - The promotion report does not cover a message that was set aside.\n" +
	"  - A message that was acknowledged after the promotion is not on the new primary.\n" +
	"  - A Kafka consumer group skips a message, or does not continue at its committed offsets.\n" +
	"  - A stream stores a message of a deduplicating producer twice.\n" +
	"  - The link's status understates the lag.\n" +
	"  - With --judge-gaps, a target is missed: 2s for the lag at p99, 3s for the pause of writes in the\n" +
	"    switch, or 5s for the promotion."

func siteLossCommand() *cobra.Command {
	var o drill.SiteLossOptions
	var asJSON, judgeGaps bool
	cmd := &cobra.Command{
		Use:     "site-loss",
		Short:   "Test a standby link under load: switch, lose the primary, promote and rejoin",
		Long:    siteLossHelp,
		Example: "  trine drill site-loss\n  trine drill site-loss --nodes 1 --streams 1000 --rate 10000",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			if o.Program, err = os.Executable(); err != nil {
				return fmt.Errorf("locate the trine executable: %w", err)
			}
			ctx, cancel := term.UntilInterrupted()
			defer cancel()
			o.Progress = func(line string) { fmt.Fprintln(term.Stderr, line) }
			result, err := drill.RunSiteLoss(ctx, o)
			if err != nil {
				return err
			}
			if asJSON {
				err = term.PrintJSON(result)
			} else {
				err = result.Print(term.Stdout)
			}
			if err == nil && (len(result.Violations) > 0 || judgeGaps && !result.TargetsMet()) {
				err = term.ErrReported
			}
			return err
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Nodes, "nodes", 3, "number of nodes in each site, 1 to 9")
	f.IntVar(&o.Streams, "streams", 18, "total number of queues and partitions, shared among the three protocols")
	f.IntVar(&o.Rate, "rate", 900, "total messages per second")
	term.DurationVar(f, &o.RoundTrip, "round-trip", 50*time.Millisecond, "network round-trip time between the sites")
	term.DurationVar(f, &o.Duration, "duration", 10*time.Second, "duration of the lag measurement")
	f.StringVar(&o.Keep, "keep", "", "directory in which to keep data and logs")
	addressFlag(f, &o.Address)
	f.BoolVar(&judgeGaps, "judge-gaps", false, "also exit with code 1 if the lag, the switch or the promotion exceeds its target")
	f.BoolVar(&asJSON, "json", false, "output the result as JSON")
	return cmd
}
