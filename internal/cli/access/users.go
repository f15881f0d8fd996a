// Package access has the commands for users, virtual hosts and policies, which ask RabbitMQ's HTTP API of a node.
package access

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol"
)

// commands ask about who may do what.
type commands struct {
	remote.Client
	vhost string
}

// hostFlag names the virtual host that a command is about.
func (c *commands) hostFlag(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&c.vhost, "vhost", "p", "/", "virtual host")
	_ = cmd.RegisterFlagCompletionFunc("vhost", c.complete("vhosts", 100)) // it is there
}

// complete offers the names in a list.
func (c *commands) complete(list string, most int) cobra.CompletionFunc {
	return c.Complete(most, func() string { return remote.Rabbit(list) })
}

// missing says of something that is not there what is like it.
func (c *commands) missing(err error, kind, name, list string) error {
	if !remote.NotFound(err) {
		return err
	}
	return term.MissingName(fmt.Sprintf("%s %q", kind, name), name, c.Names(list, ""))
}

// User returns `trine user`.
func User() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "user", Aliases: []string{"users"},
		Short: "List, create and delete users; set passwords, tags and permissions",
		Long: "List, create and delete users, and say what they may do. The same users log in with all three protocols:\n" +
			"with AMQP's PLAIN, Kafka's SASL, and RocketMQ's access keys.",
		Example: "  trine user create shop --grant /\n  trine user permissions shop"}
	c.Flags(cmd)
	cmd.AddCommand(c.listUsers(), c.createUser(), c.deleteUser(), c.setPassword(), c.setTags(), c.permissions(),
		c.grant(), c.revoke(), c.authenticate())
	return cmd
}

// user is what lists say of one.
type user struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
}

