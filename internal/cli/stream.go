package cli

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/admin/health"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/core"
)

// StreamCommand returns trine stream and its subcommands.
func StreamCommand() *cobra.Command {
	var c client
	cmd := &cobra.Command{Use: "stream", Short: "Manage the replication and sharing of queues and partitions",
		Long: "Manage the replication and sharing of queues and partitions. Each queue or partition is stored in a\n" +
			"replicated log, which these commands call a stream."}
	c.Flags(cmd)
	cmd.AddCommand(c.listCommand(), c.describeCommand(), c.alterCommand(), c.moveCommand(),
		c.electCommand(), c.shareCommand(), c.unshareCommand(), c.sharedCommand())
	return cmd
}

func (c *client) listCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list [PREFIX]",
		Aliases: []string{"ls"},
		Short:   "List queues and partitions with their replication state",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			prefix := strings.Join(args, "")
			var all []health.Stream
			if err := c.Call("GET", "streams", url.Values{"prefix": {prefix}}, nil, &all); err != nil {
				return err
			}
			if asJSON {
				return term.PrintJSON(all)
			}
			if len(all) == 0 && prefix != "" {
				term.Printf("No queues or partitions match the prefix %q.\n", prefix)
				return nil
			} else if len(all) == 0 {
				term.Println("No queues or partitions yet.")
				return nil
			}
			return list(all)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

// list prints streams, one a line.
func list(all []health.Stream) error {
	headings := []string{"STREAM", "MODE", "FLUSH", "LEADER", "IN SYNC", "MIN IN SYNC", "REPLICAS"}
	if slices.ContainsFunc(all, func(s health.Stream) bool { return s.Tier != nil }) {
		headings = append(headings, term.TierHeadings...)
	}
	t := term.NewTable(term.Stdout, headings...)
	for _, s := range all {
		leader, mode, on := "none", s.Mode, ""
		if s.Leader != 0 {
			leader = fmt.Sprint(s.Leader)
		}
		if s.Changing {
			mode += " (changing)"
		}
		for i, m := range s.Members {
			on += strings.Repeat(", ", min(i, 1)) + fmt.Sprint(m.Node)
		}
		if s.Witness != 0 {
			on += fmt.Sprintf(", witness %d", s.Witness)
		}
		if len(s.Members) < s.Copies {
			on += fmt.Sprintf(" (%d configured)", s.Copies)
		}
		row := []any{s.Name, mode, s.Flush, leader, fmt.Sprintf("%d of %d", s.InSync, len(s.Members)), s.MinInSync, on}
		t.Row(append(row, term.TierCells(s.Tier)...)[:len(headings)]...)
	}
	return t.End("")
}

func (c *client) describeCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "describe NAME",
		Short: "Show the replicas and offsets of a queue or partition as JSON",
		Args:  term.OneArg("a name from trine stream list", "kafka/greetings/0"),
		RunE: func(_ *cobra.Command, args []string) error {
			var one []health.Stream
			q := url.Values{"name": {args[0]}, "ends": {"all"}}
			if err := c.Call("GET", "streams", q, nil, &one); err != nil {
				return err
			}
			return term.PrintJSON(streamStatus{one[0], lags(one[0].Members)})
		},
	}
}

func (c *client) alterCommand() *cobra.Command {
	var change admin.Change
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change the replication settings of a queue or partition",
		Long: "Change the replication settings of a queue or partition without downtime. The replication modes are:\n\n" +
			"  single    one replica\n" +
			"  mirror    writes are acknowledged by all in-sync replicas\n" +
			"  majority  writes are acknowledged after a majority of the replicas has flushed them (Raft)\n" +
			"  insync    like mirror, but writes are rejected if fewer than --min-in-sync replicas are in sync\n" +
			"  primary   writes are acknowledged by the leader and replicated asynchronously\n" +
			"  pair      writes are replicated synchronously, with no automatic failover\n" +
			"  default   the mode that the policies, the topic's settings or the cluster's default specify\n\n" +
			"The cluster's default number of replicas does not replace any other mode that you choose here.",
		Example: "  trine stream alter kafka/greetings/0 --mode majority --replicas 3",
		Args:    term.OneArg("a name from trine stream list", "kafka/greetings/0 --mode majority"),
	}
	ch := c.Changer(cmd, remote.Destroys)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		for _, name := range []string{"replicas", "min-in-sync", "min-zones"} {
			if n, _ := cmd.Flags().GetInt(name); n < 1 && cmd.Flags().Changed(name) {
				return fmt.Errorf("invalid --%s %d: the minimum is 1", name, n)
			}
		}
		if change == (admin.Change{}) {
			return errors.New("no changes specified; use --mode, --replicas, --min-in-sync, --min-zones or --flush")
		}
		var s health.Stream
		ch.Output = &s
		return ch.Run(func(w io.Writer) {
			if change.Mode != "default" {
				_ = list([]health.Stream{s})
				return
			}
			fmt.Fprintf(w, "Reset %q to its default replication settings. They are applied in the background.\n"+
				"To see the current settings: trine stream list %s\n", s.Name, s.Name)
		}, remote.Request{Method: "PATCH", Path: "streams", Query: url.Values{"name": args}, Body: change, Result: &s})
	}
	cmd.Flags().StringVar(&change.Mode, "mode", "", "replication mode: single, mirror, majority, insync, primary, pair or default")
	cmd.Flags().IntVar(&change.Copies, "replicas", 0, "replication factor")
	cmd.Flags().IntVar(&change.MinInSync, "min-in-sync", 0, "minimum number of in-sync replicas")
	cmd.Flags().IntVar(&change.MinZones, "min-zones", 0, "number of zones that must store a write before it is acknowledged (1: no minimum)")
	cmd.Flags().StringVar(&change.Flush, "flush", "", "flush policy: each (flush writes before acknowledging them; "+
		"by default, Kafka's acks=0 and acks=1 do not require that) or lazy")
	_ = cmd.RegisterFlagCompletionFunc("mode", cobra.FixedCompletions(
		[]string{"single", "mirror", "majority", "insync", "primary", "pair", "default"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func (c *client) moveCommand() *cobra.Command {
	var nodes []int32
	cmd := &cobra.Command{
		Use:   "move NAME --to 2,3,1",
		Short: "Move the replicas of a queue or partition to other nodes",
		Long: "Move the replicas of a queue or partition to other nodes. The number of nodes becomes the replication factor,\n" +
			"so list all of them, even to change only the leader.",
		Example: "  trine stream move kafka/greetings/0 --to 2,3,1",
		Args:    term.OneArg("a name from trine stream list", "kafka/greetings/0 --to 2,3,1"),
	}
	ch := c.Changer(cmd, remote.Destroys)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if len(nodes) == 0 {
			return errors.New("--to is required; list the target nodes with the preferred leader first, for example --to 2,3,1")
		}
		var m admin.Move
		for _, n := range nodes {
			m.Nodes = append(m.Nodes, core.NodeID(n))
		}
		var s health.Stream
		ch.Output = &s
		return ch.Run(func(io.Writer) { _ = list([]health.Stream{s}) },
			remote.Request{Method: "POST", Path: "move", Query: url.Values{"name": args}, Body: m, Result: &s})
	}
	cmd.Flags().Int32SliceVar(&nodes, "to", nil, "IDs of the target nodes, preferred leader first")
	return cmd
}
