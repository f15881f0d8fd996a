package access

import (
	"fmt"
	"maps"
	"net/http"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

// VHost returns `trine vhost`.
func VHost() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "vhost", Aliases: []string{"vhosts"},
		Short:   "Manage virtual hosts",
		Example: "  trine vhost create shop --queue-type quorum"}
	c.Flags(cmd)
	cmd.AddCommand(c.listHosts(), c.createHost(), c.deleteHost())
	return cmd
}

func (c *commands) listHosts() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List virtual hosts",
		Example: "  trine vhost list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all := []map[string]any{}
			if err := c.Call(http.MethodGet, remote.Rabbit("vhosts"), nil, nil, &all); err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), all)
			}
			t := term.NewTable(cmd.OutOrStdout(), "NAME", "MESSAGES", "QUEUE TYPE", "DESCRIPTION")
			for _, h := range all {
				t.Row(h["name"], h["messages"], h["default_queue_type"], h["description"])
			}
			return t.End("No virtual hosts.")
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON, with the fields of RabbitMQ's management API")
	return cmd
}

func (c *commands) createHost() *cobra.Command {
	var kind, description string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"add"},
		Short:   "Create a virtual host",
		Long: "Create a virtual host. If it exists, change only the settings that you specify.\n" +
			"To give a user access to it, run `trine user grant USER --vhost NAME`.",
		Example: "  trine vhost create shop --queue-type quorum",
		Args:    one("shop"),
	}
	cmd.Flags().StringVar(&kind, "queue-type", "", "default queue type: classic, quorum or stream")
	cmd.Flags().StringVar(&description, "description", "", "description of the virtual host")
	term.AllowEmpty(cmd.Flags(), "description")
	ch := c.Changer(cmd, remote.Creates)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		body := map[string]*string{"default_queue_type": term.IfSet(cmd, "queue-type", kind),
			"description": term.IfSet(cmd, "description", description)}
		maps.DeleteFunc(body, func(_ string, value *string) bool { return value == nil })
		r := remote.Request{Method: http.MethodPut, Path: remote.Rabbit("vhosts", args[0]), Query: remote.CreateOnly(true), Body: body}
		err := ch.Run(remote.Say("Created virtual host %q.", args[0]), r)
		switch {
		case !remote.Exists(err):
			return err
		case len(body) == 0 && !ch.JSON:
			fmt.Fprintf(cmd.OutOrStdout(), "Virtual host %q already exists.\n", args[0])
			return nil
		}
		r.Query.Set("mode", "alter")
		return ch.Run(remote.Say("Updated existing virtual host %q.", args[0]), r)
	}
	return cmd
}

func (c *commands) deleteHost() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "delete NAME",
		Aliases:           []string{"rm"},
		Short:             "Delete a virtual host and all of its queues and messages",
		Example:           "  trine vhost delete test",
		Args:              one("test"),
		ValidArgsFunction: c.complete("vhosts", 1),
	}
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return ch.Run(remote.Say("Deleted virtual host %q.", args[0]), remote.Request{Method: http.MethodDelete,
			Path: remote.Rabbit("vhosts", args[0]), Explain: c.explainMissing("virtual host", args[0], remote.Rabbit("vhosts"))})
	}
	return cmd
}
