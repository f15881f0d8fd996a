package cli

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
)

// ClusterCommand returns trine cluster and its subcommands.
func ClusterCommand() *cobra.Command {
	var c client
	cmd := &cobra.Command{Use: "cluster", Short: "Manage the cluster version, default replicas, failure timeout and automatic repair"}
	c.Flags(cmd)
	cmd.AddCommand(c.versionCommand(), c.raiseCommand(), c.replicasCommand(), c.failureTimeoutCommand(), c.repairAfterCommand())
	return cmd
}

func (c *client) versionCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Show the cluster version and the versions that the nodes support",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			var v admin.Cluster
			if err := c.Call("GET", "cluster", nil, nil, &v); err != nil {
				return err
			}
			return printCluster(&v, asJSON)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func (c *client) raiseCommand() *cobra.Command {
	var ask admin.Raise
	var without []int32
	cmd := &cobra.Command{
		Use:   "raise",
		Short: "Finalize an upgrade by raising the cluster version",
		Long: "Finalize an upgrade by raising the cluster version, which enables the new release's features and formats.\n\n" +
			"Every node must be running the new release. Afterward, the nodes cannot be downgraded to the previous\n" +
			"release. If you do not run this command, the cluster raises its version automatically one day after\n" +
			"all nodes support the new version.",
		Example: "  trine cluster raise\n  trine cluster raise --without 3    # node 3 is permanently down",
		Args:    cobra.NoArgs,
	}
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(*cobra.Command, []string) error {
		for _, n := range without {
			ask.Without = append(ask.Without, core.NodeID(n))
		}
		var v admin.Cluster
		ch.Output = &v
		return ch.Run(func(io.Writer) { _ = printCluster(&v, false) }, remote.Request{Method: "POST", Path: "cluster/version", Body: ask, Result: &v})
	}
	cmd.Flags().IntVar(&ask.Version, "to", 0, "target version (default: the newest version that the queried node supports)")
	cmd.Flags().Int32SliceVar(&without, "without", nil, "IDs of unavailable nodes to ignore; they must be "+
		"upgraded before they can rejoin")
	return cmd
}

func printCluster(v *admin.Cluster, asJSON bool) error {
	if asJSON {
		return term.PrintJSON(v)
	}
	term.Printf("The cluster version is %d.\n", v.Version)
	if v.Next != 0 {
		term.Printf("Run `trine cluster raise` to raise it to %d once every node supports that version.\n", v.Next)
	}
	t := term.Columns(term.Stdout)
	fmt.Fprintln(t, "\nNODE\tSTATE\tRELEASE\tMAX VERSION")
	for _, n := range v.Nodes {
		state := "down"
		if n.Alive {
			state = "alive"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%d\n", n.Node, state, cmp.Or(n.Release, "-"), n.Version)
	}
	return t.Flush()
}

// setting completes a command that shows one of the cluster's settings, or sets it to its argument. current selects the
// setting, and parse returns the body of the request to path.
func setting[T any](c *client, cmd *cobra.Command, path string, current func(*admin.Cluster) T, parse func(string) (any, error),
	print func(T)) *cobra.Command {
	ch := c.Changer(cmd, 0)
	cmd.Args = cobra.MaximumNArgs(1)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			var v admin.Cluster
			if err := c.Call("GET", "cluster", nil, nil, &v); err != nil {
				return err
			}
			if ch.JSON {
				return term.PrintJSON(current(&v))
			}
			print(current(&v))
			return nil
		}
		body, err := parse(args[0])
		if err != nil {
			return err
		}
		result := new(T)
		ch.Output = result
		return ch.Run(func(io.Writer) { print(*result) }, remote.Request{Method: "PUT", Path: path, Body: body, Result: result})
	}
	return cmd
}
