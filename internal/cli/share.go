package cli

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"trine/internal/admin"
	"trine/internal/cli/term"
	"trine/internal/front/interop/registry"
)

const ownedName = "a topic or stream queue with its protocol before it"

func (c *client) shareCommand() *cobra.Command {
	var with []string
	cmd := &cobra.Command{
		Use:   "share PROTOCOL/NAME --with PROTOCOL[=NAME],...",
		Short: "Let other protocols' clients use a topic or stream queue",
		Long: "Let other protocols' clients use a topic or stream queue: " + strings.Join(registry.Names(), ", ") + ".\n" +
			"They write into the same log and read from it, each in its own way:\n" + shownAs() +
			"Where the other protocol cannot say the name, or has it, give another.",
		Example: "  trine stream share kafka/orders --with amqp,rocketmq\n" +
			"  trine stream share kafka/orders.eu --with rocketmq=orders_eu",
		Args: term.OneArg(ownedName, "kafka/orders --with amqp"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(with) == 0 {
				return errors.New("with whom? --with " + registry.Words(registry.Names(), "or"))
			}
			var ask admin.Share
			for _, w := range with {
				ask.With = append(ask.With, strings.Replace(w, "=", "/", 1))
			}
			var all []admin.Shared
			if err := c.call("POST", "shared", url.Values{"name": {args[0]}}, ask, &all); err != nil {
				return err
			}
			return listShared(all)
		},
	}
	cmd.Flags().StringSliceVar(&with, "with", nil, strings.Join(registry.Names(), ", ")+"; with =NAME under that name there")
	return cmd
}

// shownAs says what each protocol's clients see of what others share with them.
func shownAs() string {
	var b strings.Builder
	for _, i := range registry.All() {
		fmt.Fprintf(&b, "  %-9s %s\n", i.Protocol, i.Shared)
	}
	return b.String()
}

func (c *client) unshareCommand() *cobra.Command {
	var with []string
	cmd := &cobra.Command{
		Use:     "unshare PROTOCOL/NAME",
		Short:   "Take a topic or stream queue away from other protocols' clients",
		Example: "  trine stream unshare kafka/orders --with amqp",
		Args:    term.OneArg(ownedName, "kafka/orders"),
		RunE: func(_ *cobra.Command, args []string) error {
			var all []admin.Shared
			if err := c.call("DELETE", "shared", url.Values{"name": {args[0]}, "with": with}, nil, &all); err != nil {
				return err
			}
			return listShared(all)
		},
	}
	cmd.Flags().StringSliceVar(&with, "with", nil, "from whom: "+strings.Join(registry.Names(), ", ")+" (all)")
	return cmd
}

func (c *client) sharedCommand() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "shared",
		Short: "List what protocols share with each other",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			var all []admin.Shared
			if err := c.call("GET", "shared", nil, nil, &all); err != nil {
				return err
			}
			if asJSON {
				return term.PrintJSON(all)
			}
			return listShared(all)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	return cmd
}

func listShared(all []admin.Shared) error {
	if len(all) == 0 {
		term.Println("It is shared with nobody.")
		return nil
	}
	t := tabwriter.NewWriter(term.Stdout, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, "OWNER'S\tSHARED AS\tLOGS")
	for _, s := range all {
		fmt.Fprintf(t, "%s\t%s\t%d\n", term.Text(s.Name), term.Text(s.With), s.Logs)
	}
	return t.Flush()
}
