package contexts

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
)

// Command returns trine context.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "context",
		Aliases: []string{"contexts", "ctx", "profile"},
		Short:   "Manage saved cluster addresses and logins",
		Long: "A context saves the addresses, certificates and login of a cluster under a name. Commands use the current\n" +
			"context, or the one that --context or " + remote.ContextVariable + " selects. The built-in context local connects to this\n" +
			"machine as guest.\n\n" +
			"A context does not apply if --http or " + remote.AddressVariable + " specifies an address that the context does not list.",
	}
	cmd.AddCommand(createCommand(), useCommand(), listCommand(), showCommand(), deleteCommand())
	return cmd
}

func useCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "use NAME",
		Aliases:           []string{"select"},
		Short:             "Set the current context",
		Example:           "  trine context use prod\n  trine context use local    # return to the default settings",
		Args:              term.OneArg("a context name", "prod"),
		ValidArgsFunction: remote.CompleteContexts,
		RunE: func(cmd *cobra.Command, args []string) error {
			err := remote.UpdateContexts(func(f *remote.Contexts) error {
				f.Current = args[0]
				_, err := f.Get(args[0])
				return err
			})
			if err == nil {
				reportSwitch(cmd, args[0])
			}
			return err
		},
	}
}

func reportSwitch(cmd *cobra.Command, name string) {
	fmt.Fprintf(cmd.OutOrStdout(), "Switched to context %q.\n", name)
	warnAboutVariables()
}

// warnAboutVariables warns about the environment variables that override the current context.
func warnAboutVariables() {
	for _, name := range remote.Variables {
		if os.Getenv(name) != "" && name != remote.ContextsFileVariable {
			term.Warn("%s is set and overrides the current context", name)
		}
	}
}

// description is a context without its secrets.
type description struct {
	Name        string   `json:"name"`
	Current     bool     `json:"current"`
	HTTP        []string `json:"http"`
	CA          string   `json:"ca,omitempty"`
	Cert        string   `json:"cert,omitempty"`
	Key         string   `json:"key,omitempty"`
	Login       string   `json:"login,omitempty"`
	TokenURL    string   `json:"token_url,omitempty"`
	Scope       string   `json:"scope,omitempty"`
	TokenParams []string `json:"token_params,omitempty"` // only the names, because a value can be a secret
}

func describe(f *remote.Contexts, name string) (description, error) {
	c, err := f.Get(name)
	if err != nil {
		return description{}, err
	}
	var params []string
	for _, param := range c.TokenParams {
		key, _, _ := strings.Cut(param, "=")
		params = append(params, key)
	}
	return description{Name: name, Current: name == f.Active(), HTTP: c.HTTP, CA: c.CA, Cert: c.Cert, Key: c.Key,
		Login: c.Summary(), TokenURL: c.TokenURL, Scope: c.Scope, TokenParams: params}, nil
}

func listCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List contexts",
		Example: "  trine context list",
		Args:    cobra.NoArgs,
	}
	fetch := func([]string) ([]description, error) {
		f, err := remote.LoadContexts()
		if err != nil {
			return nil, err
		}
		if _, err := f.Get(f.Active()); err != nil {
			term.Warn("the current %v", err)
		}
		var all []description
		for _, name := range f.Names() {
			d, _ := describe(f, name) // it exists
			all = append(all, d)
		}
		return all, nil
	}
	return term.Show(cmd, fetch, func(w io.Writer, all []description) error {
		t := term.NewTable(w, "CURRENT", "NAME", "ADDRESSES", "LOGIN")
		for _, d := range all {
			mark := " "
			if d.Current {
				mark = "*"
			}
			t.Row(mark, d.Name, strings.Join(d.HTTP, ","), d.Login)
		}
		defer warnAboutVariables()
		return t.End("")
	})
}

func showCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "show [NAME]",
		Aliases:           []string{"describe", "current"},
		Short:             "Show a context without its secrets",
		Example:           "  trine context show         # the current context\n  trine context show prod",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: remote.CompleteContexts,
	}
	fetch := func(args []string) (description, error) {
		f, err := remote.LoadContexts()
		if err != nil {
			return description{}, err
		}
		return describe(f, append(args, f.Active())[0])
	}
	return term.Show(cmd, fetch, func(w io.Writer, d description) error {
		path := "built in"
		if d.Name != remote.LocalContext {
			path, _ = remote.ContextsPath() // the context was read from it
		}
		t := term.NewTable(w)
		for _, row := range [][2]string{{"Name:", d.Name}, {"Addresses:", strings.Join(d.HTTP, ",")}, {"CA:", d.CA},
			{"Certificate:", d.Cert}, {"Key:", d.Key}, {"Login:", cmp.Or(d.Login, "not set (the default is guest)")},
			{"Token URL:", d.TokenURL}, {"Scope:", d.Scope}, {"Token parameters:", strings.Join(d.TokenParams, ", ")}, {"Source:", path}} {
			if row[1] != "" {
				t.Row(row[0], row[1])
			}
		}
		return t.End("")
	})
}

func deleteCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "delete NAME",
		Aliases:           []string{"rm"},
		Short:             "Delete a context",
		Example:           "  trine context delete staging",
		Args:              term.OneArg("a context name", "staging"),
		ValidArgsFunction: remote.CompleteContexts,
		RunE: func(cmd *cobra.Command, args []string) error {
			name, wasCurrent := args[0], false
			if name == remote.LocalContext {
				return fmt.Errorf("context %q is built in and cannot be deleted", name)
			}
			err := remote.UpdateContexts(func(f *remote.Contexts) error {
				_, err := f.Get(name)
				delete(f.Saved, name)
				if wasCurrent = f.Current == name; wasCurrent {
					f.Current = ""
				}
				return err
			})
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Deleted context %q.\n", name)
			if wasCurrent {
				reportSwitch(cmd, remote.LocalContext)
			}
			return nil
		},
	}
}
