package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/front/interop"
)

const ownedName = "a topic or stream queue as PROTOCOL/NAME"

func (c *client) shareCommand() *cobra.Command {
	var with []string
	cmd := &cobra.Command{
		Use:   "share PROTOCOL/NAME --with PROTOCOL[=NAME],...",
		Short: "Share a topic or stream queue with other protocols",
		Long: "Share a topic or stream queue with other protocols.\n" +
			"Clients of all these protocols read and write the same messages. In each protocol, the shared topic\n" +
			"or queue appears as follows:\n\n" + shownAs() +
			"\nBy default, the same name is used in every protocol. If that name is invalid or already in use in a\n" +
			"target protocol, specify a different name with --with PROTOCOL=NAME.",
		Example: "  trine stream share kafka/orders --with amqp,rocketmq\n" +
			"  trine stream share kafka/orders.eu --with rocketmq=orders_eu",
		Args: term.OneArg(ownedName, "kafka/orders --with amqp"),
	}
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if len(with) == 0 {
			return errors.New("--with is required (use " + interop.Words(interop.Names(), "or") + ")")
		}
		var ask admin.Share
		for _, w := range with {
			ask.With = append(ask.With, strings.Replace(w, "=", "/", 1))
		}
		var all []admin.Shared
		return ch.Run(func(io.Writer) { _ = listShared(all) },
			remote.Request{Method: "POST", Path: "shared", Query: url.Values{"name": args}, Body: ask, Result: &all})
	}
	cmd.Flags().StringSliceVar(&with, "with", nil, "protocols to share with ("+strings.Join(interop.Names(), ", ")+"); append =NAME to use another name")
	return cmd
}

// shownAs says what each protocol's clients see of what others share with them.
func shownAs() string {
	var b strings.Builder
	for _, i := range interop.All() {
		if i.Shared != "" {
			fmt.Fprintf(&b, "  %-9s %s\n", i.Protocol, i.Shared)
		}
	}
	return b.String()
}

func (c *client) unshareCommand() *cobra.Command {
	var with []string
	cmd := &cobra.Command{
		Use:     "unshare PROTOCOL/NAME",
		Short:   "Stop sharing a topic or stream queue",
		Example: "  trine stream unshare kafka/orders --with amqp",
		Args:    term.OneArg(ownedName, "kafka/orders"),
	}
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return ch.Run(func(w io.Writer) {
			var stopped []string
			for _, change := range ch.Plan.Changes {
				protocol, _, _ := strings.Cut(change.Name, "/")
				stopped = append(stopped, protocol)
			}
			fmt.Fprintf(w, "Stopped sharing %q with %s.\n", args[0], cmp.Or(strings.Join(stopped, " and "), "other protocols"))
		}, remote.Request{Method: "DELETE", Path: "shared", Query: url.Values{"name": args, "with": with}})
	}
	cmd.Flags().StringSliceVar(&with, "with", nil, "protocols to stop sharing with: "+strings.Join(interop.Names(), ", ")+" (default: all)")
	return cmd
}

func (c *client) sharedCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "shared",
		Short: "List topics and stream queues shared between protocols",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			var all []admin.Shared
			if err := c.Call("GET", "shared", nil, nil, &all); err != nil {
				return err
			}
			if asJSON {
				return term.PrintJSON(all)
			}
			return listShared(all)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func listShared(all []admin.Shared) error {
	if len(all) == 0 {
		term.Println("No shares.")
		return nil
	}
	t := term.Columns(term.Stdout)
	fmt.Fprintln(t, "SOURCE\tSHARED AS\tPARTITIONS")
	for _, s := range all {
		fmt.Fprintf(t, "%s\t%s\t%d\n", term.Text(s.Name), term.Text(s.With), s.Logs)
	}
	return t.Flush()
}
