package access

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/admin/acls"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
	"trine/internal/util/pcre"
)

var fullPermission = permission{Configure: ".*", Write: ".*", Read: ".*"}

func (c *commands) permissions() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "permissions [NAME]",
		Aliases: []string{"list-permissions"},
		Short:   "List user permissions",
		Long: "List the AMQP permissions and the access rules of all users, or of one user. Each AMQP permission is a\n" +
			"regular expression that is matched against the names of queues and exchanges:\n\n" +
			"  CONFIGURE  create and delete\n" +
			"  WRITE      publish; bind (checked on the destination)\n" +
			"  READ       consume; bind (checked on the source exchange)\n\n" +
			"Access rules apply to Kafka and RocketMQ clients. --json prints only the AMQP permissions; for the access\n" +
			"rules, use trine acl list --json.",
		Example:           "  trine user permissions shop",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: c.complete("users", 1),
	}
	fetch := func(args []string) ([]permission, error) {
		path := remote.Rabbit("permissions")
		if len(args) == 1 {
			if _, err := c.there(args[0]); err != nil {
				return nil, err
			}
			path = remote.Rabbit("users", args[0], "permissions")
		}
		return remote.List[permission](&c.Client, path)
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []permission) error {
		t := term.NewTable(w, "USER", "VIRTUAL HOST", "CONFIGURE", "WRITE", "READ")
		for _, p := range all {
			t.Row(p.User, p.VHost, p.Configure, p.Write, p.Read)
		}
		if err := t.End("No permissions."); err != nil {
			return err
		}
		return c.showRulesOf(w, cmd.Flags().Args())
	})
}

// showRulesOf prints the access rules of some users, or of all, if there are any.
func (c *commands) showRulesOf(w io.Writer, users []string) error {
	s := &acls.Selector{}
	for _, name := range users {
		s.Users = append(s.Users, "User:"+name)
	}
	rules, err := c.effectiveRules(s)
	if err != nil || len(rules) == 0 {
		return err
	}
	fmt.Fprintln(w, "\nAccess rules for Kafka and RocketMQ:")
	return printRules(w, rules)
}

func (c *commands) grant() *cobra.Command {
	var p permission
	var add bool
	rules := &acls.Selector{Effect: auth.Allow}
	cmd := &cobra.Command{
		Use:     "grant NAME",
		Aliases: []string{"set-permissions"},
		Short:   "Grant a user access to a virtual host, or to topics and groups",
		Long: "Set a user's AMQP permissions in a virtual host, replacing any existing ones. Each permission is a regular\n" +
			"expression that may match any part of a name, so use ^ and $ to match whole names, and ^$ to match nothing.\n" +
			"An omitted permission allows nothing. Without any of the three flags, the user gets all permissions.\n" +
			"With --add, the given expressions extend the existing permissions, and the others stay unchanged.\n\n" +
			"With --topic, --group or --transactional-id, add access rules for Kafka and RocketMQ clients instead.\n" +
			"Without --producer or --consumer, the user may both write to and read the topics.",
		Example: "  trine user grant shop\n" +
			"  trine user grant reports --vhost shop --read '^orders'\n" +
			"  trine user grant reports --vhost shop --add --read '^invoices$'\n" +
			"  trine user grant shop --topic 'orders*' --group billing",
		Args:              one("shop --vhost / --read '^orders'"),
		ValidArgsFunction: c.complete("users", 1),
	}
	c.hostFlag(cmd)
	cmd.Flags().StringVar(&p.Configure, "configure", matchNothing, "regular expression for resources that the user may create and delete")
	cmd.Flags().StringVar(&p.Write, "write", matchNothing, "regular expression for resources that the user may publish to")
	cmd.Flags().StringVar(&p.Read, "read", matchNothing, "regular expression for resources that the user may consume from")
	term.AllowEmpty(cmd.Flags(), "configure", "write", "read")
	cmd.Flags().BoolVar(&add, "add", false, "extend the existing permissions instead of replacing them")
	resourceFlags(cmd, rules, patternHelp)
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := c.there(args[0]); err != nil {
			return err
		}
		if !selectsRules(cmd) {
			return c.grantPermission(ch, args[0], p, add, cmd.Flags().Changed)
		}
		if err := selectUser(cmd, rules, args[0]); err != nil {
			return err
		}
		if !rules.Producer && !rules.Consumer {
			rules.Producer, rules.Consumer = true, true
		}
		return addRules(ch, rules)
	}
	return cmd
}

// selectsRules reports whether a command's flags refer to access rules instead of a virtual host.
func selectsRules(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"topic", "group", "transactional-id", "producer", "consumer"}, cmd.Flags().Changed)
}

// selectUser restricts the rules of trine user grant or revoke to one user.
func selectUser(cmd *cobra.Command, rules *acls.Selector, user string) error {
	if slices.ContainsFunc([]string{"vhost", "configure", "write", "read", "add"}, cmd.Flags().Changed) {
		return fmt.Errorf("%s access to a virtual host and to topics or groups in separate commands", cmd.Name())
	}
	if user == auth.Wildcard || user == auth.AnonymousUser {
		if cmd.Name() == "revoke" {
			return fmt.Errorf("the name %q has a special meaning in a rule; to delete such rules, use trine acl delete", user)
		}
		return fmt.Errorf("cannot add access rules for user %q: the name has a special meaning in a rule, "+
			"and would grant access to other clients; create a user with another name", user)
	}
	rules.Users = []string{"User:" + user}
	return nil
}

