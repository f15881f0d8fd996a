package remote

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
)

// Environment variables with connection settings.
const (
	AddressVariable        = "TRINE_HTTP"
	UserVariable           = "TRINE_USER"
	TokenVariable          = "TRINE_TOKEN"
	SourcePasswordVariable = "TRINE_FROM_PASSWORD" // for the source of a link
	TokenFileVariable      = "TRINE_TOKEN_FILE"
	CAVariable             = "TRINE_CA"
	CertVariable           = "TRINE_CERT"
	KeyVariable            = "TRINE_CERT_KEY"
	ContextVariable        = "TRINE_CONTEXT"
	ContextsFileVariable   = "TRINE_CONTEXTS_FILE"
)

// Variables lists the environment variables that this package reads.
var Variables = []string{SourcePasswordVariable, AddressVariable, UserVariable, TokenVariable, TokenFileVariable, CAVariable, CertVariable,
	KeyVariable, ContextVariable, ContextsFileVariable}

const defaultAddress = "127.0.0.1:" + defaultPort

// options are the values of the flags that resolve combines with the environment and a context.
type options struct {
	user, token, tokenFile, context string

	registered bool        // the Client has flags, and resolve has not succeeded yet
	hasAddress func() bool // reports whether --http is set; nil if the command itself sets the address
}

// Flags adds the flags that specify the node, TLS and the login.
func (c *Client) Flags(cmd *cobra.Command) {
	f := cmd.PersistentFlags()
	f.StringVar(&c.At, "http", cmp.Or(os.Getenv(AddressVariable), defaultAddress),
		"node HTTP address as host[:port] or https://host:port; a comma-separated list is tried in order (env "+
			AddressVariable+")")
	c.options.hasAddress = func() bool { return f.Changed("http") }
	c.tls.flags(f)
	c.LoginFlags(cmd)
}

// LoginFlags adds only the flags that specify the login. The command sets At to an address without TLS.
func (c *Client) LoginFlags(cmd *cobra.Command) {
	c.HTTP.Timeout = 15 * time.Second
	o, f := &c.options, cmd.PersistentFlags()
	o.registered = true
	f.StringVar(&o.user, "user", "", "credentials as NAME:PASSWORD, or NAME to be prompted for the password (env "+
		UserVariable+"; the default, guest:guest, works only from localhost)")
	f.StringVar(&o.token, "token", "", "OAuth 2 access token, instead of --user (env "+TokenVariable+")")
	f.StringVar(&o.tokenFile, "token-file", "", "file with an access token, read for every request (env "+TokenFileVariable+")")
	f.StringVar(&o.context, "context", "", "saved context to use instead of the current one (env "+ContextVariable+")")
	_ = cmd.RegisterFlagCompletionFunc("context", CompleteContexts) // fails only for an unknown flag
}

// CompleteContexts completes the name of a context.
func CompleteContexts(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	f, err := LoadContexts()
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return f.Names(), cobra.ShellCompDirectiveNoFileComp
}

// Active returns the name of the context that commands use without --context.
func (f *Contexts) Active() string {
	return cmp.Or(os.Getenv(ContextVariable), f.Current, LocalContext)
}

// layer is one source of connection settings.
type layer struct {
	source func(Login) string // names it in messages about its login
	login  Login
	tls    tlsFiles
}

func flagSource(l Login) string { return loginSource(l, "--user", "--token", "--token-file") }

func variableSource(l Login) string {
	return loginSource(l, UserVariable, TokenVariable, TokenFileVariable)
}

// loginSource returns the names of those settings that are set in l.
func loginSource(l Login, user, token, tokenFile string) string {
	var names []string
	for _, s := range [][2]string{{user, l.User + l.Password}, {token, l.Token}, {tokenFile, l.TokenFile}} {
		if s[1] != "" {
			names = append(names, s[0])
		}
	}
	return strings.Join(names, " and ")
}

