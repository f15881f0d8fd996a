// Package clients has the commands for the connections of all protocols' clients.
package clients

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/interop/registry"
	"trine/internal/front/monitor"
)

type commands struct{ remote.Client }

// Client returns `trine client`.
func Client() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "client", Aliases: []string{"clients", "connection", "connections"},
		Short:   "List the connected clients of all protocols, and close connections",
		Example: "  trine client list\n  trine client close 10.0.0.7:51234"}
	c.Flags(cmd)
	cmd.AddCommand(c.list(), c.close())
	return cmd
}

func (c *commands) list() *cobra.Command {
	var asJSON bool
	var protocol, sort string
	cmd := &cobra.Command{
		Use:     "list [TEXT]",
		Aliases: []string{"ls"},
		Short:   "List connected clients, or those with a text in their name, address or user",
		Long: "List connected clients, or those with a text in their name, address or user.\n\n" +
			"  IN, OUT    bytes a second, from the client and to it\n" +
			"  UNACKED    messages that it has and has not acknowledged\n" +
			"  STATE      blocked: it is not read, since it publishes faster than is stored",
		Example: "  trine client list --protocol amqp --sort unacked",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			q := url.Values{"sort": {remote.Sort(sort, "name", "user", "protocol", "software", "group", "node")}}
			if protocol != "" {
				q.Set("protocol", protocol)
			}
			if len(args) > 0 {
				q.Set("name", args[0])
			}
			all, err := remote.All[monitor.Client](&c.Client, "clients", q)
			if err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), all)
			}
			t := term.NewTable(cmd.OutOrStdout(), "PROTOCOL", "ADDRESS", "NODE", "USER", "NAME", "SOFTWARE", "GROUP", "SINCE", "IN",
				"OUT", "UNACKED", "STATE")
			for i := range all {
				one := &all[i]
				state := one.State
				if one.Blocked {
					state = "blocked"
				}
				t.Row(one.Protocol, one.Address, one.Node, one.User, one.Name, one.Software, one.Group, since(one.Since),
					term.Rate(one.In), term.Rate(one.Out), term.Known(one.Unacked), state)
			}
			return t.End("No clients are connected.")
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	cmd.Flags().StringVar(&protocol, "protocol", "", registry.Words(registry.Names(), "or"))
	cmd.Flags().StringVar(&sort, "sort", "name", "name, user, protocol, software, group, node, or the greatest first: in, out, unacked, since")
	return cmd
}

// since writes for how long a client has been connected.
func since(ms int64) any {
	if ms == 0 {
		return nil
	}
	past := time.Since(time.UnixMilli(ms)).Milliseconds()
	return term.Age(&past)
}

func (c *commands) close() *cobra.Command {
	var reason string
	var yes bool
	cmd := &cobra.Command{
		Use:     "close ADDRESS...",
		Aliases: []string{"end", "kill"},
		Short:   "Close connections; most clients connect again",
		Example: "  trine client close 10.0.0.7:51234 --reason 'update to release 7 first'",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := remote.All[monitor.Client](&c.Client, "clients", url.Values{})
			if err != nil {
				return err
			}
			known := make([]string, len(all))
			for i := range all {
				known[i] = all[i].Address
			}
			for _, at := range args {
				if !slices.Contains(known, at) {
					return term.MissingName(fmt.Sprintf("client at %q", at), at, known)
				}
			}
			if err := term.Confirm(yes, "This closes the connection of "+strings.Join(args, ", ")+"."); err != nil {
				return err
			}
			for _, at := range args {
				one := &all[slices.Index(known, at)]
				q := url.Values{"id": {one.ID}, "node": {strconv.Itoa(int(one.Node))}, "reason": {reason}}
				if err := c.Call(http.MethodDelete, "client", q, nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "client %s is disconnected\n", at)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "what the client is told, where its protocol can")
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}
