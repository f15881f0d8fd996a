package groups

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/protocol/rocketmq/httpapi"
	rocketmq "trine/internal/protocol/rocketmq/interop"
	"trine/internal/service/monitor"
)

// description is a group's state and, for RocketMQ, its settings.
type description struct {
	monitor.Group
	Settings []monitor.Setting `json:"settings,omitempty"`
}

func (c *commands) describe() *cobra.Command {
	var allSettings bool
	cmd := &cobra.Command{
		Use:               "describe NAME",
		Aliases:           []string{"show"},
		Short:             "Show a consumer group's members, offsets and lag, and why it lags",
		Example:           "  trine group describe billing",
		Args:              exact("billing"),
		ValidArgsFunction: c.complete(),
	}
	cmd.Flags().BoolVar(&allSettings, "all-settings", false, "include all settings of a RocketMQ group that have their default value")
	fetch := func(args []string) (*description, error) {
		g, err := c.one(args[0])
		if err != nil {
			return nil, err
		}
		var d description
		if err := c.Call(http.MethodGet, "group", about(g), nil, &d.Group); err != nil {
			return nil, err
		}
		if g.Protocol == rocketmq.Name {
			var config httpapi.GroupDescription
			if err := c.Call(http.MethodGet, rocketRoute, url.Values{"name": args}, nil, &config); err != nil {
				term.Warn("failed to read the group's settings: %v", err)
			}
			d.Settings = config.Settings
		}
		return &d, nil
	}
	return term.Show(cmd, fetch, func(w io.Writer, d *description) error { return print(w, d, allSettings) })
}

func print(w io.Writer, g *description, allSettings bool) error {
	kind := "group"
	if g.Type == monitor.ShareGroup {
		kind = "share group"
	}
	fmt.Fprintf(w, "%s %s %s: %s, %s\n\n", g.Protocol, kind, term.Text(g.Name), stateOf(&g.Group),
		term.Count(len(g.Members), "member"))
	printDiagnosis(w, &g.Group)
	if len(g.Settings) > 0 {
		t := term.NewTable(w)
		t.SettingRows(g.Settings, allSettings, shortcuts["ordered"], shortcuts["max-retries"])
		if err := t.End(""); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if err := printPartitions(w, &g.Group); err != nil {
		return err
	}
	if len(g.Members) == 0 && g.Why != "" { // the diagnosis has already said so
		return nil
	}
	fmt.Fprintln(w)
	t := term.NewTable(w, "MEMBER", "CLIENT", "HOST", "PARTITIONS")
	for _, m := range g.Members {
		var partitions any = m.Partitions
		if g.Protocol == rocketmq.Name {
			partitions = nil // its clients assign the queues among themselves
		}
		t.Row(m.ID, m.Client, m.Host, partitions)
	}
	return t.End("No members are connected.")
}

// printDiagnosis prints why a group lags, and the commands that unblock it.
func printDiagnosis(w io.Writer, g *monitor.Group) {
	if g.Why == "" {
		return
	}
	fmt.Fprintln(w, term.Text(g.Why))
	var commands []string
	for _, b := range g.BlockedBy {
		if b.Command != "" && !slices.Contains(commands, b.Command) {
			commands = append(commands, b.Command)
		}
	}
	if len(commands) > 0 {
		fmt.Fprintf(w, "If the producer will not complete it, abort it:\n  %s\n", strings.Join(commands, "\n  "))
	}
	fmt.Fprintln(w)
}

func printPartitions(w io.Writer, g *monitor.Group) error {
	if g.Type == monitor.ShareGroup {
		t := term.NewTable(w, "TOPIC", "PARTITION", "START OFFSET", "END", "LAG", "IN FLIGHT", "LAG AGE", "MEMBER")
		for _, p := range g.Partitions {
			t.Row(p.Topic, p.Partition, term.Offset(p.Offset), term.Offset(p.End), term.Known(p.Lag), term.Known(p.InFlight),
				term.Age(p.LagMs), p.Member)
		}
		return t.End("No start offsets.")
	}
	t := term.NewTable(w, "TOPIC", "PARTITION", "OFFSET", "END", "LAG", "LAG AGE", "MEMBER")
	for _, p := range g.Partitions {
		t.Row(p.Topic, numbered(p.Broker, p.Partition), term.Offset(p.Offset), term.Offset(p.End), term.Known(p.Lag), term.Age(p.LagMs), p.Member)
	}
	return t.End("No committed offsets.")
}