// resolve determines the address, the TLS files and the login, once. Flags override environment variables, which
// override the context. A context that --context selects counts as flags, so it overrides the variables.
func (c *Client) resolve() error {
	o := &c.options
	if !o.registered {
		return nil
	}
	name, saved, err := c.selectContext()
	if err != nil {
		return err
	}
	if err := o.askForPassword(); err != nil {
		return err
	}
	flags := layer{flagSource, passwordLogin(o.user), c.tls}
	flags.login.Token, flags.login.TokenFile = o.token, o.tokenFile
	// Kubernetes copies a Secret into a variable unchanged, including the line ending of the file that it was created from.
	user := strings.TrimRight(os.Getenv(UserVariable), "\r\n")
	variables := layer{source: variableSource, login: passwordLogin(user)}
	variables.login.Token, variables.login.TokenFile = os.Getenv(TokenVariable), os.Getenv(TokenFileVariable)
	if o.hasAddress != nil && !strings.HasPrefix(c.At, "http://") {
		variables.tls = tlsFiles{ca: os.Getenv(CAVariable), cert: os.Getenv(CertVariable), key: os.Getenv(KeyVariable)}
	}
	layers := []layer{flags, variables}
	if saved != nil {
		c.context = name
		layers = append(layers, layer{func(Login) string { return fmt.Sprintf("context %q", name) }, saved.Login, saved.tlsFiles()})
		if o.context != "" {
			layers[1], layers[2] = layers[2], layers[1]
		}
	}
	if err := c.merge(layers); err != nil {
		return err
	}
	o.registered = false
	c.findPackagedNode()
	return nil
}

// askForPassword completes a --user that has only a name, so that the password does not appear in the process list.
func (o *options) askForPassword() error {
	if o.user == "" || strings.Contains(o.user, ":") || !term.Asked() {
		return nil
	}
	password, err := term.Password(fmt.Sprintf("Password for %s: ", term.Text(o.user)))
	if err == nil {
		o.user += ":" + password
	}
	return err
}

// merge takes the CA, the client certificate and the login each from the first layer that has one.
func (c *Client) merge(layers []layer) error {
	var files tlsFiles
	var login *credentials
	for _, l := range layers {
		files.ca = cmp.Or(files.ca, l.tls.ca)
		if files.cert == "" {
			files.cert, files.key = l.tls.cert, cmp.Or(files.key, l.tls.key)
		}
		if login != nil || l.login.methods() == 0 {
			continue
		}
		if login = (&credentials{Login: l.login, source: l.source(l.login), ca: l.tls.ca}); l.login.methods() > 1 {
			return fmt.Errorf("%s cannot be used together", login.source)
		}
	}
	c.tls, c.login = files, login
	return nil
}

// selectContext returns the context that applies, if any, and sets At to its addresses. A context does not apply to an
// address that it does not list, so its credentials are never sent to another server.
func (c *Client) selectContext() (string, *Context, error) {
	o := &c.options
	byFlag := o.hasAddress == nil || o.hasAddress()
	byVariable := !byFlag && o.context == "" && os.Getenv(AddressVariable) != ""
	// The user asked for both the context and the address in the same way, so neither overrides the other.
	required := o.context != "" || !byFlag && os.Getenv(ContextVariable) != ""
	f, err := LoadContexts()
	var name string
	var saved *Context
	if err == nil {
		if name = cmp.Or(o.context, f.Active()); name == LocalContext && (o.context == "" || byFlag) {
			return "", nil, nil
		}
		saved, err = f.Get(name)
	}
	switch {
	case err != nil && (required || !byFlag && !byVariable):
		return "", nil, err
	case err != nil:
		term.Warn("ignoring saved contexts: %v", err)
		return "", nil, nil
	case !byFlag && !byVariable:
		c.At = strings.Join(saved.HTTP, ",")
		return name, saved, nil
	}
	if urls, ok := saved.find(c.At); ok {
		c.At = urls
		return name, saved, nil
	}
	if required {
		return "", nil, fmt.Errorf("%s is not an address of context %q, which has %s; specify only the address or only the context",
			c.At, name, strings.Join(saved.HTTP, ", "))
	}
	c.skipped = name
	return "", nil, nil
}
