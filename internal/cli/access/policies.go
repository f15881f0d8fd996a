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
			var says []string
			for _, key := range slices.Sorted(maps.Keys(p.Definition)) {
				says = append(says, key+"="+term.Value(p.Definition[key]))
			}
			t.Row(p.Name, p.Pattern, p.ApplyTo, p.Priority, strings.Join(says, " "))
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
		Example: "  trine policy set limits --pattern '^jobs' --definition max-length=10000 --definition overflow=reject-publish\n" +
			"  trine policy set ttl --pattern '.*' --definition '{\"message-ttl\": 60000}' --apply-to queues",
		Args: one("ttl --pattern '^jobs' --definition message-ttl=60000"),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if p.Definition, err = definition(says); err != nil {
				return err
			}
			if err := c.Call(http.MethodPut, c.path(args[0]), nil, p, nil); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Set policy %q.\n", args[0])
			return nil
		},
	}
	cmd.Flags().StringVar(&p.Pattern, "pattern", "", "regular expression that selects queues and exchanges by name")
	cmd.Flags().StringArrayVarP(&says, "definition", "d", nil, "policy setting as NAME=VALUE or a JSON object (repeatable)")
	cmd.Flags().StringVar(&p.ApplyTo, "apply-to", "all", "objects to apply the policy to: queues, classic_queues, quorum_queues, streams, exchanges or all")
	cmd.Flags().IntVar(&p.Priority, "priority", 0, "policy priority; the matching policy with the highest priority applies")
	_ = cmd.MarkFlagRequired("pattern")    // they are there
	_ = cmd.MarkFlagRequired("definition") // likewise
	return cmd
}

// definition reads what a policy says: a JSON object, or NAME=VALUE each.
func definition(says []string) (map[string]any, error) {
	all := map[string]any{}
	for _, one := range says {
		if strings.HasPrefix(strings.TrimSpace(one), "{") {
			var more map[string]any
			d := json.NewDecoder(strings.NewReader(one))
			d.UseNumber()
			if err := d.Decode(&more); err != nil {
				return nil, fmt.Errorf("invalid JSON object in --definition: %w", err)
			}
			maps.Copy(all, more)
			continue
		}
		name, value, ok := strings.Cut(one, "=")
		if !ok {
			return nil, fmt.Errorf("invalid --definition %q (expected NAME=VALUE)", one)
		}
		all[strings.TrimSpace(name)] = remote.Value(value)
	}
	if len(all) == 0 {
		return nil, errors.New("--definition must contain at least one setting")
	}
	return all, nil
}

func (c *policies) delete() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete NAME",
		Aliases: []string{"clear", "rm"},
		Short:   "Delete a policy",
		Example: "  trine policy delete ttl",
		Args:    one("ttl"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := term.Confirm(yes, fmt.Sprintf("This will delete policy %q and remove its settings from queues and exchanges.",
				args[0])); err != nil {
				return err
			}
			if err := c.Call(http.MethodDelete, c.path(args[0]), nil, nil, nil); err != nil {
				return c.missing(err, "policy", args[0], c.path())
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Deleted policy %q.\n", args[0])
			return nil
		},
		ValidArgsFunction: c.Complete(1, func() string { return c.path() }),
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	return cmd
}
