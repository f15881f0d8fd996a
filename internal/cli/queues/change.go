package queues

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

func (c *commands) queuePath(name string, rest ...string) string {
	return remote.Rabbit(append([]string{"queues", c.vhost, name}, rest...)...)
}

// completeQueue offers the queues of the virtual host.
func (c *commands) completeQueue(most int) cobra.CompletionFunc {
	return c.Complete(most, func() string { return remote.Rabbit("queues", c.vhost) })
}

func (c *commands) create() *cobra.Command {
	var kind string
	var args arguments
	var autoDelete, transient bool
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"declare", "add"},
		Short:   "Create a queue",
		Long: "Create a queue. If the queue already exists, the command succeeds only if the arguments are the same.\n\n" +
			"  quorum    replicated; a message is confirmed after a majority of the replicas has flushed it\n" +
			"  classic   replicated as a policy or the cluster's default specifies (see trine cluster replicas)\n" +
			"  stream    an append-only log that consumers can read from any offset",
		Example: "  trine queue create orders --type quorum\n" +
			"  trine queue create jobs --argument x-max-length=10000 --argument x-dead-letter-exchange=dead",
		Args: one("orders"),
		RunE: func(cmd *cobra.Command, a []string) error {
			if kind != "" {
				if other, ok := args.values()["x-queue-type"]; ok && other != kind {
					term.Warn("--argument x-queue-type has no effect with --type")
				}
				args.set("x-queue-type", kind)
			}
			body := map[string]any{"durable": !transient, "auto_delete": autoDelete, "arguments": args.values()}
			if err := c.Call(http.MethodPut, c.queuePath(a[0]), nil, body, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Declared queue %q.\n", a[0])
			return nil
		},
	}
	cmd.Flags().StringVarP(&kind, "type", "t", "", "queue type: quorum, classic or stream (default: the virtual host's default type)")
	_ = cmd.RegisterFlagCompletionFunc("type", cobra.FixedCompletions([]string{"quorum", "classic", "stream"},
		cobra.ShellCompDirectiveNoFileComp)) // it is there
	args.flag(cmd)
	cmd.Flags().BoolVar(&autoDelete, "auto-delete", false, "delete the queue when its last consumer unsubscribes")
	cmd.Flags().BoolVar(&transient, "transient", false, "delete the queue when its node stops (classic queues only)")
	return cmd
}

// ask says what goes with queues, and asks whether that is wanted.
func (c *commands) ask(yes bool, does string, args []string) error {
	if yes || !term.Asked() {
		return nil
	}
	var what []string
	for _, name := range args {
		var q queue
		if err := c.Call(http.MethodGet, c.queuePath(name), nil, nil, &q); err != nil {
			return c.named(err, "queue", name)
		}
		text := term.Text(name)
		if q.Messages != nil {
			text += " with " + term.Count(*q.Messages, "message")
		}
		if q.Consumers != nil && *q.Consumers > 0 {
			text += " and " + term.Count(*q.Consumers, "consumer")
		}
		what = append(what, text)
	}
	return term.Confirm(false, fmt.Sprintf("This will %s %s in virtual host %q.", does, strings.Join(what, ", "), c.vhost))
}

func (c *commands) delete() *cobra.Command {
	var yes, empty, unused bool
	cmd := &cobra.Command{
		Use:     "delete NAME...",
		Aliases: []string{"rm"},
		Short:   "Delete queues and their messages",
		Example: "  trine queue delete orders --if-empty",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.ask(yes, "delete", args); err != nil {
				return err
			}
			q := url.Values{}
			if empty {
				q.Set("if-empty", "true")
			}
			if unused {
				q.Set("if-unused", "true")
			}
			return each(args, func(name string) error {
				if err := c.Call(http.MethodDelete, c.queuePath(name), q, nil, nil); err != nil {
					return c.deleteError(err, "queue", name)
				}
				fmt.Fprintf(cmd.OutOrStdout(), "Deleted queue %q.\n", name)
				return nil
			})
		},
		ValidArgsFunction: c.completeQueue(100),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&empty, "if-empty", false, "delete only if the queue is empty")
	cmd.Flags().BoolVar(&unused, "if-unused", false, "delete only if the queue has no consumers")
	return cmd
}

// each does something with every argument, also after one that failed.
func each(args []string, do func(string) error) error {
	var all []error
	for _, a := range args {
		all = append(all, do(a))
	}
	return errors.Join(all...)
}

func (c *commands) purge() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "purge NAME...",
		Aliases: []string{"empty"},
		Short:   "Delete all ready messages from queues",
		Long: "Delete all ready messages and waiting dead letters from queues. Unacknowledged messages are kept.\n" +
			"Purged messages are not dead-lettered.",
		Example: "  trine queue purge orders",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.ask(yes, "purge", args); err != nil {
				return err
			}
			return each(args, func(name string) error {
				if err := c.Call(http.MethodDelete, c.queuePath(name, "contents"), nil, nil, nil); err != nil {
					return c.named(err, "queue", name)
				}
				fmt.Fprintf(cmd.OutOrStdout(), "Purged queue %q.\n", name)
				return nil
			})
		},
		ValidArgsFunction: c.completeQueue(100),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}

// arguments are NAME=VALUE, where a value is JSON, or text where it is none.
type arguments struct {
	given []string
	more  map[string]any
}

func (a *arguments) flag(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&a.given, "argument", "a", nil, "optional argument as NAME=VALUE, such as x-max-length=1000 (repeatable)")
}

func (a *arguments) set(name string, v any) {
	if a.more == nil {
		a.more = map[string]any{}
	}
	a.more[name] = v
}

func (a *arguments) values() map[string]any {
	all := map[string]any{}
	for _, one := range a.given {
		name, value, _ := strings.Cut(one, "=")
		all[strings.TrimSpace(name)] = remote.Value(value)
	}
	maps.Copy(all, a.more)
	return all
}
