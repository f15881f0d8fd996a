package access

import (
	"fmt"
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
		Long:    "Create a virtual host. To give a user access to it, run `trine user grant USER --vhost NAME`.",
		Example: "  trine vhost create shop --queue-type quorum",
		Args:    one("shop"),
		RunE: func(cmd *cobra.Command, args []string) error {
			body := map[string]string{}
			if kind != "" {
				body["default_queue_type"] = kind
			}
			if description != "" {
				body["description"] = description
			}
			status, err := c.CallStatus(http.MethodPut, remote.Rabbit("vhosts", args[0]), nil, body, nil)
			switch {
			case err != nil:
				return err
			case status == http.StatusCreated:
				fmt.Fprintf(cmd.OutOrStdout(), "Created virtual host %q.\n", args[0])
			case len(body) > 0:
				fmt.Fprintf(cmd.OutOrStdout(), "Updated existing virtual host %q.\n", args[0])
			default:
				fmt.Fprintf(cmd.OutOrStdout(), "Virtual host %q already exists.\n", args[0])
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&kind, "queue-type", "", "default queue type: classic, quorum or stream")
	cmd.Flags().StringVar(&description, "description", "", "description of the virtual host")
	term.AllowEmpty(cmd.Flags(), "description")
	return cmd
}

func (c *commands) deleteHost() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"rm"},
		Short:   "Delete a virtual host and all of its queues and messages",
		Example: "  trine vhost delete test",
		Args:    one("test"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !yes && term.Asked() {
				var queues []struct{ Messages int64 }
				if err := c.Call(http.MethodGet, remote.Rabbit("queues", args[0]), nil, nil, &queues); err != nil {
					return c.missing(err, "virtual host", args[0], remote.Rabbit("vhosts"))
				}
				messages := int64(0)
				for _, q := range queues {
					messages += q.Messages
				}
				if err := term.Confirm(false, fmt.Sprintf("This will delete virtual host %q, including %s and %s.", args[0],
					term.Count(len(queues), "queue"), term.Count(messages, "message"))); err != nil {
					return err
				}
			}
			if err := c.Call(http.MethodDelete, remote.Rabbit("vhosts", args[0]), nil, nil, nil); err != nil {
				return c.missing(err, "virtual host", args[0], remote.Rabbit("vhosts"))
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Deleted virtual host %q.\n", args[0])
			return nil
		},
		ValidArgsFunction: c.complete("vhosts", 1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}
