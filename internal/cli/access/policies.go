package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

// policies are commands about policies, or those that operators set above them.
type policies struct {
	commands
	operator bool
}

// Policy returns `trine policy`.
func Policy() *cobra.Command {
	c := &policies{}
	cmd := &cobra.Command{Use: "policy", Aliases: []string{"policies"},
		Short: "Manage queue and exchange policies",
		Example: "  trine policy set ttl --pattern '^jobs' --definition message-ttl=60000\n" +
			"  trine policy list"}
	c.Flags(cmd)
	cmd.PersistentFlags().StringVarP(&c.vhost, "vhost", "p", "/", "virtual host")
	_ = cmd.RegisterFlagCompletionFunc("vhost", c.complete("vhosts", 100)) // it is there
	cmd.PersistentFlags().BoolVar(&c.operator, "operator", false, "manage operator policies, which enforce limits that regular policies cannot exceed")
	cmd.AddCommand(c.list(), c.set(), c.delete())
	return cmd
}

func (c *policies) path(name ...string) string {
	kind := "policies"
	if c.operator {
		kind = "operator-policies"
	}
	return remote.Rabbit(append([]string{kind, c.vhost}, name...)...)
}

// policy is one as the API has it.
type policy struct {
	Name       string         `json:"name,omitempty"`
	Pattern    string         `json:"pattern"`
	ApplyTo    string         `json:"apply-to"`
	Priority   int            `json:"priority"`
	Definition map[string]any `json:"definition"`
}

func (c *policies) list() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List policies",
		Long:    "List policies. If several policies match a queue or exchange, the one with the highest priority applies.",
		Example: "  trine policy list --vhost shop",
		Args:    cobra.NoArgs,
	}
	fetch := func([]string) ([]policy, error) { return remote.List[policy](&c.Client, c.path()) }
	return term.Show(cmd, fetch, func(w io.Writer, all []policy) error {
		t := term.NewTable(w, "NAME", "PATTERN", "APPLIES TO", "PRIORITY", "DEFINITION")
		for _, p := range all {
			t.Row(p.Name, p.Pattern, p.ApplyTo, p.Priority, term.Pairs(p.Definition))
		}
		return t.End("No policies.")
	})
}

func (c *policies) set() *cobra.Command {
	var p policy
	var says []string
	cmd := &cobra.Command{
		Use:     "set NAME",
		Aliases: []string{"create", "declare"},
		Short:   "Create or replace a policy",
		Long:    "Create or replace a policy. As trine policy create, the command does not replace one.",
		Example: "  trine policy set limits --pattern '^jobs' --definition max-length=10000 --definition overflow=reject-publish\n" +
			"  trine policy set ttl --pattern '.*' --definition '{\"message-ttl\": 60000}' --apply-to queues",
		Args: one("ttl --pattern '^jobs' --definition message-ttl=60000"),
	}
	cmd.Flags().StringVar(&p.Pattern, "pattern", "", "regular expression that selects queues and exchanges by name")
	cmd.Flags().StringArrayVarP(&says, "definition", "d", nil, "policy setting as NAME=VALUE, such as message-ttl=2h, or a JSON object (repeatable)")
	cmd.Flags().StringVar(&p.ApplyTo, "apply-to", "all", "objects to apply the policy to: queues, classic_queues, quorum_queues, streams, exchanges or all")
	cmd.Flags().IntVar(&p.Priority, "priority", 0, "policy priority; the matching policy with the highest priority applies")
	_ = cmd.MarkFlagRequired("pattern")    // they are there
	_ = cmd.MarkFlagRequired("definition") // likewise
	ch := c.Changer(cmd, remote.Creates|remote.Destroys)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var err error
		if p.Definition, err = definition(says); err != nil {
			return err
		}
		return ch.Run(remote.Say("Set policy %q.", args[0]), remote.Request{Method: http.MethodPut, Path: c.path(args[0]), Body: p,
			Query:   remote.CreateOnly(ch.Lenient() || cmd.CalledAs() == "create"),
			Explain: remote.Advise("policy %q already exists; to replace it, use trine policy set", args[0])})
	}
	return cmd
}

// definition parses the values of --definition, each of which is a JSON object or NAME=VALUE.
func definition(given []string) (map[string]any, error) {
	isObject := func(one string) bool { return strings.HasPrefix(strings.TrimSpace(one), "{") }
	all := map[string]any{}
	for _, one := range given {
		if !isObject(one) {
			continue
		}
		more, ok := remote.Value(one).(map[string]any)
		if !ok {
			return nil, fmt.Errorf("invalid JSON object in --definition: %w", json.Unmarshal([]byte(one), new(any)))
		}
		maps.Copy(all, more)
	}
	pairs, err := remote.Arguments("definition", slices.DeleteFunc(slices.Clone(given), isObject))
	if maps.Copy(all, pairs); err == nil && len(all) == 0 {
		err = errors.New("--definition must contain at least one setting")
	}
	return all, err
}

func (c *policies) delete() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "delete NAME",
		Aliases:           []string{"clear", "rm"},
		Short:             "Delete a policy",
		Example:           "  trine policy delete ttl",
		Args:              one("ttl"),
		ValidArgsFunction: c.Complete(1, func() string { return c.path() }),
	}
	ch := c.Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return ch.Run(remote.Say("Deleted policy %q.", args[0]),
			remote.Request{Method: http.MethodDelete, Path: c.path(args[0]), Explain: c.explainMissing("policy", args[0], c.path())})
	}
	return cmd
}
