package access

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/admin/acls"
	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/auth"
	"trine/internal/service/operation"
)

// ACL returns `trine acl`.
func ACL() *cobra.Command {
	c := &commands{}
	cmd := &cobra.Command{Use: "acl", Aliases: []string{"acls"},
		Short: "Manage access rules for Kafka and RocketMQ clients",
		Long: "Manage the access rules (ACLs) for topics, consumer groups, transactional IDs and the cluster. One rule\n" +
			"applies to both Kafka and RocketMQ clients, and kafka-acls.sh and mqadmin show the same rules.\n" +
			"Users other than administrators can do only what a rule allows. A deny rule overrides all allow rules.\n\n" +
			"USER is a username, the subject of a client certificate (CN=app,O=shop), the principal of a token,\n" +
			"'*' for everyone, or ANONYMOUS for clients that do not authenticate.\n\n" +
			"AMQP clients use virtual host permissions instead; see trine user grant.",
		Example: "  trine acl allow app --producer --topic orders\n" +
			"  trine acl allow app --consumer --topic 'orders*' --group billing\n" +
			"  trine acl check app --producer --topic orders"}
	c.Flags(cmd)
	cmd.AddCommand(c.allow(), c.deny(), c.listRules(), c.deleteRules(), c.check())
	return cmd
}

// resourceFlags adds the flags that select resources and the shortcuts for their operations.
func resourceFlags(cmd *cobra.Command, s *acls.Selector, name string) {
	f := cmd.Flags()
	f.StringArrayVar(&s.Topics, "topic", nil, "topic "+name+" (repeatable)")
	f.StringArrayVar(&s.Groups, "group", nil, "consumer group or share group "+name+" (repeatable)")
	f.StringArrayVar(&s.TransactionalIDs, "transactional-id", nil, "Kafka transactional ID "+name+" (repeatable)")
	f.BoolVar(&s.Producer, "producer", false, "the operations of a producer: write on topics")
	f.BoolVar(&s.Consumer, "consumer", false, "the operations of a consumer: read on topics")
}

// operationFlags adds the flags for the cluster and for single operations.
func operationFlags(cmd *cobra.Command, s *acls.Selector) {
	operations := acls.OperationNames()
	cmd.Flags().BoolVar(&s.Cluster, "cluster", false, "the cluster itself")
	cmd.Flags().StringSliceVar(&s.Operations, "operation", nil, "operations: "+strings.Join(operations, ", "))
	_ = cmd.RegisterFlagCompletionFunc("operation", cobra.FixedCompletions(operations, cobra.ShellCompDirectiveNoFileComp))
}

const patternHelp = "name, 'prefix*' or '*'"

// ruleFlags adds the flags that describe rules.
func ruleFlags(cmd *cobra.Command, s *acls.Selector) {
	resourceFlags(cmd, s, patternHelp)
	operationFlags(cmd, s)
	cmd.Flags().BoolVar(&s.Literal, "literal", false, "treat a trailing * as part of the name")
	cmd.Flags().StringSliceVar(&s.Hosts, "host", nil, "client IP addresses or networks, such as 10.0.0.0/8")
}

// filterFlags adds the flags that select existing rules.
func filterFlags(cmd *cobra.Command, s *acls.Selector) {
	ruleFlags(cmd, s)
	cmd.Flags().StringVar((*string)(&s.Effect), "effect", "", "effect of the rules: allow or deny")
	cmd.Flags().StringSliceVar(&s.ResourceTypes, "resource-type", nil, "resource types: "+strings.Join(acls.ResourceTypes, ", "))
}

func (c *commands) allow() *cobra.Command {
	return c.ruleCommand(auth.Allow, &cobra.Command{
		Use:     "allow USER...",
		Aliases: []string{"add", "create", "grant"},
		Short:   "Allow users to access topics, groups or the cluster",
		Long: "Add allow rules. Rules that already exist are left unchanged.\n\n" +
			"For a topic, specify --producer, --consumer or --operation. By default, a group gets the operation read,\n" +
			"and a transactional ID gets write. Read and write include describe. The shortcuts also cover Kafka's\n" +
			"idempotent producers and share groups, and RocketMQ's retry topics. They do not let Kafka clients\n" +
			"create topics; for that, add --operation create.",
		Example: "  trine acl allow app --producer --topic orders\n" +
			"  trine acl allow app --consumer --topic 'orders*' --group billing\n" +
			"  trine acl allow app --producer --topic orders --transactional-id 'app-*'\n" +
			"  trine acl allow 'CN=audit,O=shop' --topic '*' --operation describe --host 10.0.0.0/8",
	})
}

func (c *commands) deny() *cobra.Command {
	return c.ruleCommand(auth.Deny, &cobra.Command{
		Use:   "deny USER...",
		Short: "Deny users access to topics, groups or the cluster",
		Long: "Add deny rules, which override all allow rules. Without --producer, --consumer or --operation, all\n" +
			"operations are denied. Deny rules do not apply to administrators.",
		Example: "  trine acl deny app --topic orders-audit\n  trine acl deny '*' --producer --topic '*' --host 10.9.0.0/16",
	})
}

