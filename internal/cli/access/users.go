package access

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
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
		Short: "Manage users and permissions",
		Long: "Manage users and their passwords, tags and permissions. The same accounts log in with all protocols:\n" +
			"AMQP (PLAIN), MQTT, STOMP, Kafka (SASL) and RocketMQ (access keys). Access is granted separately:\n\n" +
			"  AMQP, MQTT, STOMP    permissions in a virtual host (trine user grant)\n" +
			"  Kafka and RocketMQ   access rules (trine acl allow)\n" +
			"  console and trine    tags (trine user set-tags)",
		Example: "  trine user create shop --grant /\n  trine acl allow shop --producer --topic orders\n  trine user permissions shop"}
	c.Flags(cmd)
	cmd.AddCommand(c.listUsers(), c.createUser(), c.deleteUser(), c.setPassword(), c.setTags(), c.permissions(),
		c.grant(), c.revoke(), c.authenticate(), c.block(), c.unblock())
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

	Previous *permission `json:"trine_previous,omitempty"` // a request fails unless this is the current permission
}

func (c *commands) listUsers() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List users with their tags and virtual hosts",
		Example: "  trine user list",
		Args:    cobra.NoArgs,
	}
	fetch := func([]string) ([]user, error) { return remote.List[user](&c.Client, remote.Rabbit("users")) }
	return term.Show(cmd, fetch, func(w io.Writer, all []user) error {
		var may []permission
		if err := c.Call(http.MethodGet, remote.Rabbit("permissions"), nil, nil, &may); err != nil {
			return err
		}
		hosts := map[string][]string{}
		for _, p := range may {
			hosts[p.User] = append(hosts[p.User], p.VHost)
		}
		t := term.NewTable(w, "USER", "TAGS", "VIRTUAL HOSTS")
		for _, u := range all {
			t.Row(u.Name, strings.Join(u.Tags, ", "), strings.Join(hosts[u.Name], ", "))
		}
		if err := t.End("No users."); err != nil {
			return err
		}
		return c.printBlockedUsers(w)
	})
}

const tagsHelp = "tags that grant access to the HTTP API and the console: administrator, monitoring, policymaker or management"

// password reads one: of a file, of a pipe, or of who types it.
type password struct{ given, file string }

func (p *password) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.given, "password", "", "password (visible to other local users; prefer the prompt or standard input)")
	cmd.Flags().StringVar(&p.file, "password-file", "", "file whose first line is the password")
	cmd.MarkFlagsMutuallyExclusive("password", "password-file")
}

func (p *password) read() (string, error) {
	switch {
	case p.given != "":
		return p.given, nil
	case p.file != "":
		return term.PasswordFile(p.file)
	}
	word, err := term.Password("Password: ")
	if err == nil && term.Asked() {
		again, failed := term.Password("Confirm password: ")
		if err = failed; err == nil && again != word {
			err = errors.New("passwords do not match")
		}
	}
	if err == nil && word == "" {
		err = errors.New("password must not be empty")
	}
	return word, err
}