// permission is what a user may do in a virtual host.
type permission struct {
	User      string `json:"user,omitempty"`
	VHost     string `json:"vhost,omitempty"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

func (c *commands) listUsers() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List users, their tags, and the virtual hosts that they may use",
		Example: "  trine user list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all := []user{}
			if err := c.Call(http.MethodGet, remote.Rabbit("users"), nil, nil, &all); err != nil {
				return err
			}
			if asJSON {
				return term.JSON(cmd.OutOrStdout(), all)
			}
			var may []permission
			if err := c.Call(http.MethodGet, remote.Rabbit("permissions"), nil, nil, &may); err != nil {
				return err
			}
			hosts := map[string][]string{}
			for _, p := range may {
				hosts[p.User] = append(hosts[p.User], p.VHost)
			}
			t := term.NewTable(cmd.OutOrStdout(), "USER", "TAGS", "VIRTUAL HOSTS")
			for _, u := range all {
				t.Row(u.Name, strings.Join(u.Tags, ", "), strings.Join(hosts[u.Name], ", "))
			}
			return t.End("No users.")
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "as JSON")
	return cmd
}

const tagsHelp = "administrator, monitoring, policymaker or management, which let a user use the HTTP API and the console"

// password reads one: of a file, of a pipe, or of who types it.
type password struct{ given, file string }

func (p *password) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.given, "password", "", "password (others on this machine may see it: better type it, or pipe it in)")
	cmd.Flags().StringVar(&p.file, "password-file", "", "file whose first line is the password")
	cmd.MarkFlagsMutuallyExclusive("password", "password-file")
}

func (p *password) read() (string, error) {
	switch {
	case p.given != "":
		return p.given, nil
	case p.file != "":
		b, err := protocol.ReadFile(p.file, protocol.SmallFileMax)
		first, _, _ := strings.Cut(string(b), "\n")
		if first = strings.TrimSuffix(first, "\r"); err == nil && first == "" {
			err = fmt.Errorf("%s has no password in its first line", p.file)
		}
		return first, err
	}
	word, err := term.Password("Password: ")
	if err == nil && term.Asked() {
		again, failed := term.Password("Again: ")
		if err = failed; err == nil && again != word {
			err = errors.New("the two passwords differ")
		}
	}
	if err == nil && word == "" {
		err = errors.New("the password is empty")
	}
	return word, err
}

func (c *commands) createUser() *cobra.Command {
	var p password
	var tags []string
	var grant string
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"add"},
		Short:   "Create a user",
		Long: "Create a user. The password is asked for, or read from what is piped in. A user may do nothing until it\n" +
			"has permissions in a virtual host: --grant gives all of them in one.",
		Example: "  trine user create shop --grant /\n  trine user create ops --tags administrator --password-file ops.txt",
		Args:    one("shop"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := remote.Rabbit("users", args[0])
			if err := c.Call(http.MethodGet, path, nil, nil, nil); err == nil {
				return fmt.Errorf("there is a user %q already: trine user set-password changes its password", args[0])
			} else if !remote.NotFound(err) {
				return err
			}
			word, err := p.read()
			if err != nil {
				return err
			}
			body := map[string]string{"password": word, "tags": strings.Join(tags, ",")}
			if err := c.Call(http.MethodPut, path, nil, body, nil); err != nil {
				return err
			}
			warnAboutTags(tags)
			if grant != "" {
				if err := c.setPermission(args[0], grant, permission{Configure: ".*", Write: ".*", Read: ".*"}); err != nil {
					return fmt.Errorf("the user is there, without permissions: %w", err)
				}
			}
			fmt.Fprintf(cmd.OutOrStdout(), "user %s is there\n", term.Text(args[0]))
			return nil
		},
	}
	p.flags(cmd)
	cmd.Flags().StringSliceVar(&tags, "tags", nil, tagsHelp)
	cmd.Flags().StringVar(&grant, "grant", "", "a virtual host in which it may do everything")
	_ = cmd.RegisterFlagCompletionFunc("grant", c.complete("vhosts", 100)) // it is there
	return cmd
}

func (c *commands) deleteUser() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"rm"},
		Short:   "Delete a user with its permissions",
		Example: "  trine user delete shop",
		Args:    one("shop"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := term.Confirm(yes, fmt.Sprintf("This deletes user %s with its permissions; its clients are disconnected or refused.",
				term.Text(args[0]))); err != nil {
				return err
			}
			if err := c.Call(http.MethodDelete, remote.Rabbit("users", args[0]), nil, nil, nil); err != nil {
				return c.missing(err, "user", args[0], remote.Rabbit("users"))
			}
			fmt.Fprintf(cmd.OutOrStdout(), "user %s is deleted\n", term.Text(args[0]))
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return cmd
}

// there returns what is known of a user.
func (c *commands) there(name string) (u user, err error) {
	err = c.Call(http.MethodGet, remote.Rabbit("users", name), nil, nil, &u)
	return u, c.missing(err, "user", name, remote.Rabbit("users"))
}

func (c *commands) setPassword() *cobra.Command {
	var p password
	cmd := &cobra.Command{
		Use:     "set-password NAME",
		Aliases: []string{"change-password"},
		Short:   "Change a user's password",
		Example: "  trine user set-password shop",
		Args:    one("shop"),
		RunE: func(cmd *cobra.Command, args []string) error {
			u, err := c.there(args[0])
			if err != nil {
				return err
			}
			word, err := p.read()
			if err != nil {
				return err
			}
			body := map[string]string{"password": word, "tags": strings.Join(u.Tags, ",")}
			if err := c.Call(http.MethodPut, remote.Rabbit("users", args[0]), nil, body, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "user %s has the new password\n", term.Text(args[0]))
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	p.flags(cmd)
	return cmd
}

func (c *commands) setTags() *cobra.Command {
	return &cobra.Command{
		Use:     "set-tags NAME [TAG...]",
		Short:   "Say what a user may do in the HTTP API and the console",
		Long:    "Give a user tags in place of those that it has: " + tagsHelp + ".",
		Example: "  trine user set-tags ops administrator\n  trine user set-tags shop",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := c.there(args[0]); err != nil {
				return err
			}
			var d struct {
				Users []map[string]any `json:"users"`
			}
			if err := c.Call(http.MethodGet, remote.Rabbit("definitions"), nil, nil, &d); err != nil {
				return err // only there is what keeps the password as it is
			}
			for _, u := range d.Users {
				if u["name"] != args[0] {
					continue
				}
				delete(u, "name")
				u["tags"] = strings.Join(args[1:], ",")
				if err := c.Call(http.MethodPut, remote.Rabbit("users", args[0]), nil, u, nil); err != nil {
					return err
				}
			}
			warnAboutTags(args[1:])
			fmt.Fprintf(cmd.OutOrStdout(), "user %s has the tags: %s\n", term.Text(args[0]),
				cmp.Or(term.List(args[1:]), "none"))
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
}

func (c *commands) authenticate() *cobra.Command {
	var p password
	cmd := &cobra.Command{
		Use:     "authenticate NAME",
		Short:   "Say whether a name and a password fit",
		Example: "  trine user authenticate shop",
		Args:    one("shop"),
		RunE: func(cmd *cobra.Command, args []string) error {
			word := p.given
			var err error
			if word == "" && p.file == "" {
				word, err = term.Password("Password: ")
			} else {
				word, err = p.read()
			}
			if err != nil {
				return err
			}
			if err := c.As(args[0], word).Call(http.MethodGet, remote.Rabbit("whoami"), nil, nil, nil); err != nil {
				var refused *remote.Refusal
				switch {
				case strings.Contains(err.Error(), "Not management user"): // without a tag it has logged in, too
				case errors.As(err, &refused) && refused.Code == http.StatusUnauthorized:
					return fmt.Errorf("user %q may not log in with this password", args[0])
				default:
					return err
				}
			}
			fmt.Fprintf(cmd.OutOrStdout(), "user %s may log in\n", term.Text(args[0]))
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	p.flags(cmd)
	return cmd
}

// one takes a name.
func one(example string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return nil
		}
		return fmt.Errorf("%s takes one argument, a name, and was given %d: for instance %s %s", cmd.CommandPath(),
			len(args), cmd.CommandPath(), example)
	}
}
