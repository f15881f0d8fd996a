// Package groups has the commands for the consumer groups of Kafka's and RocketMQ's clients.
package groups

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/interop/registry"
	"trine/internal/front/interop/sharing"
	"trine/internal/front/monitor"
)

type commands struct {
	remote.Client
	protocol string
}

// Group returns `trine group`.
func Group() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "group", Aliases: []string{"groups"},
		Short:   "List and describe consumer groups, reset their offsets, delete them",
		Example: "  trine group list\n  trine group reset billing --topic clicks --to first --dry-run"}
	c.Flags(cmd)
	cmd.PersistentFlags().StringVar(&c.protocol, "protocol", "", registry.Words(registry.WithTopics(), "or")+", where both have a group of that name")
	_ = cmd.RegisterFlagCompletionFunc("protocol", cobra.FixedCompletions(registry.WithTopics(),
		cobra.ShellCompDirectiveNoFileComp)) // it is there
	cmd.AddCommand(c.list(), c.describe(), c.reset(), c.delete())
	return cmd
}

func (c *commands) find(text, sort string) ([]monitor.Group, error) {
	q := url.Values{"sort": {sort}}
	if text != "" {
		q.Set("name", text)
	}
	if c.protocol != "" {
		q.Set("protocol", c.protocol)
	}
	return remote.All[monitor.Group](&c.Client, "groups", q)
}

// one returns the group of a name.
func (c *commands) one(name string) (*monitor.Group, error) {
	all, err := c.find(name, "name")
	if err != nil {
		return nil, err
	}
	var found []*monitor.Group
	for i := range all {
		if all[i].Name == name {
			found = append(found, &all[i])
		}
	}
	switch len(found) {
	case 0:
		if all, err = c.find("", "name"); err != nil {
			return nil, err
		}
		known := make([]string, len(all))
		for i := range all {
			known[i] = all[i].Name
		}
		return nil, term.MissingName(fmt.Sprintf("group %q", name), name, known)
	case 1:
		return found[0], nil
	}
	return nil, fmt.Errorf("there is a group %q of Kafka and one of RocketMQ: say whose with --protocol", name)
}

func about(g *monitor.Group) url.Values {
	return url.Values{"protocol": {string(g.Protocol)}, "name": {g.Name}}
}

func (c *commands) complete() cobra.CompletionFunc {
	return c.Complete(1, func() string { return "/api/trine/v1/groups" })
}

// exact takes one name.
func exact(example string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return nil
		}
		return fmt.Errorf("%s takes one argument, a group's name, and was given %d: for instance %s %s", cmd.CommandPath(),
			len(args), cmd.CommandPath(), example)
	}
}

func (c *commands) list() *cobra.Command {
	var asJSON bool
	var sort string
	cmd := &cobra.Command{
		Use:     "list [TEXT]",
		Aliases: []string{"ls"},
		Short:   "List consumer groups with how far they are behind, or those whose names have a text in them",
		Long: "List consumer groups with how far they are behind, the furthest first, or those whose names have a text in them.\n\n" +
			"  LAG       messages that the group has not read\n" +
			"  GROWS     by how many a second, where it is known\n" +
			"  BEHIND    how old the first of them is",
		Example: "  trine group list\n  trine group list --sort name --json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := c.find(strings.Join(args, ""), remote.Sort(sort, "name", "protocol", "state"))
			if err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), all)
			}
			t := term.NewTable(cmd.OutOrStdout(), "PROTOCOL", "NAME", "STATE", "MEMBERS", "LAG", "GROWS", "BEHIND", "TOPICS")
			for _, g := range all {
				t.Row(g.Protocol, g.Name, g.State, g.MemberCount, term.Known(g.Lag), term.Known(g.Change), term.Age(g.LagMs), strings.Join(g.Topics, ", "))
			}
			return t.End("No groups.")
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	cmd.Flags().StringVar(&sort, "sort", "lag", "name, protocol, state, or the greatest first: lag, lag_ms, change, members")
	return cmd
}

func (c *commands) describe() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "describe NAME",
		Aliases: []string{"show"},
		Short:   "Show a group: its members, and for each partition how far it has read",
		Example: "  trine group describe billing",
		Args:    exact("billing"),
		RunE: func(cmd *cobra.Command, args []string) error {
			g, err := c.one(args[0])
			if err != nil {
				return err
			}
			var raw json.RawMessage
			if err := c.Call(http.MethodGet, "group", about(g), nil, &raw); err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), raw)
			}
			var all monitor.Group
			if err := json.Unmarshal(raw, &all); err != nil {
				return err
			}
			return print(cmd.OutOrStdout(), &all)
		},
		ValidArgsFunction: c.complete(),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	return cmd
}

func print(w io.Writer, g *monitor.Group) error {
	fmt.Fprintf(w, "%s group %s: %s, %s\n\n", g.Protocol, term.Text(g.Name), g.State,
		term.Count(int64(len(g.Members)), "member", "members"))
	t := term.NewTable(w, "TOPIC", "PARTITION", "OFFSET", "END", "LAG", "BEHIND", "MEMBER")
	for _, p := range g.Partitions {
		t.Row(p.Topic, numbered(p.Broker, p.Partition), term.Offset(p.Offset), term.Offset(p.End), term.Known(p.Lag), term.Age(p.LagMs), p.Member)
	}
	if err := t.End("It has committed nothing."); err != nil {
		return err
	}
	fmt.Fprintln(w)
	t = term.NewTable(w, "MEMBER", "CLIENT", "HOST", "PARTITIONS")
	for _, m := range g.Members {
		var partitions any = m.Partitions
		if g.Protocol == sharing.RocketMQ {
			partitions = nil // its clients share them out among themselves
		}
		t.Row(m.ID, m.Client, m.Host, partitions)
	}
	return t.End("No members are connected.")
}

// numbered names a partition, for RocketMQ with its broker, which numbers its queues by itself.
func numbered(broker string, n int) string {
	if broker == "" {
		return strconv.Itoa(n)
	}
	return broker + " " + strconv.Itoa(n)
}

func (c *commands) delete() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"rm"},
		Short:   "Delete a group with its offsets",
		Example: "  trine group delete billing",
		Args:    exact("billing"),
		RunE: func(cmd *cobra.Command, args []string) error {
			g, err := c.one(args[0])
			if err != nil {
				return err
			}
			if err := term.Confirm(yes, fmt.Sprintf("This deletes group %s with its offsets in %s.", term.Text(g.Name),
				term.Count(int64(len(g.Topics)), "topic", "topics"))); err != nil {
				return err
			}
			if err := c.Call(http.MethodDelete, "group", about(g), nil, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "group %s is deleted\n", term.Text(g.Name))
			return nil
		},
		ValidArgsFunction: c.complete(),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}
