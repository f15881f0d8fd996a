package contexts

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/operation"
)

func createCommand() *cobra.Command {
	var c remote.Context
	var use, replace bool
	cmd := &cobra.Command{
		Use:     "create NAME --http ADDRESSES",
		Aliases: []string{"add"},
		Short:   "Save a cluster's addresses, certificates and login",
		Long: "Save a context. The login is a user, a token, a token file, or client credentials with which commands request\n" +
			"their own tokens. If you omit the password or the client secret, the command prompts for it, or reads it\n" +
			"from standard input. The command then tries the login, and prints a warning if that fails.\n\n" +
			"The context contains secrets as plain text, in a file that only you can read. It contains the names of\n" +
			"certificate and token files, not their content.",
		Example: "  trine context create prod --http node1,node2,node3 --ca ca.pem --user ops --use\n" +
			"  trine context create ci --http https://trine.example.com --client-id ci \\\n" +
			"      --token-url https://login.example.com/token < client-secret.txt",
		Args: term.OneArg("a context name", "prod --http node1:15672"),
	}
	ch := new(remote.Client).Changer(cmd, remote.Creates)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if err := complete(&c); err != nil {
			return err
		}
		return save(cmd, ch, args[0], &c, use, replace)
	}
	f := cmd.Flags()
	f.StringSliceVar(&c.HTTP, "http", nil, "node HTTP addresses as host[:port] or https://host:port, separated by commas")
	f.StringVar(&c.CA, "ca", "", "PEM file with the CA certificate for HTTPS; also trusted for --token-url")
	f.StringVar(&c.Cert, "cert", "", "PEM file with a client certificate")
	f.StringVar(&c.Key, "key", "", "PEM file with the private key for --cert")
	key := cmd.Flags().Lookup("key")
	cmd.Flags().AddFlag(&pflag.Flag{Name: "cert-key", Value: key.Value, Hidden: true})
	key.Usage += " (alias: --cert-key)"
	f.StringVar(&c.User, "user", "", "login as NAME or NAME:PASSWORD")
	f.StringVar(&c.Token, "token", "", "OAuth 2 access token")
	f.StringVar(&c.TokenFile, "token-file", "", "file with an access token, read for every request")
	f.StringVar(&c.TokenURL, "token-url", "", "token endpoint of the identity provider, for client credentials")
	f.StringVar(&c.ClientID, "client-id", "", "client ID for --token-url")
	f.StringVar(&c.ClientSecret, "client-secret", "", "client secret for --token-url")
	f.StringVar(&c.Scope, "scope", "", "scopes to request from --token-url, separated by spaces")
	f.StringArrayVar(&c.TokenParams, "token-param", nil, "additional parameter for --token-url as NAME=VALUE, such as audience=rabbitmq (repeatable)")
	f.BoolVar(&use, "use", false, "make it the current context")
	f.BoolVar(&replace, "replace", false, "overwrite an existing context")
	cmd.MarkFlagsMutuallyExclusive("replace", "if-not-exists")
	return cmd
}

func save(cmd *cobra.Command, ch *remote.Changer, name string, c *remote.Context, use, replace bool) error {
	change, verb := operation.Change{Action: operation.Create, Kind: "context", Name: name}, "Created"
	r := update(func(f *remote.Contexts) ([]operation.Change, error) {
		if f.Saved[name] != nil {
			if change.Action, verb = operation.Update, "Replaced"; !replace {
				return nil, remote.Existing(fmt.Errorf("context %q already exists; overwrite it with --replace", name))
			}
		}
		changes := []operation.Change{change}
		if use {
			changes = append(changes, switchTo(f, name)...)
		}
		return changes, f.Set(name, c)
	})
	return ch.Run(func(w io.Writer) {
		fmt.Fprintf(w, "%s context %q.\n", verb, name)
		if err := c.TryLogin(cmd.Context()); err != nil {
			term.Warn("the context was saved, but its login could not be verified: %v", err)
		}
		if use {
			reportSwitch(w, name)
		} else if verb == "Created" {
			fmt.Fprintf(w, "To make it the current context, run: trine context use %s\n", name)
		}
	}, r)
}

// complete makes file names absolute, and prompts for a missing secret.
func complete(c *remote.Context) (err error) {
	if len(c.HTTP) == 0 {
		return errors.New("--http is required, for example --http node1:15672")
	}
	for _, file := range c.Files() {
		if *file == "" {
			continue
		}
		if *file, err = filepath.Abs(remote.ExpandHome(*file)); err != nil {
			return err
		}
	}
	var hasPassword bool
	if c.User, c.Password, hasPassword = strings.Cut(c.User, ":"); c.User != "" && !hasPassword {
		c.Password, err = term.Password("Password: ")
	} else if c.TokenURL != "" && c.ClientID != "" && c.ClientSecret == "" {
		c.ClientSecret, err = term.Password("Client secret: ")
	}
	return err
}
