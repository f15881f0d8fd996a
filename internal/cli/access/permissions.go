package access

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

func (c *commands) setPermission(user, vhost string, p permission) error {
	return c.Call(http.MethodPut, remote.Rabbit("permissions", vhost, user), nil, p, nil)
}

func (c *commands) permissions() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "permissions [NAME]",
		Aliases: []string{"list-permissions"},
		Short:   "List user permissions",
		Long: "List the permissions of all users, or of one user. Each permission is a regular expression that is matched\n" +
			"against the names of queues, exchanges and topics:\n\n" +
			"  CONFIGURE  create and delete\n" +
			"  WRITE      publish; bind (checked on the destination)\n" +
			"  READ       consume; bind (checked on the source exchange)",
		Example: "  trine user permissions shop",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := remote.Rabbit("permissions")
			if len(args) == 1 {
				if _, err := c.there(args[0]); err != nil {
					return err
				}
				path = remote.Rabbit("users", args[0], "permissions")
			}
			all := []permission{}
			if err := c.Call(http.MethodGet, path, nil, nil, &all); err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), all)
			}
			t := term.NewTable(cmd.OutOrStdout(), "USER", "VIRTUAL HOST", "CONFIGURE", "WRITE", "READ")
			for _, p := range all {
				t.Row(p.User, p.VHost, p.Configure, p.Write, p.Read)
			}
			return t.End("No permissions.")
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func (c *commands) grant() *cobra.Command {
	var p permission
	cmd := &cobra.Command{
		Use:     "grant NAME",
		Aliases: []string{"set-permissions"},
		Short:   "Set a user's permissions in a virtual host",
		Long: "Set a user's permissions in a virtual host, replacing any existing ones. Each permission is a regular\n" +
			"expression that must match the whole resource name. Use ^$ to match nothing.",
		Example: "  trine user grant shop\n  trine user grant reports --vhost shop --configure '^$' --write '^$' --read 'orders.*'",
		Args:    one("shop --vhost / --read 'orders.*'"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := c.there(args[0]); err != nil {
				return err
			}
			if err := c.setPermission(args[0], c.vhost, p); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Set permissions for user %q in virtual host %q: configure %s, write %s, read %s\n",
				args[0], c.vhost, term.Text(p.Configure), term.Text(p.Write), term.Text(p.Read))
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	c.hostFlag(cmd)
	cmd.Flags().StringVar(&p.Configure, "configure", ".*", "regular expression for resources that the user may create and delete")
	cmd.Flags().StringVar(&p.Write, "write", ".*", "regular expression for resources that the user may publish to")
	cmd.Flags().StringVar(&p.Read, "read", ".*", "regular expression for resources that the user may consume from")
	return cmd
}

func (c *commands) revoke() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "revoke NAME",
		Aliases: []string{"clear-permissions"},
		Short:   "Revoke a user's permissions in a virtual host",
		Example: "  trine user revoke shop --vhost test",
		Args:    one("shop --vhost test"),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := c.Call(http.MethodDelete, remote.Rabbit("permissions", c.vhost, args[0]), nil, nil, nil)
			if remote.NotFound(err) {
				return fmt.Errorf("user %q has no permissions in virtual host %q", args[0], c.vhost)
			}
			if err == nil {
				fmt.Fprintf(cmd.OutOrStdout(), "Revoked permissions for user %q in virtual host %q.\n", args[0], c.vhost)
			}
			return err
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	c.hostFlag(cmd)
	return cmd
}
