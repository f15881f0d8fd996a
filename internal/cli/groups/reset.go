package groups

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/service/monitor"
	"trine/internal/util/english"
)

// target reads where to: first, last, an offset or a time.
func target(r *monitor.Reset, text string) error {
	switch text {
	case "first", "last":
		r.To = text
		return nil
	case "earliest":
		r.To = "first"
		return nil
	case "latest":
		r.To = "last"
		return nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		r.To, r.Offset = "offset", core.Offset(n)
		return nil
	}
	if ago, err := term.ParseDuration(text); err == nil && ago < 0 {
		r.To, r.Time = "time", time.Now().Add(ago).UnixMilli()
		return nil
	}
	if t, err := term.ParseTime(text); err == nil {
		r.To, r.Time = "time", t.UnixMilli()
		return nil
	}
	return fmt.Errorf("invalid --to %q (use first, last, an offset such as 1200, or a time such as 2026-12-24T08:00:00Z or -2h)", text)
}

func (c *commands) reset() *cobra.Command {
	var r monitor.Reset
	var to string
	var yes, asJSON bool
	cmd := &cobra.Command{
		Use:     "reset NAME --to POSITION [--topic TOPIC]",
		Aliases: []string{"reset-offsets"},
		Short:   "Reset a consumer group's offsets",
		Long: "Reset a consumer group's offsets. Use --dry-run to preview the old and new offset of each partition\n" +
			"and the number of messages that would be replayed or skipped.\n\n" +
			"Stop all members of a Kafka group first.",
		Example: "  trine group reset billing --topic clicks --to first --dry-run\n" +
			"  trine group reset billing --topic clicks --to 2026-12-24T08:00:00Z\n  trine group reset billing --topic clicks --to -2h",
		Args: exact("billing --topic clicks --to first --dry-run"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := target(&r, to); err != nil {
				return err
			}
			g, err := c.one(args[0])
			if err != nil {
				return err
			}
			r.Protocol, r.Name = g.Protocol, g.Name
			if !r.DryRun && !yes && term.Asked() {
				look := r
				look.DryRun = true
				var would monitor.Moved
				if err := c.Call(http.MethodPost, "group/offsets", nil, look, &would); err != nil {
					return err
				}
				if err := moves(cmd.ErrOrStderr(), &would); err != nil {
					return err
				}
				if would.Refused != "" {
					return fmt.Errorf("cannot reset the offsets of group %q: %s", r.Name, would.Refused)
				}
				if err := term.Confirm(false, fmt.Sprintf("This will reset the offsets of group %q.", r.Name)); err != nil {
					return err
				}
			}
			var done monitor.Moved
			if err := c.Call(http.MethodPost, "group/offsets", nil, r, &done); err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), done)
			}
			if err := moves(cmd.OutOrStdout(), &done); err != nil {
				return err
			}
			if r.DryRun {
				fmt.Fprintln(cmd.OutOrStdout(), "Dry run: no changes were made.")
				if done.Refused != "" {
					fmt.Fprintf(cmd.OutOrStdout(), "The reset would fail: %s.\n", done.Refused)
				}
			}
			return nil
		},
		ValidArgsFunction: c.complete(),
	}
	cmd.Flags().StringVar(&r.Topic, "topic", "", "topic to reset (default: all topics of the group)")
	cmd.Flags().StringVar(&to, "to", "", "new position: first, last, an offset, or a time such as 2026-12-24T08:00:00Z or -2h")
	cmd.Flags().IntSliceVar(&r.Partitions, "partitions", nil, "partitions to reset (default: all)")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "show the changes without applying them")
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	_ = cmd.MarkFlagRequired("to") // it is there
	return cmd
}

// moves prints from where to where a group goes.
func moves(w io.Writer, m *monitor.Moved) error {
	t := term.NewTable(w, "TOPIC", "PARTITION", "FROM", "TO", "REPLAYED", "SKIPPED")
	for _, p := range m.Partitions {
		t.Row(p.Topic, numbered(p.Broker, p.Partition), term.Offset(p.From), int64(p.To), english.Number(p.Again), english.Number(p.Skipped))
	}
	return t.End("The topic has no partitions.")
}
