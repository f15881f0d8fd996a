package contexts

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/operation"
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

// update returns a request that edits the contexts file. edit returns what it has changed.
func update(edit func(*remote.Contexts) ([]operation.Change, error)) remote.Request {
	return remote.Request{
		Plan: func(_ string, p *operation.Plan) error {
			f, err := remote.LoadContexts()
			if err != nil {
				return err
			}
			changes, err := edit(f)
			var steps operation.Steps
			steps.Add(nil, changes...)
			p.Add(steps.Plan().Changes...)
			return err
		},
		Send: func(url.Values) error {
			return remote.UpdateContexts(func(f *remote.Contexts) error {
				_, err := edit(f)
				return err
			})
		},
	}
}

// switchTo makes a context the current one, and returns that change unless it already was.
func switchTo(f *remote.Contexts, name string) []operation.Change {
	c := operation.Change{Action: operation.Update, Kind: "context", Name: name, Text: fmt.Sprintf("Switch to context %q", name)}
	c.Set("current", cmp.Or(f.Current, remote.LocalContext), name)
	if f.Current = name; len(c.Fields) == 0 {
		return nil
	}
	return []operation.Change{c}
}

func useCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:               "use NAME",
		Aliases:           []string{"select"},
		Short:             "Set the current context",
		Example:           "  trine context use prod\n  trine context use local    # return to the default settings",
		Args:              term.OneArg("a context name", "prod"),
		ValidArgsFunction: remote.CompleteContexts,
	}
	ch := new(remote.Client).Changer(cmd, 0)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		return ch.Run(func(w io.Writer) { reportSwitch(w, args[0]) }, update(func(f *remote.Contexts) ([]operation.Change, error) {
			_, err := f.Get(args[0])
			return switchTo(f, args[0]), err
		}))
	}
	return cmd
}

func reportSwitch(w io.Writer, name string) {
	fmt.Fprintf(w, "Switched to context %q.\n", name)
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
	cmd := &cobra.Command{
		Use:               "delete NAME",
		Aliases:           []string{"rm"},
		Short:             "Delete a context",
		Example:           "  trine context delete staging",
		Args:              term.OneArg("a context name", "staging"),
		ValidArgsFunction: remote.CompleteContexts,
	}
	ch := new(remote.Client).Changer(cmd, remote.Deletes)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		name, wasCurrent := args[0], false
		if name == remote.LocalContext {
			return fmt.Errorf("context %q is built in and cannot be deleted", name)
		}
		r := update(func(f *remote.Contexts) ([]operation.Change, error) {
			_, err := f.Get(name)
			delete(f.Saved, name)
			if wasCurrent = f.Current == name; wasCurrent {
				f.Current = ""
			}
			if err != nil {
				return nil, remote.Missing(err)
			}
			return []operation.Change{{Action: operation.Delete, Kind: "context", Name: name}}, nil
		})
		r.Done = fmt.Sprintf("Deleted context %q.", name)
		return ch.Run(func(w io.Writer) {
			if wasCurrent {
				reportSwitch(w, remote.LocalContext)
			}
		}, r)
	}
	return cmd
}
