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
	"trine/internal/front/monitor"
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
	if ago, err := time.ParseDuration(text); err == nil && ago < 0 {
		r.To, r.Time = "time", time.Now().Add(ago).UnixMilli()
		return nil
	}
	for _, form := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04:05.999", "2006-01-02 15:04:05",
		"2006-01-02"} {
		if t, err := time.ParseInLocation(form, text, time.Local); err == nil {
			r.To, r.Time = "time", t.UnixMilli()
			return nil
		}
	}
	return fmt.Errorf("--to %q is none of first, last, an offset like 1200, a time like 2026-12-24T08:00:00Z or -2h", text)
}

func (c *commands) reset() *cobra.Command {
	var r monitor.Reset
	var to string
	var yes, asJSON bool
	cmd := &cobra.Command{
		Use:     "reset NAME --to WHERE [--topic TOPIC]",
		Aliases: []string{"reset-offsets"},
		Short:   "Have a group go on from another place in its topics",
		Long: "Have a group go on from another place in its topics. With --dry-run nothing is changed: it shows for each\n" +
			"partition from where to where the group would go, and how many messages would come again or be skipped.\n\n" +
			"The members of a Kafka group must be stopped before.",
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
					return fmt.Errorf("the offsets of group %s cannot be set: %s", term.Text(r.Name), would.Refused)
				}
				if err := term.Confirm(false, fmt.Sprintf("This sets the offsets of group %s.", term.Text(r.Name))); err != nil {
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
				fmt.Fprintln(cmd.OutOrStdout(), "Nothing was changed: this was a dry run.")
				if done.Refused != "" {
					fmt.Fprintf(cmd.OutOrStdout(), "Without --dry-run it would be refused: %s.\n", done.Refused)
				}
			}
			return nil
		},
		ValidArgsFunction: c.complete(),
	}
	cmd.Flags().StringVar(&r.Topic, "topic", "", "only this topic (default: all that the group has read)")
	cmd.Flags().StringVar(&to, "to", "", "first, last, an offset, a time like 2026-12-24T08:00:00Z, or -2h: two hours ago")
	cmd.Flags().IntSliceVar(&r.Partitions, "partitions", nil, "only these (default: all)")
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "only show what would change")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	_ = cmd.MarkFlagRequired("to") // it is there
	return cmd
}

// moves prints from where to where a group goes.
func moves(w io.Writer, m *monitor.Moved) error {
	t := term.NewTable(w, "TOPIC", "PARTITION", "FROM", "TO", "COME AGAIN", "SKIPPED")
	for _, p := range m.Partitions {
		t.Row(p.Topic, numbered(p.Broker, p.Partition), term.Offset(p.From), int64(p.To), term.Number(p.Again), term.Number(p.Skipped))
	}
	return t.End("The topic has no partitions.")
}