// ruleCommand completes a command that adds rules with the given effect.
func (c *commands) ruleCommand(effect auth.Effect, cmd *cobra.Command) *cobra.Command {
	s := &acls.Selector{Effect: effect}
	ch := c.Changer(cmd, 0)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if s.Users = args; len(args) == 0 {
			return fmt.Errorf("%[1]s requires a user; for example: %[1]s app --producer --topic orders", cmd.CommandPath())
		}
		return addRules(ch, s)
	}
	cmd.ValidArgsFunction = c.complete("users", 100)
	ruleFlags(cmd, s)
	return cmd
}

func addRules(ch *remote.Changer, s *acls.Selector) error {
	var result acls.Created
	ch.Output = &result
	err := ch.Run(func(w io.Writer) {
		summary := "Added " + countRules(result.Created)
		if existed := len(result.Items) - result.Created; existed > 0 {
			summary += fmt.Sprintf("; %d already existed", existed)
		}
		fmt.Fprintln(w, summary+".")
		_ = printRules(w, result.Items) // the rules are stored, even if they cannot be printed
	}, remote.Request{Method: http.MethodPost, Path: "acls", Body: s, Result: &result})
	warn(slices.DeleteFunc(result.Warnings, func(text string) bool { return slices.Contains(ch.Plan.Warnings, text) }))
	return err
}

// removeRules deletes the selected rules. If there are none, it returns missing, which may be nil.
func (c *commands) removeRules(ch *remote.Changer, s *acls.Selector, missing error) error {
	var deleted acls.Rules
	r := remote.Request{Method: http.MethodDelete, Path: "acls", Query: s.Query(), Result: &deleted}
	r.Plan = func(path string, p *operation.Plan) error {
		err := c.Call(r.Method, path, r.Query, nil, p)
		if err == nil && len(p.Changes) == 0 && missing != nil {
			return remote.Missing(missing)
		}
		return err
	}
	return ch.Run(func(w io.Writer) {
		if len(deleted.Items) == 0 {
			fmt.Fprintln(w, "No access rules match; nothing was deleted.")
			return
		}
		fmt.Fprintf(w, "Deleted %s.\n", countRules(len(deleted.Items)))
		_ = printRules(w, deleted.Items) // the rules are gone, even if they cannot be printed
	}, r)
}

func (c *commands) listRules() *cobra.Command {
	s := &acls.Selector{}
	cmd := &cobra.Command{
		Use:     "list [USER...]",
		Aliases: []string{"ls"},
		Short:   "List access rules",
		Long: "List all access rules, or those that apply to the given users and resources. The list includes the rules\n" +
			"for everyone, and the rules whose prefix or wildcard matches a given name.",
		Example:           "  trine acl list\n  trine acl list app\n  trine acl list --topic orders --effect deny",
		ValidArgsFunction: c.complete("users", 100),
	}
	filterFlags(cmd, s)
	fetch := func(args []string) ([]auth.ACL, error) {
		s.Users = args
		return c.effectiveRules(s)
	}
	return term.Show(cmd, fetch, printRules)
}

func (c *commands) effectiveRules(s *acls.Selector) ([]auth.ACL, error) {
	var found acls.Rules
	err := c.Call(http.MethodGet, "acls/effective", s.Query(), nil, &found)
	return found.Items, err
}

func (c *commands) deleteRules() *cobra.Command {
	s := &acls.Selector{}
	cmd := &cobra.Command{
		Use:     "delete [USER...]",
		Aliases: []string{"rm", "remove"},
		Short:   "Delete access rules",
		Long: "Delete the access rules that match all the given filters. Users and names must be written exactly as\n" +
			"trine acl list shows them: --topic orders does not delete a rule for 'orders*'.",
		Example:           "  trine acl delete app --producer --topic orders\n  trine acl delete app --effect deny\n  trine acl delete app",
		ValidArgsFunction: c.complete("users", 100),
	}
	filterFlags(cmd, s)
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if s.Users = args; s.RequireSubject() != nil {
			return errors.New("specify the user or the resource whose rules to delete; for example: trine acl delete app --topic orders")
		}
		return c.removeRules(ch, s, nil)
	}
	return cmd
}

func countRules(n int) string { return term.Count(n, "access rule") }

func warn(warnings []string) {
	for _, text := range warnings {
		term.Warn("%s", text)
	}
}

func printRules(w io.Writer, rules []auth.ACL) error {
	t := term.NewTable(w, "USER", "EFFECT", "OPERATION", "RESOURCE", "NAME", "HOST")
	for i := range rules {
		a := &rules[i]
		t.Row(a.User, a.Effect, a.Operation, a.ResourceType, patternText(a), a.Host)
	}
	return t.End("No access rules.")
}

// patternText returns the names of a rule as they are written in a flag.
func patternText(a *auth.ACL) string {
	switch {
	case a.ResourceType == auth.Cluster.ACLName():
		return ""
	case a.Pattern == auth.Prefix && a.Name == auth.Wildcard: // a common mistake with kafka-acls.sh
		return "** (only names that start with *; the wildcard is a single *)"
	case a.Pattern != auth.Literal:
		return a.Name + auth.Wildcard
	case strings.HasSuffix(a.Name, auth.Wildcard):
		return a.Name + " (literal)"
	}
	return a.Name
}
