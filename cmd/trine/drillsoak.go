//go:build !nodrill

package main

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/drill"
	"trine/internal/launch/netns"
)

const soakHelp = "Start a test cluster in private network namespaces, and inject random faults while clients of every\n" +
	"protocol send and receive messages. The seed selects the cluster and the faults: kills, power losses,\n" +
	"pauses, stalled disks, detached volumes, clock steps, network partitions, delay and packet loss.\n" +
	"Some faults overlap.\n\n" +
	"The exit code is 1 if any of the following occurs:\n\n" +
	"  - A message is lost, duplicated or reordered, or a transaction is partially visible.\n" +
	"  - A client stops for longer than --max-stop plus its own timeouts while a majority is healthy.\n" +
	"  - A client with default settings stays idle after a fault, or is disconnected by a pause of up to 10s.\n" +
	"  - A node contradicts a declaration, binding or deletion that another node has confirmed.\n" +
	"  - The cluster status contradicts a fault that has lasted for --max-stop.\n" +
	"  - The cluster status names a fault that does not exist, or does not explain a stop of more than 30s.\n" +
	"  - A node crashes or logs a data race, or the cluster does not recover.\n\n" +
	"Data and logs are kept after a failure. The test requires Linux, root privileges, iproute2 and\n" +
	"nftables. It does not change the machine's network, and several tests can run at the same time.\n\n" +
	"Each node's data is on a file system image, such as node-1.img. Without loop devices, or without\n" +
	"mkfs.ext4 and mkfs.xfs, the test says so and uses plain directories with simulated power losses."

func soakCommand() *cobra.Command {
	var o drill.SoakOptions
	cmd := &cobra.Command{
		Use:     "soak",
		Short:   "Run clients of every protocol under random faults for a long time",
		Long:    soakHelp,
		Example: "  trine drill soak\n  trine drill soak --seed 5 --duration 2h",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) (err error) {
			if err := o.Check(); err != nil {
				return err
			}
			if err := netns.Isolate(); err != nil {
				return err
			}
			if o.Program, err = os.Executable(); err != nil {
				return fmt.Errorf("locate the trine executable: %w", err)
			}
			if o.Seed == 0 {
				o.Seed = drill.RandomSoakSeed()
			}
			ctx, cancel := term.UntilInterrupted()
			defer cancel()
			o.Progress = func(line string) { fmt.Fprintln(term.Stderr, line) }
			result, err := drill.RunSoak(ctx, o)
			if err != nil {
				return err
			}
			if err = result.Print(term.Stdout); err == nil && len(result.Violations) > 0 {
				err = term.ErrReported
			}
			return err
		},
	}
	f := cmd.Flags()
	f.Uint64Var(&o.Seed, "seed", 0, "seed for the cluster layout and the faults (default: random)")
	term.DurationVar(f, &o.Duration, "duration", 10*time.Minute, "minimum duration of the fault schedule; the last faults can take a minute longer")
	term.DurationVar(f, &o.MaxStop, "max-stop", drill.DefaultMaxStop, "longest permitted stop of a client, in addition to its own timeouts")
	f.StringVar(&o.Keep, "keep", "", "empty directory in which to keep data and logs")
	return cmd
}
