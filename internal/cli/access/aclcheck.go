package access

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/admin/acls"
	"trine/internal/cli/term"
	"trine/internal/service/auth"
)

// exitDenied is the exit code of `trine acl check` if an operation is denied. Errors exit with 1.
const exitDenied = term.ExitCode(2)

func (c *commands) check() *cobra.Command {
	s := &acls.Selector{}
	var asJSON, login bool
	var passwordFile string
	cmd := &cobra.Command{
		Use:   "check USER",
		Short: "Explain whether a user may perform an operation",
		Long: "Explain whether a user may perform an operation. The output shows the rule that decides, or the command\n" +
			"that would allow the operation.\n\n" +
			"For AMQP, specify --queue or --exchange. Their operations are configure, write and read. The default\n" +
			"is read for a queue (consume), and write for an exchange (publish).\n\n" +
			"An OAuth token does not get the rights of the local user with the same name. Use --oauth to check a\n" +
			"token, to which only the access rules apply.\n\n" +
			"With --login, the node first logs in as the user, and shows what each authentication backend responds.\n" +
			"Use it for directory users. It asks for the user's password, and requires an administrator.\n\n" +
			"The exit code is 0 if all operations are allowed, 2 if one is denied, and 1 if the check failed.",
		Example: "  trine acl check app --producer --topic orders\n" +
			"  trine acl check app --consumer --topic orders --group billing --host 10.0.0.7\n" +
			"  trine acl check app --vhost / --queue jobs --operation configure\n" +
			"  trine acl check alice --login --queue jobs",
		Args: term.OneArg("a user", "app --producer --topic orders"),
		RunE: func(cmd *cobra.Command, args []string) error {
			s.Users = args
			result, err := c.requestCheck(s, login || passwordFile != "", passwordFile)
			if err != nil {
				return err
			}
			warn(result.Warnings)
			if !asJSON {
				printLogin(cmd.OutOrStdout(), args[0], result.Login)
				printDecisions(cmd.OutOrStdout(), result.Decisions)
			} else if err := term.JSON(cmd.OutOrStdout(), result); err != nil {
				return err
			}
			if !result.Allowed {
				return exitDenied
			}
			return nil
		},
		ValidArgsFunction: c.complete("users", 1),
	}
	resourceFlags(cmd, s, "name")
	operationFlags(cmd, s)
	f := cmd.Flags()
	f.StringArrayVar(&s.Hosts, "host", nil, "IP address of the client")
	f.StringArrayVar(&s.Queues, "queue", nil, "AMQP queue name (repeatable)")
	f.StringArrayVar(&s.Exchanges, "exchange", nil, "AMQP exchange name; the default exchange is amq.default (repeatable)")
	f.StringVarP(&s.VHost, "vhost", "p", "", "virtual host of the queues and exchanges (default /)")
	f.BoolVar(&s.OAuth, "oauth", false, "check an OAuth token with this username instead of the local user")
	f.BoolVar(&login, "login", false, "also check the user's password, and use the permissions that this login gets")
	f.StringVar(&passwordFile, "login-password-file", "", "file whose first line is the password for --login")
	f.BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func (c *commands) requestCheck(s *acls.Selector, login bool, passwordFile string) (result acls.Checked, err error) {
	if !login {
		err = c.Call(http.MethodGet, "acls/check", s.Query(), nil, &result)
		return result, err
	}
	var body acls.LoginCheck
	if passwordFile != "" {
		body.Password, err = term.PasswordFile(passwordFile)
	} else {
		body.Password, err = term.Password(fmt.Sprintf("Password of %q: ", s.Users[0]))
	}
	if err == nil {
		err = c.Call(http.MethodPost, "acls/check-login", s.Query(), body, &result)
	}
	return result, err
}

// printLogin prints the result of a login, which may be nil.
func printLogin(w io.Writer, user string, l *acls.Login) {
	if l == nil {
		return
	}
	verdict := "Denied"
	if l.Allowed {
		verdict = "Allowed"
	}
	fmt.Fprintf(w, "%s: log in as %q\n", verdict, user)
	for _, b := range l.Backends {
		fmt.Fprintf(w, "  Backend %s\n", term.Text(strings.TrimSuffix(b.Backend+": "+b.Result+": "+b.Detail, ": ")))
	}
	if l.Allowed {
		list := func(names []string) string { return term.Text(cmp.Or(strings.Join(names, ", "), "none")) }
		fmt.Fprintf(w, "  Groups: %s\n  Tags: %s\n", list(l.Groups), list(l.Tags))
	} else if len(l.Backends) == 0 {
		fmt.Fprintf(w, "  Reason: %s\n", term.Text(l.Reason))
	}
}

func printDecisions(w io.Writer, decisions []acls.Decision) {
	for _, d := range decisions {
		verdict := "Denied"
		if d.Allowed {
			verdict = "Allowed"
		}
		fmt.Fprintf(w, "%s: %s\n", verdict, term.Text(d.Action))
		if len(d.Rules) == 0 {
			fmt.Fprintf(w, "  Reason: %s\n", term.Text(d.Reason))
		}
		for i := range d.Rules {
			fmt.Fprintf(w, "  Rule: %s\n", term.Text(ruleText(&d.Rules[i])))
		}
		if d.Command != "" {
			fmt.Fprintf(w, "  To allow it: %s\n", term.Text(d.Command))
		}
	}
}

// ruleText returns a rule on one line, such as "allow read for user app on topic orders* from 10.0.0.0/8".
func ruleText(a *auth.ACL) string {
	text := fmt.Sprintf("%s %s for user %s on %s", a.Effect, a.Operation, a.User, a.ResourceType)
	if name := patternText(a); name != "" {
		text += " " + name
	}
	if a.Host != auth.Wildcard {
		text += " from " + a.Host
	}
	return text
}
