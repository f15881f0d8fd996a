package remote

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"trine/internal/service/auth/grant"
	"trine/internal/service/auth/oauth"
	"trine/internal/util/textfile"
)

// Login is one way to authenticate: a password, a token, a token file or client credentials.
type Login struct {
	User      string `toml:"user,omitempty"`
	Password  string `toml:"password,omitempty"`
	Token     string `toml:"token,omitempty"`
	TokenFile string `toml:"token-file,omitempty"`

	TokenURL     string   `toml:"token-url,omitempty"`
	ClientID     string   `toml:"client-id,omitempty"`
	ClientSecret string   `toml:"client-secret,omitempty"`
	Scope        string   `toml:"scope,omitempty"`
	TokenParams  []string `toml:"token-params,omitempty"` // NAME=VALUE
}

// passwordLogin parses NAME:PASSWORD.
func passwordLogin(text string) Login {
	name, password, _ := strings.Cut(text, ":")
	if name == "" { // ":" must be refused by the node, instead of counting as no login
		password = text
	}
	return Login{User: name, Password: password}
}

// methods returns the number of ways to authenticate that l specifies.
func (l Login) methods() (n int) {
	for _, value := range []string{l.User + l.Password, l.Token, l.TokenFile, l.clientSettings()} {
		if value != "" {
			n++
		}
	}
	return n
}

// clientSettings concatenates the settings of client credentials.
func (l Login) clientSettings() string {
	return l.TokenURL + l.ClientID + l.ClientSecret + l.Scope + strings.Join(l.TokenParams, " ")
}

func (l Login) usesToken() bool { return l.Token != "" || l.TokenFile != "" || l.TokenURL != "" }

func (l Login) check() error {
	switch {
	case l.methods() > 1:
		return errors.New("specify only one of user, token, token-file and client credentials")
	case l.User == "" && l.Password != "":
		return errors.New("a password requires a user")
	case l.Token != "":
		_, err := parseToken(l.Token)
		return err
	case l.clientSettings() == "":
		return nil
	case l.TokenURL == "" || l.ClientID == "" || l.ClientSecret == "":
		return errors.New("client credentials require token-url, client-id and client-secret")
	}
	for _, param := range l.TokenParams {
		if name, _, ok := strings.Cut(param, "="); !ok || name == "" {
			return errors.New("invalid token parameter: expected NAME=VALUE, such as audience=rabbitmq")
		} else if slices.Contains([]string{"grant_type", "client_id", "client_secret", "scope"}, name) {
			return fmt.Errorf("invalid token parameter %q: it is set from the other settings of the context", name)
		}
	}
	u, err := url.Parse(l.TokenURL)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http" {
		return errors.New("invalid token-url: expected a URL such as https://login.example.com/token")
	}
	if addr, _ := netip.ParseAddr(u.Hostname()); u.Scheme == "http" && u.Hostname() != "localhost" && !addr.IsLoopback() {
		return errors.New("invalid token-url: http:// is allowed only for loopback addresses; use https://")
	}
	return nil
}

// Summary describes the login without its secrets.
func (l Login) Summary() string {
	switch {
	case l.User != "":
		return "user " + l.User
	case l.Token != "":
		return "token"
	case l.TokenFile != "":
		return "token file " + l.TokenFile
	case l.ClientID != "":
		return "client " + l.ClientID
	}
	return ""
}

// tokenSyntax is the syntax of a bearer token in RFC 6750.
var tokenSyntax = regexp.MustCompile(`^[A-Za-z0-9._~+/-]+=*$`)

// parseToken returns the token in text. It also accepts what users get on the way to a token: the JSON response of a
// token endpoint, a JSON string, and the value of an Authorization header.
func parseToken(text string) (string, error) {
	token := strings.TrimSpace(text)
	var response grant.Response
	if json.Unmarshal([]byte(token), &response) == nil {
		token = response.AccessToken // empty for null, which jq prints for a missing field
	}
	if scheme, rest, ok := strings.Cut(token, " "); ok && strings.EqualFold(scheme, "Bearer") {
		token = rest
	}
	if token = strings.Trim(token, `" `); !tokenSyntax.MatchString(token) {
		return "", errors.New("expected an access token on a single line, or a JSON object with access_token")
	}
	return token, nil
}

