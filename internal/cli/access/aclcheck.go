package access

import (
	"fmt"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"trine/internal/admin/acls"
	"trine/internal/cli/term"
	"trine/internal/front/auth"
)

// exitDenied is the exit code of `trine acl check` if an operation is denied. Errors exit with 1.
const exitDenied = term.ExitCode(2)

func (c *commands) check() *cobra.Command {
	s := &acls.Selector{}
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "check USER",
		Short: "Explain whether a user may perform an operation",
		Long: "Explain whether a user may perform an operation. The output shows the rule that decides, or the command\n" +
			"that would allow the operation.\n\n" +
			"For AMQP, specify --queue or --exchange. Their operations are configure, write and read. The default\n" +
			"is read for a queue (consume), and write for an exchange (publish).\n\n" +
			"An OAuth token does not get the rights of the local user with the same name. Use --oauth to check a\n" +
			"token, to which only the access rules apply.\n\n" +
			"The exit code is 0 if all operations are allowed, 2 if one is denied, and 1 if the check failed.",
		Example: "  trine acl check app --producer --topic orders\n" +
			"  trine acl check app --consumer --topic orders --group billing --host 10.0.0.7\n" +
			"  trine acl check app --vhost / --queue jobs --operation configure",
		Args: term.OneArg("a user", "app --producer --topic orders"),
		RunE: func(cmd *cobra.Command, args []string) error {
			s.Users = args
			var result acls.Checked
			if err := c.Call(http.MethodGet, "acls/check", s.Query(), nil, &result); err != nil {
				return err
			}
			warn(result.Warnings)
			if !asJSON {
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
	f.BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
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
