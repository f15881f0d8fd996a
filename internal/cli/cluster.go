package cli

import (
	"cmp"
	"fmt"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/term"
	"trine/internal/core"
)

// ClusterCommand returns trine cluster and its subcommands.
func ClusterCommand() *cobra.Command {
	var c client
	cmd := &cobra.Command{Use: "cluster", Short: "Manage the cluster version and the failure timeout"}
	c.flags(cmd)
	cmd.AddCommand(c.versionCommand(), c.raiseCommand(), c.failureTimeoutCommand())
	return cmd
}

func (c *client) versionCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Show the cluster's version, and which each node knows",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			var v admin.Cluster
			if err := c.call("GET", "cluster", nil, nil, &v); err != nil {
				return err
			}
			return printCluster(&v, asJSON)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	return cmd
}

func (c *client) raiseCommand() *cobra.Command {
	var ask admin.Raise
	var without []int32
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "raise",
		Short: "End an upgrade: let the nodes use what this release brought",
		Long: "End an upgrade: let the nodes use the formats and rules that this release brought.\n\n" +
			"Every node must have been started with this release. After that the release before cannot be\n" +
			"started on their data again. A cluster whose nodes all know a newer version raises itself after\n" +
			"a day.",
		Example: "  trine cluster raise\n  trine cluster raise --without 3    node 3 is down for good",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			for _, n := range without {
				ask.Without = append(ask.Without, core.NodeID(n))
			}
			var v admin.Cluster
			if err := c.call("POST", "cluster/version", nil, ask, &v); err != nil {
				return err
			}
			return printCluster(&v, asJSON)
		},
	}
	cmd.Flags().IntVar(&ask.Version, "to", 0, "the version (default: the newest that the asked node knows)")
	cmd.Flags().Int32SliceVar(&without, "without", nil, "nodes that are down and need not know it: they can "+
		"come back with a newer release only")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	return cmd
}

func printCluster(v *admin.Cluster, asJSON bool) error {
	if asJSON {
		return term.PrintJSON(v)
	}
	term.Printf("The cluster has version %d.\n", v.Version)
	if v.Next != 0 {
		term.Printf("`trine cluster raise` raises it to %d, once every node knows that.\n", v.Next)
	}
	t := tabwriter.NewWriter(term.Stdout, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "\nNODE\tSTATE\tRELEASE\tKNOWS VERSION")
	for _, n := range v.Nodes {
		state := "dead"
		if n.Alive {
			state = "alive"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%d\n", n.Node, state, cmp.Or(n.Release, "-"), n.Version)
	}
	return t.Flush()
}
