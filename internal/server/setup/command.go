package setup

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/term"
)

// options are the command's flags.
type options struct {
	nodes       []string
	address     string
	dryRun, yes bool
}

// Command returns trine setup. planned derives the listeners of all nodes from the configuration file of one.
func Command(planned func(file string) ([]admin.NodeListeners, error)) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "setup",
		Short: "Set up this machine as a member of a cluster",
		Long: "Configure and start this machine's node in a cluster of at least three machines. The command requires systemd\n" +
			"and Trine's deb or rpm package. Durable queues and topics get three replicas, and all clients must log in.\n" +
			"With --address, it also sets up HAProxy, keepalived and conntrackd, so that clients use one floating address.\n\n" +
			"Copy the cluster secret to /etc/trine/secret on each machine, and then run the same command there as root.\n" +
			"To add a machine, append it to --nodes, and run the command on that machine.\n\n" +
			"The command shows its plan first, and can be repeated. It never replaces a file that you have edited, and never\n" +
			"restarts a member of a cluster.",
		Example: "  trine setup --nodes 10.0.0.1,10.0.0.2,10.0.0.3 --address 10.0.0.100\n" +
			"  trine setup --nodes 10.0.0.1,10.0.0.2,4=10.0.0.4 --dry-run    # node 3 was removed",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("address") && o.address == "" {
				return errors.New("--address must not be empty: specify the floating address, or omit the flag")
			}
			h, err := thisHost(planned)
			if err != nil {
				return err
			}
			return run(h, o, cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&o.nodes, "nodes", nil, "IP addresses of all machines, in the same order on each; their node IDs count up "+
		"from 1, or from an entry such as 4=10.0.0.4")
	f.StringVar(&o.address, "address", "", "floating address for clients: an unused IPv4 address in the machines' subnet, or its DNS name "+
		"(default: no load balancer)")
	f.BoolVar(&o.dryRun, "dry-run", false, "show the plan without changing anything")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

func run(h *host, o options, out io.Writer) error {
	p, err := newPlan(h, o.nodes, o.address)
	if err != nil {
		return err
	}
	p.print(out)
	result := "This machine is set up."
	switch {
	case o.dryRun:
		fmt.Fprintln(out, "This was a dry run, so nothing was changed.")
		return nil
	case p.isEmpty():
		result = "This machine is already set up."
	default:
		if err := term.Confirm(o.yes, "This changes the files and services above."); err != nil {
			return err
		}
		if err := p.apply(); err != nil {
			return err
		}
	}
	serving, err := p.awaitNode()
	if err != nil {
		return err
	}
	fmt.Fprintln(out, result)
	p.printNextSteps(out, serving)
	return nil
}
