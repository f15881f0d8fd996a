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
	"trine/internal/service/auth"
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

// explainMissing returns a function that suggests a similar name from a list if an object was not found.
func (c *commands) explainMissing(kind, name, list string) func(error) error {
	return func(err error) error {
		if !remote.NotFound(err) {
			return err
		}
		return term.MissingName(fmt.Sprintf("%s %q", kind, name), name, c.Names(list, ""))
	}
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

	VHosts []string           `json:"vhosts"`
	Blocks []auth.BlockedUser `json:"blocks,omitempty"` // those that apply to the user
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
	var blocks []auth.BlockedUser
	fetch := func([]string) (all []user, err error) {
		all, err = remote.List[user](&c.Client, remote.Rabbit("users"))
		if err != nil {
			return nil, err
		}
		permissions, err := remote.List[permission](&c.Client, remote.Rabbit("permissions"))
		if err != nil {
			return nil, err
		}
		hosts := map[string][]string{}
		for _, p := range permissions {
			hosts[p.User] = append(hosts[p.User], p.VHost)
		}
		blocks, err = c.blockedUsers()
		for i, u := range all {
			all[i].VHosts, all[i].Blocks = append([]string{}, hosts[u.Name]...), blocksOf(blocks, u.Name)
		}
		return all, err
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []user) error {
		t := term.NewTable(w, "USER", "TAGS", "VIRTUAL HOSTS")
		for _, u := range all {
			t.Row(u.Name, strings.Join(u.Tags, ", "), strings.Join(u.VHosts, ", "))
		}
		if err := t.End("No users."); err != nil {
			return err
		}
		return printBlockedUsers(w, blocks)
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
	}
	p.flags(cmd)
	cmd.Flags().BoolVar(&noPassword, "no-password", false, "create a user who logs in only with a certificate or through an LDAP or HTTP backend")
	cmd.MarkFlagsMutuallyExclusive("password", "password-file", "no-password")
	cmd.Flags().StringSliceVar(&tags, "tags", nil, tagsHelp)
	cmd.Flags().StringVar(&grant, "grant", "", "virtual host in which to grant full AMQP permissions")
	_ = cmd.RegisterFlagCompletionFunc("grant", c.complete("vhosts", 100)) // it is there
	ch := c.Changer(cmd, remote.Creates)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		body, full := map[string]any{"tags": strings.Join(tags, ","), "password_hash": ""}, fullPermission
		if full.VHost = grant; grant != "" {
			body["permissions"] = []permission{full}
		}
		path := remote.Rabbit("users", args[0])
		request := remote.Request{Method: http.MethodPut, Path: path, Query: remote.CreateOnly(true),
			Body: body, Explain: remote.Advise("user %q already exists; use trine user set-password to change the password", args[0]),
			Send: func(q url.Values) error {
				err := c.Call(http.MethodPut, path, q, body, nil)
				if err == nil && grant != "" && ch.Unplanned { // such a node ignores the field permissions
					err = c.Call(http.MethodPut, remote.Rabbit("permissions", grant, args[0]), nil, fullPermission, nil)
				}
				return err
			}}
		if !noPassword && p.given == "" && p.file == "" { // do not ask for a password that would not be used
			needed, err := ch.Needed(request)
			if err != nil {
				return err
			}
			if !needed {
				return ch.RunAll()
			}
		}
		if !noPassword {
			word, err := p.read()
			if err != nil {
				return err
			}
			delete(body, "password_hash")
			body["password"] = word
		}
		warnAboutTags(tags)
		c.warnIfBlocked(args[0])
		return ch.Run(remote.Say("Created user %q.", args[0]), request)
	}
	return cmd
}

func (c *commands) deleteUser() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "delete NAME",
		Aliases:           []string{"rm"},
		Short:             "Delete a user",
		Example:           "  trine user delete shop",
		Args:              one("shop"),
		ValidArgsFunction: c.complete("users", 1),
	}
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return ch.Run(remote.Say("Deleted user %q.", args[0]), c.userRequest(http.MethodDelete, args[0], nil, nil))
	}
	return cmd
}

func (c *commands) userRequest(method, name string, q url.Values, body any) remote.Request {
	return remote.Request{Method: method, Path: remote.Rabbit("users", name), Query: q, Body: body,
		Explain: c.explainMissing("user", name, remote.Rabbit("users"))}
}

// there returns what is known of a user.
func (c *commands) there(name string) (u user, err error) {
	err = c.Call(http.MethodGet, remote.Rabbit("users", name), nil, nil, &u)
	return u, c.explainMissing("user", name, remote.Rabbit("users"))(err)
}

func (c *commands) setPassword() *cobra.Command {
	var p password
	cmd := &cobra.Command{
		Use:               "set-password NAME",
		Aliases:           []string{"change-password"},
		Short:             "Change a user's password",
		Example:           "  trine user set-password shop",
		Args:              one("shop"),
		ValidArgsFunction: c.complete("users", 1),
	}
	p.flags(cmd)
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		u, err := c.there(args[0])
		if err != nil {
			return err
		}
		word, err := p.read()
		if err != nil {
			return err
		}
		body := map[string]string{"password": word, "tags": strings.Join(u.Tags, ",")}
		return ch.Run(remote.Say("Changed the password of user %q.", args[0]),
			c.userRequest(http.MethodPut, args[0], url.Values{"only": {"password"}}, body))
	}
	return cmd
}

func (c *commands) setTags() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set-tags NAME [TAG...]",
		Short: "Set a user's tags",
		Long: "Replace a user's tags. The tags administrator, monitoring, policymaker and management grant access to\n" +
			"the HTTP API and the console. Specify no tags to remove them all.",
		Example:           "  trine user set-tags ops administrator\n  trine user set-tags shop",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: c.complete("users", 1),
	}
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		var u map[string]any // includes the hash, which keeps the password unchanged
		r := c.userRequest(http.MethodPut, args[0], url.Values{"only": {"tags"}, "keep_password": {"true"}}, &u)
		if err := c.Call(http.MethodGet, r.Path, nil, nil, &u); err != nil {
			return r.Explain(err)
		}
		delete(u, "name")
		u["tags"] = strings.Join(args[1:], ",")
		warnAboutTags(args[1:])
		return ch.Run(remote.Say("Set tags for user %q: %s", args[0], cmp.Or(term.List(args[1:]), "none")), r)
	}
	return cmd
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