// check returns an error that names the flag of an invalid expression.
func (p *permission) check() error {
	for _, f := range [][2]string{{"configure", p.Configure}, {"write", p.Write}, {"read", p.Read}} {
		if _, err := pcre.Compile(f[1]); err != nil {
			return fmt.Errorf("invalid --%s %q: %w; expected a regular expression, such as '^orders' or '.*'", f[0], f[1], err)
		}
	}
	return nil
}

// grantPermission sets or extends a permission. An extension starts again if the permission changes in the meantime.
func (c *commands) grantPermission(ch *remote.Changer, user string, wanted permission, add bool, given func(flag string) bool) error {
	implicit := !slices.ContainsFunc([]string{"configure", "write", "read"}, given)
	if implicit {
		wanted = fullPermission
	}
	if err := wanted.check(); err != nil {
		return err
	}
	const attempts = 50
	for attempt := 1; ; attempt++ {
		p, err := wanted, error(nil)
		if add {
			p, err = c.extendPermission(user, wanted, given)
		}
		if err == nil {
			err = ch.Run(remote.Say("Set permissions for user %q in virtual host %q: configure %s, write %s, read %s",
				user, c.vhost, term.Text(p.Configure), term.Text(p.Write), term.Text(p.Read)),
				remote.Request{Method: http.MethodPut, Path: remote.Rabbit("permissions", c.vhost, user), Body: p})
		}
		if remote.Status(err) == http.StatusPreconditionFailed && attempt < attempts {
			continue
		}
		if changes := ch.Plan.Changes; err == nil && implicit && !ch.DryRun && len(changes) > 0 && changes[0].Action == operation.Update {
			var previous []string
			for _, f := range changes[0].Fields {
				previous = append(previous, f.Name+" "+term.Text(cmp.Or(f.From, matchNothing)))
			}
			term.Warn("user %q had restricted permissions (%s), and now has all", user, strings.Join(previous, ", "))
		}
		return err
	}
}

// extendPermission returns a user's permission in the virtual host, extended by the expressions whose flags are given.
func (c *commands) extendPermission(user string, more permission, given func(flag string) bool) (permission, error) {
	var old permission
	if err := c.Call(http.MethodGet, remote.Rabbit("permissions", c.vhost, user), nil, nil, &old); err != nil && !remote.NotFound(err) {
		return old, err
	}
	extend := func(flag, existing, added string) string {
		switch {
		case !given(flag) || added == "" || strings.HasSuffix("|"+existing, "|"+added):
			return cmp.Or(existing, matchNothing)
		case existing == "" || existing == matchNothing:
			return added
		case inlineFlags.MatchString(existing): // they would also apply to the added pattern
			return "(?:" + existing + ")|" + added
		}
		return existing + "|" + added
	}
	return permission{Configure: extend("configure", old.Configure, more.Configure),
		Write: extend("write", old.Write, more.Write), Read: extend("read", old.Read, more.Read), Previous: &old}, nil
}

// inlineFlags matches flags such as (?i), which last until the end of their group.
var inlineFlags = regexp.MustCompile(`\(\?[imsU-]+\)`)

// matchNothing is the permission that allows no name.
const matchNothing = "^$"

func (c *commands) revoke() *cobra.Command {
	rules := &acls.Selector{Effect: auth.Allow}
	cmd := &cobra.Command{
		Use:     "revoke NAME",
		Aliases: []string{"clear-permissions"},
		Short:   "Revoke a user's access to a virtual host, or to topics and groups",
		Long: "Delete a user's AMQP permissions in a virtual host.\n\n" +
			"With --topic, --group or --transactional-id, delete the user's allow rules for these names instead. Write the\n" +
			"names exactly as they were granted. --producer and --consumer revoke only that kind of access.",
		Example:           "  trine user revoke shop --vhost test\n  trine user revoke shop --topic 'orders*' --group billing",
		Args:              one("shop --vhost test"),
		ValidArgsFunction: c.complete("users", 1),
	}
	c.hostFlag(cmd)
	resourceFlags(cmd, rules, patternHelp)
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if selectsRules(cmd) {
			return c.revokeRules(cmd, ch, rules, args[0])
		}
		err := ch.Run(remote.Say("Revoked permissions for user %q in virtual host %q.", args[0], c.vhost),
			remote.Request{Method: http.MethodDelete, Path: remote.Rabbit("permissions", c.vhost, args[0])})
		if remote.NotFound(err) {
			err = fmt.Errorf("user %q has no permissions in virtual host %q", args[0], c.vhost)
		}
		rules.Users = []string{"User:" + args[0]}
		if remaining, _ := c.effectiveRules(rules); len(remaining) > 0 { // only for the warning
			term.Warn("user %q still has access to Kafka and RocketMQ through %s; see trine user permissions", args[0], countRules(len(remaining)))
		}
		return err
	}
	return cmd
}

// revokeRules deletes the selected rules of a user, and warns if other rules allow the same access.
func (c *commands) revokeRules(cmd *cobra.Command, ch *remote.Changer, rules *acls.Selector, user string) error {
	if err := selectUser(cmd, rules, user); err != nil {
		return err
	}
	if len(rules.Topics)+len(rules.Groups)+len(rules.TransactionalIDs) == 0 {
		return errors.New("--producer and --consumer require --topic, --group or --transactional-id")
	}
	missing := fmt.Errorf("user %q has no allow rule for exactly these names; list the rules with trine user permissions", user)
	if err := c.removeRules(ch, rules, missing); err != nil || ch.DryRun {
		return err
	}
	remaining, err := c.effectiveRules(rules)
	if len(remaining) > 0 {
		term.Warn("user %q still has access through %s with a prefix or wildcard; see trine user permissions", user, countRules(len(remaining)))
	}
	return err
}