func (c *commands) createUser() *cobra.Command {
	var p password
	var tags []string
	var grant string
	var noPassword bool
	cmd := &cobra.Command{
		Use:     "create NAME",
		Aliases: []string{"add"},
		Short:   "Create a user",
		Long: "Create a user. The command prompts for the password or reads it from standard input. A new user has no\n" +
			"permissions. Use --grant to give the user full AMQP access to a virtual host, and trine acl allow\n" +
			"to give it access to Kafka and RocketMQ topics.",
		Example: "  trine user create shop --grant /\n  trine user create ops --tags administrator --password-file ops.txt",
		Args:    one("shop"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := remote.Rabbit("users", args[0])
			if err := c.Call(http.MethodGet, path, nil, nil, nil); err == nil {
				return fmt.Errorf("user %q already exists; use trine user set-password to change the password", args[0])
			} else if !remote.NotFound(err) {
				return err
			}
			body := map[string]string{"tags": strings.Join(tags, ",")}
			if noPassword {
				body["password_hash"] = ""
			} else if word, err := p.read(); err == nil {
				body["password"] = word
			} else {
				return err
			}
			if err := c.Call(http.MethodPut, path, url.Values{"only": {"create"}}, body, nil); err != nil {
				return err
			}
			warnAboutTags(tags)
			c.warnIfBlocked(args[0])
			if grant != "" {
				if err := c.setPermission(args[0], grant, permission{Configure: ".*", Write: ".*", Read: ".*"}); err != nil {
					return fmt.Errorf("created user %q, but failed to grant permissions: %w", args[0], err)
				}
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Created user %q.\n", args[0])
			return nil
		},
	}
	p.flags(cmd)
	cmd.Flags().BoolVar(&noPassword, "no-password", false, "create a user who logs in only with a certificate or through an LDAP or HTTP backend")
	cmd.MarkFlagsMutuallyExclusive("password", "password-file", "no-password")
	cmd.Flags().StringSliceVar(&tags, "tags", nil, tagsHelp)
	cmd.Flags().StringVar(&grant, "grant", "", "virtual host in which to grant full AMQP permissions")
	_ = cmd.RegisterFlagCompletionFunc("grant", c.complete("vhosts", 100)) // it is there
	return cmd
}

func (c *commands) deleteUser() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"rm"},
		Short:   "Delete a user",
		Example: "  trine user delete shop",
		Args:    one("shop"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := term.Confirm(yes, fmt.Sprintf("This will delete user %q, its permissions and its access rules. Its clients will lose access.",
				args[0])); err != nil {
				return err
			}
			if err := c.Call(http.MethodDelete, remote.Rabbit("users", args[0]), nil, nil, nil); err != nil {
				return c.missing(err, "user", args[0], remote.Rabbit("users"))
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Deleted user %q.\n", args[0])
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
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
			if err := c.Call(http.MethodPut, remote.Rabbit("users", args[0]), url.Values{"only": {"password"}}, body, nil); err != nil {
				return c.missing(err, "user", args[0], remote.Rabbit("users"))
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Changed the password of user %q.\n", args[0])
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	p.flags(cmd)
	return cmd
}

func (c *commands) setTags() *cobra.Command {
	return &cobra.Command{
		Use:   "set-tags NAME [TAG...]",
		Short: "Set a user's tags",
		Long: "Replace a user's tags. The tags administrator, monitoring, policymaker and management grant access to\n" +
			"the HTTP API and the console. Specify no tags to remove them all.",
		Example: "  trine user set-tags ops administrator\n  trine user set-tags shop",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := remote.Rabbit("users", args[0])
			var u map[string]any // includes the hash, which keeps the password unchanged
			if err := c.Call(http.MethodGet, path, nil, nil, &u); err != nil {
				return c.missing(err, "user", args[0], remote.Rabbit("users"))
			}
			delete(u, "name")
			u["tags"] = strings.Join(args[1:], ",")
			if err := c.Call(http.MethodPut, path, url.Values{"only": {"tags"}, "keep_password": {"true"}}, u, nil); err != nil {
				return c.missing(err, "user", args[0], remote.Rabbit("users"))
			}
			warnAboutTags(args[1:])
			fmt.Fprintf(cmd.OutOrStdout(), "Set tags for user %q: %s\n", args[0],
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
		Short:   "Check a username and password",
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
				switch {
				case remote.RefusedWith(err, remote.NotManagementUser): // without a tag it has logged in, too
				case remote.Status(err) == http.StatusUnauthorized:
					return fmt.Errorf("authentication failed for user %q", args[0])
				default:
					return err
				}
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Authenticated user %q.\n", args[0])
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	p.flags(cmd)
	return cmd
}

// one accepts exactly one name.
func one(example string) cobra.PositionalArgs { return term.OneArg("a name", example) }
