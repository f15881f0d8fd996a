//go:build !nodrill

package main

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/drill/rows"
)

// rowsCommand is the drill that fails the leader of a classic, a mirrored and a quorum queue.
func rowsCommand() *cobra.Command {
	var o rows.Options
	var faults []string
	var keep string
	cmd := &cobra.Command{
		Use:   "rows",
		Short: "Test classic, mirrored and quorum queues while their leader node fails",
		Long: "Start three nodes with a classic, a mirrored and a quorum queue, all led by node 1. Then inject a fault\n" +
			"into node 1, restore the node, and read all messages back.\n\n" +
			"For each queue, one publisher and one consumer connect to each of the three nodes. Publishers set the\n" +
			"mandatory flag and wait for a publisher confirm before sending the next message.\n\n" +
			"The exit code is 1 if any of the following occurs:\n\n" +
			"  - A confirmed message is lost.\n" +
			"  - A queue has two leaders at the same time.\n" +
			"  - A message is redelivered without the redelivered flag.\n" +
			"  - A message is redelivered while another connected consumer is still processing it.\n" +
			"  - A message is redelivered more than a second after it was acknowledged.\n\n" +
			"Faults: " + strings.Join(rows.Faults, ", "),
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			ctx, cancel := term.UntilInterrupted()
			defer cancel()
			var err error
			if o.Program, err = os.Executable(); err != nil {
				return err
			}
			if o.Dir = keep; keep == "" {
				if o.Dir, err = os.MkdirTemp("", "trine-rows-"); err != nil {
					return err
				}
				defer os.RemoveAll(o.Dir)
			}
			o.Say = func(s string) { fmt.Fprintln(term.Stderr, s) }
			all, err := rows.Run(ctx, o, faults)
			if len(all) > 0 {
				if err := rows.Markdown(term.Stdout, all); err != nil {
					return err
				}
			}
			if err == nil && !rows.Kept(all) {
				err = term.ErrReported
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&faults, "fault", rows.Faults, "faults to inject, each in a new cluster")
	term.DurationVar(f, &o.Before, "before", 5*time.Second, "how long to generate load before the fault")
	term.DurationVar(f, &o.Away, "away", 100*time.Second, "duration of a network partition or a pause")
	term.DurationVar(f, &o.Down, "down", 16*time.Second, "delay before a stopped node is restarted")
	term.DurationVar(f, &o.After, "after", 20*time.Second, "how long to generate load after the node is restored")
	term.DurationVar(f, &o.Patient, "patience", 5*time.Second, "timeout after which a client switches to another node")
	f.StringVar(&keep, "keep", "", "directory in which to keep data and logs")
	addressFlag(f, &o.Base)
	return cmd
}
