package groups

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/monitor"
	"trine/internal/util/english"
)

func (c *commands) reset() *cobra.Command {
	var r monitor.Reset
	var to string
	cmd := &cobra.Command{
		Use:     "reset NAME --to POSITION [--topic TOPIC]",
		Aliases: []string{"reset-offsets"},
		Short:   "Reset a consumer group's offsets",
		Long: "Reset a consumer group's offsets. Use --dry-run to preview the old and new offset of each partition\n" +
			"and the number of messages that would be replayed or skipped.\n\n" +
			"Stop all members of a Kafka group first.",
		Example: "  trine group reset billing --topic clicks --to first --dry-run\n" +
			"  trine group reset billing --topic clicks --to 2026-12-24T08:00:00Z\n  trine group reset billing --topic clicks --to -2h",
		Args:              exact("billing --topic clicks --to first --dry-run"),
		ValidArgsFunction: c.complete(),
	}
	change := c.Changer(cmd, remote.Destroys)
	change.AlwaysAsks = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		position, err := term.ParsePosition("to", to)
		if err != nil {
			return err
		}
		g, err := c.one(args[0])
		if err != nil {
			return err
		}
		r.Protocol, r.Name, r.To, r.Offset, r.DryRun = g.Protocol, g.Name, string(position.Kind), position.Offset, change.DryRun
		if position.Kind == term.AtTime {
			r.Time = position.Time.UnixMilli()
		}
		var moved monitor.Moved
		if !r.DryRun {
			change.Output = &moved
			return change.Run(func(w io.Writer) { _ = moves(w, &moved) }, // the reset has succeeded even if printing fails
				remote.Request{Method: http.MethodPost, Path: "group/offsets", Body: r, Result: &moved})
		}
		// Unlike a plan, this preview also works while the group has members.
		if err := c.Call(http.MethodPost, "group/offsets", nil, r, &moved); err != nil {
			return err
		}
		return printPreview(cmd.OutOrStdout(), &moved, change.JSON)
	}
	cmd.Flags().StringVar(&r.Topic, "topic", "", "topic to reset (default: all topics of the group)")
	cmd.Flags().StringVar(&to, "to", "", "new position: "+term.PositionHelp)
	cmd.Flags().IntSliceVar(&r.Partitions, "partitions", nil, "partitions to reset (default: all)")
	term.Offer(cmd, "to", "first", "last")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.completeTopic()) // the flags exist
	_ = cmd.MarkFlagRequired("to")
	return cmd
}

func printPreview(w io.Writer, m *monitor.Moved, asJSON bool) error {
	for _, warning := range m.Warnings {
		term.Warn("%s", term.Text(warning))
	}
	if asJSON {
		return term.JSON(w, m)
	}
	if err := moves(w, m); err != nil {
		return err
	}
	fmt.Fprintln(w, "Dry run: no changes were made.")
	if m.Refused != "" {
		fmt.Fprintf(w, "The reset would fail: %s.\n", m.Refused)
	}
	return nil
}

// moves prints from where to where a group goes.
func moves(w io.Writer, m *monitor.Moved) error {
	t := term.NewTable(w, "TOPIC", "PARTITION", "FROM", "TO", "REPLAYED", "SKIPPED")
	for _, p := range m.Partitions {
		t.Row(p.Topic, numbered(p.Broker, p.Partition), term.Offset(p.From), int64(p.To), english.Number(p.Again), english.Number(p.Skipped))
	}
	return t.End("The topic has no partitions.")
}