// credentials authorize the requests of a Client.
type credentials struct {
	Login
	source string // the flag, variable or context that specified them; empty for the default
	ca     string // trusted for the token endpoint, in addition to the system's CAs

	refused atomic.Pointer[Refusal] // of the password, which is then not sent again

	mu                 sync.Mutex
	issued             string // the last token from the file or the token endpoint
	renewAt, expiresAt time.Time
}

func (c *credentials) authorize(r *http.Request) error {
	if refusal := c.refused.Load(); refusal != nil {
		return refusal
	}
	if !c.usesToken() {
		r.SetBasicAuth(c.User, c.Password)
		return nil
	}
	token, err := c.token(r.Context())
	if err != nil {
		return fmt.Errorf("failed to get a token from %s: %w", c.source, err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	return nil
}

// HasPassword reports whether the client logs in with a password that the user has specified. Call Base first.
func (c *Client) HasPassword() bool { return c.login != nil && !c.login.usesToken() }

// RetryPassword lets the client send a password again that a node has refused.
func (c *Client) RetryPassword() {
	if c.login != nil {
		c.login.refused.Store(nil)
	}
}

// WatchToken returns a function that reports whether the client has a newer token than at the time of this call.
// A request keeps the token that it started with, so a long request must then be restarted before that token expires.
func (c *Client) WatchToken(ctx context.Context) (renewed func() bool) {
	if c.login == nil || !c.login.usesToken() {
		return func() bool { return false }
	}
	first, _ := c.login.token(ctx) // the request reports an error
	return func() bool {
		current, err := c.login.token(ctx)
		return err == nil && current != first
	}
}

// token returns the current token. A file is read for every request, so that another program can renew it.
func (c *credentials) token(ctx context.Context) (string, error) {
	if c.Token != "" {
		return parseToken(c.Token)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.TokenFile != "" {
		return c.readToken()
	}
	if time.Now().Before(c.renewAt) {
		return c.issued, nil
	}
	token, err := c.requestToken(ctx)
	if err != nil && time.Now().Before(c.expiresAt) { // an outage of the provider does not affect a valid token
		c.renewAt = time.Now().Add(providerRetryDelay)
		return c.issued, nil
	}
	return token, err
}

func (c *credentials) readToken() (string, error) {
	text, err := textfile.Read(c.TokenFile, textfile.SmallMax)
	if err != nil {
		return "", err
	}
	if len(text) == 0 && c.issued != "" { // a pipe can be read only once, and a file may be in the middle of a rewrite
		return c.issued, nil
	}
	if c.issued, err = parseToken(string(text)); err != nil {
		return "", fmt.Errorf("%s: %w", c.TokenFile, err)
	}
	return c.issued, nil
}

const (
	providerTimeout        = 15 * time.Second // of a request to the token endpoint
	providerRetryDelay     = 5 * time.Second
	assumedLifetimeSeconds = 60 // of a token whose response has no expires_in
)

// requestToken uses the client credentials grant, and keeps the token for half of its lifetime.
func (c *credentials) requestToken(ctx context.Context) (string, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	defer transport.CloseIdleConnections()
	if c.ca != "" {
		pem, err := textfile.ReadPEM(c.ca)
		if err != nil {
			return "", err
		}
		system, _ := x509.SystemCertPool() // nil if the system has none
		roots := cmp.Or(system, x509.NewCertPool())
		roots.AppendCertsFromPEM(pem)
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	client := grant.Client{HTTP: &http.Client{Transport: transport, Timeout: providerTimeout}, ID: c.ClientID, Secret: c.ClientSecret}
	form := oauth.WithParams(url.Values{"grant_type": {"client_credentials"}}, c.TokenParams)
	if c.Scope != "" {
		form.Set("scope", c.Scope)
	}
	response, err := client.Request(ctx, c.TokenURL, form)
	if err != nil {
		return "", err
	}
	seconds, err := response.ExpiresIn.Int64()
	if err != nil {
		seconds = assumedLifetimeSeconds
	}
	lifetime := time.Duration(seconds) * time.Second
	c.issued, c.renewAt, c.expiresAt = response.AccessToken, time.Now().Add(lifetime/2), time.Now().Add(lifetime)
	return c.issued, nil
}
