package queues

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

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
	cmd.AddCommand(c.listExchanges(), c.createExchange(), c.deleteExchange(), c.bind(), c.unbind(),
		c.bindings(), c.publishTo())
	return cmd
}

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
	var autoDelete, internal, transient bool
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"declare", "add"},
		Short:   "Create an exchange",
		Example: "  trine exchange create events --type topic",
		Args:    one("events --type topic"),
	}
	cmd.Flags().StringVarP(&kind, "type", "t", "direct", "exchange type, such as direct, fanout, topic or headers")
	_ = cmd.RegisterFlagCompletionFunc("type", cobra.FixedCompletions([]string{"direct", "fanout", "topic", "headers"},
		cobra.ShellCompDirectiveNoFileComp)) // it is there
	given := argumentFlag(cmd)
	cmd.Flags().BoolVar(&autoDelete, "auto-delete", false, "delete the exchange when its last binding is removed")
	cmd.Flags().BoolVar(&internal, "internal", false, "accept messages only from other exchanges")
	cmd.Flags().BoolVar(&transient, "transient", false, "do not keep the exchange across restarts")
	ch := c.Changer(cmd, remote.Creates)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		arguments, err := remote.Arguments("argument", *given)
		if err != nil {
			return err
		}
		body := map[string]any{"type": kind, "durable": !transient, "auto_delete": autoDelete, "internal": internal, "arguments": arguments}
		return ch.Run(remote.Say("Declared exchange %q.", args[0]), remote.Request{Method: http.MethodPut,
			Path: remote.Rabbit("exchanges", c.vhost, args[0]), Query: remote.CreateOnly(ch.Lenient()), Body: body})
	}
	return cmd
}

func (c *commands) deleteExchange() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "delete NAME...",
		Aliases:           []string{"rm"},
		Short:             "Delete exchanges and their bindings",
		Example:           "  trine exchange delete events --if-unused",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: c.Complete(100, func() string { return remote.Rabbit("exchanges", c.vhost) }),
	}
	cmd.Flags().Bool("if-unused", false, "delete only if the exchange has no bindings")
	return c.deleteAll(cmd, "exchange", "if-unused")
}

// binding says what an exchange passes on to whom.
type binding struct {
	Source    string     `json:"source"`
	To        string     `json:"destination"`
	Kind      string     `json:"destination_type"`
	Key       string     `json:"routing_key"`
	Arguments properties `json:"arguments"`
	ID        string     `json:"properties_key"`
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
		t := term.NewTable(w, "EXCHANGE", "ROUTING KEY", "DESTINATION TYPE", "DESTINATION", "ARGUMENTS")
		for _, b := range all {
			if b.Source != "" { // every queue is bound to the default exchange
				t.Row(b.Source, b.Key, b.Kind, b.To, term.Pairs(b.Arguments))
			}
		}
		return t.End("No bindings.")
	})
}

// bindingFlags adds the flags that describe a binding, and returns a function that gets it and the path of its kind.
func (c *commands) bindingFlags(cmd *cobra.Command) func(args []string) (b binding, path string, err error) {
	cmd.Args, cmd.ValidArgsFunction = cobra.ExactArgs(2), c.completeExchange
	f := cmd.Flags()
	key := f.StringP("key", "k", "", "routing key")
	term.AllowEmpty(f, "key")
	given := f.StringArrayP("argument", "a", nil, "binding argument as NAME=VALUE, such as x-match=any (repeatable)")
	toExchange := f.Bool("to-exchange", false, "treat the destination as an exchange instead of a queue")
	return func(args []string) (b binding, path string, err error) {
		b = binding{Source: args[0], To: args[1], Kind: "queue", Key: *key}
		if *toExchange {
			b.Kind = "exchange"
		}
		b.Arguments, err = remote.Arguments("argument", *given)
		return b, remote.Rabbit("bindings", c.vhost, "e", b.Source, b.Kind[:1], b.To), err
	}
}

func (c *commands) bind() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "bind EXCHANGE QUEUE",
		Short:   "Bind a queue to an exchange",
		Example: "  trine exchange bind events orders --key 'order.#'",
	}
	parse, ch := c.bindingFlags(cmd), c.Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		b, path, err := parse(args)
		if err != nil {
			return err
		}
		return ch.Run(remote.Say("Bound %s %q to exchange %q.", b.Kind, b.To, b.Source),
			remote.Request{Method: http.MethodPost, Path: path, Body: map[string]any{"routing_key": b.Key, "arguments": b.Arguments}})
	}
	return cmd
}

func (c *commands) unbind() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "unbind EXCHANGE QUEUE",
		Short: "Unbind a queue from an exchange",
		Long: "Delete the one binding with the given routing key and arguments. Specify them as\n" +
			"trine exchange bindings shows them.",
		Example: "  trine exchange unbind events orders --key 'order.#'\n  trine exchange unbind regions audit --argument region=us",
	}
	parse, ch := c.bindingFlags(cmd), c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		b, path, err := parse(args)
		if err == nil {
			b.ID, err = c.findBinding(path, &b)
		}
		if ch.Tolerates(err) {
			return ch.RunAll()
		} else if err != nil {
			return err
		}
		return ch.Run(remote.Say("Unbound %s %q from exchange %q.", b.Kind, b.To, b.Source),
			remote.Request{Method: http.MethodDelete, Path: path + "/" + remote.Segment(b.ID)})
	}
	return cmd
}

// findBinding returns the ID of the binding with the routing key and arguments of wanted.
func (c *commands) findBinding(path string, wanted *binding) (string, error) {
	all, err := remote.List[binding](&c.Client, path)
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(all, func(b binding) bool { return b.Key != wanted.Key })
	var others []string
	for _, b := range all {
		if len(b.Arguments)+len(wanted.Arguments) == 0 || term.Value(b.Arguments) == term.Value(wanted.Arguments) {
			return b.ID, nil
		}
		others = append(others, cmp.Or(term.Pairs(b.Arguments), "none"))
	}
	err = fmt.Errorf("%q is not bound to exchange %q with routing key %q", wanted.To, wanted.Source, wanted.Key)
	if len(others) > 0 {
		err = fmt.Errorf("%w and these arguments; specify those of one binding with --argument (%s)", err, strings.Join(others, "; "))
	}
	return "", remote.Missing(err)
}
