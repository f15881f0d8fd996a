package queues

import (
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

// Exchange returns `trine exchange`.
func Exchange() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "exchange", Aliases: []string{"exchanges"},
		Short:   "Manage AMQP exchanges and bindings",
		Example: "  trine exchange create events --type topic\n  trine exchange bind events orders --key 'order.#'"}
	c.flags(cmd)
	cmd.AddCommand(c.listExchanges(), c.createExchange(), c.deleteExchange(), c.bind(true), c.bind(false),
		c.bindings(), c.publishTo())
	return cmd
}

func (c *commands) exchangePath(name string) string { return remote.Rabbit("exchanges", c.vhost, name) }

func (c *commands) completeExchange(cmd *cobra.Command, args []string, part string) ([]string, cobra.ShellCompDirective) {
	kind := "exchanges"
	if len(args) == 1 {
		kind = "queues"
	}
	return c.Complete(2, func() string { return remote.Rabbit(kind, c.vhost) })(cmd, args, part)
}

func (c *commands) listExchanges() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List exchanges",
		Example: "  trine exchange list --vhost shop",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := remote.All[map[string]any](&c.Client, remote.Rabbit("exchanges", c.vhost), url.Values{})
			if err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), all)
			}
			t := term.NewTable(cmd.OutOrStdout(), "NAME", "TYPE", "DURABLE", "POLICY")
			for _, x := range all {
				if name := x["name"]; name != "" { // the default one is nobody's to change
					t.Row(name, x["type"], x["durable"], x["policy"])
				}
			}
			return t.End("No exchanges.")
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON, with the fields of RabbitMQ's management API")
	return cmd
}

func (c *commands) createExchange() *cobra.Command {
	var kind string
	var args arguments
	var autoDelete, internal, transient bool
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"declare", "add"},
		Short:   "Create an exchange",
		Example: "  trine exchange create events --type topic",
		Args:    one("events --type topic"),
		RunE: func(cmd *cobra.Command, a []string) error {
			body := map[string]any{"type": kind, "durable": !transient, "auto_delete": autoDelete, "internal": internal,
				"arguments": args.values()}
			if err := c.Call(http.MethodPut, c.exchangePath(a[0]), nil, body, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Declared exchange %q.\n", a[0])
			return nil
		},
	}
	cmd.Flags().StringVarP(&kind, "type", "t", "direct", "exchange type, such as direct, fanout, topic or headers")
	_ = cmd.RegisterFlagCompletionFunc("type", cobra.FixedCompletions([]string{"direct", "fanout", "topic", "headers"},
		cobra.ShellCompDirectiveNoFileComp)) // it is there
	args.flag(cmd)
	cmd.Flags().BoolVar(&autoDelete, "auto-delete", false, "delete the exchange when its last binding is removed")
	cmd.Flags().BoolVar(&internal, "internal", false, "accept messages only from other exchanges")
	cmd.Flags().BoolVar(&transient, "transient", false, "do not keep the exchange across restarts")
	return cmd
}

func (c *commands) deleteExchange() *cobra.Command {
	var yes, unused bool
	cmd := &cobra.Command{
		Use:     "delete NAME...",
		Aliases: []string{"rm"},
		Short:   "Delete exchanges and their bindings",
		Example: "  trine exchange delete events --if-unused",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := term.Confirm(yes, fmt.Sprintf("This will delete %s, including all bindings. Publishers will get errors.",
				term.Count(len(args), "exchange"))); err != nil {
				return err
			}
			q := url.Values{}
			if unused {
				q.Set("if-unused", "true")
			}
			return each(args, func(name string) error {
				if err := c.Call(http.MethodDelete, c.exchangePath(name), q, nil, nil); err != nil {
					return c.deleteError(err, "exchange", name)
				}
				fmt.Fprintf(cmd.OutOrStdout(), "Deleted exchange %q.\n", name)
				return nil
			})
		},
		ValidArgsFunction: c.Complete(100, func() string { return remote.Rabbit("exchanges", c.vhost) }),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&unused, "if-unused", false, "delete only if the exchange has no bindings")
	return cmd
}

// binding says what an exchange passes on to whom.
type binding struct {
	Source    string         `json:"source"`
	To        string         `json:"destination"`
	Kind      string         `json:"destination_type"`
	Key       string         `json:"routing_key"`
	Arguments map[string]any `json:"arguments"`
	ID        string         `json:"properties_key"`
}

func (c *commands) bindings() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "bindings",
		Short:   "List bindings",
		Example: "  trine exchange bindings --vhost shop",
		Args:    cobra.NoArgs,
	}
	fetch := func([]string) ([]binding, error) {
		return remote.List[binding](&c.Client, remote.Rabbit("bindings", c.vhost))
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []binding) error {
		t := term.NewTable(w, "EXCHANGE", "ROUTING KEY", "DESTINATION TYPE", "DESTINATION")
		for _, b := range all {
			if b.Source != "" { // every queue is bound to the default exchange
				t.Row(b.Source, b.Key, b.Kind, b.To)
			}
		}
		return t.End("No bindings.")
	})
}

// bind returns `trine exchange bind`, or unbind.
func (c *commands) bind(on bool) *cobra.Command {
	var key string
	var args arguments
	var exchange bool
	cmd := &cobra.Command{
		Use:     "bind EXCHANGE QUEUE",
		Short:   "Bind a queue to an exchange",
		Example: "  trine exchange bind events orders --key 'order.#'",
		Args:    cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, a []string) error {
			kind, to := "q", "queue"
			if exchange {
				kind, to = "e", "exchange"
			}
			path := remote.Rabbit("bindings", c.vhost, "e", a[0], kind, a[1])
			if on {
				body := map[string]any{"routing_key": key, "arguments": args.values()}
				if err := c.Call(http.MethodPost, path, nil, body, nil); err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "Bound %s %q to exchange %q.\n", to, a[1], a[0])
				return nil
			}
			return c.unbind(path, key, a)
		},
		ValidArgsFunction: c.completeExchange,
	}
	if !on {
		cmd.Use, cmd.Short = "unbind EXCHANGE QUEUE", "Unbind a queue from an exchange"
		cmd.Example = "  trine exchange unbind events orders --key 'order.#'"
	} else {
		args.flag(cmd)
	}
	cmd.Flags().StringVarP(&key, "key", "k", "", "routing key")
	term.AllowEmpty(cmd.Flags(), "key")
	cmd.Flags().BoolVar(&exchange, "to-exchange", false, "treat the destination as an exchange instead of a queue")
	return cmd
}

// unbind removes all bindings between two that have a key.
func (c *commands) unbind(path, key string, a []string) error {
	var all []binding
	if err := c.Call(http.MethodGet, path, nil, nil, &all); err != nil {
		return err
	}
	found := false
	for _, b := range all {
		if b.Key != key {
			continue
		}
		found = true
		if err := c.Call(http.MethodDelete, path+"/"+remote.Segment(b.ID), nil, nil, nil); err != nil {
			return err
		}
	}
	if !found {
		return fmt.Errorf("%q is not bound to exchange %q with routing key %q", a[1], a[0], key)
	}
	return nil
}
