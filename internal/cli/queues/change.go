package queues

import (
	"fmt"
	"net/http"
	"net/url"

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
	}
	cmd.Flags().StringVarP(&kind, "type", "t", "", "queue type: quorum, classic or stream (default: the virtual host's default type)")
	_ = cmd.RegisterFlagCompletionFunc("type", cobra.FixedCompletions([]string{"quorum", "classic", "stream"},
		cobra.ShellCompDirectiveNoFileComp)) // it is there
	given := argumentFlag(cmd)
	cmd.Flags().BoolVar(&autoDelete, "auto-delete", false, "delete the queue when its last consumer unsubscribes")
	cmd.Flags().BoolVar(&transient, "transient", false, "delete the queue when its node stops (classic queues only)")
	ch := c.Changer(cmd, remote.Creates)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		arguments, err := remote.Arguments("argument", *given)
		if err != nil {
			return err
		}
		if kind != "" {
			if other, ok := arguments["x-queue-type"]; ok && other != kind {
				term.Warn("--argument x-queue-type has no effect with --type")
			}
			arguments["x-queue-type"] = kind
		}
		return ch.Run(remote.Say("Declared queue %q.", args[0]), remote.Request{Method: http.MethodPut, Path: c.queuePath(args[0]),
			Query: remote.CreateOnly(ch.Lenient()), Body: map[string]any{"durable": !transient, "auto_delete": autoDelete, "arguments": arguments}})
	}
	return cmd
}

func (c *commands) delete() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "delete NAME...",
		Aliases:           []string{"rm"},
		Short:             "Delete queues and their messages",
		Example:           "  trine queue delete orders --if-empty",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: c.completeQueue(100),
	}
	cmd.Flags().Bool("if-empty", false, "delete only if the queue is empty")
	cmd.Flags().Bool("if-unused", false, "delete only if the queue has no consumers")
	return c.deleteAll(cmd, "queue", "if-empty", "if-unused")
}

func (c *commands) purge() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "purge NAME...",
		Aliases: []string{"empty"},
		Short:   "Delete all ready messages from queues",
		Long: "Delete all ready messages and waiting dead letters from queues. Unacknowledged messages are kept.\n" +
			"Purged messages are not dead-lettered.",
		Example:           "  trine queue purge orders",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: c.completeQueue(100),
	}
	ch := c.Changer(cmd, remote.Destroys)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		var requests []remote.Request
		for _, name := range args {
			requests = append(requests, remote.Request{Method: http.MethodDelete, Path: c.queuePath(name, "contents"),
				Explain: func(err error) error { return c.named(err, "queue", name) }, Done: fmt.Sprintf("Purged queue %q.", name)})
		}
		return ch.RunAll(requests...)
	}
	return cmd
}

func argumentFlag(cmd *cobra.Command) *[]string {
	return cmd.Flags().StringArrayP("argument", "a", nil,
		"optional argument as NAME=VALUE, such as x-max-length=1000, x-message-ttl=2h or x-max-length-bytes=1GB (repeatable)")
}

// deleteAll deletes queues or exchanges. The flags that the user has set among conditions become parameters.
func (c *commands) deleteAll(cmd *cobra.Command, kind string, conditions ...string) *cobra.Command {
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		q := url.Values{}
		for _, name := range conditions {
			if cmd.Flag(name).Value.String() == "true" {
				q.Set(name, "true")
			}
		}
		var requests []remote.Request
		for _, name := range args {
			requests = append(requests, remote.Request{Method: http.MethodDelete, Path: remote.Rabbit(kind+"s", c.vhost, name), Query: q,
				Explain: func(err error) error { return c.deleteError(err, kind, name) }, Done: fmt.Sprintf("Deleted %s %q.", kind, name)})
		}
		return ch.RunAll(requests...)
	}
	return cmd
}
