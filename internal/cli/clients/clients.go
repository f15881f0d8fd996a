package clients

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/interop"
	"trine/internal/service/monitor"
)

type commands struct{ remote.Client }

// Client returns `trine client`.
func Client() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "client", Aliases: []string{"clients", "connection", "connections"},
		Short:   "List and close client connections",
		Example: "  trine client list\n  trine client close 10.0.0.7:51234"}
	c.Flags(cmd)
	cmd.AddCommand(c.list(), c.close())
	return cmd
}

func (c *commands) list() *cobra.Command {
	var protocol, sort string
	cmd := &cobra.Command{
		Use:     "list [FILTER]",
		Aliases: []string{"ls"},
		Short:   "List client connections",
		Long: "List the client connections of all protocols. If you specify FILTER, only clients whose name, address\n" +
			"or user contains that text are listed.\n\n" +
			"  PROTOCOL   \"amqp\" is AMQP 0-9-1; RabbitMQ's other protocols are \"amqp/1.0\" and \"amqp/stream\",\n" +
			"             and MQTT and STOMP with their versions, such as \"mqtt/3.1.1\"\n" +
			"  IN, OUT    bytes per second received from and sent to the client\n" +
			"  UNACKED    messages delivered to the client but not yet acknowledged\n" +
			"  STATE      \"blocked\" means that the client is throttled because it publishes faster than messages are stored",
		Example: "  trine client list --protocol amqp --sort unacked",
		Args:    cobra.MaximumNArgs(1),
	}
	cmd.Flags().StringVar(&protocol, "protocol", "", "filter by protocol: "+interop.Words(protocols(), "or"))
	cmd.Flags().StringVar(&sort, "sort", "name", "sort field: name, user, protocol, software, group, node (ascending) or in, out, unacked, since (descending)")
	fetch := func(args []string) ([]monitor.Client, error) {
		q := url.Values{"fresh": {"1"}, "sort": {remote.Sort(sort, "name", "user", "protocol", "software", "group", "node")}}
		if protocol != "" {
			if !slices.Contains(protocols(), protocol) {
				return nil, fmt.Errorf("unknown protocol %q (use %s)", protocol, interop.Words(protocols(), "or"))
			}
			q.Set("protocol", protocol)
		}
		if len(args) > 0 {
			q.Set("name", args[0])
		}
		return remote.All[monitor.Client](&c.Client, "clients", q)
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []monitor.Client) error {
		t := term.NewTable(w, "PROTOCOL", "ADDRESS", "NODE", "USER", "NAME", "SOFTWARE", "GROUP", "AGE", "IN",
			"OUT", "UNACKED", "STATE")
		for i := range all {
			one := &all[i]
			state := one.State
			if one.Blocked {
				state = "blocked"
			}
			t.Row(one.FullProtocol(), one.Address, one.Node, one.QualifiedUser(), one.Name, one.Software, one.Group, since(one.Since),
				term.Rate(one.In), term.Rate(one.Out), term.Known(one.Unacked), state)
		}
		if protocol != "" || cmd.Flags().NArg() > 0 {
			return t.End("No clients match the filter.")
		}
		return t.End("No clients are connected.")
	})
}

// protocols returns the values of --protocol. A protocol without a variant includes all its variants.
func protocols() []string { return append(interop.Names(), "amqp/1.0", "amqp/stream", "mqtt", "stomp") }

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
	cmd := &cobra.Command{
		Use:     "close ADDRESS|USER...",
		Aliases: []string{"end", "kill"},
		Short:   "Close client connections",
		Long: "Close the connection from an address, or all connections of a user. Most clients reconnect automatically.\n" +
			"To keep a user out, use trine user block.",
		Example: "  trine client close 10.0.0.7:51234 --reason 'upgrade to release 7 first'\n  trine client close shop",
		Args:    cobra.MinimumNArgs(1),
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to send to the client, if the protocol supports it")
	ch := c.Changer(cmd, remote.Destroys)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		all, err := remote.All[monitor.Client](&c.Client, "clients", url.Values{"fresh": {"1"}})
		if err != nil {
			return err
		}
		var requests []remote.Request
		for _, arg := range args {
			r := remote.Request{Method: http.MethodDelete, Path: "client", Done: fmt.Sprintf("Closed the connection from %s.", arg)}
			if r.Query, err = selectClients(all, arg); err != nil {
				return err
			}
			if r.Query.Has("user") {
				r.Done = fmt.Sprintf("Closed the connections of user %q.", arg)
			}
			if reason != "" {
				r.Query.Set("reason", reason)
			}
			requests = append(requests, r)
		}
		return ch.RunAll(requests...)
	}
	return cmd
}

// selectClients returns the query that closes the connection from an address, or else the connections of a user.
func selectClients(all []monitor.Client, arg string) (url.Values, error) {
	addresses, isUser := make([]string, len(all)), false
	for i := range all {
		one := &all[i]
		if one.Address == arg {
			return url.Values{"id": {one.ID}, "node": {strconv.Itoa(int(one.Node))}}, nil
		}
		addresses[i], isUser = one.Address, isUser || one.HasUser(arg)
	}
	if isUser {
		return url.Values{"user": {arg}}, nil
	}
	if _, err := netip.ParseAddrPort(arg); err != nil {
		return nil, fmt.Errorf("no client has the address or the user %q; trine client list shows the clients", arg)
	}
	return nil, term.MissingName(fmt.Sprintf("client at %q", arg), arg, addresses)
}
